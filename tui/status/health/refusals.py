"""Describes rejected operations: their share, and the disks that reject writes.

Gossip cannot detect a full disk, because all nodes stay alive. These statements use the nodes' reports about
their disks and the workload's results of the last ten seconds. They say that writes fail only if that was
measured, or if fewer working disks remain than the write quorum. Otherwise a full disk only costs replicas.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.health.checks import failing_disks_text, lacks_writable_disk_quorum
from tui.status.health.statements import info_finding, reword_alarm
from tui.status.state.coverage import MIN_SUCCESS_RATE, refuses_writes
from tui.status.state.legacy_findings import disk_error_cause, has_full_disk
from tui.status.state.masters import architecture_of
from tui.view.format import Tone, joined
from tui.view.model import ClusterView, OperationOutcomeCounts

SPAN_US: Final = 10_000_000
"""Length in microseconds of the period over which operations are counted."""
CURRENT_US: Final = 1_000_000
"""The span of the operations that count as current."""
STALE_US: Final = 2_000_000
"""Microseconds without new results after which the workload is ignored."""
TRIED_LEAST: Final = 20
REASON_MAX: Final = 32


class SuccessRate(NamedTuple):
    """The number of attempted and of successful operations within the last `SPAN_US`."""

    tried: int
    answered: int

    def __str__(self) -> str:
        return f"{100 * self.answered // self.tried} %"


def _success_rate(counts: Sequence[OperationOutcomeCounts]) -> SuccessRate:
    return SuccessRate(sum(each.tried for each in counts), sum(each.succeeded for each in counts))


def success_rate_if_low(view: ClusterView, now: int) -> SuccessRate | None:
    """Return the workload's success rate if it has been persistently too low, or else None."""
    tallies = view.court.operation_counts
    if not tallies or now - tallies[-1].at > STALE_US:
        return None
    until = tallies[-1].at
    if tallies[0].began > until - SPAN_US:
        return None
    share = _success_rate([tally for tally in tallies if tally.began >= until - SPAN_US])
    if share.tried < TRIED_LEAST or share.answered >= MIN_SUCCESS_RATE * share.tried:
        return None
    second_half = _success_rate([tally for tally in tallies if tally.began >= until - SPAN_US // 2])
    # The failures must persist. The statement about an incident covers a short outage.
    return share if second_half.answered < MIN_SUCCESS_RATE * second_half.tried else None


def current_success_rate(view: ClusterView) -> SuccessRate | None:
    """Return the success rate of the workload's operations in the last second, or None if no
    operation finished.
    """
    tallies = view.court.operation_counts
    share = _success_rate([tally for tally in tallies if tally.at > tallies[-1].at - CURRENT_US])
    return share if share.tried else None


def add_rejected_request_findings(
    view: ClusterView, now: int, tone: Tone, findings: list[Finding], alarms: Sequence[Finding]
) -> tuple[Tone, list[Finding]]:
    """Add messages about rejected operations to the status line. Errors that nodes and disks report
    come first, followed by the workload's success rate.
    """
    failed = [finding for finding in alarms if finding.subcode == "operations-fail"]
    tone = "bad" if failed else tone
    share = success_rate_if_low(view, now)
    low_success: list[Finding] = []
    if share is not None and not failed and architecture_of(view) == "masterless":
        text = f"Only {share} of operations succeeded in {SPAN_US // 1_000_000} s"
        low_success = [info_finding("few-answered", text)]
    refusing = [node for node in view.nodes.values() if refuses_writes(node, now)]
    if not refusing and low_success:
        return "bad", [*findings[:1], *low_success, *findings[1:]]
    if not refusing:
        return tone, [*failed, *findings]
    names = [node.name for node in refusing]
    cause = disk_error_cause(refusing[0].refusal, refusing[0].disk_cause)
    cause = cause if len(cause) <= REASON_MAX else ""
    if low_success or lacks_writable_disk_quorum(view, now, names):
        short = f"Writes fail: {failing_disks_text(names)} them"
        text = f"{short} ({cause})" if cause else short
        return "bad", [_disk_error_finding(alarms, names, text, short), *low_success, *findings]
    is_single = len(names) == 1
    if has_full_disk(refusing[0]):
        reason = "its disk is full" if is_single else "their disks are full"
    else:
        reason = "its disk rejects writes" if is_single else "their disks reject writes"
        reason += f": {cause}" if cause else ""
    missing_replicas = "a replica" if is_single else f"up to {len(names)} replicas"
    served = tone != "bad" and not any(finding.code == "too-few-owners" for finding in alarms)
    short = f"{joined(names)} cannot store writes ({reason})"
    effect = f"{'requests succeed, but ' if served else ''}keys lack {missing_replicas}"
    disks = _disk_error_finding(alarms, names, f"{short}; {effect}", short)
    rest = [finding for finding in findings if finding.code != "replicas-available"]
    return "bad" if tone == "bad" else "warn", [*failed, disks, *rest]


def _disk_error_finding(
    alarms: Sequence[Finding], names: list[NodeId], text: str, short_text: str
) -> Finding:
    """Return a message about disks that reject writes.

    Normally the message is an alarm. If the same nodes have more severe problems, it is only
    informational.
    """
    for alarm in alarms:
        if alarm.subcode == "refusing" and list(alarm.nodes) == names:
            return reword_alarm(alarm, text, short_text)
    return info_finding("disk-refuses-writes", text, short_text, nodes=names)
