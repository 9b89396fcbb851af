"""The stages of a recovery as a strip of large tiles, in which the current stage is white."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.scene import Scene
from tui.screens.large.tiles import paint_centred, paint_tile, supports_half_blocks

PADDING_MAX: Final = 24
"""Maximum columns around a tile's title, including the gap to the next tile."""
ARROW_PADDING_MIN: Final = 5
"""Padding from which an arrow separates the tiles."""

TileState = Literal["earlier", "current", "later", "failed"]
_FILL_AND_TEXT: Final[dict[TileState, tuple[str, str]]] = {
    "earlier": ("done.bg", "title"),
    "current": ("selection", "badge"),
    "later": ("bar.bg", "faint"),
    "failed": ("bad", "badge"),
}


class StageTile(NamedTuple):
    title: str
    state: TileState
    symbol: str = ""
    figures: tuple[str, ...] = ()
    """Variants of the text below the tile, longest first."""


def paint_stage_strip(frame: Frame, scene: Scene, box: Box, tiles: Sequence[StageTile]) -> None:
    """Draw tiles in a row of one or three lines. A further line has their figures."""
    text_columns = sum(len(tile.title) for tile in tiles)
    padding = min(PADDING_MAX, (box.width + 1 - text_columns) // max(1, len(tiles)))
    gap = 3 if padding >= ARROW_PADDING_MIN else 1
    x = box.x + (box.width + gap - text_columns - padding * len(tiles)) // 2
    for index, tile in enumerate(tiles):
        area = Box(x, box.y, max(1, len(tile.title) + padding - gap), 3 if box.height >= 3 else 1)
        fill, role = _FILL_AND_TEXT[tile.state]
        text = first_fitting([f"{tile.symbol} {tile.title}".strip()], area.width) or tile.title
        half_blocks = supports_half_blocks(scene)
        paint_tile(frame, area, [text], fill, half_blocks=half_blocks, text_role=role)
        if index and gap > 1:
            frame.text(x - 2, area.y + area.height // 2, "›", "title", bold=True)
        if box.height > area.height:
            figure, is_current = first_fitting(tile.figures, area.width), tile.state == "current"
            role = "title" if is_current else "muted"
            paint_centred(frame, area, area.bottom, figure, role, bold=is_current)
        x = area.right + gap
