"""A section of a large cluster in which every node has five links.

The nodes form a lattice, so that no links cross. Each node links to both neighbours in its row, to
one node straight above or below it, and to two nodes on the opposite side. The links at the edge lead
to the rest of the cluster.
"""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.draw.tiles import paint_tile
from tui.scene import Scene, supports_half_blocks

_NAMES: Final = (
    ("n617", "n240", "n512", "n733"),
    ("n901", "n358", "n126", "n475"),
    ("n289", "n844", "n690", "n163"),
    ("n405", "n972", "n531", "n768"),
)
_ROOMY_ROWS: Final = 20
_EDGE_COLUMNS: Final = 2
"""Visible length of a link that leaves the picture sideways."""


def paint_partial_view(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw equal nodes with their links, in as many rows as fit."""
    tile_rows = 3 if box.height >= _ROOMY_ROWS else 1
    link_rows = 2 if box.height >= 12 else 1
    tile_width = (box.width - 2 * _EDGE_COLUMNS) // (2 * len(_NAMES[0]))
    pitch = tile_rows + link_rows
    rows = _NAMES[: (box.height - 2 + link_rows) // pitch]
    width = 2 * len(_NAMES[0]) * tile_width + 2 * _EDGE_COLUMNS
    picture = Frame(width, len(rows) * pitch - link_rows + 2)
    for row, names in enumerate(rows):
        left = _EDGE_COLUMNS + (tile_width if row in (1, 2) else 0)
        for column, name in enumerate(names):
            tile = Box(left + 2 * column * tile_width, 1 + row * pitch, tile_width, tile_rows)
            paint_tile(picture, tile, [name], "node.bg", half_blocks=supports_half_blocks(scene))
            _paint_links(picture, scene, tile, link_rows, forks_down=row % 2 == 0)
    frame.paste(
        picture, box.x + (box.width - width) // 2, box.y + (box.height - picture.height) // 2
    )


def _paint_links(frame: Frame, scene: Scene, tile: Box, length: int, *, forks_down: bool) -> None:
    """Draw a node's five links. `length` is the number of rows between two tiles."""
    to_left, to_right = "/\\" if scene.glyphs == "ascii" else "╱╲"
    forked_rows = range(tile.bottom, tile.bottom + length)
    straight_rows = range(tile.y - 1, tile.y - 1 - length, -1)
    if not forks_down:
        forked_rows, straight_rows = straight_rows, forked_rows
        to_left, to_right = to_right, to_left
    for x in (tile.x - tile.width, tile.right):
        frame.text(x, tile.y + tile.height // 2, "─" * tile.width, "accent")
    for y in straight_rows:
        frame.text(tile.x + tile.width // 2, y, "│", "accent")
    for step, y in enumerate(forked_rows):
        frame.text(tile.x + length - 2 - step, y, to_left, "accent")
        frame.text(tile.right - 1 + step, y, to_right, "accent")
