"""Converts polls and log entries of an external system into facts.

A node's first response becomes a snapshot. Later polls produce only the changes, with the basis
`polled`, and a periodic metrics report.

External members have no incarnation numbers, so this module synthesizes them. When an observer
changes a member from dead to alive, the member's incarnation increases by one. An observer that
hasn't seen the recovery yet then appears to lag rather than to disagree. A member's epoch starts at
1. It increases on each restart if the system reports process start times.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, Literal

from msgspec.structs import replace

from cluster.facts.envelope import Basis, Fact, Payload
from cluster.facts.node import (
    HealthChanged,
    MasterChosen,
    MemberChanged,
    MetricsReported,
    RingChanged,
    SnapshotTaken,
    SuspicionConfirmed,
    SuspicionRaised,
    SuspicionRefuted,
    TermBegan,
    TermEnded,
)
from cluster.facts.observer import HttpConnectionLost, ProcessObserved, ServiceObserved
from cluster.observe.health.order import ranked
from cluster.observe.polling.poll import LoggedFact, Poll, PolledNode, PolledState, reported_states
from cluster.observe.sources.observed_facts import ObservedStateDiffer
from cluster.observe.sources.sanitize import (
    safe_name,
    sanitize_applications,
    sanitize_payload,
    sanitize_poll,
)
from cluster.observe.sources.service_claims import with_severities
from cluster.observe.view.model import OBSERVER
from cluster.values.members import (
    ADDRESS_PATTERN,
    NOBODY,
    UNKNOWN_ADDRESS,
    Address,
    MemberRecord,
    MemberState,
    NodeId,
)
from cluster.values.observer.findings import OUT_OF_REACH
from cluster.values.snapshot import (
    KnownMember,
    OperationRates,
    ProcessRow,
    RingTable,
    RunningApplication,
)

METRICS_PERIOD_US: Final = 1_000_000
"""Interval between a node's metrics reports when nothing changes, in microseconds."""
RESTART_US: Final = 2_000_000
"""Minimum increase in a node's reported start time that counts as a restart, in microseconds."""
GONE: Final = (MemberState.DEAD, MemberState.REMOVED, MemberState.LEFT)
NO_RING: Final = RingTable("", (), 0, 0, ())
TRACKED_MEMBERS_MAX: Final = 10_000
"""Maximum number of members whose incarnations or unresponsiveness are tracked."""


class PollDiffer:
    """A converter that compares each poll with the previous one, and describes the changes as
    events (facts).
    """

    def __init__(self, observer_epoch: int) -> None:
        self._epoch = observer_epoch
        """Epoch of the facts that the observer pseudo-node emits."""
        self._rows: dict[NodeId, PolledNode] = {}
        self._epochs: dict[NodeId, int] = {}
        self._reported_epochs: dict[tuple[NodeId, NodeId], int] = {}
        """Epoch in which each (observer, subject) pair was last reported as alive."""
        self._incarnations: dict[NodeId, int] = {}
        """Incarnation of each member, which is the number of times that it has recovered."""
        self._failed_incarnations: dict[tuple[NodeId, NodeId], int] = {}
        """Incarnation in which the observer marked the subject as gone, by (observer, subject)."""
        self._seqs: dict[NodeId, int] = {}
        self._last_metrics_at: dict[NodeId, int] = {}
        self._unresponsive: dict[NodeId, str] = {}
        """The kind of failure that was last reported for each node that fails its polls."""
        self._last_response_at: dict[NodeId, int] = {}
        """Time of each node's last response."""
        self._refusing: set[NodeId] = set()
        """Members whose address refused this process's last connection attempt."""
        self._hung: set[NodeId] = set()
        """Members that have timed out since their last response."""
        self._last_service: ServiceObserved | None = None
        self._tags: dict[NodeId, dict[str, str]] = {}
        self._suspected: dict[tuple[NodeId, NodeId], int] = {}
        """Start time of each logged suspicion, by (observer, subject), or 0 if it was refuted."""
        self._processes: dict[NodeId, tuple[ProcessRow, ...]] = {}
        """Process list that was last reported for each node."""
        self._applications: dict[NodeId, tuple[RunningApplication, ...]] = {}
        """Application list that was last reported for each node."""
        self._observed = ObservedStateDiffer()

    def diff(self, poll: Poll) -> list[Fact]:
        """Return facts for everything that changed since the previous poll."""
        poll = _resolve_node_names(sanitize_poll(with_severities(poll)))
        facts: list[Fact] = []
        restarted = {
            n for n, row in poll.rows.items() if _has_restarted(self._rows.get(n, row), row)
        }
        # Update epochs first, because other nodes may report the restarted node in this poll.
        for name in restarted:
            self._epochs[name] = self._epochs.get(name, 1) + 1
        # Report newly unresponsive nodes first, because their peers' reports are interpreted
        # relative to the time of the last response.
        facts += self._facts_for_unresponsive_nodes(
            poll, [name for name in poll.silent if name in self._rows]
        )
        for name, row in poll.rows.items():
            previous = self._rows.get(name)
            if name in self._refusing:
                self._refusing.remove(name)
                facts.append(self._process_state_fact(poll, name, "running"))
            known = name not in self._unresponsive and name not in restarted
            if known and previous is not None and not _has_new_transfers(previous, row):
                facts += self._facts_for_node_changes(poll, previous, row)
            else:
                facts += self._snapshot_facts(poll, row)
            self._unresponsive.pop(name, None)
            self._hung.discard(name)
            self._rows[name] = row
            self._last_response_at[name] = poll.at
            interval = poll.at - self._last_metrics_at[name]
            new = (row.processes and name not in self._processes) or (
                row.applications and not self._applications.get(name)
            )
            has_new_role = previous is not None and row.leadership != previous.leadership
            if interval >= METRICS_PERIOD_US or new or has_new_role:
                facts.append(self._metrics_fact(poll, row, interval))
        # Report nothing until at least one node has responded.
        facts += self._facts_for_unresponsive_nodes(poll, list(poll.silent) if self._rows else [])
        facts += [self._make_fact(OBSERVER, poll.at, each) for each in self._observed.diff(poll)]
        return facts + self._cluster_wide_facts(poll)

    def _cluster_wide_facts(self, poll: Poll) -> list[Fact]:
        """Return an event if any cluster-wide information has changed: the detected problems, the
        node tags or the polling interval.
        """
        confirming = poll.measuring or any(finding.alarm for finding in poll.pending)
        observation = ServiceObserved(ranked(poll.findings), poll.every_us, confirming=confirming)
        if self._last_service is None:  # Snapshots already include the initial polling interval.
            self._last_service = ServiceObserved((), poll.every_us)
        tags = {name: new for name, new in poll.tags.items() if self._tags.get(name, {}) != new}
        if not self._rows or (observation == self._last_service and not tags):
            return []
        self._last_service = observation
        self._tags |= tags
        observation = replace(observation, tags=tags)
        return [self._make_fact(OBSERVER, poll.at, observation)]

    def _facts_for_unresponsive_nodes(self, poll: Poll, names: list[NodeId]) -> list[Fact]:
        """Return facts for nodes that have stopped responding, with the time of their last
        response. A node is reported again when the kind of its failure changes.
        """
        facts: list[Fact] = []
        for name in names:
            failure = poll.failures.get(name, "")
            kind = "refused" if failure == "closed" else failure  # An exit causes both in turn.
            is_tracked = name in self._unresponsive or len(self._unresponsive) < TRACKED_MEMBERS_MAX
            if is_tracked and self._unresponsive.get(name) != kind:
                self._unresponsive[name] = kind
                self._hung |= {name} if kind == "timeout" else set()
                # For a node that never responded to a poll, use the last time a peer heard from it.
                heard = max(
                    (row.last_contact.get(name, 0) for row in poll.rows.values()), default=0
                )
                last_response_at = self._last_response_at.get(name, heard)
                closed = HttpConnectionLost(name, poll.silent[name], last_response_at, failure)
                facts.append(self._make_fact(OBSERVER, poll.at, closed))
            if name not in self._refusing and _refuses_connections(poll, name, self._hung):
                self._refusing.add(name)
                facts.append(self._process_state_fact(poll, name, "gone"))
            elif name in self._refusing and _is_reachable_only_by_peers(poll, name):
                self._refusing.remove(name)
                facts.append(self._process_state_fact(poll, name, "running"))
        return facts

    def _process_state_fact(
        self, poll: Poll, name: NodeId, state: Literal["gone", "running"]
    ) -> Fact:
        """Return a fact that reports a node's process as running or gone, as seen by the poller."""
        observation = ProcessObserved(name, state, 0, UNKNOWN_ADDRESS)
        return self._make_fact(OBSERVER, poll.at, observation)

    def fact_from_log(self, entry: LoggedFact) -> Fact | None:
        """Convert a log entry to a fact, or return None if the entry is out of date.

        A suspicion is ignored if its observer already considers the member gone, because logs can
        repeat old entries.
        """
        observer, payload = safe_name(entry.observer), sanitize_payload(entry.payload)
        if isinstance(payload, SuspicionRaised | SuspicionConfirmed):
            row = self._rows.get(observer)
            opinion = row.opinions.get(payload.subject) if row is not None else None
            if opinion is None or opinion.state in GONE:
                return None
            if opinion.state is MemberState.ALIVE:  # No poll will show the end of this suspicion.
                self._suspected.setdefault((observer, payload.subject), entry.at)
        elif isinstance(payload, SuspicionRefuted):
            refuted = [pair for pair in self._suspected if pair[1] == observer]
            self._suspected |= dict.fromkeys(refuted, 0)
        return self._make_fact(observer, entry.at, payload, entry.basis)

    def incarnation(self, name: NodeId) -> int:
        """Return the number of times that a member has been seen to recover."""
        return self._incarnations.get(name, 0)

    # --- facts for one node ----------------------------------------------------------------------

    def _snapshot_facts(self, poll: Poll, node: PolledNode) -> list[Fact]:
        """Return the complete state of a node that is new, has restarted or is responding again."""
        name = node.name
        members: list[KnownMember] = []
        for subject, opinion in node.opinions.items():
            self._update_incarnation(name, subject, opinion, None)
            heard = node.last_contact.get(subject, 0)
            members.append(KnownMember(self._member_record(name, subject, opinion), poll.at, heard))
        snapshot = SnapshotTaken(
            name=name,
            incarnation=self.incarnation(name),
            profile=node.engine,
            pid=0,
            gossip=node.opinions[name].address if name in node.opinions else node.polled_address,
            http_address=node.polled_address,
            started_at=node.started_at or poll.at,
            write_quorum=0,
            read_quorum=0,
            members=tuple(members),
            ring=node.ring or NO_RING,
            keys=node.keys,
            receiving=node.syncing_partitions,
            hints=(),
            faults=(),
            faults_allowed=False,
            engine_info=poll.engine_info,
            followed_master=node.leadership,
            version=node.version,
        )
        facts = [self._make_fact(name, poll.at, snapshot)]
        if name in self._rows:  # The node's role may have changed since its last response.
            changes = _leadership_changes(self._rows[name], node)
            facts += [self._make_fact(name, poll.at, change) for change in changes]
        # Report these now instead of in the next periodic report.
        if node.extras or node.round_trips:
            facts.append(self._metrics_fact(poll, node, METRICS_PERIOD_US))
        self._last_metrics_at[name] = poll.at
        return facts

    def _facts_for_node_changes(
        self, poll: Poll, previous: PolledNode, node: PolledNode
    ) -> Iterator[Fact]:
        name = node.name
        has_new_suspect = node.last_contact and any(
            _is_suspected_by(node, n) and not _is_suspected_by(previous, n) for n in node.opinions
        )
        # Report at once when the node last heard from a new suspect, or that a transfer has ended.
        if has_new_suspect or (previous.syncing_partitions and not node.syncing_partitions):
            yield self._metrics_fact(poll, node, poll.at - self._last_metrics_at[name])
        for change in self._member_changes(previous, node):
            yield self._make_fact(name, poll.at, change)
        yield from self._expire_suspicions(poll, node)
        for change in _health_ring_and_role_changes(previous, node):
            yield self._make_fact(name, poll.at, change)

    def _member_changes(self, previous: PolledNode, current: PolledNode) -> Iterator[Payload]:
        observer = current.name
        for subject, opinion in current.opinions.items():
            old = previous.opinions.get(subject)
            if old != opinion or self._has_unreported_restart(observer, subject, opinion):
                self._update_incarnation(observer, subject, opinion, old)
                record = self._member_record(observer, subject, opinion)
                yield MemberChanged(record, old.state if old else None, "gossip", NOBODY)
        for subject, old in previous.opinions.items():
            if subject not in current.opinions and old.state is not MemberState.REMOVED:
                forgotten = PolledState(MemberState.REMOVED, old.address)
                record = self._member_record(observer, subject, forgotten)
                yield MemberChanged(record, old.state, "gossip", NOBODY)
        for subject, count in current.confirmations.items():
            if count > previous.confirmations.get(subject, 0) and _is_suspected_by(
                current, subject
            ):
                yield SuspicionConfirmed(subject, NOBODY, count, 0)

    def _expire_suspicions(self, poll: Poll, node: PolledNode) -> Iterator[Fact]:
        """Yield events that clear a node's suspicions of other members. A suspicion is cleared
        when it has been refuted or has expired.

        The end of a suspicion has to be inferred, because only the suspected member logs a
        refutation.
        """
        for (observer, subject), started_at in list(self._suspected.items()):
            if observer != node.name or poll.at - started_at < poll.suspicion_us:
                continue
            del self._suspected[observer, subject]
            opinion = node.opinions.get(subject)
            if opinion is not None and opinion.state is MemberState.ALIVE:
                record = self._member_record(node.name, subject, opinion)
                change = MemberChanged(record, MemberState.SUSPECT, "gossip", NOBODY)
                yield self._make_fact(node.name, poll.at, change, "inferred")

    def _metrics_fact(self, poll: Poll, node: PolledNode, interval_us: int) -> Fact:
        self._last_metrics_at[node.name] = poll.at
        view = ",".join(f"{name}:{o.state}" for name, o in sorted(node.opinions.items()))
        same_processes = self._processes.get(node.name) == node.processes
        if node.processes:
            self._processes[node.name] = node.processes
        same_applications = self._applications.get(node.name, ()) is node.applications
        self._applications[node.name] = node.applications
        metrics_report = MetricsReported(
            interval_us=interval_us,
            incarnation=self.incarnation(node.name),
            rates=OperationRates(gets=round(node.operations_per_s * interval_us / 1e6)),
            sent={},
            received={},
            dropped={},
            bytes_out=0,
            bytes_in=0,
            untraced=0,
            keys=node.keys,
            receiving=len(node.syncing_partitions),
            hints=(),
            last_contact=node.last_contact,
            view=view,
            ring=node.ring.digest if node.ring is not None else "",
            lag_us=node.lag_us,
            resident_bytes=node.resident_bytes,
            health=node.health,
            round_trips=node.round_trips,
            extras=node.extras,
            processes=() if same_processes else node.processes,
            applications=() if same_applications else sanitize_applications(node.applications),
        )
        return self._make_fact(node.name, poll.at, metrics_report)

    # --- incarnations and epochs -----------------------------------------------------------------

    def _update_incarnation(
        self, observer: NodeId, subject: NodeId, new: PolledState, old: PolledState | None
    ) -> None:
        incarnation = self._incarnations.get(subject, 0)
        if new.state in GONE:
            self._failed_incarnations[observer, subject] = incarnation
            return
        failed_incarnation = self._failed_incarnations.pop((observer, subject), None)
        was_gone = old is not None and old.state in GONE
        has_recovered = was_gone and failed_incarnation == incarnation
        if has_recovered and len(self._incarnations) < TRACKED_MEMBERS_MAX:
            self._incarnations[subject] = incarnation + 1

    def _has_unreported_restart(
        self, observer: NodeId, subject: NodeId, state: PolledState
    ) -> bool:
        """Return whether an event still has to report that `observer` saw `subject` come back after
        a restart.

        This happens if the observer sees the member as alive before a poll of the member itself
        reveals the restart.
        """
        reported_epoch = self._reported_epochs.get((observer, subject), 1)
        return state.state is MemberState.ALIVE and reported_epoch < self._epochs.get(subject, 1)

    def _member_record(self, observer: NodeId, subject: NodeId, state: PolledState) -> MemberRecord:
        incarnation = self._incarnations.get(subject, 0)
        if state.state in GONE:
            incarnation = self._failed_incarnations.get((observer, subject), incarnation)
        epoch = self._epochs.get(subject, 1)
        if state.state is MemberState.ALIVE:
            self._reported_epochs[observer, subject] = epoch
        else:  # A failure report refers to the epoch that the observer last saw alive.
            epoch = self._reported_epochs.get((observer, subject), epoch)
        row = self._rows.get(subject)
        http_address = _address_or_unknown(row.polled_address if row is not None else "")
        address = _address_or_unknown(state.address)
        record = MemberRecord(subject, epoch, incarnation, state.state, address, http_address)
        return replace(record, draining=True) if state.is_former_name else record

    def _make_fact(
        self, node: NodeId, time_us: int, payload: Payload, basis: Basis = "polled"
    ) -> Fact:
        seq = self._seqs[node] = self._seqs.get(node, 0) + 1
        epoch = self._epoch if node == OBSERVER else self._epochs.get(node, 1)
        return Fact(node, epoch, seq, time_us, time_us, payload, (), basis)


def _health_ring_and_role_changes(previous: PolledNode, current: PolledNode) -> Iterator[Payload]:
    """Yield the changes in a node's own health score, ring and role."""
    if current.health != previous.health:
        reason = "failed" if current.health > previous.health else "answered"
        yield HealthChanged(previous.health, current.health, reason)
    if current.ring is not None and current.ring != previous.ring:
        yield RingChanged(current.ring, 0, 0)
    yield from _leadership_changes(previous, current)


def _leadership_changes(previous: PolledNode, current: PolledNode) -> Iterator[Payload]:
    """Yield the changes in a node's leadership or in the master that it follows."""
    old, new = previous.leadership, current.leadership
    if new.leads and (not old.leads or new.term != old.term):
        yield TermBegan(new.term)
    elif old.leads and not new.leads:
        successor = new.master if new.master != current.name else ""
        reason = f"{successor} took over" if successor else "no successor is known"
        yield TermEnded(old.term, reason)
    if not new.leads and new.master != old.master:
        role = "follower" if current.ring and current.ring.partitions == 1 else "replica"
        reason = f"it is now a {role}" if new.master else "no leader is known"
        yield MasterChosen(new.master, new.term, reason)


def _has_restarted(previous: PolledNode, current: PolledNode) -> bool:
    return bool(previous.started_at and current.started_at > previous.started_at + RESTART_US)


def _has_new_transfers(previous: PolledNode, current: PolledNode) -> bool:
    """Return whether a node has started new partition transfers. A full snapshot is then needed,
    because no other event lists the transfers.
    """
    return (
        bool(current.syncing_partitions)
        and current.syncing_partitions != previous.syncing_partitions
    )


def _resolve_node_names(poll: Poll) -> Poll:
    """Return the poll with unresponsive nodes identified by name instead of by address. The names
    come from their peers' member lists.
    """
    opinions = [item for row in poll.rows.values() for item in row.opinions.items()]
    name_by_address = {opinion.address: name for name, opinion in opinions if opinion.address}

    def member_name(listed_name: NodeId) -> NodeId:
        name = name_by_address.get(Address(listed_name), listed_name)
        return listed_name if name in poll.rows else name

    return replace(
        poll,
        silent={member_name(listed_name): reason for listed_name, reason in poll.silent.items()},
        failures={member_name(listed_name): kind for listed_name, kind in poll.failures.items()},
    )


def _refuses_connections(poll: Poll, name: NodeId, hung: set[NodeId]) -> bool:
    """Return whether a current cluster member refuses connections.

    In a system that has no "suspect" state, such as Erlang, only a member in `hung` counts. The peers
    detect any other exit at once, and a refusal can come from Erlang's separate port mapper.
    """
    suspects = poll.engine_info is None or poll.engine_info.suspects
    states = reported_states(poll.rows, name)
    known = bool(states) and MemberState.LEFT not in states
    return (suspects or name in hung) and known and poll.failures.get(name) == "refused"


def _is_reachable_only_by_peers(poll: Poll, name: NodeId) -> bool:
    """Return whether a member is reachable by its peers but not from this machine."""
    return any(name in finding.nodes for finding in poll.findings if finding.code == OUT_OF_REACH)


@lru_cache(maxsize=4_096)  # Each node reports the addresses of all members.
def _address_or_unknown(address: str) -> Address:
    """Return the address if a member record can store it, and `UNKNOWN_ADDRESS` otherwise.

    A record with an invalid address could not be decoded from a recording.
    """
    return Address(address) if re.match(ADDRESS_PATTERN, address) else UNKNOWN_ADDRESS


def _is_suspected_by(observer: PolledNode, subject: NodeId) -> bool:
    opinion = observer.opinions.get(subject)
    return opinion is not None and opinion.state in (MemberState.SUSPECT, MemberState.DEAD)
