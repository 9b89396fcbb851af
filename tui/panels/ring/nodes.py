"""The nodes of the cluster picture: their order, states and roles, and the links between them."""

from __future__ import annotations

from itertools import combinations
from typing import Final

from cluster.observe.state.data.placement import PartitionLocation, partitions_by_node
from cluster.observe.state.masters import master_status_of
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.sides import blocked_links
from cluster.observe.traces.message_wording import ordinal
from cluster.util.glyphs import SETS
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import VERSION_LABEL
from tui.explain.ring_state import (
    RingState,
    has_masters,
    master_role_name,
    owners_on_other_netsplit_sides,
)
from tui.pictures.node_box import KEY_MARK, NodeBadge, NodeBox
from tui.scene import Scene

_OWNER_TEXTS: Final = ("replica",)
_MESH_NODES_MAX: Final = 8
"""With more peers than this, only the links of the selected node are drawn."""


def nodes_by_netsplit_side(state: RingState) -> list[list[NodeId]]:
    """Return the nodes in drawing order, grouped by their side of a network split."""
    names = list(state.states)
    if state.table is not None and state.table.led:  # Nodes sit beside the range that they store.
        owned, end = partitions_by_node(state.table), state.table.partitions
        names.sort(key=lambda name: min(owned.get(name, ()), default=end))
    return [sorted(side, key=names.index) for side in state.sides] or [names]


def _replica_badges(state: RingState, location: PartitionLocation) -> dict[NodeId, NodeBadge]:
    """Return a tag for each running owner of a partition, for a picture that has no values."""
    badges: dict[NodeId, NodeBadge] = {}
    for index, name in enumerate(location.replicas):
        if state.conditions[name] != "down":
            texts = _OWNER_TEXTS if location.key else (ordinal(index + 1),)
            badges[name] = NodeBadge(KEY_MARK, texts, "accent")
    for name in owners_on_other_netsplit_sides(state, location) if location.key else ():
        badges[name] = NodeBadge(KEY_MARK, _OWNER_TEXTS, "accent")
    return badges


def node_boxes(
    scene: Scene, state: RingState, labels: dict[str, str], key_location: PartitionLocation | None
) -> dict[NodeId, NodeBox]:
    """Return the box of each node, with its state, its role and its tags."""
    glyphs = SETS[scene.glyphs]
    badges: dict[NodeId, NodeBadge] = {}
    if key_location is not None:
        badges = _replica_badges(state, key_location)
    boxes: dict[NodeId, NodeBox] = {}
    for name, node_state in state.states.items():
        node, condition = scene.view.nodes.get(name), state.conditions[name]
        symbol, caption = "", ""
        if condition != "up":
            symbol = node_state.glyph(scene.glyphs)
            caption = node_state.cause or node_state.label
        role = master_status_of(scene.view, node, scene.now) if node is not None else ""
        if role and condition != "down":
            symbol = glyphs.crown if role == "acting" else glyphs.shadow
            caption = caption or master_role_name(scene)
        if node is not None:
            caption = caption or dict(node.extras).get(VERSION_LABEL, "")
        boxes[name] = NodeBox(
            name=name,
            label=labels[name],
            condition=condition,
            symbol=symbol,
            caption=caption,
            tags=(badges[name],) if name in badges else (),
            selected=name == scene.selected,
        )
    return boxes


def connected_node_pairs(scene: Scene, state: RingState) -> tuple[tuple[str, str], ...]:
    """Return the pairs of nodes to connect with a line.

    Each follower is connected to its master. In a cluster with neither masters nor a ring, each
    node is connected to its peers. A cut link has no line.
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
    cuts = {frozenset(link) for link in blocked_links(scene.view)}
    pairs = [pair for pair in pairs if frozenset(pair) not in cuts]
    return tuple((a, b) for a, b in pairs if a != b and side_of.get(a) == side_of.get(b))
