"""Divides the width of a large picture among its nodes."""

from __future__ import annotations

from typing import Final

from tui.draw.panel import Box
from tui.scene import Scene
from tui.screens.overview.columns import PITCH_MIN, Column, ColumnLayout
from tui.screens.overview.pictured_nodes import present_nodes

LANE: Final = 8
"""Cells before the cards of each side, for that side's player."""


def lay_out_story_columns(scene: Scene, box: Box, your_side: str = "") -> ColumnLayout | None:
    """Divide the width among all nodes, or return None if they don't fit. The dashboard's layout
    would reserve room for the labels of its rows. The nodes in `your_side` always stand apart, so that
    a split and its heal move no card.
    """
    nodes = present_nodes(scene)
    yours = [name for name in nodes.states if name in your_side.split(",")]
    others = [name for name in nodes.states if name not in yours]
    sides = nodes.sides or sorted(side for side in (others, yours) if side)
    pitch = (box.width + 1 - LANE * len(sides)) // max(1, len(nodes.states))
    if pitch < PITCH_MIN or not nodes.states:
        return None
    columns: list[Column] = []
    walls: list[int] = []
    x = box.x
    for side in sides:
        if columns:
            walls.append(x)
        x += LANE
        for name in side:
            columns.append(Column((name,), name, x, pitch - 1))
            x += pitch
    return ColumnLayout(Box(box.x, 0, LANE - 1, 0), tuple(columns), tuple(walls))
