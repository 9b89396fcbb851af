"""Reports why requests fail, from the nodes' counts of error codes.

These findings are notices. `requests` decides whether the failures need an alarm.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.problems.nodes.absent_nodes import (
    killed_in_demo,
)
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import SHORT_NAMES_MAX, sorted_nodes
from cluster.observe.state.assessment import Assessment
from cluster.observe.view.model import NodeView
from cluster.util.grammar import capitalized, counted, joined
from cluster.util.printable import printable_text
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.request_counts import sum_by_reason
from cluster.values.request_errors import RequestService, error_remedy, follows_absence
from cluster.values.snapshot import RECENT_US

INVALID_REASONS_MAX: Final = 3
"""Number of reasons that get a notice, so that one noisy client doesn't hide another."""
_PERIOD: Final = f"in the last {RECENT_US // SECOND} s"
_SUBJECTS: Final = {"rooms": "room", "topics": "topic"}


class ErrorReason(NamedTuple):
    """One error code that several nodes can have returned. Its texts are printable."""

    code: str
    requests: int
    nodes: tuple[NodeId, ...]
    description: str
    """The code, followed by the latest key if that is known."""


def error_reasons(
    nodes: Sequence[NodeView], *, is_invalid: bool = False, service: RequestService | None = None
) -> list[ErrorReason]:
    """Return the reasons for the failures, or for the invalid requests, the most frequent first."""
    counts = [(node.name, error) for node in nodes for error in node.recent.errors]
    reasons: list[ErrorReason] = []
    for total in sum_by_reason(error for _, error in counts):
        if total.is_invalid != is_invalid or service not in (None, total.service):
            continue
        names = sorted_nodes(name for name, error in counts if error.reason == total.reason)
        code = printable_text(total.code)
        description = f"`{code}`"
        if total.last_key:
            subject = _SUBJECTS.get(total.service, "key")
            description += f' (latest {subject} "{printable_text(total.last_key)}")'
        reasons.append(ErrorReason(code, total.count, names, description))
    return reasons


def check_failure_reason(assessment: Assessment) -> Iterator[Finding]:
    """Report the leading reason for which the cluster has failed valid requests."""
    for reason in error_reasons(assessment.live_nodes)[:1]:
        requests = counted(reason.requests, "request")
        impact = f"{requests} failed at {joined(reason.nodes)} {_PERIOD}"
        yield _notice("requests-failed", reason, impact, f"{requests} failed")


def check_invalid_requests(assessment: Assessment) -> Iterator[Finding]:
    for reason in error_reasons(assessment.live_nodes, is_invalid=True)[:INVALID_REASONS_MAX]:
        requests = counted(reason.requests, "invalid request")
        impact = f"{joined(reason.nodes, len(reason.nodes))} rejected {requests} {_PERIOD}"
        short = f"{joined(reason.nodes, SHORT_NAMES_MAX)} rejected {requests}"
        yield _notice("requests-invalid", reason, impact, short)


def _notice(code: str, reason: ErrorReason, impact: str, short: str) -> Finding:
    return Finding(
        code,
        impact,
        reason.description,
        reason.nodes,
        next_step=error_remedy(reason.code),
        short=f"{short}: {reason.code}",
        summary=f"{impact}: {reason.code}",
    )


def failed_request_advice(case: Case) -> Iterator[AdviceStep]:
    has_wrong_options = any(alarm.subcode == "ring-options-differ" for alarm in case.alarms)
    if killed_in_demo(case.assessment) or has_wrong_options or _is_due_to_absence(case.assessment):
        return  # In each case, the restart is also the remedy for failed requests.
    for finding in case.findings:
        step = f"{capitalized(finding.next_step)}."
        if not case.alarms:
            step = f"If that continues, {finding.next_step}."
        # The cause names the latest key, which changes faster than a person reads.
        shorter = (f"{finding.short}. {step}",)
        text = f"{finding.impact} with {finding.cause}. {step}"
        yield AdviceStep(text, shorter, repeats_notice=True)


def _is_due_to_absence(assessment: Assessment) -> bool:
    reasons = error_reasons(assessment.live_nodes)[:1] if assessment.down else ()
    return any(follows_absence(reason.code) for reason in reasons)


def invalid_request_advice(case: Case) -> Iterator[AdviceStep]:
    for finding in case.findings:
        text = f"For {finding.cause}, {finding.next_step}."
        short = f"{finding.short}. {capitalized(finding.next_step)}."
        yield AdviceStep(text, (text, short), repeats_notice=True)


RULES: Final = (
    Rule(
        "requests-failed",
        check_failure_reason,
        "info",
        "The cluster failed valid requests in the last ten seconds. `cause` has the leading error.",
        screen="messages",
        shown="if-alone",
        advice=(failed_request_advice,),
    ),
    Rule(
        "requests-invalid",
        check_invalid_requests,
        "info",
        "The listed nodes rejected invalid requests in the last ten seconds. `cause` has the error.",
        screen="messages",
        shown="always",
        dashboard="news",
        shows_only_first=True,
        advice=(invalid_request_advice,),
    ),
)
