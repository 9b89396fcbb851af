"""Finds the sides of a network split, from the injected faults or from the nodes' opinions."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from cluster.analysis.incidents.member_views import ObservedCluster, PeerStatus
from cluster.analysis.incidents.model import SplitSides
from cluster.config import TimeUs
from cluster.values.members import MemberState, NodeId, natural_sort_key


def split_sides_from_faults(cluster: ObservedCluster) -> SplitSides:
    """Return the sides into which the active partitions and isolations divide the nodes."""
    faults = [fault for fault in cluster.faults if fault.kind in ("partition", "isolate")]
    groups: dict[tuple[bool, ...], list[NodeId]] = {}
    for name, node in cluster.nodes.items():
        if node.epoch and not node.departed:
            key = (name in f.peers if f.kind == "partition" else name == f.subject for f in faults)
            groups.setdefault(tuple(key), []).append(name)
    return _sort_live_sides(cluster, groups.values())


def detect_split_from_gossip(
    cluster: ObservedCluster, reporter: NodeId, since: TimeUs
) -> SplitSides:
    """Return the sides of a split, if `reporter` and another live node have declared each other
    dead after the time `since`. A node that merely hasn't learned of a peer's return forms no side.
    """

    def accusation(observer: NodeId, name: NodeId) -> PeerStatus | None:
        opinion = cluster.node(observer).opinions.get(name)
        is_current = opinion is not None and opinion.epoch >= cluster.node(name).epoch
        return opinion if opinion and is_current and opinion.reports_failure else None

    def has_declared(observer: NodeId, name: NodeId) -> bool:
        opinion = accusation(observer, name)
        return opinion is not None and opinion.state >= MemberState.DEAD and opinion.since > since

    live = cluster.live_nodes
    if reporter not in live or cluster.node(reporter).external:
        return ()
    if not any(has_declared(reporter, n) and has_declared(n, reporter) for n in live):
        return ()
    accused = {name: {other for other in live if accusation(name, other)} for name in live}
    return split_sides_from_faults(cluster) or _sort_live_sides(
        cluster, connected_components(accused)
    )


def _sort_live_sides(cluster: ObservedCluster, groups: Iterable[Collection[NodeId]]) -> SplitSides:
    """Sort the groups that have a live node. Return no sides unless there are at least two."""
    live = [g for g in groups if not cluster.live_nodes.isdisjoint(g)]
    sides = [tuple(sorted(group, key=natural_sort_key)) for group in live]
    sides.sort(key=lambda side: (-len(side), natural_sort_key(side[0])))
    return tuple(sides) if len(sides) > 1 else ()


def connected_components(unreachable_peers: Mapping[NodeId, set[NodeId]]) -> list[set[NodeId]]:
    """Group the nodes into connected components. `unreachable_peers` maps each node to the peers that it can't
    reach. A peer without its own entry is ignored, such as a restarted node that knows no members.
    """
    cut_off_by: dict[NodeId, set[NodeId]] = {name: set() for name in unreachable_peers}
    for name, others in unreachable_peers.items():
        for other in others.intersection(cut_off_by):
            cut_off_by[other].add(name)
    groups: list[set[NodeId]] = []
    remaining = dict.fromkeys(unreachable_peers)
    while remaining:
        first = next(iter(remaining))
        del remaining[first]
        group, frontier = {first}, [first]
        while frontier:
            name = frontier.pop()
            reachable = remaining.keys() - unreachable_peers[name] - cut_off_by[name]
            for other in reachable:
                del remaining[other]
            group |= reachable
            frontier += reachable
        groups.append(group)
    return groups
