"""Compares an adapter's claim that clients are still served with its evidence.

An adapter judges each problem alone. A dead node and a stalled replica are each only a risk, but
together they can break a quorum, which only the requirements show.
"""

from __future__ import annotations

from msgspec.structs import replace

from tui.engines.poll import Poll
from tui.status.health.evidence import unmet_requirement_alarm
from tui.status.state.requirements import needed_unknown_replicas, replicas_in_state


def without_false_service_claim(poll: Poll) -> Poll:
    """Remove `clients_served` if a requirement is unmet, or depends on an outdated replica."""
    if poll.evidence is None or not any(finding.clients_served for finding in poll.findings):
        return poll
    if any(finding.code == "too-few-owners" for finding in poll.findings):
        return poll  # The adapter has reported the shortage, and knows its effect.
    findings = tuple(replace(finding, clients_served=False) for finding in poll.findings)
    if replicas_in_state(poll.evidence, "diverged"):
        return replace(poll, findings=findings)  # The replica serves, but returns other data.
    if alarm := unmet_requirement_alarm(poll.evidence):
        return replace(poll, findings=(alarm, *findings))
    needed = needed_unknown_replicas(poll.evidence, stopped=())
    if any(each.state == "behind" and not each.is_recovering for each in needed):
        return replace(poll, findings=findings)
    return poll
