"""Decides whether the alarms of a poll are warnings or critical.

"Still serving" is a claim about the whole cluster, so all alarms of a poll get the same severity, and
their order doesn't matter. They are warnings if both conditions hold:

1. The adapter's table declares every alarm as a mere risk, including those that await confirmation.
2. The evidence agrees. A row describes one problem alone. A dead node and a stalled replica are each
   only a risk, but together they can break a quorum, which only the requirements show.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.health.problems.evidence import unmet_requirement_alarm
from cluster.observe.polling.poll import Poll
from cluster.observe.state.requirements import needed_unknown_replicas, replicas_in_state

_OUTAGE_CODES: Final = ("too-few-owners", "queries-refused", "writes-refused")


def with_severities(poll: Poll) -> Poll:
    """Return the poll with `clients_served` decided for each of its alarms."""
    return _without_false_service_claim(_with_declared_effects(poll))


def _with_declared_effects(poll: Poll) -> Poll:
    """Set `clients_served` on the alarms if all are risks. An undeclared alarm is not a risk."""
    table = poll.diagnoses
    if table is None:
        return poll
    alarms = [finding for finding in (*poll.findings, *poll.pending) if finding.alarm]
    is_serving = all(table.effect_of(alarm) == "at-risk" for alarm in alarms)
    findings = (replace(each, clients_served=each.alarm and is_serving) for each in poll.findings)
    return replace(poll, findings=tuple(findings))


def _without_false_service_claim(poll: Poll) -> Poll:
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
