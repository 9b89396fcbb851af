"""A row of equal nodes, each with one tile for what it holds.

[          clients          ]
   ▼          ▼          ▼
[  n1  ]   [  n2  ]   [  n3  ]
[ home ]   [      ]   [ copy ]
   │        copies       ▲
   ╰─────────────────────╯
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_centred, paint_tile
from tui.scene import Scene, supports_half_blocks

DIMMED: Final = "bar.bg"
ARROW_ROWS: Final = 2
WALL_WIDTH: Final = 4


class Content(NamedTuple):
    """The tile below a node."""

    titles: tuple[str, ...]
    """Alternative titles, longest first."""
    detail: str = ""
    fill: str = DIMMED


class Transfer(NamedTuple):
    """An arrow from one node to one or more other nodes."""

    source: str
    targets: tuple[str, ...]
    label: str


class NodeRow(NamedTuple):
    sides: tuple[dict[str, Content], ...]
    """The content of each node, for each side of a network split."""
    sender: str
    """The text of the tile that sends messages to all nodes of a side."""
    transfers: tuple[Transfer, ...] = ()
    focus: tuple[str, ...] = ()
    """If there are any, only these nodes keep their colours."""
    message: str = ""
    """The label of each arrow from the sender."""


class _Heights(NamedTuple):
    sender: int
    messages: int
    node: int
    content: int


_HEIGHTS: Final = (
    _Heights(sender=3, messages=2, node=3, content=6),
    _Heights(sender=3, messages=1, node=3, content=4),
    _Heights(sender=1, messages=1, node=3, content=4),
    _Heights(sender=1, messages=1, node=1, content=2),
    _Heights(sender=1, messages=0, node=1, content=1),
)
"""The rows of each part of the diagram, from the largest layout to the smallest."""


def paint_node_row(frame: Frame, scene: Scene, box: Box, row: NodeRow) -> None:
    arrow_rows = ARROW_ROWS if row.transfers else 0
    heights = next((h for h in _HEIGHTS if sum(h) + arrow_rows <= box.height), _HEIGHTS[-1])
    spare_rows = max(0, box.height - sum(heights) - arrow_rows)
    area = Box(box.x, box.y + spare_rows // 2, box.width, sum(heights))
    columns = node_columns(area, [list(side) for side in row.sides])
    for side in row.sides:
        first, *_, last = (columns[name] for name in side)
        sender = Box(first.x, area.y, last.right - first.x, heights.sender)
        paint_stacked_tile(frame, scene, sender, [row.sender], DIMMED if row.focus else "accent")
        if side is not row.sides[-1]:
            _paint_wall(frame, scene, last.right + 2, range(area.y, area.bottom + arrow_rows))
        for name, content in side.items():
            _, column = columns[name].split_top(heights.sender)
            messages, column = column.split_top(heights.messages)
            _paint_message(frame, messages, row.message, "faint" if row.focus else "accent")
            is_dimmed = bool(row.focus) and name not in row.focus
            _paint_node(frame, scene, column, name, content, heights.node, is_dimmed=is_dimmed)
    for transfer in row.transfers:
        _paint_transfer(frame, columns, transfer)


def node_columns(box: Box, sides: Sequence[Sequence[str]]) -> dict[str, Box]:
    """Divide a box into one column for each node, with room for a wall between the sides."""
    count, walls_width = sum(map(len, sides)), WALL_WIDTH * (len(sides) - 1)
    pitch = (box.width - walls_width + 2) // count
    gap = 2 if pitch > 12 else 1
    x = box.x + (box.width + gap - walls_width - count * pitch) // 2
    columns: dict[str, Box] = {}
    for side in sides:
        for name in side:
            columns[name] = box._replace(x=x, width=pitch - gap)
            x += pitch
        x += WALL_WIDTH
    return columns


def _paint_wall(frame: Frame, scene: Scene, x: int, rows: range) -> None:
    for y in rows:
        frame.text(x, y, "##" if scene.glyphs == "ascii" else "▐▌", "bad")


def _paint_message(frame: Frame, box: Box, label: str, role: str) -> None:
    if box.height > 1:
        paint_centred(frame, box, box.y, label or "│", role)
    if box.height > 0:
        paint_centred(frame, box, box.bottom - 1, "▼", role, bold=True)


def _paint_node(
    frame: Frame,
    scene: Scene,
    box: Box,
    name: str,
    content: Content,
    name_rows: int,
    *,
    is_dimmed: bool,
) -> None:
    header, body = box.split_top(name_rows)
    paint_stacked_tile(frame, scene, header, [name], DIMMED if is_dimmed else "node.bg")
    lines = [first_fitting(content.titles, body.width), content.detail]
    paint_stacked_tile(frame, scene, body, lines, DIMMED if is_dimmed else content.fill)


def paint_stacked_tile(
    frame: Frame, scene: Scene, box: Box, lines: Sequence[str], fill: str
) -> None:
    """Draw a tile with one row for each line. The text of a dimmed tile is grey."""
    paint_tile(
        frame,
        box,
        lines,
        fill,
        half_blocks=supports_half_blocks(scene),
        joins_lines=False,
        text_role="muted" if fill == DIMMED else "",
    )


def _paint_transfer(frame: Frame, columns: dict[str, Box], transfer: Transfer) -> None:
    """Draw an arrow that leaves its source downwards, and branches up to each target."""
    y = columns[transfer.source].bottom
    heads = {transfer.source: "│", **dict.fromkeys(transfer.targets, "▲")}
    ends = sorted(
        (columns[name].x + (columns[name].width - 1) // 2, head) for name, head in heads.items()
    )
    left, right = ends[0][0], ends[-1][0]
    frame.text(left, y + 1, f"╰{'─' * (right - left - 1)}╯", "accent")
    for x, head in ends:
        frame.text(x, y, head, "accent", bold=True)
        if left < x < right:
            frame.text(x, y + 1, "┴", "accent")
    for (start, _), (end, _) in pairwise(ends):
        gap = Box(start + 1, y, end - start - 1, 1)
        paint_centred(frame, gap, y, first_fitting([transfer.label], gap.width), "accent")
