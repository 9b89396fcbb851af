"""Chooses the nodes that get a column on the Overview, and the position of each column."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.observe.details.key_copies import KeyCopies
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from tui.draw.panel import Box
from tui.explain.filtering import filtered_nodes
from tui.explain.pictured_story import PicturedStory
from tui.explain.ring_state import fitting_node_labels, ring_state, short_node_labels
from tui.panels.cards.pictured_nodes import PicturedNodes, present_nodes
from tui.scene import Scene

PITCH_MIN: Final = 8
"""Cells of the narrowest column, including the gap before its card."""
_PITCH_ROOMY: Final = 11
_PITCH_MAX: Final = 26
_OTHERS_PITCH: Final = 5
_LANE_MIN: Final = 3
_LANE_MAX: Final = 7
"""Cells after a wall for the client of that side."""
_LANE_TIGHT: Final = 2
"""The narrowest lane in which a client's arrow has a label. It is used if then all nodes fit."""
_GUTTER_MIN: Final = 9
_GUTTER_ROOMY: Final = 15
_GUTTER_MAX: Final = 24
_NEW_NODE_US: Final = 10_000_000
_ARROW_COLUMNS: Final = 2
"""Number of columns that the affected nodes leave for the two ends of a picture's arrow."""


class Column(NamedTuple):
    """The place of one node, or of the nodes on one side that have no column of their own."""

    nodes: tuple[NodeId, ...]
    label: str
    x: int
    width: int
    """The width of the card."""
    counts_others: bool = False
    short_label: str = ""
    """The name for a text that has no room for `label`."""

    @property
    def centre(self) -> int:
        """The position of the lifeline."""
        return self.x + self.width // 2


class ColumnLayout(NamedTuple):
    gutter: Box
    """The space to the left of the columns, for the names of the rows and for the client."""
    columns: tuple[Column, ...]
    walls: tuple[int, ...]
    """The positions between the sides of a network split."""
    nodes: PicturedNodes | None = None
    """The nodes, if they aren't the present ones."""
    is_sample: bool = False
    """Whether only a sample of the nodes reports."""

    def pictured_nodes(self, scene: Scene) -> PicturedNodes:
        return self.nodes or present_nodes(scene)

    def lifeline_of(self, node: NodeId) -> int | None:
        return next((column.centre for column in self.columns if node in column.nodes), None)


def width_for_all_nodes(scene: Scene) -> int:
    """Return the smallest width in which every node has a column."""
    state = ring_state(scene)
    return _GUTTER_MIN + PITCH_MIN * len(state.states) + _LANE_TIGHT * len(state.sides[1:])


def lay_out_columns(
    scene: Scene,
    box: Box,
    involved: Sequence[NodeId],
    nodes: PicturedNodes | None = None,
    *,
    affected: Sequence[NodeId] = (),
    has_clients: bool = False,
) -> ColumnLayout:
    """Divide the width of `box`. The `affected` nodes and those that are down get columns first, and
    then the nodes that are `involved` in the picture, in that order. `has_clients` leaves room for a
    client on each side of a split.
    """
    pictured = nodes or present_nodes(scene)
    room = box.width - _GUTTER_MIN
    ranked = _rank_nodes(scene, pictured, affected, involved, room // PITCH_MIN)
    shown, sides = _choose_nodes_and_sides(pictured, ranked, room, _LANE_MIN * has_clients)
    counters = _count_sides_with_others(sides, shown)
    spare = box.width - _GUTTER_MIN - PITCH_MIN * len(shown) - _OTHERS_PITCH * counters
    lanes = len(sides) - 1 if has_clients else 0
    lane = min(_LANE_MAX, max(0, spare) // lanes) if lanes else 0
    width = box.width - lane * lanes
    gutter, pitch = _gutter_and_pitch(width - _OTHERS_PITCH * counters, len(shown))
    others_pitch = min(pitch, (width - gutter - pitch * len(shown)) // max(1, counters))
    gap = 1 if pitch < 16 else 2
    labels = _column_labels(scene, max(2, pitch - gap - 2))
    short_labels = short_node_labels(scene)
    columns: list[Column] = []
    walls: list[int] = []
    x = box.x + gutter
    for side in sides:
        if columns:
            walls.append(x)
            x += lane
        for name in filter(shown.__contains__, side):
            label = labels.get(name, name)
            short = short_labels.get(name, name) if label == name else label
            columns.append(Column((name,), label, x + 1, pitch - gap, short_label=short))
            x += pitch
        if others := tuple(name for name in side if name not in shown):
            columns.append(Column(others, f"+{len(others)}", x + 1, others_pitch - 1, True))
            x += others_pitch
    margin = int(gutter > _GUTTER_MIN + 1)
    gutter_box = Box(box.x + margin, 0, gutter - margin, 0)
    return ColumnLayout(
        gutter_box, tuple(columns), tuple(walls), nodes, is_sample=scene.view.sample is not None
    )


def _column_labels(scene: Scene, width: int) -> dict[str, str]:
    labels = fitting_node_labels(scene, width)
    if max(map(text_width, labels.values()), default=0) > width:
        return short_node_labels(scene, width)
    return labels


def _gutter_and_pitch(width: int, count: int) -> tuple[int, int]:
    count = max(1, count)
    is_roomy = width - _GUTTER_ROOMY >= count * _PITCH_ROOMY
    pitch = min(_PITCH_MAX, (width - (_GUTTER_ROOMY if is_roomy else _GUTTER_MIN)) // count)
    return min(_GUTTER_MAX, width - count * pitch), pitch


def _is_joining_or_draining(scene: Scene, name: NodeId) -> bool:
    node = scene.view.nodes.get(name)
    if node is None:
        return False
    return node.drain is not None or scene.now - node.started_at < _NEW_NODE_US


def _count_sides_with_others(sides: list[list[NodeId]], shown: set[NodeId]) -> int:
    return sum(not shown.issuperset(side) for side in sides)


def _choose_nodes_and_sides(
    nodes: PicturedNodes, ranked: list[NodeId], width: int, lane: int
) -> tuple[set[NodeId], list[list[NodeId]]]:
    """Return the nodes that get a column, and the groups between the walls. Each side counts its
    own remaining nodes. If the sides don't fit, all nodes form one group without a wall.
    """
    everyone = [list(nodes.states)]
    for sides in (nodes.sides or everyone, everyone):
        for count in range(min(len(ranked), width // PITCH_MIN), 0, -1):
            shown = set(ranked[:count])
            counters = _count_sides_with_others(sides, shown)
            lanes = (lane if counters else min(lane, _LANE_TIGHT)) * (len(sides) - 1)
            if count * PITCH_MIN + _OTHERS_PITCH * counters + lanes <= width:
                return shown, sides
    return set(ranked[:1]), everyone


def _rank_nodes(
    scene: Scene,
    nodes: PicturedNodes,
    affected: Sequence[NodeId],
    involved: Sequence[NodeId],
    count: int,
) -> list[NodeId]:
    """Return the nodes that match the filter, the most important first. About `count` of them fit."""
    names = list(nodes.states)
    if scene.filter:
        names = [node.name for node in filtered_nodes(scene) if node.name in nodes.states]
    failed = [name for name in names if not nodes.states[name].healthy]
    down = [name for name in failed if nodes.states[name].condition == "down"]
    first = [name for name in dict.fromkeys((*affected, *down)) if name in nodes.states]
    changing = [name for name in names if _is_joining_or_draining(scene, name)]
    # A large simulation reports only for a sample.
    reporting = ring_state(scene).membership.observers
    ranked = [
        scene.selected,
        *first[: max(1, count - _ARROW_COLUMNS)],
        *involved,
        *first,
        *failed,
        *changing,
        *reporting,
        *names,
    ]
    candidates = set(names)
    ranked = [name for name in dict.fromkeys(ranked) if name in candidates]
    # The wall needs a column on each side, so each side's most important node comes first.
    firsts = [name for side in nodes.sides for name in [n for n in ranked if n in side][:1]]
    ranked.sort(key=lambda name: name != scene.selected and name not in firsts)
    return [name for name in ranked if name is not None]


def involved_nodes(copies: KeyCopies, story: PicturedStory) -> list[NodeId]:
    """Return the nodes that need a column to explain the followed key, the most important first."""
    stored = [copy for copy in copies.nodes.values() if copy.values or copy.is_replica]
    stored.sort(key=lambda copy: not copy.is_replica)
    return [*story.nodes, *(copy.node for copy in stored)]
