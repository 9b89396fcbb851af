"""Decides the sides of a network split. The incidents and every screen read this one result.

Two live nodes are on the same side if a chain of working links between live nodes connects them, so
one cut link is no split. A link doesn't work in two cases:

- Injected faults drop its packets in both directions. This is known before any node notices it.
- A node at one of its ends accuses the other node. Accusations divide a group only if two of its
  nodes accuse each other, because a node that hasn't learned of a peer's return is only out of date.

A node that has just resumed from a pause is on no side yet. Its peers still accuse it, and it reads
old gossip that can accuse them.

Packet loss or a delay on every link causes accusations too. A new split then needs more evidence: the
links between its sides stay silent, and at least half of the nodes are on a side that doesn't accuse
them. Otherwise, the network is unreliable rather than split. When that fault ends, the nodes reconnect
one by one, so no new split is inferred for `HEAL_GRACE_US`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import cached_property, lru_cache
from typing import Final, NamedTuple

from msgspec import Struct

from cluster.analysis.incidents.model import (
    Incident,
    SplitSides,
    open_network_incident,
    unhealed_split_incident,
)
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.faults import ActiveFault
from cluster.analysis.incidents.observed.node import ObservedNode
from cluster.config import TimeUs
from cluster.values.members import DEAD, MemberState, NodeId, natural_sort_key

HEAL_GRACE_US: Final = 3_000_000
"""Microseconds after a network fault is healed during which the suspicions that it caused are
ignored.
"""
STALE_GOSSIP_US: Final = 1_000_000
"""Microseconds after a network fault is healed during which gossip can still spread old suspicions.
"""
SILENCE_US: Final = 4_000_000
"""Microseconds without a packet after which loss no longer explains the silence of a link."""

_Group = frozenset[NodeId]


class Split(Struct, frozen=True, dict=True):
    """The division of a cluster. All fields are empty if the network isn't split."""

    sides: SplitSides = ()
    """The sides, largest first. Each has a live node, and the stopped nodes that reach only that side."""
    placement: SplitSides = ()
    """The sides in the same order, for pictures, which need a place for every stopped node. A node
    that reaches several sides is on the largest one. The nodes that reach none follow as further groups.
    """
    is_injected: bool = False
    """Whether the injected cuts alone divide the live nodes."""
    cluster: ObservedCluster = ObservedCluster()
    """The state in which the split was found."""

    @cached_property
    def declared_at(self) -> TimeUs:
        """The latest time at which two nodes on different sides had declared each other dead, or 0.
        It is computed on first use, because most facts of an injected split don't need it.
        """
        return _last_mutual_declaration(self.cluster, self.sides) if self.sides else 0


NO_SPLIT: Final = Split()


def find_split(cluster: ObservedCluster, incidents: Sequence[Incident] = ()) -> Split:
    """Return the current split. `incidents` tell which faults of the network are already known."""
    connected = groups_after_cuts(cluster.cuts, cluster.live_nodes)
    is_injected = len(connected) > 1
    accusations = _accusations(cluster, connected)
    if not is_injected and not accusations:
        return NO_SPLIT
    is_lossy = _is_network_unreliable(cluster, incidents)
    known = _sides_of_open_split(incidents)
    evidence = _current_accusations(cluster, accusations, is_injected=is_injected)
    if is_lossy and _network_healed_at(incidents):
        evidence = _across(known, evidence)
    elif is_lossy:
        evidence = _unexplained_by_loss(cluster, evidence, known)
    groups: list[_Group] = []
    for group in connected:
        parts = _divide_by_accusations(cluster, group, evidence)
        if is_lossy and not _is_clear_despite_loss(parts, accusations):
            parts = _divide_by_accusations(cluster, group, _across(known, evidence))
        groups += parts
    if len(groups) < 2:
        return NO_SPLIT
    sides, placement = _with_stopped_nodes(cluster, groups)
    return Split(sides, placement, is_injected, cluster)


# --- injected cuts -------------------------------------------------------------------------------


def is_split_by_cuts(cluster: ObservedCluster) -> bool:
    """Return whether the injected cuts alone divide the live nodes."""
    return len(groups_after_cuts(cluster.cuts, cluster.live_nodes)) > 1


@lru_cache(maxsize=8)
def groups_after_cuts(cuts: tuple[ActiveFault, ...], names: _Group) -> tuple[_Group, ...]:
    """Return the groups of nodes that the injected cuts leave connected."""
    if not cuts:
        return (names,)
    return tuple(map(frozenset, connected_components(_severed_peers(cuts, names))))


@lru_cache(maxsize=8)
def _severed_peers(cuts: tuple[ActiveFault, ...], names: _Group) -> Mapping[NodeId, _Group]:
    """Return the peers with which each node can exchange no packet in either direction."""
    unreachable: dict[NodeId, set[NodeId]] = {name: set() for name in sorted(names)}
    for cut in cuts:
        near, far = cut.ends_among(names)
        if cut.direction != "in":
            for name in near:
                unreachable[name] |= far
        if cut.direction != "out":
            for name in far:
                unreachable[name] |= near
    return {
        name: frozenset(peer for peer in peers if name in unreachable[peer])
        for name, peers in unreachable.items()
    }


# --- the nodes' views of each other --------------------------------------------------------------

_Accusations = dict[NodeId, _Group]
"""The live nodes that each observer marks as suspect, dead or removed."""


def _accusations(cluster: ObservedCluster, groups: Iterable[_Group]) -> _Accusations:
    """Return the accusations within each group of live nodes, or nothing if no two nodes of a group
    accuse each other.
    """
    accused: _Accusations = {}
    for group in groups:
        settled = {name for name in group if not _has_just_resumed(cluster, name)}
        for name in settled:
            accused[name] = cluster.nodes[name].accused_members() & settled
    if not _has_mutual_accusation(accused):
        return {}
    epochs = {name: cluster.nodes[name].epoch for name in accused}
    for name in accused:
        for peer in accused[name] & cluster.summarize(name, _restarted_peers, epochs):
            state = cluster.nodes[name].opinions[peer].state
            is_current = _concerns_current_process(cluster, name, peer)
            if not is_current and not _has_accused_since_its_start(cluster, peer, name, state):
                accused[name] -= {peer}
    return accused


def _has_mutual_accusation(accused: _Accusations) -> bool:
    return any(name in accused.get(peer, ()) for name, peers in accused.items() for peer in peers)


def _restarted_peers(node: ObservedNode, epochs: Mapping[NodeId, int]) -> set[NodeId]:
    """Return the accused peers that have a newer process than the one that a node accuses."""
    accused = node.accused_members()
    return {peer for peer in accused if node.opinions[peer].epoch < epochs.get(peer, 0)}


def _has_just_resumed(cluster: ObservedCluster, name: NodeId) -> bool:
    """Return whether a process has only just ended a silence, during which a peer accused it."""
    silent_from, resumed_at = cluster.nodes[name].silence
    if not resumed_at or cluster.at >= resumed_at + STALE_GOSSIP_US:
        return False
    return any(
        each.reports_failure and silent_from <= (each.suspected_at or each.since) <= resumed_at
        for each in cluster.status_by_observer(name).values()
    )


def _concerns_current_process(cluster: ObservedCluster, observer: NodeId, peer: NodeId) -> bool:
    """Return whether an opinion is about the running process of a peer. A stored member list can
    name a former process, but a node that started after the peer has probed only the current one.
    """
    node, accused = cluster.nodes[observer], cluster.nodes[peer]
    opinion = node.opinions[peer]
    if opinion.epoch >= accused.epoch:
        return True
    return not node.external and 0 < accused.started_at < node.started_at < opinion.since


def _has_accused_since_its_start(
    cluster: ObservedCluster, observer: NodeId, peer: NodeId, state: MemberState
) -> bool:
    """Return whether a restarted node has itself failed to reach a peer, which still accuses the
    node's previous process.
    """
    node = cluster.nodes[observer]
    opinion = node.opinions.get(peer)
    if opinion is None or not opinion.reports_failure:
        return False
    if not _concerns_current_process(cluster, observer, peer):
        return False
    if node.external and opinion.state < min(state, MemberState.DEAD):
        return False
    return opinion.since > node.started_at > 0


def _current_accusations(
    cluster: ObservedCluster, accusations: _Accusations, *, is_injected: bool
) -> _Accusations:
    """Return the accusations that show that a link is failing now.

    A suspicion reveals a split early, but is too weak to add a side to one that is already certain.
    """
    is_just_healed = cluster.at < cluster.healed_at + HEAL_GRACE_US
    stale_until = cluster.healed_at + STALE_GOSSIP_US if is_just_healed else 0
    recent = {name: cluster.summarize(name, _failing_links, stale_until) for name in accusations}
    declared = {name: peers & recent[name].declared for name, peers in accusations.items()}
    if is_injected or len(_divide_by_accusations(cluster, cluster.live_nodes, declared)) > 1:
        return declared
    return {name: declared[name] | (accusations[name] & recent[name].silent) for name in declared}


class _FailingLinks(NamedTuple):
    declared: set[NodeId]
    """The peers that a node has marked as dead or removed."""
    silent: set[NodeId]
    """The suspect peers from which the node has received no packet since the suspicion."""


def _failing_links(node: ObservedNode, since: TimeUs) -> _FailingLinks:
    """Classify the accusations that a node has made at the time `since` or later."""
    links = _FailingLinks(set(), set())
    for peer in node.accused_members():
        opinion = node.opinions[peer]
        if opinion.since < since:
            continue
        if opinion.state >= DEAD:
            links.declared.add(peer)
        elif not node.external and node.last_heard.get(peer, 0) <= opinion.since:
            links.silent.add(peer)
    return links


def _divide_by_accusations(
    cluster: ObservedCluster, group: _Group, evidence: _Accusations
) -> list[_Group]:
    """Divide nodes that the injected cuts leave connected. A node that knows no member yet, or has
    just resumed, would connect all parts, so it belongs to none.
    """
    inside = {name: peers & group for name, peers in evidence.items() if name in group}
    if not _has_mutual_accusation(inside):
        return [group]
    severed = _severed_peers(cluster.cuts, cluster.live_nodes)
    informed = sorted(name for name in group if cluster.nodes[name].opinions)
    unreachable = {n: severed[n] for n in informed if not _has_just_resumed(cluster, n)}
    for name in unreachable.keys() & inside.keys():
        unreachable[name] |= inside[name]
    parts = connected_components(unreachable)
    return list(map(frozenset, parts)) if len(parts) > 1 else [group]


def _last_mutual_declaration(cluster: ObservedCluster, sides: SplitSides) -> TimeUs:
    """Return `Split.declared_at`. A pair counts from the earlier of its two declarations."""
    accusations = _accusations(cluster, [cluster.live_nodes])
    side_of = {name: side for side in sides for name in side}
    latest = 0
    for name, accused in accusations.items():
        for since, peer in cluster.summarize(name, _declarations, side_of.get(name, ())):
            if latest and since <= latest:
                break
            if peer in accused and name in accusations[peer]:
                reverse = cluster.nodes[peer].opinions[name]
                if reverse.state >= DEAD:
                    latest = max(latest, min(since, reverse.since), 1)
    return latest


def _declarations(node: ObservedNode, side: Iterable[NodeId]) -> list[tuple[TimeUs, NodeId]]:
    """Return when a node marked each peer outside its side as dead or removed, latest first."""
    opinions = ((peer, node.opinions[peer]) for peer in node.accused_members().difference(side))
    declared = [(each.since, peer) for peer, each in opinions if each.state >= DEAD]
    return sorted(declared, reverse=True)


# --- splits during a fault of every link ---------------------------------------------------------

_SideIndexes = Mapping[NodeId, int]


def _is_network_unreliable(cluster: ObservedCluster, incidents: Sequence[Incident]) -> bool:
    """Return whether a fault of every link is in effect, or has only just ended."""
    if open_network_incident(incidents) is None:
        return False
    healed_at = _network_healed_at(incidents)
    return not healed_at or cluster.at < healed_at + HEAL_GRACE_US


def _network_healed_at(incidents: Sequence[Incident]) -> TimeUs:
    """Return when the fault of every link ended, or 0 if it continues or has no open incident."""
    incident = open_network_incident(incidents)
    return incident.stage("back").began if incident is not None else 0


def _sides_of_open_split(incidents: Sequence[Incident]) -> _SideIndexes:
    incident = unhealed_split_incident(incidents)
    sides = incident.sides if incident is not None else ()
    return {name: index for index, side in enumerate(sides) for name in side}


def _across(known: _SideIndexes, evidence: _Accusations) -> _Accusations:
    return {
        name: frozenset(peer for peer in peers if known.get(name) != known.get(peer))
        for name, peers in evidence.items()
    }


def _unexplained_by_loss(
    cluster: ObservedCluster, evidence: _Accusations, known: _SideIndexes
) -> _Accusations:
    """Return the accusations across a known split, and the declarations over silent links."""
    kept = _across(known, evidence)
    for name, peers in evidence.items():
        node = cluster.nodes[name]
        silent = (peer for peer in peers if node.last_heard.get(peer, 0) + SILENCE_US <= cluster.at)
        kept[name] |= {peer for peer in silent if node.opinions[peer].state >= DEAD}
    return kept


def _is_clear_despite_loss(parts: list[_Group], accusations: _Accusations) -> bool:
    """Return whether at least half of the nodes have peers in their part, and none accuses them."""
    trusted = 0
    for part in parts:
        if len(part) > 1:
            trusted += len(part.difference(*(accusations.get(name, ()) for name in part)))
    return 2 * trusted >= sum(map(len, parts))


# --- stopped nodes -------------------------------------------------------------------------------


def _with_stopped_nodes(
    cluster: ObservedCluster, groups: list[_Group]
) -> tuple[SplitSides, SplitSides]:
    """Return `Split.sides` and `Split.placement` for these groups of live nodes."""
    members = frozenset(name for name, node in cluster.nodes.items() if not node.departed)
    members |= cluster.live_nodes
    sides = {group: set(group) for group in groups}
    undecided: dict[NodeId, list[_Group]] = {}
    for name in members.difference(*groups):
        reached = _sides_reached_by(cluster, name, groups, members)
        if len(reached) == 1 and cluster.nodes[name].epoch:
            sides[reached[0]].add(name)
        else:
            undecided[name] = reached
    order = sorted(groups, key=lambda group: _largest_first(sides[group]))
    placed = {group: set(sides[group]) for group in order}
    for name, reached in undecided.items():
        if reached:
            placed[min(reached, key=order.index)].add(name)
    unreached = frozenset(name for name, reached in undecided.items() if not reached)
    further = groups_after_cuts(cluster.cuts, unreached) if unreached else ()
    return (
        _in_name_order(sides[group] for group in order),
        _in_name_order((*placed.values(), *sorted(further, key=_largest_first))),
    )


def _sides_reached_by(
    cluster: ObservedCluster, name: NodeId, groups: list[_Group], members: _Group
) -> list[_Group]:
    """Return the sides to which a stopped node has an uncut link. If there are several, omit those
    that it had accused before it stopped.
    """
    severed = _severed_peers(cluster.cuts, members)[name]
    reached = [group for group in groups if not group <= severed]
    accused = cluster.nodes[name].accused_members()
    return [group for group in reached if not group <= accused | severed] or reached


def with_unobserved_members(cluster: ObservedCluster, sides: SplitSides) -> SplitSides:
    """Add each member without reports to the only side that reached it, if there is one. A node's
    history is lost with its process, and that must not change the sides of an earlier split.
    """
    unobserved = cluster.unobserved_members()
    severed = _severed_peers(cluster.cuts, cluster.live_nodes.union(unobserved))
    completed = {side: set(side) for side in sides}
    for name in unobserved:
        opinions = cluster.status_by_observer(name)
        heard_at = max(cluster.nodes[peer].last_heard.get(name, 0) for peer in opinions)
        # An accusation shows a broken link only if some node has heard from the member since then.
        in_contact = {
            peer
            for peer, each in opinions.items()
            if not each.reports_failure or heard_at <= (each.suspected_at or each.since)
        }
        if all(each.reports_failure for each in opinions.values()):
            # A side whose shortened history doesn't mention the member might have reached it.
            in_contact.update(*(side for side in sides if opinions.keys().isdisjoint(side)))
        reached = [side for side in sides if in_contact.intersection(side) - severed[name]]
        if len(reached) == 1:
            completed[reached[0]].add(name)
    return _in_name_order(sorted(completed.values(), key=_largest_first))


def _largest_first(side: Collection[NodeId]) -> tuple[int, object]:
    return -len(side), min(map(natural_sort_key, side))


def _in_name_order(groups: Iterable[Collection[NodeId]]) -> SplitSides:
    return tuple(tuple(sorted(group, key=natural_sort_key)) for group in groups)


def connected_components(
    unreachable_peers: Mapping[NodeId, AbstractSet[NodeId]],
) -> list[set[NodeId]]:
    """Group the nodes into connected components. `unreachable_peers` maps each node to the peers that it can't
    reach. A peer without its own entry is ignored, such as a restarted node that knows no members.
    """
    groups: list[set[NodeId]] = []
    remaining = dict.fromkeys(unreachable_peers)
    while remaining:
        first = next(iter(remaining))
        del remaining[first]
        group, frontier = {first}, [first]
        while frontier:
            name = frontier.pop()
            candidates = remaining.keys() - unreachable_peers[name]
            reachable = {other for other in candidates if name not in unreachable_peers[other]}
            for other in reachable:
                del remaining[other]
            group |= reachable
            frontier += reachable
        groups.append(group)
    return groups
