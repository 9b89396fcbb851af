"""Access to the simulator's own nodes, which judge what the ring shows."""

from __future__ import annotations

from cluster.node.node import Node
from tests.tui.tabs.overview.simulated import SimulatedCluster


def running_nodes(cluster: SimulatedCluster) -> list[Node]:
    hosts = cluster.session.simulation.world.hosts.values()
    return [host.node for host in hosts if host.node is not None]
