"""Helpers that delay an external system's findings until they persist."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.util.grammar import joined
from cluster.values.members import Address, NodeId
from cluster.values.observer.findings import Finding

IsUnsettled = bool
"""Whether a problem is still too recent to report."""


class CandidateFinding(NamedTuple):
    """A suspected problem, and how long it must persist before it is reported."""

    finding: Finding
    min_duration_us: int = 0
    object_id: int = 0
    """Identifies the affected object, such as a slot, to distinguish findings with the same code
    and nodes.
    """
    report_at_once: bool = False
    """Whether to report the finding immediately although it might be transient, such as an
    election.
    """


ALARM_LINGER_US: Final = 400_000
"""Microseconds that an alarm stays active after it was last detected. Nodes respond at different
times and take a moment to agree.
"""


class _NodeAlarm(NamedTuple):
    code: str
    subcode: str
    node: NodeId
    object_id: int


def _alarm_per_node(finding: Finding, object_id: int) -> list[_NodeAlarm]:
    if not finding.alarm:
        return []
    return [_NodeAlarm(finding.code, finding.subcode, name, object_id) for name in finding.nodes]


class FindingDebouncer:
    """Separates persistent problems from the transient states that a healthy cluster also has."""

    def __init__(self) -> None:
        self.began = 0
        """Time of the first poll, in microseconds."""
        self._first_seen: dict[object, int] = {}
        """Time when each current candidate first appeared, or 0 if it was present in the first
        poll.
        """
        self._reported: dict[object, tuple[Finding, int]] = {}
        """The reported alarms, each with the time when it was last detected."""
        self._node_since: dict[_NodeAlarm, int] = {}
        """The start time of each alarm of the last poll, for each node that it names."""
        self.pending: tuple[Finding, ...] = ()
        """The problems of the last poll that were too recent to report."""

    def update(
        self, candidates: Iterable[CandidateFinding], now: TimeUs
    ) -> tuple[tuple[Finding, ...], IsUnsettled]:
        """Record the problems that one poll detected, and return those that have lasted long enough
        to report. Alarms come first.

        The second return value is true if another problem is still too recent to report.
        """
        self.began = self.began or now
        findings: list[Finding] = []
        pending: list[Finding] = []
        unsettled = False
        first_seen: dict[object, int] = {}
        node_since: dict[_NodeAlarm, int] = {}
        for finding, min_duration_us, object_id, report_at_once in candidates:
            key = finding.code, finding.nodes, finding.alarm, object_id
            per_node = _alarm_per_node(finding, object_id)
            since = first_seen[key] = self._first_seen.get(key, self._start_of(per_node, now))
            is_recent = now - (since or self.began) < min_duration_us
            unsettled |= is_recent
            # A reported alarm continues, even if its new cause would have to last longer.
            if report_at_once or not is_recent or key in self._reported:
                findings.append(replace(finding, since=finding.since or since))
                if finding.alarm:
                    self._reported[key] = findings[-1], now
                node_since |= {each: self._node_since.get(each, since) for each in per_node}
            else:
                pending.append(replace(finding, since=finding.since or since))
        affected = {name for finding in findings for name in (*finding.nodes, *finding.rings)}
        for key, (finding, detected_at) in list(self._reported.items()):
            if key in first_seen and detected_at == now:
                continue
            is_replaced = not affected.isdisjoint((*finding.nodes, *finding.rings[:1]))
            if now - detected_at >= ALARM_LINGER_US or is_replaced:
                del self._reported[key]
            else:
                findings.append(finding)
                first_seen[key] = first_seen.get(key, self._first_seen.get(key, 0))
        self._first_seen, self.pending = first_seen, tuple(pending)
        self._node_since = node_since
        return tuple(sorted(findings, key=lambda entry: not entry.alarm)), unsettled

    def _start_of(self, per_node: Sequence[_NodeAlarm], now: TimeUs) -> int:
        """Return the start time of a new candidate. If the last poll reported the same alarm for
        each of its nodes, the problem continues, and only the grouping of the nodes has changed.
        """
        if per_node and all(each in self._node_since for each in per_node):
            return max(self._node_since[each] for each in per_node)
        return now if now > self.began else 0


def without_second_cause(symptom: Finding, explained: Collection[NodeId]) -> Finding:
    """Return a symptom without its guessed cause and its advice, if other findings explain the state
    of all its nodes. The symptom's `short_cause` must be only what was measured.
    """
    if not all(name in explained for name in symptom.nodes):
        return symptom
    return replace(symptom, cause=symptom.short_cause or symptom.cause, next_step="", short_step="")


def connected_components(
    names: Iterable[NodeId], is_connected: Callable[[NodeId, NodeId], bool]
) -> list[list[NodeId]]:
    """Group the names into connected components under the relation `is_connected`, largest first."""
    parts: list[list[NodeId]] = []
    for name in sorted(names):
        adjacent = [part for part in parts if any(is_connected(name, other) for other in part)]
        parts = [part for part in parts if part not in adjacent]
        parts.append(sorted([name, *(other for part in adjacent for other in part)]))
    return sorted(parts, key=lambda part: (-len(part), part))


def unknown_address_finding(
    server_kind: str, addresses: Sequence[Address], cause: str = ""
) -> Finding:
    """Build a finding about addresses that the user listed but that don't respond or match any
    known member. `server_kind` names the kind of server in the message.
    """
    impact = f"No {server_kind} responds at {joined([NodeId(place) for place in addresses])}"
    if cause:
        return Finding("member-away", impact, cause, subcode="unknown-address-alone")
    pronoun = "it" if len(addresses) == 1 else "them"
    finding = Finding(
        "member-away", impact, "no member has that address", subcode="unknown-address"
    )
    return finding.with_steps([f"add {pronoun}", "alternatively, correct the address"])
