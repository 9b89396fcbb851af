"""Compares the membership views of all nodes.

For each node, the comparison finds the majority opinion, the observers that disagree with it, and
the time at which the disagreement began. Only *live observers* count. A live observer is connected
to the dashboard, has reported recently, and is not known to have stopped.

Opinions are compared by epoch and state. A higher incarnation number alone is not a disagreement,
because it only means that an update is still spreading.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.log import IncidentLog
from cluster.analysis.incidents.observed.cluster import RECENT_US, ObservedCluster
from cluster.analysis.incidents.observed.node import ObservedNode, PeerStatus
from cluster.analysis.incidents.sides import (
    HEAL_GRACE_US,
    NO_SPLIT,
    STALE_GOSSIP_US,
    Split,
    find_split,
    groups_after_cuts,
)
from cluster.config import DEMO, TimeUs
from cluster.observe.view.model import Belief, ClusterView, NodeView
from cluster.util.memo import IdentityCache, cached
from cluster.values.faults import FAULTS
from cluster.values.members import MemberState, NodeId

EMPTY_INCIDENT_LOG: Final = IncidentLog()
NodeGroups = tuple[tuple[NodeId, ...], ...]


class MemberOpinion(NamedTuple):
    """One node's record of another member: its epoch and its state. Two nodes agree about a member
    if these records are equal.
    """

    epoch: int
    state: MemberState


class OpinionsAboutNode(Struct, frozen=True):
    """The opinions of all live observers about one node: a column of the membership matrix."""

    name: NodeId
    majority: MemberOpinion | None
    """The most common opinion, or None if no observer knows the node. The newest opinion wins a
    tie.
    """
    holders: int
    """Number of observers that share the majority opinion."""
    observers: int
    """Number of live observers, excluding the node itself."""
    newest: MemberOpinion | None
    since: int
    """Time at which observers began to disagree about the newest opinion, or 0 if all observers agree."""
    late: tuple[NodeId, ...]
    """Observers that have not received the newest opinion yet."""
    accusers: int = 0
    """Number of observers that consider the node suspect, dead or removed."""
    dissent: int = 0
    """Number of observers that disagree with the majority."""

    @property
    def is_unanimous(self) -> bool:
        """Whether all live observers have the same opinion about the node."""
        return self.holders == self.observers


class MemberViews(Struct, frozen=True):
    """The result of comparing the membership views of all live observers."""

    observers: tuple[NodeId, ...]
    """Names of the live observers, in the order of the cluster view."""
    subjects: dict[NodeId, OpinionsAboutNode]
    differing: dict[NodeId, tuple[NodeId, ...]]
    """For each live observer, the nodes about which it disagrees with the majority."""
    sides: NodeGroups = ()
    """The `network_groups`, once nodes in two of them consider each other dead."""
    columns: tuple[dict[NodeId, OpinionsAboutNode], ...] = ()
    """For each group in `network_groups`, the opinions within that group. Empty for a group of one node."""
    isolated: frozenset[NodeId] = frozenset()
    """Nodes of an external cluster that respond to the dashboard but are cut off from their peers.
    Such a node is alone on its side of a split, or its peers have only lost their connection to it.
    """
    suspicions: dict[NodeId, tuple[NodeId, ...]] = {}
    """For each running node that peers consider suspect or dead, the names of those peers.

    Each listed peer either can't reach the node or has not heard from it again yet. A suspicion is
    omitted if the node has already refuted it, or if it was caused by a network fault that has been
    healed.
    """
    network_groups: NodeGroups = ()
    """The live observers on each side of `split`, largest first. Empty unless the cluster is split."""
    split: Split = NO_SPLIT
    """The sides as `cluster.analysis` has decided them, with the stopped nodes."""
    group_members: NodeGroups = ()
    """The `network_groups`, each with the unread nodes that it reaches."""

    def opinions_on_netsplit_side_of(self, name: NodeId) -> dict[NodeId, OpinionsAboutNode]:
        """Return the membership opinions that are relevant to the named node.

        During a network split, these are the opinions on the node's own side, because a
        cluster-wide majority is meaningless. If there is no split or the node is alone on its side,
        all reporting nodes count.
        """
        for side, columns in zip(self.network_groups, self.columns, strict=True):
            if name in side and columns:
                return columns
        return self.subjects

    def nodes_on_netsplit_side_of(self, name: NodeId) -> tuple[NodeId, ...]:
        """Return the nodes whose opinions determine the named node's state. Normally these are all
        live nodes. During a network split, they are the nodes on its side.
        """
        for side, columns in zip(self.network_groups, self.columns, strict=True):
            if name in side and columns:
                return side
        return self.observers

    @property
    def all_agree(self) -> bool:
        """Whether all live observers have the same membership view. Always false during a split."""
        return not self.sides and not any(self.differing.values())

    @property
    def agreeing_node_count(self) -> int:
        """Number of live observers that agree with the majority about every node.

        During a split, this is the size of the largest side if its members agree with each other.
        """
        agreeing = sum(1 for about in self.differing.values() if not about)
        if not self.sides:
            return agreeing
        largest = len(self.sides[0])
        united = not any(subject.dissent for subject in self.columns[0].values())
        return largest if united else min(agreeing, largest)

    @property
    def stale_opinion_counts(self) -> dict[NodeId, int]:
        """For each live observer, the number of nodes about which its opinion is out of date.

        During a split, an observer is compared only with its own side.
        """
        late = Counter(name for subject in self.subjects.values() for name in subject.late)
        for side, columns in zip(self.network_groups, self.columns, strict=True):
            if columns:
                own = Counter(name for subject in columns.values() for name in subject.late)
                late.update({name: own[name] - late[name] for name in side})
        return {name: late[name] for name in self.observers}

    def stale_since(self, observer: NodeId) -> TimeUs:
        """Return the time of the oldest update that an observer is missing, or 0 if it is up to
        date.
        """
        since = [
            s.since
            for s in self.opinions_on_netsplit_side_of(observer).values()
            if observer in s.late
        ]
        return min(since, default=0)

    def majority_state(self, name: NodeId) -> MemberState | None:
        """Return a node's state according to most of its peers.

        During a network split, only peers on the same side count. An isolated node of an external
        system counts as alive if it responds to the dashboard.
        """
        if name in self.isolated:
            return MemberState.ALIVE
        subject = self.opinions_on_netsplit_side_of(name).get(name)
        return subject.majority.state if subject and subject.majority else None


DEAD: Final = MemberState.DEAD
SUSPECT: Final = MemberState.SUSPECT
REMOVED: Final = MemberState.REMOVED
_OPINIONS_CACHE: Final = IdentityCache[dict[NodeId, OpinionsAboutNode]](4)


@cached()
def member_agreement(view: ClusterView, now: int) -> MemberViews:
    """Compare the membership views of all nodes."""
    return compare_member_lists(view.nodes, now, view.incident_log)


def is_live(node: NodeView, now: int) -> bool:
    """Return whether a node is running and has reported recently, so that its reports can be
    trusted.
    """
    return (
        node.connected
        and not node.cannot_respond
        and node.reported_at >= now - RECENT_US
        and not node.departed
    )


def is_in_live_majority(node: NodeView, now: int) -> bool:
    """Return whether a live node considers a majority of its ring alive. Such a node can ignore
    a `forget` of itself, because only a minority can have issued it.
    """
    if node.ring is None or not is_live(node, now):
        return False
    alive = {name for name, belief in node.beliefs.items() if belief.state is MemberState.ALIVE}
    alive.add(node.name)
    return 2 * len(alive.intersection(node.ring.members)) > len(node.ring.members)


def is_node_monitored(view: ClusterView, name: NodeId) -> bool:
    """Return whether the dashboard subscribes to a node's reports. In a large cluster, it samples
    only some nodes.
    """
    return view.sample is None or name in view.sample.watched


def live_observers(nodes: Mapping[NodeId, NodeView], now: int) -> tuple[NodeId, ...]:
    """Return the names of the nodes that are running and have reported recently."""
    return tuple(name for name, node in nodes.items() if is_live(node, now))


def compare_member_lists(
    nodes: Mapping[NodeId, NodeView], now: int, incident_log: IncidentLog = EMPTY_INCIDENT_LOG
) -> MemberViews:
    """Compare the membership views of `nodes`, without requiring a `ClusterView`.

    `incident_log` provides the recorded incidents and the active network faults.
    """
    observers = live_observers(nodes, now)
    subjects = summarize_all_opinions(nodes, observers)
    differing = _find_disagreements(nodes, observers, subjects)
    split = _split_of(nodes, observers, incident_log)
    groups = _live_sides(split, observers)
    if not groups:
        split = NO_SPLIT
    sides = groups if split.declared_at else ()
    group_members: list[tuple[NodeId, ...]] = []
    for group in groups:
        unread = _unread_members_of(group, nodes, observers, split, incident_log.cluster)
        subjects = subjects | unread  # The other sides can't know the state of these nodes.
        group_members.append(tuple(name for name in nodes if name in group or name in unread))
    # This exception applies only to external clusters. Masterless nodes act on the majority
    # opinion.
    isolated = (side[0] for side in sides if len(side) == 1)
    cut_off = frozenset(name for name in isolated if nodes[name].engine_info is not None)
    # In a system without failure detection, "dead" only means that two nodes are disconnected.
    accused = (nodes[name] for name in observers if subjects[name].accusers)
    cut_off |= {node.name for node in accused if node.engine_info and not node.engine_info.suspects}
    healed_at = last_heal_time(incident_log, now)
    suspicions = suspicions_of_running_nodes(
        nodes, observers, subjects, now, healed_at, has_delay=_has_delay(incident_log.cluster, now)
    )
    columns = tuple(summarize_all_opinions(nodes, side) if len(side) > 1 else {} for side in groups)
    return MemberViews(
        observers, subjects, differing, sides, columns, cut_off, suspicions, groups, split,
        group_members=tuple(group_members),
    )  # fmt: skip


def _has_delay(cluster: ObservedCluster, now: int) -> bool:
    """Return whether an injected delay is active, or has only just ended."""
    if any(fault.kind == "delay" for fault in cluster.faults):
        return True
    return any(node.is_catching_up_after("delay", now) for node in cluster.nodes.values())


def _unread_members_of(
    side: tuple[NodeId, ...],
    nodes: Mapping[NodeId, NodeView],
    observers: tuple[NodeId, ...],
    split: Split,
    cluster: ObservedCluster,
) -> dict[NodeId, OpinionsAboutNode]:
    """Return a side's opinions of the masterless nodes that it reaches, but that the observer
    doesn't read. Injected cuts show which nodes those are before the side has noticed.
    """
    if nodes[side[0]].engine_info is not None or not (split.declared_at or split.is_injected):
        return {}
    unread = frozenset(
        name
        for name, node in nodes.items()
        if node.process == "unknown" or (node.process == "running" and not node.beliefs)
    ).difference(observers)
    if not unread:
        return {}
    connected = groups_after_cuts(cluster.cuts, unread.union(observers))
    reached = unread & next(group for group in connected if side[0] in group)
    return {
        name: each
        for name, each in summarize_all_opinions(nodes, side).items()
        if name in reached and each.majority and each.majority.state is MemberState.ALIVE
    }


def _split_of(
    nodes: Mapping[NodeId, NodeView], observers: tuple[NodeId, ...], incident_log: IncidentLog
) -> Split:
    """Return the split to show. An external system is split only once its own nodes report that."""
    cluster = incident_log.cluster
    if not cluster.nodes:
        cluster = replace(cluster_of_member_lists(nodes, observers), faults=cluster.faults)
    split = find_split(cluster, incident_log.incidents)
    if not split.declared_at and any(nodes[name].engine_info for name in observers):
        return NO_SPLIT
    if split.sides and not split.declared_at and not split.is_injected:
        # A slowed node and its peers suspect each other, although their packets arrive.
        slowed = {fault.subject for fault in cluster.faults if fault.kind == "delay"}
        if all(map(slowed.issuperset, sorted(split.sides, key=len)[:-1])):
            return NO_SPLIT
        if all(_hears_other_sides(cluster, side) for side in split.sides):
            return NO_SPLIT
    return split


def _hears_other_sides(cluster: ObservedCluster, side: Sequence[NodeId]) -> bool:
    """Return whether a packet has reached a side so recently that no split since then could have
    caused a suspicion.
    """
    for node in map(cluster.node, side):
        period_us = max(DEMO.membership.probe_period_us, node.report_period_us)
        contacts = (at for peer, at in node.last_heard.items() if peer not in side)
        if max(contacts, default=0) > cluster.at - period_us:
            return True
    return False


def cluster_of_member_lists(
    nodes: Mapping[NodeId, NodeView], observers: Iterable[NodeId]
) -> ObservedCluster:
    """Return the input of `find_split` for nodes that come without an incident log."""
    observed = {
        name: ObservedNode(
            epoch=node.epoch,
            started_at=node.started_at,
            departed=node.departed,
            opinions={n: PeerStatus(b.state, b.epoch, b.since) for n, b in node.beliefs.items()},
            external=node.engine_info is not None,
        )
        for name, node in nodes.items()
    }
    at = max((node.reported_at for node in nodes.values()), default=0)
    return ObservedCluster(at, observed, live_nodes=frozenset(observers))


def _live_sides(split: Split, observers: tuple[NodeId, ...]) -> NodeGroups:
    """Return the observers on each side, largest group first, or nothing if only one side has any."""
    groups = [tuple(name for name in observers if name in side) for side in split.sides]
    groups = [group for group in groups if group]
    if len(groups) < 2:
        return ()
    return tuple(sorted(groups, key=lambda group: (-len(group), observers.index(group[0]))))


RECENT_REPORT_US: Final = 1_000_000
"""A running node that reported within this time counts as present, whatever others believe of it."""


def last_heal_time(incident_log: IncidentLog, now: int) -> TimeUs:
    """Return the time at which the last network fault was healed.

    Return 0 if a network fault is still active, or if none was healed in the last few seconds.
    """
    if any(FAULTS[fault.kind].affects_network for fault in incident_log.cluster.faults):
        return 0
    ends = [
        incident.stage("back").began
        for incident in incident_log.incidents
        if incident.fault in FAULTS and FAULTS[incident.fault].affects_network
    ]
    last = max(ends, default=0)
    return last if now - last < HEAL_GRACE_US else 0


def suspicions_of_running_nodes(
    nodes: Mapping[NodeId, NodeView],
    observers: tuple[NodeId, ...],
    opinions: Mapping[NodeId, OpinionsAboutNode],
    now: int,
    healed_at: TimeUs,
    *,
    has_delay: bool,
) -> dict[NodeId, tuple[NodeId, ...]]:
    """Return a mapping from each suspected node to the peers that suspect it. Only masterless nodes
    that are in fact running are included.

    The proof is a report from after the suspicion. A recent report is enough if a launcher sees the
    process, or if a delay makes suspicions of running nodes normal.
    """
    accusers_by_node: dict[NodeId, tuple[NodeId, ...]] = {}
    for name in observers:
        node = nodes[name]
        if not opinions[name].accusers or node.engine_info is not None:
            continue
        beliefs = {other: nodes[other].beliefs.get(name) for other in observers if other != name}
        accusing = {other: b for other, b in beliefs.items() if b and SUSPECT <= b.state <= REMOVED}
        mutual = {other for other in accusing if sees_state_or_worse(node, nodes[other], SUSPECT)}
        if all(b.epoch < node.epoch for b in accusing.values()) and not mutual:
            # The suspicions concern the previous process, and the new one has not joined yet.
            continue
        first_suspected_at = min(b.since for b in accusing.values())
        is_recent = node.reported_at >= now - RECENT_REPORT_US
        is_running = is_recent and (node.process == "running" or has_delay)
        if is_running or node.reported_at > first_suspected_at:
            version = (node.epoch, node.incarnation)
            accusers_by_node[name] = tuple(
                other for other, b in accusing.items()
                if ((b.epoch, b.incarnation) >= version or (b.epoch < node.epoch and other in mutual))
                and not (healed_at and b.since < healed_at + STALE_GOSSIP_US)
            )  # fmt: skip
    return accusers_by_node


def summarize_all_opinions(
    nodes: Mapping[NodeId, NodeView], observers: tuple[NodeId, ...]
) -> dict[NodeId, OpinionsAboutNode]:
    """Summarize the observers' opinions about each node.

    The work grows with the square of the cluster size, so the result is cached until a member list
    changes. Callers must not modify it.
    """
    rows = [nodes[name].beliefs for name in observers]
    key = tuple(nodes), observers, tuple([nodes[name].started_at for name in observers])
    return _OPINIONS_CACHE.get_for_all(
        rows, key, lambda: _summarize_member_tables(nodes, observers, rows)
    )


def _summarize_member_tables(
    nodes: Mapping[NodeId, NodeView],
    observers: tuple[NodeId, ...],
    member_lists: Sequence[Mapping[NodeId, Belief]],
) -> dict[NodeId, OpinionsAboutNode]:
    indexes = {name: index for index, name in enumerate(observers)}
    subjects: dict[NodeId, OpinionsAboutNode] = {}
    for name in nodes:
        others, beliefs = observers, [row.get(name) for row in member_lists]
        index = indexes.get(name)
        if index is not None:
            others = observers[:index] + observers[index + 1 :]
            del beliefs[index]
        subjects[name] = _summarize_opinions(name, nodes, others, beliefs, frozenset())
    isolated = suspected_by_majority(subjects, observers)
    if not isolated:
        return subjects
    # Ignoring the isolated nodes makes no difference if all observers agree.
    return {
        n: summarize_opinions(n, nodes, observers, isolated) if s.late else s
        for n, s in subjects.items()
    }


def suspected_by_majority(
    opinions: Mapping[NodeId, OpinionsAboutNode], observers: tuple[NodeId, ...]
) -> frozenset[NodeId]:
    """Return the live nodes that most of their peers consider suspect, dead or removed.

    An isolated node soon suspects all its peers, so its opinions reveal nothing about them. The
    result is empty if it would include every observer, as in an even split.
    """
    accused = frozenset(
        n for n in observers if n in opinions and 2 * opinions[n].accusers > opinions[n].observers
    )
    return accused if len(accused) < len(observers) else frozenset()


def summarize_opinions(
    name: NodeId,
    nodes: Mapping[NodeId, NodeView],
    observers: tuple[NodeId, ...],
    isolated: frozenset[NodeId] = frozenset(),
) -> OpinionsAboutNode:
    """Summarize the observers' opinions about one node.

    The isolated observers in `isolated` are ignored when the newest opinion is determined.
    """
    others = tuple([other for other in observers if other != name])
    beliefs = [nodes[other].beliefs.get(name) for other in others]
    return _summarize_opinions(name, nodes, others, beliefs, isolated)


def _summarize_opinions(
    name: NodeId,
    nodes: Mapping[NodeId, NodeView],
    observers: tuple[NodeId, ...],
    beliefs: Sequence[Belief | None],
    isolated: frozenset[NodeId],
) -> OpinionsAboutNode:
    """Summarize `beliefs`, which has one entry for each observer in `observers`.

    This function must be fast, because it runs for each of hundreds of members.
    """
    known = [belief for belief in beliefs if belief is not None]
    votes = Counter([(belief.epoch, belief.state) for belief in known])
    if not votes:
        return OpinionsAboutNode(name, None, 0, 0, None, 0, ())
    majority = MemberOpinion(*max(votes, key=lambda value: (votes[value], value)))
    accusers = sum(n for (_, state), n in votes.items() if SUSPECT <= state <= REMOVED)
    count = len(known)
    if len(votes) == 1 and (count == len(observers) or majority.state >= REMOVED):
        return OpinionsAboutNode(name, majority, count, count, majority, 0, (), accusers, 0)
    opinions = [None if b is None else (b.epoch, b.state) for b in beliefs]
    pairs = zip(observers, beliefs, strict=True)
    credible = [b for o, b in pairs if b is not None and o not in isolated] if isolated else known
    latest = max(credible or known, key=lambda b: (b.epoch, b.incarnation, b.state))
    newest = MemberOpinion(latest.epoch, latest.state)
    gone = newest.state >= REMOVED
    late = tuple([
        o for o, value in zip(observers, opinions, strict=True)
        if value != newest and not (gone and value is None)
    ])  # fmt: skip
    adoption_times = [
        b.since for b, value in zip(beliefs, opinions, strict=True) if value == newest and b
    ]
    # An observer can't be out of date for longer than its uptime. An isolated observer is out of
    # date only since its own opinion changed.
    stale_times = [
        b.since if o in isolated and (b := nodes[o].beliefs.get(name)) else nodes[o].started_at
        for o in late
    ]
    since = max(min(adoption_times), min(stale_times)) if late else 0
    voter_count = count if gone else len(observers)
    holders = votes[majority]
    dissent = voter_count - holders
    return OpinionsAboutNode(
        name, majority, holders, voter_count, newest, since, late, accusers, dissent
    )


def _find_disagreements(
    nodes: Mapping[NodeId, NodeView],
    observers: tuple[NodeId, ...],
    opinions: Mapping[NodeId, OpinionsAboutNode],
) -> dict[NodeId, tuple[NodeId, ...]]:
    """Return, for each live observer, the nodes about which it disagrees with the majority."""
    disagreements: dict[NodeId, list[NodeId]] = {name: [] for name in observers}
    for name, subject in opinions.items():
        if subject.holders == len(observers) - (name in disagreements):
            continue  # All observers agree.
        for observer, disputed in disagreements.items():
            if disagrees_with_majority(nodes[observer], subject):
                disputed.append(name)
    return {observer: tuple(disputed) for observer, disputed in disagreements.items()}


def disagrees_with_majority(node: NodeView, subject: OpinionsAboutNode) -> bool:
    """Return whether a node disagrees with the majority about `subject`.

    Having no record of a former member does not count as a disagreement.
    """
    if node.name == subject.name or subject.majority is None:
        return False
    belief = node.beliefs.get(subject.name)
    if belief is None:
        return subject.majority.state < REMOVED
    return (belief.epoch, belief.state) != subject.majority


def split_sides(view: ClusterView, now: int) -> NodeGroups:
    """Return the sides of a split cluster, largest first.

    The result is empty unless two live nodes consider each other dead. A node that has not yet
    learned of a peer's return is only out of date, and does not form a side.
    """
    return member_agreement(view, now).sides


def sees_state_or_worse(observer: NodeView, peer: NodeView, min_state: MemberState) -> bool:
    """Return whether `observer` considers `peer` to be in the state `min_state` or worse, such as suspect
    or dead. Only opinions formed since `observer` started count.
    """
    belief = observer.beliefs.get(peer.name)
    return (
        belief is not None
        and min_state <= belief.state <= REMOVED
        and (belief.epoch >= peer.epoch or 0 < peer.started_at < observer.started_at)
        and belief.since > observer.started_at > 0
    )
