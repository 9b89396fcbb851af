"""Describes what happens to a cluster, and decides whether the cluster has settled. It does no I/O."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Literal

from msgspec import Struct

from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import health_findings
from cluster.observe.polling.poll import Poll
from cluster.observe.sources.recovery_tracker import down_nodes
from cluster.observe.state.data.client_writes import AUDIT_SUBCODES
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from masterless.mix.failures import Alarm, Failure
from masterless.mix.source import is_global_registry

QUIET_US: Final = 3_000_000
"""Time without a problem or a change of connections after which the cluster has settled."""
ESTABLISHED_US: Final = 2_000_000
"""Time for which a name must have been registered before a fault in order to be expected back."""
NAMES_SHOWN: Final = 3
SEPARATION_CODES: Final = frozenset(
    {"split", "unconnected", "links-missing", "member-away", "views-differ", "owners-disagree"}
)
"""Codes of the alarms that an intended separation explains. An unresponsive node, and a name that
runs twice on one side, still keep the cluster from settling.
"""

EventKind = Literal[
    "fault", "connected", "disconnected", "alarm", "cleared",
    "process-gone", "process-back", "process-moved", "duplicate", "settled",
    "process-ended", "audit", "multiplied",
]  # fmt: skip
_ProcessName = tuple[str, str]
"""A registry and a name in it."""


class TimelineEvent(Struct, frozen=True):
    second: float
    """The time since the cluster first settled, or since the nodes started if it never did."""
    kind: EventKind
    text: str

    @property
    def line(self) -> str:
        return f"{self.second:6.1f} s  {self.text}"


class MissingProcess(Struct, frozen=True):
    registry: str
    name: str
    last_node: NodeId


class ProcessOutage(MissingProcess, frozen=True):
    """A name that no other node took over, and that came back only when its own node did."""

    seconds: float


class Timeline:
    def __init__(self, on_event: Callable[[TimelineEvent], None], now: int) -> None:
        self.view = ClusterView()
        self.began = now
        self.is_reporting = False
        self.alarms: list[Finding] = []
        self._announced: dict[tuple[str, str], list[Finding]] = {}
        """The alarms that were reported and not yet cleared, by code and subcode."""
        self._on_event = on_event
        self._hosts: dict[_ProcessName, tuple[NodeId, ...]] = {}
        self._registered_at: dict[_ProcessName, int] = {}
        self._expected: dict[_ProcessName, NodeId] = {}
        """The names that must come back, each with the node that last ran it."""
        self.required_names: frozenset[_ProcessName] | None = None
        """The only names that can count as missing, or None for all names."""
        self.upgraded_nodes: frozenset[NodeId] = frozenset()
        """The nodes that were last started on the new version of a deploy."""
        self._new_version_names: set[_ProcessName] = set()
        """The names that an upgraded node has registered."""
        self.retired_names: list[MissingProcess] = []
        """The names that ended with the last old node, and that are no longer expected."""
        self.separated_nodes: frozenset[NodeId] = frozenset()
        """The nodes that are allowed to have no connection to the other nodes."""
        self._young: dict[_ProcessName, NodeId] = {}
        """The names that the current fault put at risk, and that might be too new to be expected."""
        self.vanished_names: list[MissingProcess] = []
        """The young names that were gone after their fault, without having ended normally."""
        self._duplicated_at: dict[_ProcessName, int] = {}
        """The time at which each name last ran twice, if it hasn't run steadily since."""
        self._ended_on: dict[_ProcessName, NodeId] = {}
        """The expected names that ended normally. They are expected again if they only moved."""
        self._stranded_at: dict[_ProcessName, int] = {}
        """The time since which each name has been missing together with its node."""
        self.outages: dict[_ProcessName, ProcessOutage] = {}
        """The longest outage of each name that waited for its own node."""
        self._polled_at = now
        self.quiet_since = now
        """The time of the latest fault, problem or change of connections."""

    @property
    def missing_processes(self) -> list[MissingProcess]:
        absent = self._expected.keys() - self._hosts.keys()
        if self.required_names is not None:
            absent &= self.required_names
        return [MissingProcess(*name, self._expected[name]) for name in sorted(absent)]

    def known_names(self) -> frozenset[_ProcessName]:
        return frozenset(self._expected.keys() | self._hosts.keys())

    @property
    def checked_process_count(self) -> int:
        return len(self._expected)

    @property
    def established_at(self) -> int:
        """The time from which every name that is registered now is expected to survive a fault."""
        return max(self._registered_at.values(), default=0) + ESTABLISHED_US

    @property
    def has_only_global_duplicates(self) -> bool:
        """Whether duplicate names in `:global` are all that keeps the cluster from settling."""
        registries = {registry for (registry, _), hosts in self._hosts.items() if len(hosts) > 1}
        if not registries or self.missing_processes:
            return False
        has_other_alarm = any(alarm.subcode != "name-runs-twice" for alarm in self.alarms)
        return all(map(is_global_registry, registries)) and not has_other_alarm

    @property
    def has_settled(self) -> bool:
        return self._polled_at - self.quiet_since >= QUIET_US

    def unsettled_failure(self, opening: str) -> Failure:
        """Return a failure whose text continues `opening` with the main reason."""
        if missing := [(process.registry, process.name) for process in self.missing_processes]:
            return Failure("not-settled", f"{opening}: {_describe_names(missing)} never came back.")
        if self.alarms:
            first = self.alarms[0]
            return Failure("not-settled", f"{opening}: {first.impact}.", alarm=alarm_of(first))
        reason = "nodes were unresponsive, or connections or names kept changing"
        return Failure("not-settled", f"{opening}: {reason}.")

    def emit_event(self, kind: EventKind, text: str, now: int) -> None:
        if self.is_reporting:
            self._on_event(TimelineEvent(round((now - self.began) / 1e6, 1), kind, text))

    def record_expected_processes(self, now: int) -> None:
        """Note that a fault begins or ends, and that the established names must survive it."""
        self.quiet_since = now
        for name, since in self._registered_at.items():
            if now - since >= ESTABLISHED_US:
                self._expected[name] = self._hosts[name][0]
            else:
                self._young[name] = self._hosts[name][0]

    def record_vanished_names(self) -> None:
        """Note that the cluster has had its time to recover from the current fault."""
        for name in sorted(self._young.keys() - self._hosts.keys() - self._expected.keys()):
            self.vanished_names.append(MissingProcess(*name, self._young[name]))
        self._young.clear()

    def try_retire_old_names(self) -> bool:
        """Stop expecting the missing names, if the new version has never registered any of them.
        Call this method only when no old node is running.
        """
        missing = self.missing_processes
        names = {(process.registry, process.name) for process in missing}
        if not names or not names.isdisjoint(self._new_version_names):
            return False
        self.retired_names += missing
        for name in names:
            del self._expected[name]
            self._stranded_at.pop(name, None)
            self._young.pop(name, None)
        return True

    def record_normal_exit(self, name: _ProcessName, node: NodeId, now: int) -> None:
        """Stop expecting a name whose process has finished. One of two duplicates must survive."""
        if name in self._duplicated_at or self._hosts.get(name, (node,)) != (node,):
            return
        if name in self._registered_at:
            self._registered_at[name] = now
        self._stranded_at.pop(name, None)
        self._young.pop(name, None)
        if self._expected.pop(name, None) is not None:
            self._ended_on[name] = node
            text = f"Ended normally on {node}: {_describe_names([name])}"
            self.emit_event("process-ended", text, now)

    def observe(self, facts: Sequence[Fact], poll: Poll, now: int) -> None:
        """Apply new facts. `poll` is the latest poll, which may have been observed before."""
        self.view = fold(self.view, facts) if facts else self.view
        for fact in facts:
            if isinstance(change := fact.payload, MemberChanged):
                self._report_connection(fact, change)
        if poll.at <= self._polled_at:
            return
        self._polled_at = poll.at
        self._report_process_changes(poll)
        members = poll.evidence.members if poll.evidence else ()  # This omits nodes that have left.
        self._report_alarm_changes(down_nodes(poll).union(poll.silent).intersection(members), now)
        is_unknown = poll.named_processes is None or not poll.silent.keys().isdisjoint(members)
        is_duplicated = any(map(self._share_a_side, self._hosts.values()))
        is_pending = any(map(self._is_problem, poll.pending))
        if is_unknown or is_duplicated or is_pending or self.alarms or self.missing_processes:
            self.quiet_since = poll.at

    def _share_a_side(self, hosts: Sequence[NodeId]) -> bool:
        sides = [node in self.separated_nodes for node in hosts]
        return len(set(sides)) < len(sides)

    def _is_problem(self, finding: Finding) -> bool:
        return finding.alarm and not (self.separated_nodes and finding.code in SEPARATION_CODES)

    def _report_connection(self, fact: Fact, change: MemberChanged) -> None:
        peer, is_alive = change.record.name, change.record.state is MemberState.ALIVE
        if peer != fact.node and is_alive != (change.old is MemberState.ALIVE):
            self.quiet_since = max(self.quiet_since, fact.at)
            text = f"{fact.node} {'connected to' if is_alive else 'lost'} {peer}."
            self.emit_event("connected" if is_alive else "disconnected", text, fact.at)

    def _report_alarm_changes(self, down_nodes: frozenset[NodeId], now: int) -> None:
        """Report each alarm once, and clear it in the same words when none of its kind remains.

        The alarm about an absent member ends when the member responds, not when its process starts.
        """
        self.alarms = [
            finding
            for finding in health_findings(self.view, now)
            if self._is_problem(finding)
            and finding.subcode not in AUDIT_SUBCODES  # These have their own report.
        ]
        current: dict[tuple[str, str], list[Finding]] = {}
        for alarm in self.alarms:
            # The node that notices a lost connection first disagrees, but isn't at fault.
            if alarm.subcode != "members-differ":
                current.setdefault((alarm.code, alarm.subcode), []).append(alarm)
        for kind in sorted(self._announced.keys() - current.keys()):
            nodes = (name for alarm in self._announced[kind] for name in alarm.nodes)
            if kind[0] != "member-away" or down_nodes.isdisjoint(nodes):
                for alarm in self._announced.pop(kind):
                    self.emit_event("cleared", f"Cleared: {alarm.impact}.", now)
        for kind, alarms in sorted(current.items()):
            announced = self._announced.setdefault(kind, [])
            for alarm in alarms:
                named = {name for each in announced for name in each.nodes}
                is_new = len(announced) < len(alarms) or not named.issuperset(alarm.nodes)
                if is_new and all(each.impact != alarm.impact for each in announced):
                    announced.append(alarm)
                    self.emit_event("alarm", f"Alarm: {describe_alarm(alarm)}", now)

    def _report_process_changes(self, poll: Poll) -> None:
        if poll.named_processes is None:
            return
        before, hosts = self._hosts, dict[_ProcessName, tuple[NodeId, ...]]()
        for process in sorted(poll.named_processes, key=lambda process: process.node):
            name = process.registry, process.name
            hosts[name] = (*hosts.get(name, ()), process.node)
            # An unchanged entry can still be from the node's previous process.
            if process.node in self.upgraded_nodes and process.node not in before.get(name, ()):
                self._new_version_names.add(name)
        self._hosts = hosts
        self._registered_at = {name: self._registered_at.get(name, poll.at) for name in hosts}
        for name in self._ended_on.keys() & hosts.keys():
            if hosts[name] != (self._ended_on[name],):
                self._expected[name] = self._ended_on.pop(name)
        absent = down_nodes(poll).union(poll.silent)
        for name in before.keys() - hosts.keys() - self._ended_on.keys():
            if before[name][0] in absent:  # The name might be newer than the latest step.
                self._young[name] = before[name][0]
        self._track_outages(poll)
        self._track_duplicates(poll.at)
        changes: dict[tuple[EventKind, str], list[_ProcessName]] = {}
        for name in sorted(self._expected.keys() | (before.keys() & hosts.keys())):
            if (nodes := hosts.get(name, ())) != before.get(name, ()):
                changes.setdefault(
                    _process_move_kind_and_text(before.get(name, ()), nodes), []
                ).append(name)
                if nodes and name in self._expected:
                    self._expected[name] = nodes[0]
        for (kind, text), names in changes.items():
            self.emit_event(kind, f"{text}: {_describe_names(names)}", poll.at)

    def _track_duplicates(self, now: int) -> None:
        for name, at in list(self._duplicated_at.items()):
            is_awaited = name in self._expected and name not in self._hosts
            if now - at >= QUIET_US and not is_awaited:
                del self._duplicated_at[name]
        for name, hosts in self._hosts.items():
            if len(hosts) > 1:
                self._duplicated_at[name] = now

    def _track_outages(self, poll: Poll) -> None:
        absent = down_nodes(poll).union(poll.silent)
        for name, node in self._expected.items():
            if name not in self._hosts:
                if node in absent:
                    self._stranded_at.setdefault(name, poll.at)
            elif (since := self._stranded_at.pop(name, None)) and self._hosts[name] == (node,):
                outage = ProcessOutage(*name, node, round((poll.at - since) / 1e6, 1))
                if outage.seconds >= self.outages.get(name, outage).seconds:
                    self.outages[name] = outage


def _process_move_kind_and_text(
    old_hosts: tuple[NodeId, ...], new_hosts: tuple[NodeId, ...]
) -> tuple[EventKind, str]:
    if len(new_hosts) > 1:
        return "duplicate", f"Duplicated on {' and '.join(new_hosts)}"
    if not new_hosts:
        return "process-gone", f"Gone from {' and '.join(old_hosts)}"
    if old_hosts:
        return "process-moved", f"Now running only on {new_hosts[0]}"
    return "process-back", f"Running again on {new_hosts[0]}"


def _describe_names(names: list[_ProcessName]) -> str:
    shown = ", ".join(f"{name} ({registry})" for registry, name in names[:NAMES_SHOWN])
    return shown + f" and {len(names) - NAMES_SHOWN} more" * (len(names) > NAMES_SHOWN)


def describe_vanished(processes: Sequence[MissingProcess]) -> str:
    names = _describe_names(sorted({(each.registry, each.name) for each in processes}))
    return (
        f"{names} vanished in a fault. A name that is less than {ESTABLISHED_US / 1e6:g} s old "
        "might be temporary, so it isn't required to come back."
    )


def describe_retired(processes: Sequence[MissingProcess]) -> str:
    names = _describe_names([(each.registry, each.name) for each in processes])
    return (
        f"{names} ended with the last old node. A name that no new node has registered might have "
        "been removed on purpose, so it fails the check only with --strict."
    )


def alarm_of(finding: Finding) -> Alarm:
    text = describe_alarm(finding)
    return Alarm(finding.code, finding.subcode, text, finding.next_step, finding.cause)


def describe_alarm(alarm: Finding) -> str:
    return f"{alarm.impact}: {alarm.cause}." if alarm.cause else f"{alarm.impact}."
