"""The single links that are cut, which divide the nodes without forming sides."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId


def blocked_links(view: ClusterView) -> dict[tuple[NodeId, NodeId], None]:
    """Return the (sender, receiver) pairs whose packets a cut drops, as an ordered set."""
    blocked: dict[tuple[NodeId, NodeId], None] = {}
    for fault in view.incident_log.cluster.faults:
        for peer in (fault.peers or view.nodes) if fault.kind == "cut" else ():
            if peer in view.nodes and peer != fault.subject:
                if fault.direction != "in":
                    blocked[fault.subject, peer] = None
                if fault.direction != "out":
                    blocked[peer, fault.subject] = None
    return blocked


def links_cut_one_way(view: ClusterView) -> list[tuple[NodeId, NodeId]]:
    """Return the (sender, receiver) pairs whose packets an injected fault drops, although packets
    pass in the other direction.
    """
    blocked = blocked_links(view)
    stopped = {name for name, node in view.nodes.items() if node.has_closed_port}
    return [link for link in blocked if link[::-1] not in blocked and stopped.isdisjoint(link)]


def links_cut_both_ways(view: ClusterView) -> list[tuple[NodeId, NodeId]]:
    """Return the links that a `cut` command has cut in both directions. The nodes' own reports are
    ignored, because they describe a split or an isolation as cuts too.
    """
    running = {name for name, node in view.nodes.items() if not node.has_closed_port}
    links = {
        (min(fault.subject, peer), max(fault.subject, peer))
        for fault in view.incident_log.cluster.faults
        if fault.kind == "cut" and fault.direction == "both" and fault.id.node not in view.nodes
        for peer in fault.peers
    }
    return sorted(link for link in links if running.issuperset(link))


def last_heal_at(view: ClusterView, names: Iterable[NodeId]) -> int:
    """Return the time at which a cut, or an injected fault of one of these nodes, last ended, or 0."""
    cluster = view.incident_log.cluster
    return max([cluster.healed_at, *(cluster.node(name).healed_at for name in names)])
