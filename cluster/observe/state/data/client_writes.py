"""The findings about acknowledged writes that a workload could not read back."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from cluster.facts.observer import WritesAudited
from cluster.observe.state.process_ends import summarize_loss
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted, joined
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.findings import Finding, FindingCode
from cluster.values.observer.writes import WriteState


class _Problem(NamedTuple):
    code: FindingCode
    subcode: str


_PROBLEMS: Final[dict[WriteState, _Problem]] = {
    "lost": _Problem("data-lost", "writes-lost"),
    "missing": _Problem("data-diverges", "writes-missing"),
    "unreadable": _Problem("queries-refused", "writes-unreadable"),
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


def describe_state(audit: WritesAudited, state: WriteState) -> str:
    """Return a state with the nodes that it applies to, such as "missing on n3"."""
    nodes = {"lost": (), "missing": audit.missing_on, "unreadable": audit.unreadable_on}[state]
    if nodes:
        return f"{state} on {joined([NodeId(node.partition('@')[0]) for node in nodes])}"
    return "missing on some nodes" if state == "missing" else state


def audit_gap(view: ClusterView) -> str:
    """Return why the latest audit doesn't cover the writes, or an empty string if it does."""
    clients = view.clients
    if not clients.reads_back:
        return "not read back: the workload has no read/1"
    if clients.audit is None or not clients.audit.checked:
        return "not read back yet"
    if clients.awaits_audit or any(mark.at > clients.audited_at for mark in view.marks):
        return "not read back since the fault"
    return ""


class ReadBack(NamedTuple):
    """Whether every node finds the acknowledged writes of a user's workload."""

    state: Literal["passed", "failed", "unverified"]
    figure: str
    """How many writes every node found, such as "127 of 418"."""
    brief: str
    sentence: str
    """The whole result, without a final period."""


def read_back_result(view: ClusterView) -> ReadBack | None:
    """Return the state of the data of a user's workload, or None if there is no such workload."""
    if not view.clients.source:
        return None
    audit = view.clients.audit or WritesAudited(0)
    counts = failed_write_counts(audit)
    figure = f"{audit.checked - sum(counts.values()):,} of {audit.checked:,}"
    if counts:
        worst = next(iter(counts))
        brief = f"{counts[worst]:,} {describe_state(audit, worst)}"
        sentence = "; ".join(finding.impact for finding in audit_findings(audit))
        return ReadBack("failed", figure, brief, sentence)
    if gap := audit_gap(view):
        figure = "not yet" if view.clients.reads_back else "no read/1"
        return ReadBack("unverified", figure, "writes not read back", f"The writes were {gap}")
    writes = counted(audit.checked, "write")
    return ReadBack("passed", figure, f"{writes} read back", f"The audit read back {writes}")


def write_findings(view: ClusterView) -> list[Finding]:
    """Return the alarms of the latest audit. A sampled audit has the alarm `audit-failed` instead."""
    audit = view.clients.audit
    if audit is None or audit.sampled:
        return []
    return audit_findings(audit, summarize_loss(view))


def audit_findings(audit: WritesAudited, ended_processes: str = "") -> list[Finding]:
    findings: list[Finding] = []
    for state, count in failed_write_counts(audit).items():
        problem = _PROBLEMS[state]
        share = f"{count:,} of {audit.checked:,}"
        outcome = f"{'is' if count == 1 else 'are'} {describe_state(audit, state)}"
        nodes = {span.node for span in audit.spans if span.state == state}
        cause = ""
        if state == "lost" and ended_processes:
            cause = ended_processes
        elif nodes:
            cause = f"written through {joined(sorted(nodes, key=natural_sort_key))}"
        findings.append(
            Finding(
                problem.code,
                f"{share} audited writes {outcome}",
                cause,
                short=f"{share} writes {outcome}",
                link="recovery",
                subcode=problem.subcode,
            )
        )
    return findings
