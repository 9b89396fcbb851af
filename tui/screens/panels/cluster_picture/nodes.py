"""The nodes of the cluster picture: their order, states and roles, and the links between them."""

from __future__ import annotations

from functools import lru_cache
from itertools import combinations
from typing import Final

from cluster.values.members import MemberState, NodeId
from tui.draw.cluster_diagram import (
    HINT_MARK,
    KEY_MARK,
)
from tui.draw.node_box import NodeBadge, NodeBox
from tui.glyphs import SETS
from tui.scene import Scene
from tui.screens.panels.outdated import (
    drawn_condition,
    replica_state_label,
)
from tui.screens.panels.ring_state import (
    RingState,
    down_owner_by_fallback_node,
    has_masters,
    master_role_name,
    owners_on_other_netsplit_sides,
    shorten,
)
from tui.status.state.agreement import is_live
from tui.status.state.masters import master_status_of
from tui.status.state.placement import (
    PartitionLocation,
    partitions_by_node,
)
from tui.status.state.requirements import outdated_replicas
from tui.view.format import (
    counted,
    short_number,
)

_ORDINALS: Final = ("1st", "2nd", "3rd")
_TAG_WIDTHS: Final = range(24, 8, -1)
_MESH_NODES_MAX: Final = 8
"""With more peers than this, only the links of the selected node are drawn."""


def nodes_by_netsplit_side(state: RingState) -> list[list[NodeId]]:
    """Return the nodes in drawing order, grouped by their side of a network split."""
    names = list(state.states)
    if state.table is not None and state.table.led:  # Nodes sit beside the range that they store.
        owned, end = partitions_by_node(state.table), state.table.partitions
        names.sort(key=lambda name: min(owned.get(name, ()), default=end))
    return [sorted(side, key=names.index) for side in state.sides] or [names]


def _badges_by_node(
    scene: Scene, state: RingState, location: PartitionLocation | None, *, number_replicas: bool
) -> dict[NodeId, tuple[NodeBadge, ...]]:
    """Return the labels to draw on the nodes in the cluster picture.

    A node gets a label if it stores a replica of the key that the user follows, or hints for such a
    replica. During a network split, every node that stores hints gets a label.
    """
    tags: dict[NodeId, tuple[NodeBadge, ...]] = {}
    nodes = scene.view.nodes
    if location is not None:
        for index, name in enumerate(location.replicas):
            ordinal = _ORDINALS[index] if index < len(_ORDINALS) else f"{index + 1}th"
            ranked = number_replicas and state.has_ring and location.slot is None and location.key
            texts = (ordinal,) if ranked else _key_abbreviations(location.key)
            if state.conditions[name] != "down":
                tags[name] = (NodeBadge(KEY_MARK, texts if location.key else (ordinal,), "accent"),)
        for name in owners_on_other_netsplit_sides(state, location) if location.key else ():
            tags[name] = (NodeBadge(KEY_MARK, _key_abbreviations(location.key), "accent"),)
    if state.membership.network_groups:
        for name in state.membership.observers:
            if count := sum(hints.count for hints in nodes[name].hints):
                texts = (counted(count, "hint"), short_number(count))
                tags[name] = (*tags.get(name, ()), NodeBadge(HINT_MARK, texts, "warn"))
    elif location is not None:
        for name, replica in down_owner_by_fallback_node(state, location).items():
            if any(hints.target == replica and hints.count for hints in nodes[name].hints):
                tags[name] = (NodeBadge(HINT_MARK, (f"hint for {replica}", "hint"), "warn"),)
    return tags


@lru_cache(maxsize=8)
def _key_abbreviations(key: str) -> tuple[str, ...]:
    """Return a key and its shortened forms for a node's tag, longest first. The last form is the
    word "key", because a few letters of a key would be unreadable.
    """
    return tuple(dict.fromkeys((key, *(shorten(key, width) for width in _TAG_WIDTHS), "key")))


def node_boxes(
    scene: Scene,
    state: RingState,
    labels: dict[str, str],
    key_location: PartitionLocation | None,
    *,
    number_replicas: bool,
) -> dict[NodeId, NodeBox]:
    """Return the box of each node, with its state, its role and its tags."""
    glyphs, tags = (
        SETS[scene.glyphs],
        _badges_by_node(scene, state, key_location, number_replicas=number_replicas),
    )
    outdated = outdated_replicas(scene.view)
    boxes: dict[NodeId, NodeBox] = {}
    for name, node_state in state.states.items():
        node, condition = scene.view.nodes.get(name), state.conditions[name]
        symbol, caption = "", ""
        if condition != "up":
            symbol, caption = node_state.glyph(scene.glyphs), node_state.label
        elif replica := outdated.get(name):
            symbol, caption = glyphs.suspect, replica_state_label(replica)
            condition = drawn_condition(scene, name)
        role = master_status_of(scene.view, node, scene.now) if node is not None else ""
        if role and condition != "down":
            symbol = glyphs.crown if role == "acting" else glyphs.shadow
            caption = caption or master_role_name(scene)
        selected = name == scene.selected
        boxes[name] = NodeBox(
            name, labels[name], condition, symbol, caption, tags.get(name, ()), selected
        )
    return boxes


def connected_node_pairs(scene: Scene, state: RingState) -> tuple[tuple[str, str], ...]:
    """Return the pairs of nodes to connect with a line.

    Each follower is connected to its master. In a cluster with neither masters nor a ring, each
    node is connected to its peers.
    """
    nodes, membership = scene.view.nodes, state.membership
    side_of = {name: index for index, side in enumerate(membership.network_groups) for name in side}
    if has_masters(scene):
        pairs = [(name, nodes[name].rule.master) for name in membership.observers]
        pairs = [pair for pair in pairs if state.conditions.get(pair[1], "down") != "down"]
    elif state.has_ring:
        return ()
    else:

        def sees(observer: NodeId, subject: NodeId) -> bool | None:
            """Return whether `observer` considers `subject` alive. Return None if the observer
            isn't reporting.
            """
            if not is_live(nodes[observer], scene.now):
                return None
            belief = nodes[observer].beliefs.get(subject)
            return belief is not None and belief.state is MemberState.ALIVE

        names = [name for name in state.states if name in nodes]
        if len(names) <= _MESH_NODES_MAX:
            pairs = list(combinations(names, 2))
        else:
            pairs = [(scene.selected, name) for name in names if scene.selected in state.states]
        pairs = [(a, b) for a, b in pairs if a and {sees(a, b), sees(b, a)} - {None} == {True}]
    return tuple((a, b) for a, b in pairs if a != b and side_of.get(a) == side_of.get(b))
