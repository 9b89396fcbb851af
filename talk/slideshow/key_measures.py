"""The measures of a lesson's reads, writes and replicas, which extend those of a talk."""

from __future__ import annotations

from functools import partial
from typing import Final

from cluster.observe.state.data.placement import write_and_read_quorums
from cluster.observe.view.key_operation import KeyOperation
from cluster.sim.stepping.steps import ANY, Fate, StepMessage
from talk.slideshow.evidence import UNKNOWN, ClusterStats, MeasuredValue
from talk.slideshow.measures import MEASURES, Measure, MeasureArgs


def _reads(evidence: ClusterStats) -> list[KeyOperation]:
    return [operation for operation in evidence.since.keys.operations if not operation.is_write]


def _writes(evidence: ClusterStats) -> list[KeyOperation]:
    return [operation for operation in evidence.since.keys.operations if operation.is_write]


def _count_writes(outcome: str, evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    writes = _writes(evidence)
    return MeasuredValue(sum(write.outcome == outcome for write in writes), len(writes), "writes")


def _count_acks(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    writes = _writes(evidence)
    return MeasuredValue(len(writes[-1].replicas), 1) if writes else UNKNOWN


def _count_reads(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    reads = _reads(evidence)
    answered = sum(read.outcome in ("ok", "absent") for read in reads)
    return MeasuredValue(answered, len(reads), "reads")


def _count_reads_with_value(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    reads = _reads(evidence)
    return MeasuredValue(sum(args[0] in read.values for read in reads), len(reads), "reads")


def _count_values_in_last_read(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    reads = _reads(evidence)
    return MeasuredValue(len(reads[-1].values), 1) if reads else UNKNOWN


def _count_stale_reads(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    reads = _reads(evidence)
    causes = [read.missed.cause for read in reads if read.missed is not None]
    return MeasuredValue(sum(args[0] in (ANY, cause) for cause in causes), len(reads), "reads")


def _count_reads_of_unacked_writes(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    writes, reads = _writes(evidence), _reads(evidence)
    unacknowledged = {(write.key, write.value) for write in writes if write.verb == "put"}
    unacknowledged -= {(write.key, write.value) for write in writes if write.outcome == "ok"}
    count = sum(any((read.key, v) in unacknowledged for v in read.values) for read in reads)
    return MeasuredValue(count, len(reads), "reads")


def _count_quorum_overrides(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    default_w, default_r = write_and_read_quorums(evidence.view)
    operations = evidence.since.keys.operations
    custom = (op.r not in (0, default_r) or op.w not in (0, default_w) for op in operations)
    return MeasuredValue(sum(custom), 1)


def _count_kills_and_pauses(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return MeasuredValue(evidence.since.counts["stops"], 1)


def _count_messages(
    outcomes: tuple[Fate, ...], evidence: ClusterStats, args: MeasureArgs
) -> MeasuredValue:
    if (steps := evidence.since.keys.steps) is None:
        return UNKNOWN
    messages = [m for m in steps.history if isinstance(m, StepMessage) and args[0] in (ANY, m.kind)]
    return MeasuredValue(sum(m.fate in outcomes for m in messages), len(messages), "messages")


KEY_MEASURES: Final = (
    Measure("waiting", ("KIND",), "", "messages of this kind that wait in step mode", partial(_count_messages, ("waiting", "held"))),
    Measure("delivered", ("KIND",), "", "messages of this kind that were delivered in step mode", partial(_count_messages, ("delivered",))),
    Measure("dropped", ("KIND",), "", "messages of this kind that were dropped in step mode", partial(_count_messages, ("dropped",))),
    Measure("writes", (), "", "writes of this step that were acknowledged", partial(_count_writes, "ok"), noun="write(s)", preposition="in"),
    Measure("acks", (), "", "nodes that acknowledged the latest write", _count_acks, noun="node(s)", preposition="in"),
    Measure("reads", (), "", "reads of this step that succeeded", _count_reads),
    Measure("returned", ("VALUE",), "", "reads of this step that returned the value", _count_reads_with_value),
    Measure("values", (), "", "values that the latest read returned", _count_values_in_last_read, noun="value(s)", preposition="in"),
    Measure("unknown", (), "", "writes of this step whose outcome is unknown", partial(_count_writes, "unknown"), noun="write(s)", preposition="in"),
    Measure("stale", ("CAUSE",), "", "reads of this step that missed an acknowledged write", _count_stale_reads),
    Measure("unacknowledged", (), "", "reads of this step that returned an unacknowledged write", _count_reads_of_unacked_writes),
    Measure("custom-quorums", (), "", "requests of this step that changed R or W", _count_quorum_overrides, noun="request(s)", preposition="in"),
    Measure("stops", (), "", "times that a node was killed or paused", _count_kills_and_pauses, noun="stop(s)", preposition="in"),
)  # fmt: skip
LESSON_MEASURES: Final = MEASURES | {measure.name: measure for measure in KEY_MEASURES}
"""All measures that the claims of a lesson can use, by name."""
