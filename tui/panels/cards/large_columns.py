"""Divides the width of a large picture among its nodes."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from cluster.values.members import NodeId
from tui.draw.panel import Box
from tui.explain.ring_state import fitting_node_labels
from tui.panels.cards.columns import PITCH_MIN, Column, ColumnLayout
from tui.panels.cards.pictured_nodes import present_nodes
from tui.scene import Scene

LANE: Final = 8
"""Cells before the cards of each side, for that side's player."""
_PITCH_LARGE: Final = 11
"""Cells of a column whose card can name its node's state."""
_OTHERS_PITCH: Final = 6


def lay_out_story_columns(scene: Scene, box: Box, your_side: str = "") -> ColumnLayout | None:
    """Divide the width among all nodes, or return None if they don't fit. The dashboard's layout
    would reserve room for the labels of its rows. The nodes in `your_side` always stand apart, so that
    a split and its heal move no card.
    """
    nodes = present_nodes(scene)
    yours = [name for name in nodes.states if name in your_side.split(",")]
    others = [name for name in nodes.states if name not in yours]
    sides = nodes.sides or sorted(side for side in (others, yours) if side)
    if not nodes.states or _pitch(box, sides, nodes.states) < PITCH_MIN:
        return None
    return _lay_out(scene, box, sides, nodes.states)


def lay_out_key_columns(
    scene: Scene, box: Box, replicas: Sequence[NodeId], involved: Sequence[NodeId]
) -> ColumnLayout | None:
    """Give a column to as many nodes as have room for a large card, and count the others on each
    side. Return None if the `replicas` don't fit. `involved` has the most important nodes first.
    """
    nodes = present_nodes(scene)
    names = list(nodes.states)
    sides = nodes.sides or [names]
    if names and _pitch(box, sides, names) >= _PITCH_LARGE:
        return _lay_out(scene, box, sides, names)
    masters = [name for name in involved if nodes.role_of(scene, name) == "master"]
    faulty = [fault.subject for fault in reversed(scene.view.incident_log.cluster.all_faults)]
    unhealthy = [name for name in names if not nodes.states[name].healthy]
    wanted = (*replicas, scene.selected, *masters, *unhealthy[:1], *faulty[:1], *involved)
    needed = [name for name in dict.fromkeys(wanted) if name and name in nodes.states]
    ranked = list(dict.fromkeys((*needed, *unhealthy, *names)))
    for count in range(min(len(ranked), box.width // PITCH_MIN), max(1, len(replicas)) - 1, -1):
        shown = ranked[:count]
        if _pitch(box, sides, shown) >= (PITCH_MIN if count <= len(needed) else _PITCH_LARGE):
            return _lay_out(scene, box, sides, shown)
    return None


def _pitch(box: Box, sides: Sequence[Sequence[NodeId]], shown: Collection[NodeId]) -> int:
    """Return the cells of each shown node's column, including the gap after its card."""
    counters = sum(any(name not in shown for name in side) for side in sides)
    return (box.width + 1 - LANE * len(sides) - _OTHERS_PITCH * counters) // len(shown)


def _lay_out(
    scene: Scene, box: Box, sides: Sequence[Sequence[NodeId]], shown: Collection[NodeId]
) -> ColumnLayout:
    pitch = _pitch(box, sides, shown)
    labels = fitting_node_labels(scene, pitch - 1)
    columns: list[Column] = []
    walls: list[int] = []
    x = box.x
    for side in sides:
        if columns:
            walls.append(x)
        x += LANE
        for name in filter(shown.__contains__, side):
            label = labels.get(name, name)
            columns.append(Column((name,), label, x, pitch - 1, short_label=label))
            x += pitch
        if others := tuple(name for name in side if name not in shown):
            columns.append(Column(others, f"+{len(others)}", x, _OTHERS_PITCH - 1, True))
            x += _OTHERS_PITCH
    gutter, is_sample = Box(box.x, 0, LANE - 1, 0), scene.view.sample is not None
    return ColumnLayout(gutter, tuple(columns), tuple(walls), is_sample=is_sample)
