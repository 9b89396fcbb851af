"""The state in a node's row: its membership, qualified by the state of its data."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.values.members import NodeId
from tui.status.state.coverage import NodeState, node_states
from tui.status.state.requirements import outdated_replicas
from tui.status.state.system import unready_nodes
from tui.view.model import ClusterView


def displayed_node_states(view: ClusterView, now: int) -> dict[NodeId, NodeState]:
    """Return the state of every node. A running node whose data isn't current isn't healthy."""
    states = node_states(view, now)
    for name in unready_nodes(view):
        states[name] = replace(states[name], unready=True)
    for name, replica in outdated_replicas(view).items():
        if name in states and states[name].healthy:
            states[name] = replace(states[name], replica=replica.label)
    return states
