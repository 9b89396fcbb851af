"""The state of all nodes and injected faults, and the queries that incidents make of it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from functools import cached_property
from typing import Final, TypeVar

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.analysis.incidents.observed.faults import ActiveFault, faults_after
from cluster.analysis.incidents.observed.node import MissedProbe, ObservedNode, PeerStatus
from cluster.analysis.incidents.observed.status_index import PeerStatusIndex
from cluster.config import ArchitectureName, TimeUs
from cluster.facts.node import FaultHealed
from cluster.util.memo import cached
from cluster.values.faults import CUTTING, FaultKind
from cluster.values.members import MemberState, NodeId

RECENT_US: Final = 3_000_000
"""Microseconds without a fact from a node, after which the node's opinions are ignored."""

_ContextT = TypeVar("_ContextT")
_SummaryT = TypeVar("_SummaryT")


_OF_EVERY_LINK: Final[tuple[FaultKind, ...]] = ("loss", "delay")
"""The kinds of fault that can affect all links at once."""
_UNKNOWN: Final = ObservedNode()


@cached()
def _cuts_among(faults: tuple[ActiveFault, ...]) -> tuple[ActiveFault, ...]:
    return tuple(fault for fault in faults if fault.kind in CUTTING)


class ObservedCluster(Struct, frozen=True, dict=True):
    """The state of all nodes and injected faults, as reconstructed from the events (facts) received
    so far.
    """

    at: int = 0
    nodes: dict[NodeId, ObservedNode] = {}
    faults: tuple[ActiveFault, ...] = ()
    live_nodes: frozenset[NodeId] = field(name="living", default=frozenset())
    """Names of the nodes that are running and have reported within `RECENT_US`. The set is stored
    because every stage reads it. It remains the same object until its contents change.
    """
    oldest: int = 0
    """Lower bound on the time of each live node's latest fact. It avoids a scan for silent nodes
    after every fact.
    """
    healed_at: int = 0
    """Time at which an injected cut last ended, in microseconds."""
    architecture: ArchitectureName = "masterless"
    """The architecture of a node that hasn't sent a snapshot yet."""
    host_faults: tuple[ActiveFault, ...] = ()
    """The injected faults of disks and clocks. They can't explain a silent node, so they aren't in
    `faults`.
    """

    def node(self, name: NodeId) -> ObservedNode:
        """Return the state of the named node, or a default state if the node is unknown."""
        return self.nodes.get(name) or _UNKNOWN

    def is_live(self, name: NodeId) -> bool:
        return name in self.live_nodes

    def has_run_since(self, name: NodeId, at: TimeUs) -> bool:
        """Return whether a node has reported no restart and no pause after the time `at`."""
        node = self.node(name)
        return max(node.started_at, node.links.stalled_at) <= at

    @property
    def all_faults(self) -> tuple[ActiveFault, ...]:
        return *self.faults, *self.host_faults

    @property
    def cuts(self) -> tuple[ActiveFault, ...]:
        """The active faults that drop all packets of some links, oldest first."""
        return _cuts_among(self.faults)

    @cached_property
    def injected_network_fault(self) -> FaultKind | None:
        """The kind of injected fault that affects the links of every live node, if there is one."""
        for kind in _OF_EVERY_LINK:
            faults = [fault for fault in self.faults if fault.kind == kind and not fault.peers]
            affected = {fault.subject for fault in faults}
            if len(affected) > 1 and affected >= self._members_running_at(faults[-1]):
                return kind
        return None

    def _members_running_at(self, fault: ActiveFault) -> set[NodeId]:
        """Return the live nodes that are older than a fault, and the members that are yet to report.
        A node that joins later gets the fault only after its start.
        """
        witness = self.node(fault.subject)
        alive = (name for name, each in witness.opinions.items() if each.state is MemberState.ALIVE)
        awaited = {name for name in alive if not self.node(name).epoch}
        return awaited.union(n for n in self.live_nodes if self.nodes[n].started_at <= fault.at)

    def unreliable_links(self) -> dict[tuple[NodeId, NodeId], TimeUs]:
        """Return the time of the oldest lost probe on each link that a live node found unreliable."""
        return {
            (name, probe.target): probe.at
            for name in self.live_nodes
            for probe in reversed(self.nodes[name].links.lost)
            if probe.pings_left and self.has_run_since(probe.target, probe.at)
        }

    @cached_property
    def by_subject(self) -> PeerStatusIndex:
        """An index of the nodes' opinions, by the member that each opinion is about.

        The index isn't a field, so it is neither compared nor recorded.
        """
        return PeerStatusIndex(self.nodes, self.live_nodes)

    def _move_status_index_to(self, next_state: ObservedCluster) -> ObservedCluster:
        """Transfer the cached index of the nodes' opinions from this cluster state to the next
        state, `next_state`. Return `next_state`. The caller must then update the index.
        """
        if "by_subject" in vars(self):
            vars(next_state)["by_subject"] = vars(self).pop("by_subject")
        return next_state

    def status_by_observer(self, subject: NodeId) -> Mapping[NodeId, PeerStatus]:
        """Return the state that each other live node reports for the member `subject`.

        The result is valid only until the next fact is applied.
        """
        opinions = self.by_subject.opinions.get(subject, {})
        if subject in opinions:
            return {name: opinion for name, opinion in opinions.items() if name != subject}
        return opinions

    def summarize(
        self,
        name: NodeId,
        function: Callable[[ObservedNode, _ContextT], _SummaryT],
        context: _ContextT,
    ) -> _SummaryT:
        """Return `function(node, context)`, and reuse that result until an argument changes.

        A fact changes one node, so a rule that summarizes each node's opinions this way doesn't
        visit every pair of nodes. The function must read nothing but its arguments.
        """
        node, summaries = self.nodes[name], self.by_subject.summaries
        if (known := summaries.get((name, function))) is not None:
            known_node, known_context, summary = known
            if known_node is node and (known_context is context or known_context == context):
                return summary
        summary = function(node, context)
        summaries[name, function] = node, context, summary
        return summary

    def is_down_for_all(self, subject: NodeId) -> bool:
        """Return whether a member sends no reports, and every live node that lists it accuses it.

        No split explains that, because each side trusts its own nodes.
        """
        opinions = self.status_by_observer(subject).values()
        return not self.is_live(subject) and all(each.reports_failure for each in opinions)

    def runs_unobserved(self, subject: NodeId) -> bool:
        """Return whether a member has never reported, although a live node trusts it. The history
        of a process is lost with it, so a late observer sees a failed node's earlier life this way.
        """
        return not self.node(subject).epoch and not self.is_down_for_all(subject)

    def unobserved_members(self) -> list[NodeId]:
        """Return the members of a masterless cluster that only their peers have reported."""
        if any(self.nodes[name].external for name in self.live_nodes):
            return []
        return [
            name
            for name, opinions in self.by_subject.opinions.items()
            if not self.node(name).epoch
            and any(each.state is not MemberState.LEFT for each in opinions.values())
        ]

    def hint_counts_by_holder(self, subject: NodeId) -> dict[NodeId, int]:
        """Return the number of hints that each live node stores for `subject`."""
        holders = self.by_subject.hint_holders & self.live_nodes
        if not any(self.nodes[name].hints.get(subject) for name in holders):
            return {}
        return {
            name: node.hints[subject]
            for name, node in self.nodes.items()
            if name in holders and node.hints.get(subject)
        }

    def missed_probes(self, subject: NodeId) -> list[MissedProbe]:
        """Return the most recent probes, from all nodes, to which `subject` didn't respond."""
        if not any(subject in self.nodes[name].missed for name in self.by_subject.probers):
            return []
        return [m for node in self.nodes.values() for m in node.missed.get(subject, ())]

    def fault_on(self, subject: NodeId) -> ActiveFault | None:
        """Return the active fault that best explains why `subject` isn't responding.

        A fault of the node itself takes precedence over a fault that involves its peers. An
        isolation or a network partition takes precedence over the individual link cuts that
        implement it. A fault of every link explains nothing about one node.
        """
        related = [
            f for f in self.faults
            if (subject == f.subject or subject in f.peers or f.kind == "partition")
            and (f.kind not in _OF_EVERY_LINK or f.kind != self.injected_network_fault)
        ]  # fmt: skip
        own_faults = [f for f in related if f.subject == subject and f.kind != "cut"]
        partition_faults = [f for f in related if f.kind == "partition"]
        return max(own_faults or partition_faults or related, key=lambda f: f.at, default=None)

    def last_heard_at(self, subject: NodeId, observer: NodeId, before: TimeUs) -> TimeUs:
        """Return the last time at which the node `subject` was known to be responding. The evidence
        comes from the node `observer` or from the poller.

        The result is at most `before`. If neither has ever heard from `subject`, return `before`.
        """
        node = self.node(subject)
        last_polled = node.answered_at if not node.reachable else 0
        last_seen = max(self.node(observer).last_heard.get(subject, 0), last_polled)
        return min(last_seen, before) if last_seen else before

    def with_node(
        self, name: NodeId, node: ObservedNode, changed_peer: NodeId | None = None
    ) -> ObservedCluster:
        """Return a copy of the cluster state in which one node is replaced.

        If the node changed its opinion of only one member, `changed_peer` names that member. If it is
        None, any opinion may have changed.
        """
        living, oldest = self.live_nodes, self.oldest
        is_live = (
            node.at >= self.at - RECENT_US
            and node.present
            and node.reachable
            and not node.departed
            and node.epoch > 0
        )
        if is_live:
            oldest = min(oldest, node.at)
        if is_live != (name in living):
            living = living | {name} if is_live else living - {name}
        after = ObservedCluster(
            self.at,
            {**self.nodes, name: node},
            self.faults,
            living,
            oldest,
            self.healed_at,
            self.architecture,
            self.host_faults,
        )
        if "by_subject" in vars(self._move_status_index_to(after)):
            old = self.nodes.get(name) if name in self.live_nodes else None
            after.by_subject.update_node(name, old, node, changed_peer, is_live=is_live)
        return after

    def with_time(self, at: TimeUs) -> ObservedCluster:
        """Return a copy of the cluster state with its clock advanced to `at`. A node that hasn't
        reported within `RECENT_US` no longer counts as live.
        """
        recent, living, oldest = at - RECENT_US, self.live_nodes, self.oldest
        if oldest < recent:
            last_fact_at = {name: self.nodes[name].at for name in living}
            oldest = min((since for since in last_fact_at.values() if since >= recent), default=at)
            silent = {name for name, since in last_fact_at.items() if since < recent}
            living = living - silent if silent else living
        after = self._move_status_index_to(
            ObservedCluster(
                at,
                self.nodes,
                self.faults,
                living,
                oldest,
                self.healed_at,
                self.architecture,
                self.host_faults,
            )
        )
        if "by_subject" in vars(after) and living is not self.live_nodes:
            for name in self.live_nodes - living:
                node = self.nodes[name]
                after.by_subject.update_node(name, node, node, is_live=False)
        return after

    def with_faults(self, faults: tuple[ActiveFault, ...]) -> ObservedCluster:
        return self._move_status_index_to(replace(self, faults=faults))

    def with_host_faults(self, faults: tuple[ActiveFault, ...]) -> ObservedCluster:
        return self._move_status_index_to(replace(self, host_faults=faults))

    def without_faults(self, ended: Collection[ActiveFault]) -> ObservedCluster:
        if not ended:
            return self
        return self.with_faults(tuple(fault for fault in self.faults if fault not in ended))

    def faults_reported_by(self, name: NodeId) -> tuple[ActiveFault, ...]:
        """Return the active rules in a node's own transport."""
        return tuple(f for f in self.faults if f.subject == name and f.is_reported_by_node)

    def after_heal(self, heal: FaultHealed, at: TimeUs) -> ObservedCluster:
        """Return a copy of the cluster state without the faults that `heal` ends."""
        after = replace(self, faults=faults_after(self.faults, heal))
        if after.cuts != self.cuts:
            after = replace(after, healed_at=at)
        return self._move_status_index_to(after)
