"""Compares an adapter's claim that clients are still served with its evidence.

An adapter judges each problem alone. A dead node and a stalled replica are each only a risk, but
together they can break a quorum, which only the requirements show.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from tui.engines.poll import Poll
from tui.status.health.evidence import unmet_requirement_alarm
from tui.status.state.requirements import needed_unknown_replicas, replicas_in_state

_OUTAGE_CODES: Final = ("too-few-owners", "queries-refused", "writes-refused")


def without_false_service_claim(poll: Poll) -> Poll:
    """Remove `clients_served` if a requirement depends on an outdated replica, and report the
    requirement if that replica doesn't count.
    """
    evidence = poll.evidence
    if evidence is None or not any(finding.alarm for finding in poll.findings):
        return poll
    if any(finding.code in _OUTAGE_CODES for finding in poll.findings):
        return poll  # The adapter has reported the outage itself.
    findings = tuple(replace(finding, clients_served=False) for finding in poll.findings)
    if replicas_in_state(evidence, "diverged"):
        return replace(poll, findings=findings)  # The replica serves, but returns other data.
    stalled = {r.node for r in replicas_in_state(evidence, "behind") if not r.is_recovering}
    if not stalled:
        return poll
    if alarm := unmet_requirement_alarm(evidence):
        return replace(poll, findings=(alarm, *findings))
    if any(each.node in stalled for each in needed_unknown_replicas(evidence, stopped=())):
        return replace(poll, findings=findings)
    return poll
