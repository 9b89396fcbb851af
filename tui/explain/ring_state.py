"""The facts that the cluster picture, the Ownership table and the Ring tab share."""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import lru_cache
from string import digits
from typing import Final, NamedTuple

from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import most_common_ring, ring_of_split_side
from cluster.observe.state.data.placement import (
    PartitionLocation,
    RingDiff,
    hint_fallback_nodes,
    locate_key,
    locate_partition,
    owned_partitions,
    recent_ring_change,
)
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.observe.state.nodes.node_states import NodeState, node_states
from cluster.observe.state.system import engine_info
from cluster.observe.view.node_labels import abbreviate_names, common_prefix_length
from cluster.util.memo import IdentityCache, cached
from cluster.util.text_width import clip, fitting_suffix, text_width
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.snapshot import RingTable
from tui.explain.followed import highlighted_key
from tui.pictures.node_box import Condition
from tui.scene import LABEL_WIDTH, Scene

_EXTERNAL_LABEL_WIDTH: Final = 10
_MARKED_NODES_MAX: Final = 9
_SLICES_MAX: Final = 8
_SLICE_REPLICAS_MAX: Final = 3
_MARK: Final = re.compile(r"\d+|\w")
_UNKNOWN: Final = NodeState("silent", 0, 0)


class RingState(NamedTuple):
    table: RingTable | None
    """The ownership table that most nodes use, or in a split that of the selected node's side. None if
    the cluster doesn't partition its keys.
    """
    has_ring: bool
    """Whether the table is drawn as a ring. It is not if one master is in charge of all keys."""
    membership: MemberViews
    states: dict[NodeId, NodeState]
    """Every node that hasn't left, and every member of the table."""
    conditions: dict[NodeId, Condition]
    owned: dict[NodeId, frozenset[int]]
    """The partitions of each node that has a place in a ring, according to its own side."""
    sides: list[list[NodeId]]
    """The nodes of `states` on each side of a split, from left to right. Empty without a split."""

    @property
    def has_band(self) -> bool:
        """Whether the partitions have no masters, so that the ring is drawn without its nodes."""
        return self.has_ring and self.table is not None and not self.table.led

    @property
    def has_slices(self) -> bool:
        """Whether the ring is small enough for each partition to name its replicas in a slice."""
        if self.table is None or not self.has_band:
            return False
        return self.table.partitions <= _SLICES_MAX and self.table.replicas <= _SLICE_REPLICAS_MAX


_STATES: Final = IdentityCache[RingState](2)


def ring_state(scene: Scene) -> RingState:
    return _STATES.get(scene.view, (scene.now, scene.selected), lambda: _compute_ring_state(scene))


def _compute_ring_state(scene: Scene) -> RingState:
    view, membership = scene.view, member_agreement(scene.view, scene.now)
    side = next((group for group in membership.group_members if scene.selected in group), ())
    table = most_common_ring(view.nodes, scene.now)
    if table is not None and not table.led:
        table = ring_of_split_side(view.nodes, side, scene.now) or table
    if table is not None and (not table.owners or table.is_single_shard):
        table = None
    members = dict.fromkeys(table.members if table else ())
    states = {
        name: state
        for name, state in node_states(view, scene.now).items()
        if state.word != "left" or name in members
    }
    states |= {name: _UNKNOWN for name in members if name not in states}
    conditions: dict[NodeId, Condition] = {name: each.condition for name, each in states.items()}
    has_ring = table is not None and (table.led or architecture_of(view) == "masterless")
    owned = owned_partitions(view, table, membership) if table is not None else {}
    return RingState(
        table, has_ring, membership, states, conditions, owned, _place_on_sides(membership, states)
    )


def _place_on_sides(membership: MemberViews, names: Collection[NodeId]) -> list[list[NodeId]]:
    """Return the sides in the order of `Assessment.sides`. They are followed by the stopped nodes that
    are cut off from every side. An unread member that no side reaches stands on the last side.
    """
    placement = membership.split.placement
    read_nodes = dict(zip(membership.group_members, membership.network_groups, strict=True))
    live_sides = sorted(read_nodes, key=lambda side: natural_sort_key(side[0]))
    groups = [next(g for g in placement if read_nodes[side][0] in g) for side in live_sides]
    groups += [group for group in placement if group not in groups]
    index_of = {name: index for index, group in enumerate(groups) for name in group}
    index_of |= {name: index for index, side in enumerate(live_sides) for name in side}
    sides: list[list[NodeId]] = [[] for _ in groups]
    for name in names if groups else ():
        sides[index_of.get(name, len(live_sides) - 1)].append(name)
    return [side for side in sides if side]


@cached()
def displayed_move(scene: Scene) -> RingDiff | None:
    """Return the recent change of the ring, if it has rebalanced the cluster."""
    table, assessment = ring_state(scene).table, assess(scene.view, scene.now)
    # In a split, each side removes the other. Partitions that started empty haven't moved either.
    if table is None or assessment.is_split or assessment.started_empty:
        return None
    return recent_ring_change(scene.view, table, scene.now)


def former_replicas(scene: Scene) -> list[NodeId]:
    """Return the nodes that the displayed change of the ring has relieved of the followed key."""
    move, location = displayed_move(scene), highlighted_key_location(scene)
    if move is None or location is None or scene.walk is not None:
        return []
    return [name for name, lost in move.lost.items() if location.partition in lost]


def sides_in_order(scene: Scene) -> list[tuple[NodeId, ...]]:
    """Return the serving nodes on each side of a split, or nothing if there is no split."""
    assessment = assess(scene.view, scene.now)
    if not assessment.is_split:
        return []
    return [side.nodes for side in assessment.sides]


def master_role_name(scene: Scene) -> str:
    """Return the word that the dashboard uses for a master node. The word is "leader" for an
    external system that elects one node for all keys, and "master" otherwise.
    """
    external = engine_info(scene.view) is not None
    return "leader" if external and not ring_state(scene).has_ring else "master"


def has_masters(scene: Scene) -> bool:
    return architecture_of(scene.view) != "masterless" or any(
        node.rule.leads or node.rule.master or (node.ring is not None and node.ring.led)
        for node in scene.view.nodes.values()
    )


@cached()
def highlighted_key_location(scene: Scene) -> PartitionLocation | None:
    """Return the partition and the replicas of the key that the user follows. Return None if there
    is no such key or no partition table.
    """
    table = ring_state(scene).table
    key = highlighted_key(scene) if table is not None else ""
    return locate_key(scene.view, table, key) if table is not None and key else None


def highlighted_location(scene: Scene) -> PartitionLocation | None:
    """Return the location of the partition to highlight. This is the partition selected on the Ring
    tab. If none is selected, it is the partition of the key that the user follows.
    """
    table, partition = ring_state(scene).table, scene.selection.partition
    of_key = highlighted_key_location(scene)
    if table is None or partition is None:
        return of_key
    if of_key is not None and of_key.partition == partition:
        return of_key
    return locate_partition(table, partition % table.partitions)


def marked_location(scene: Scene) -> PartitionLocation | None:
    """Return the highlighted partition, or the first as an example until there is a key."""
    table, location = ring_state(scene).table, highlighted_location(scene)
    return locate_partition(table, 0) if location is None and table is not None else location


def highlighted_partition(scene: Scene) -> int | None:
    location = highlighted_location(scene)
    return None if location is None else location.partition


def owners_on_other_netsplit_sides(state: RingState, location: PartitionLocation) -> list[NodeId]:
    """Return the nodes that store a partition only in the ring of another side of a split."""
    return [
        name
        for name, owned in state.owned.items()
        if location.partition in owned and name not in location.replicas
    ]


def down_owner_by_fallback_node(
    state: RingState, location: PartitionLocation
) -> dict[NodeId, NodeId]:
    """Return the fallback nodes that accept a partition's writes while replicas are down. The
    result maps each fallback node to the replica that it replaces.
    """
    down = [name for name in location.replicas if state.conditions[name] == "down"]
    if not down or state.table is None or state.table.led or not state.has_ring:
        return {}
    ranked = hint_fallback_nodes(state.table, location.partition)
    return dict(zip((n for n in ranked if state.conditions[n] == "up"), down, strict=False))


def choose_rows_by_side(
    scene: Scene, names: list[NodeId], rows: int, preferred: Collection[NodeId]
) -> list[NodeId | None]:
    """Return the rows of a table of nodes, grouped by their side of a split. None stands for the wall
    between two sides. The walls are omitted if they would take a third of the rows or more.
    """
    walls = len(ring_state(scene).sides[1:])
    if 3 * walls >= rows:
        walls = 0
    listed = rows_by_side(scene, choose_visible_nodes(scene, names, rows - walls, preferred))
    return [name for name in listed if name is not None or walls]


def rows_by_side(scene: Scene, names: list[NodeId]) -> list[NodeId | None]:
    """Return the nodes grouped by their side of a split, with None for each wall."""
    listed: list[NodeId | None] = []
    for side in ring_state(scene).sides or [names]:
        members = [name for name in side if name in names]
        if listed and members:
            listed.append(None)
        listed += members
    return listed


def choose_visible_nodes(
    scene: Scene,
    names: list[NodeId],
    rows: int,
    preferred: Collection[NodeId],
    *,
    new: Collection[NodeId] = (),
) -> list[NodeId]:
    """Return the nodes to list in a table. If not all fit, one row is left for a note that says so."""
    if len(names) <= rows:
        return names
    conditions = ring_state(scene).conditions

    def rank(name: NodeId) -> tuple[bool, ...]:
        return (
            name != scene.selected,
            name not in preferred,
            conditions[name] != "down",
            conditions[name] == "up",
            name not in new,
        )

    shown = set(sorted(names, key=rank)[: max(0, rows - 1)])
    return [name for name in names if name in shown]


@lru_cache(maxsize=16)
def node_labels(names: tuple[NodeId, ...], width: int) -> dict[str, str]:
    """Return unique node labels of at most `width` characters, or the full names if no unique
    abbreviations exist.
    """
    return abbreviate_names(names, width) or {name: name for name in names}


def short_node_labels(scene: Scene, width: int = LABEL_WIDTH) -> dict[str, str]:
    """Return the labels by which all panels of a screen name the nodes. A panel passes a smaller
    `width` only if these labels don't fit.
    """
    names = tuple(dict.fromkeys((*scene.view.nodes, *ring_state(scene).states)))
    labels = node_labels if engine_info(scene.view) is not None else _labels_or_numbers
    return labels(names, min(width, scene.label_width))


@lru_cache(maxsize=16)
def _labels_or_numbers(names: tuple[NodeId, ...], width: int) -> dict[str, str]:
    """Return distinct labels. Long names without distinct abbreviations are numbered in their order."""
    labels = dict(node_labels(names, width))
    for number, name in enumerate(names, 1):
        if text_width(labels[name]) > width + 1:
            labels[name] = f"{clip(name, width - len(str(number)) - 1)}#{number}"
    return labels


def fitting_node_labels(scene: Scene, width: int) -> dict[str, str]:
    """Return the whole names if they all fit in `width` columns, and else the screen's short forms."""
    labels = short_node_labels(scene)
    if max(map(text_width, labels), default=0) <= width:
        return {name: name for name in labels}
    return labels


def table_labels(scene: Scene, width: int) -> dict[str, str]:
    """Return the labels for a table of owners, which has `width` columns to spare for whole names."""
    if engine_info(scene.view) is not None:
        return short_node_labels(scene, _EXTERNAL_LABEL_WIDTH)
    return fitting_node_labels(scene, width)


@lru_cache(maxsize=8)
def node_initials(
    names: tuple[NodeId, ...], nodes_max: int = _MARKED_NODES_MAX
) -> dict[NodeId, str]:
    """Return the number or letter that stands for each node beside the ring, such as "4" for n4.
    The result is empty if there are too many nodes, or if their names have no such short part.
    """
    if not 1 < len(names) <= nodes_max:
        return {}
    labels = list(node_labels(names, LABEL_WIDTH).values())
    prefix = labels[0][: common_prefix_length(labels)]
    for start in (len(prefix.rstrip(digits)), len(prefix)):
        marks = [match[0] for label in labels if (match := _MARK.match(label, start))]
        if len({*marks}) == len(names) and max(map(len, marks)) <= 2:
            return dict(zip(names, marks, strict=True))
    return {}


def shorten(text: str, width: int) -> str:
    """Shorten a key or a name that a user chose. Its end is kept, because keys share prefixes."""
    if text_width(text) <= width:
        return text
    end = fitting_suffix(text, max(0, width - 1))
    slash = end.find("/", 0, len(end) // 2)
    return f"…{end[max(0, slash) :]}"
