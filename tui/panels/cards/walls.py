"""The wall between the sides of a split, and the line that remains of it after a heal."""

from __future__ import annotations

from typing import Final

from tui.draw.frame import CellStyle, Frame, intern_style
from tui.draw.panel import Box
from tui.panels.cards.columns import ColumnLayout
from tui.pictures.cluster.node_layout import SPLIT_LABEL
from tui.scene import Scene

_HEALED: Final = " HEALED "


def paint_wall(frame: Frame, scene: Scene, box: Box) -> None:
    for y in range(box.y, box.bottom):
        frame.text(box.x, y, "#" if scene.glyphs == "ascii" else "█", "bad")
    frame.text(box.x - len(SPLIT_LABEL) // 2, box.y - 1, SPLIT_LABEL, "badge", bg="bad", bold=True)


def paint_healed_wall(frame: Frame, box: Box) -> None:
    frame.write_lines(box.x, box.y, "┆" * box.height, "faint")
    frame.text(box.x - len(_HEALED) // 2, box.y - 1, _HEALED, "title", bg="done.bg", bold=True)


def paint_walls(frame: Frame, scene: Scene, layout: ColumnLayout, y: int, height: int) -> None:
    ink = intern_style(CellStyle("bad", bold=True))
    for x in layout.walls:
        frame.vertical_line(x, y, height, "#" if scene.glyphs == "ascii" else "┃", ink)
