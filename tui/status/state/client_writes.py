"""The findings about acknowledged writes that a workload could not read back."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.facts import WritesAudited
from cluster.values.findings import Finding, FindingCode
from cluster.values.members import natural_sort_key
from cluster.values.writes import WriteState
from tui.view.format import joined
from tui.view.model import ClusterView


class _Problem(NamedTuple):
    code: FindingCode
    subcode: str
    predicate: str


_PROBLEMS: Final[dict[WriteState, _Problem]] = {
    "lost": _Problem("data-lost", "writes-lost", "lost"),
    "missing": _Problem("data-diverges", "writes-missing", "missing on some nodes"),
    "unreadable": _Problem("queries-refused", "writes-unreadable", "unreadable"),
}
AUDIT_SUBCODES: Final = frozenset(problem.subcode for problem in _PROBLEMS.values())


def failed_write_counts(audit: WritesAudited) -> dict[WriteState, int]:
    """Return the number of writes in each state that an audit found, worst state first."""
    counts: dict[WriteState, int] = {
        "lost": audit.lost,
        "missing": audit.missing,
        "unreadable": audit.unreadable,
    }
    return {state: count for state, count in counts.items() if count}


def write_findings(view: ClusterView) -> list[Finding]:
    """Return the alarms of the latest audit. A sampled audit has the alarm `audit-failed` instead."""
    audit = view.clients.audit
    if audit is None or audit.sampled:
        return []
    return audit_findings(audit)


def audit_findings(audit: WritesAudited) -> list[Finding]:
    findings: list[Finding] = []
    for state, count in failed_write_counts(audit).items():
        problem = _PROBLEMS[state]
        share = f"{count:,} of {audit.checked:,}"
        outcome = f"{'is' if count == 1 else 'are'} {problem.predicate}"
        nodes = {span.node for span in audit.spans if span.state == state}
        cause = ""
        if nodes:
            cause = f"written through {joined(sorted(nodes, key=natural_sort_key))}"
        findings.append(
            Finding(
                problem.code,
                f"{share} acknowledged writes {outcome}",
                cause,
                short=f"{share} writes {outcome}",
                link="recovery",
                subcode=problem.subcode,
            )
        )
    return findings
