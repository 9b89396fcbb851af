"""The stages of a recovery as a strip of large tiles, in which the current stage is white."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.state.incident_accounts import IncidentAccount
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_centred, paint_tile
from tui.explain.stages import current_stage_index, stage_state, stage_titles
from tui.scene import Scene, supports_half_blocks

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
_TILE_STAGES: Final[tuple[tuple[StageName, ...], ...]] = (
    ("silent", "suspected", "dead"),
    ("promoted",),
    ("hints",),
    ("rebuilt",),
    ("back",),
    ("returned",),
    ("trees clean",),
    ("one view",),
)
"""The stages that share a tile."""
_BRIEF_STAGES: Final[tuple[StageName, ...]] = ("silent", "back", "one view")
"""The stages that are named only while they are in focus, because the strip has no room for all."""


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


def incident_tiles(
    scene: Scene, incident: IncidentAccount, pictured: StageName | None
) -> list[StageTile]:
    """Return a tile for each main stage of an incident. The current tile has the `pictured` stage,
    or else the stage at which the recovery is.
    """
    stages = incident_stages(scene.view, scene.now, incident)
    if pictured is None and not incident.ended:
        pictured = stages[current_stage_index(stages)].name
    titles = dict(zip(stages, stage_titles(scene, stages, incident), strict=True))
    tiles: list[StageTile] = []
    for names in _TILE_STAGES:
        own = [each for each in stages if each.name in names and _has_tile(each, pictured)]
        if own:
            title = " › ".join(titles[stage] for stage in own)
            is_current = pictured in names and any(stage.began for stage in own)
            tiles.append(StageTile(title, _tile_state(own, is_current=is_current)))
    return tiles


def _has_tile(stage: IncidentStage, pictured: StageName | None) -> bool:
    if stage.name in _BRIEF_STAGES:
        return stage.name == pictured and bool(stage.began)
    if stage.name == "rebuilt" and not stage.began:
        return False  # Most nodes return before they are removed from the ring.
    return stage.name == pictured or not stage.skipped


def _tile_state(stages: Sequence[IncidentStage], *, is_current: bool) -> TileState:
    states = {stage_state(stage) for stage in stages}
    if "failed" in states:
        return "failed"
    if is_current:
        return "current"
    return "earlier" if any(stage.began for stage in stages) else "later"
