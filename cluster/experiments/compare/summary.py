"""The sentence that summarizes an architecture's losses, availability and anomalies in one run."""

from __future__ import annotations

from cluster.experiments.compare.results import (
    HANDOVER_OVERLAP_US,
    ArchitectureResult,
    NodeRequestCounts,
    format_duration,
    format_success_rate,
)
from cluster.experiments.compare.schedules import SchedulePlan
from cluster.util.percentages import format_percent


def summarize_result(result: ArchitectureResult, plan: SchedulePlan) -> str:
    """Return a one-sentence summary of an architecture's result, with the worst problems first.

    Lost writes come before failed requests. If no writes were lost, the summary says so, because
    that is the benefit for which an architecture gives up availability.
    """
    parts = [*_describe_losses(result), _describe_availability(result, plan)]
    parts += _describe_anomalies(result)
    if result.moved.replicas_moved:
        parts.append(f"moved {format_percent(result.moved_replicas_fraction, 1)} of all replicas")
    if not result.measures.lost_count and not result.measures.unread:
        parts.append("lost no writes")
    if result.settled_us is None:
        parts.append("and had not converged by the final read")
    text = ", ".join(parts)
    return text[:1].upper() + text[1:] + "."


def _describe_losses(result: ArchitectureResult) -> list[str]:
    measures = result.measures
    writes = f"{measures.acknowledged:,} acknowledged writes"
    parts: list[str] = []
    if measures.lost_count:
        lost = f"lost {measures.lost_count:,} of {writes}"
        reason = _describe_loss_cause(result)
        parts.append(f"{lost}: {reason}" if reason else lost)
    elif measures.dual_master_us:
        parts.append(f"had two masters for {format_duration(measures.dual_master_us)}")
    if measures.unread:
        parts.append(f"could not read back {measures.unread:,} of {writes}")
    return parts


def _describe_loss_cause(result: ArchitectureResult) -> str:
    """Return a phrase that explains why writes were lost, such as "two masters for 3.0 s". The
    explanation is based on what the masters reported.
    """
    parts: list[str] = []
    if result.measures.dual_master_us >= HANDOVER_OVERLAP_US:
        parts.append(f"two masters for {format_duration(result.measures.dual_master_us)}")
    for node, master in sorted(
        {(discard.node, discard.master) for discard in result.discards if discard.count}
    ):
        count = sum(d.count for d in result.discards if (d.node, d.master) == (node, master))
        parts.append(f"{node} discarded {count:,} records to resync with {master}")
    return " and ".join(parts)


def _describe_availability(result: ArchitectureResult, plan: SchedulePlan) -> str:
    """Return a phrase that says what percentage of requests succeeded during the fault. The phrase
    also mentions the nodes that served no requests.
    """
    started_at, ended = plan.fault_period_us
    span = format_duration(ended - started_at)
    if not result.during.attempted_count:
        return "received no requests"
    if result.during.ok == 0:
        alive = sum(1 for counts in result.asked if counts.tried)
        return f"served no requests for {span} with {alive} nodes alive"
    unserved = [counts.node for counts in result.asked if counts.tried and not counts.ok]
    reads, writes = map(format_success_rate, (result.reads_during, result.writes_during))
    description = f"served {reads} of the reads and {writes} of the writes during the {span} fault"
    if unserved:
        description += f", none on {' '.join(unserved)}"
    elif plan.name == "split-2-3" and both_sides_accepted_writes(result.asked, plan):
        description += ", wrote on both sides"
    return description


def both_sides_accepted_writes(
    node_counts: tuple[NodeRequestCounts, ...], plan: SchedulePlan
) -> bool:
    """Return whether nodes on both sides of the network partition acknowledged writes during the
    partition.
    """
    minority = set(plan.sides[0])
    written = {counts.node for counts in node_counts if counts.written}
    return bool(written & minority) and bool(written - minority)


def _describe_anomalies(result: ArchitectureResult) -> list[str]:
    parts: list[str] = []
    if result.single.answer == "no":
        parts.append(f"was not linearizable ({result.single.anomaly})")
    if stale := result.measures.stale_count:
        reads = "1 read" if stale == 1 else f"{stale:,} reads"
        parts.append(f"{reads} missed an acknowledged write")
    if result.measures.unexplained_count:
        parts.append(f"returned {result.measures.unexplained_count:,} values that no client wrote")
    if result.split_terms:
        parts.append(f"had two masters in {len(result.split_terms)} terms")
    return parts
