"""States whether clients can read and write. The verdict shows this after the cause of a problem.

The statement follows from the assessment of each side. The measured outcomes of requests can only
make it worse, because a workload that retries on other nodes hides the failures of one node.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.analysis.percentages import format_percent
from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.health.refusals import has_recent_failures
from tui.status.health.statements import info_finding
from tui.status.state.assessment import Assessment
from tui.view.format import joined

NAMES_MAX: Final = 3
"""The most nodes that the statement lists by name."""
INCOMPLETE_READS: Final = "Writes succeed, but reads can miss data"


def check_client_effect(assessment: Assessment) -> Iterator[Finding]:
    """Yield one statement about the requests of clients. An external system has its own rules."""
    if assessment.is_external or assessment.ring is None or not assessment.read_quorum:
        return
    serving: list[NodeId] = []
    failing: list[NodeId] = []
    for side in assessment.sides:
        for name in side.nodes:
            if name in side.without_master or not (side.readable or side.writable):
                failing.append(name)
            else:
                serving.append(name)
    if not serving:
        yield _effect("none-served", "All reads and writes fail", "All requests fail")
    elif failing:
        yield _failing_nodes_finding(assessment, failing, serving)
    else:
        yield _service_finding(assessment)


def _failing_nodes_finding(
    assessment: Assessment, failing: list[NodeId], serving: list[NodeId]
) -> Finding:
    names = joined(failing, NAMES_MAX)
    if any(side.is_impaired and side.writable for side in assessment.sides):
        text = f"Requests fail through {names}, and can time out elsewhere"
        return _effect("some-nodes-fail", text, "Requests fail or time out", nodes=failing)
    return _effect(
        "some-nodes-fail",
        f"Requests fail through {names}, but not through {joined(serving, NAMES_MAX)}",
        f"Only requests through {names} fail",
        nodes=failing,
    )


def _service_finding(assessment: Assessment) -> Finding:
    """Describe a cluster in which every serving node accepts some requests."""
    sides, total = assessment.sides, len(assessment.replicas)
    if not any(side.writable for side in sides):
        return _effect("writes-fail", "Clients can read, but all writes fail", "All writes fail")
    if any(len(side.writable) < total for side in sides):
        return _effect("some-fail", "Some requests fail")
    has_failures = has_recent_failures(assessment.view, assessment.now)
    if any(side.is_impaired for side in sides):
        if has_failures:
            return _effect("some-fail", "Some requests fail")
        return _effect("can-time-out", "Requests can time out")
    if assessment.most_unreadable:
        return _effect("reads-fail", failing_reads_text(assessment, assessment.most_unreadable))
    if assessment.started_empty:
        return _effect("reads-incomplete", INCOMPLETE_READS)
    if has_failures:
        return _effect("some-fail", "Some requests fail")
    return _effect("served", "Clients can read and write")


def failing_reads_text(assessment: Assessment, partitions: int) -> str:
    """Describe the effect of unreadable partitions on both reads and writes, in a few words."""
    total = len(assessment.replicas)
    reads = "all reads" if partitions == total else f"{format_percent(partitions / total)} of reads"
    if assessment.is_split and partitions < total:
        reads = "some reads"  # The share differs between the sides.
    if assessment.accepts_every_write:
        return f"Writes succeed, but {reads} fail"
    return f"Writes can fail, and {reads} fail"


def _effect(subcode: str, text: str, short: str = "", nodes: Sequence[NodeId] = ()) -> Finding:
    return info_finding("client-effect", text, short, subcode=subcode, nodes=nodes)
