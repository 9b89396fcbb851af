"""The nodes that the columns show: the present ones, or those of a snapshot."""

from __future__ import annotations

from typing import NamedTuple, cast

from cluster.observe.state.masters import master_role
from cluster.observe.state.nodes.node_states import Cause, NodeState, StateName
from cluster.observe.view.episodes.model import ClusterSnapshot, MasterRole
from cluster.values.members import NodeId
from tui.explain.fault_labels import Labels, combine_labels, host_fault_labels
from tui.explain.ring_state import ring_state
from tui.scene import Scene


class PicturedNodes(NamedTuple):
    states: dict[NodeId, NodeState]
    sides: list[list[NodeId]]
    """The nodes on each side of a split, from left to right. Empty without a split."""
    roles: dict[NodeId, MasterRole] | None = None
    """None for the present, whose roles are looked up only for the nodes that have a column."""
    is_known: bool = True
    """False if the states at the pictured time weren't observed, so that only the names are shown."""
    names_faults: bool = False
    """Whether the cards name the active faults of disks and clocks. A snapshot doesn't have them."""

    def fault_label(self, scene: Scene, name: NodeId) -> Labels:
        return combine_labels(host_fault_labels(scene.view, name)) if self.names_faults else ()

    def role_of(self, scene: Scene, name: NodeId) -> MasterRole:
        if self.roles is not None:
            return self.roles.get(name, "")
        node = scene.view.nodes.get(name)
        return master_role(scene.view, node, scene.now) if node is not None else ""


def present_nodes(scene: Scene) -> PicturedNodes:
    state = ring_state(scene)
    return PicturedNodes(state.states, state.sides, names_faults=True)


def unobserved_nodes(scene: Scene) -> PicturedNodes:
    states = dict.fromkeys(ring_state(scene).states, NodeState("alive", 0, 0))
    return PicturedNodes(states, [], {}, is_known=False)


def snapshot_nodes(snapshot: ClusterSnapshot) -> PicturedNodes:
    states: dict[NodeId, NodeState] = {}
    for node in snapshot.nodes:
        word, cause = cast("StateName", node.word), cast("Cause", node.cause)
        states[node.name] = NodeState(word, 0, 0, cut_off=node.cut_off, cause=cause)
    order = list(states)
    sides = [[name for name in order if name in side] for side in snapshot.sides]
    sides = sorted(filter(None, sides), key=lambda side: order.index(side[0]))
    if sides:
        sides[-1] += [name for name in states if not any(name in side for side in sides)]
    roles: dict[NodeId, MasterRole] = {node.name: node.role for node in snapshot.nodes}
    return PicturedNodes(states, sides, roles)
