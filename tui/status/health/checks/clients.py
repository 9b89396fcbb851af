"""Decides whether clients can read and write. Outputs read the result as `HealthReport.effect`.

The effect follows from the assessment of each side. The measured outcomes of requests can only
make it worse, because a workload that retries on other nodes hides the failures of one node.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

from cluster.analysis.percentages import format_percent
from cluster.config import SECOND
from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.health.refusals import SPAN_US, measured_failures
from tui.status.health.statements import SHORT_NAMES_MAX, info_finding
from tui.status.state.assessment import Assessment
from tui.view.format import joined

INCOMPLETE_READS: Final = "Writes succeed, but reads can miss data"

EffectKind = Literal[
    "unknown", "served", "can-time-out", "reads-incomplete",
    "some-failed", "some-fail", "some-nodes-fail", "reads-fail", "writes-fail", "none-served",
]  # fmt: skip
"""The subcodes of `client-effect`, and "unknown" for a cluster that can't be assessed."""


class ClientEffect(NamedTuple):
    """What happens to the requests of clients at present."""

    kind: EffectKind
    text: str = ""
    """A sentence without a final period. It is empty if the effect is unknown."""
    short: str = ""
    """A shorter form of `text`, or an empty string if there is none."""
    nodes: tuple[NodeId, ...] = ()
    """The running nodes through which every request fails."""
    shortest: str = ""
    """The fewest words that still say what fails, for a verdict that lacks room."""

    @property
    def where(self) -> str:
        """The fewest words that name or count `nodes`, or an empty string if there are none."""
        return f"Requests fail on {joined(self.nodes, 1)}" if self.nodes else ""

    @property
    def is_impaired(self) -> bool:
        """Whether requests fail, or can fail. No total has a green mark then."""
        return self.kind not in ("unknown", "served")

    @property
    def fails(self) -> bool:
        """Whether some requests certainly fail."""
        return self.is_impaired and self.kind not in ("can-time-out", "reads-incomplete")


UNKNOWN_EFFECT: Final = ClientEffect("unknown")
_SOME_WRITES_FAIL: Final = "Some writes fail"
_WRITES_CAN_FAIL: Final = "Writes can fail"
_SOME_FAIL: Final = ClientEffect(
    "some-fail", "Some reads or writes fail", shortest=_WRITES_CAN_FAIL
)
"""The effect of measured failures, whose counts don't distinguish reads from writes."""
_RATE_CODES: Final = {"some-fail": "few-answered", "some-nodes-fail": "client-answers"}
"""The effects that don't say how many requests fail, and the codes of the findings that do."""


def check_client_effect(assessment: Assessment) -> Iterator[Finding]:
    """State the effect on clients, and the only rate that a screen shows while requests fail."""
    effect = effect_of_sides(assessment)
    if effect.kind == "unknown":
        return
    yield info_finding(
        "client-effect", effect.text, effect.short, subcode=effect.kind, nodes=effect.nodes
    )
    failures = measured_failures(assessment.view, assessment.now)
    # The share that nodes report covers only the nodes that fail.
    is_overall = failures is not None and failures.span_us == SPAN_US
    if failures and failures.is_frequent and is_overall and effect.kind in _RATE_CODES:
        short = f"{format_percent(failures.share)} of recent requests failed"
        yield info_finding(_RATE_CODES[effect.kind], str(failures), short)


def effect_of_sides(assessment: Assessment) -> ClientEffect:
    """Return the effect that the sides of a cluster show. An external system has its own rules."""
    if assessment.is_external or assessment.ring is None or not assessment.read_quorum:
        return UNKNOWN_EFFECT
    serving: list[NodeId] = []
    failing: list[NodeId] = []
    for side in assessment.sides:
        for name in side.nodes:
            if name in side.without_master or not (side.readable or side.writable):
                failing.append(name)
            else:
                serving.append(name)
    if not serving:
        short = "All requests fail"
        return ClientEffect("none-served", "All reads and writes fail", short, shortest=short)
    if failing:
        return _effect_of_failing_nodes(assessment, tuple(failing), serving)
    return _effect_of_serving_nodes(assessment)


def _effect_of_failing_nodes(
    assessment: Assessment, failing: tuple[NodeId, ...], serving: list[NodeId]
) -> ClientEffect:
    names = joined(failing, SHORT_NAMES_MAX)
    text = f"Requests fail through {names}, but not through {joined(serving, SHORT_NAMES_MAX)}"
    short = f"Only requests through {names} fail"
    if any(side.is_impaired and side.writable for side in assessment.sides):
        text = f"Requests fail through {names}, and can time out elsewhere"
        short = f"Requests fail through {names}"
    return ClientEffect("some-nodes-fail", text, short, failing, shortest=_SOME_WRITES_FAIL)


def _effect_of_serving_nodes(assessment: Assessment) -> ClientEffect:
    """Describe a cluster in which every serving node accepts some requests."""
    sides, total = assessment.sides, len(assessment.replicas)
    if not any(side.writable for side in sides):
        text, short = "Clients can read, but all writes fail", "All writes fail"
        return ClientEffect("writes-fail", text, short, shortest=short)
    unreadable = assessment.most_unreadable
    if any(len(side.writable) < total for side in sides):
        text = "Some reads and writes fail" if unreadable else _SOME_WRITES_FAIL
        return ClientEffect("some-fail", text, shortest=_SOME_WRITES_FAIL)
    if unreadable:
        text = failing_reads_text(assessment, unreadable)
        reads = "All reads fail" if unreadable == total else "Only some reads fail"
        shortest = reads if assessment.accepts_every_write else _WRITES_CAN_FAIL
        return ClientEffect("reads-fail", text, shortest=shortest)
    if any(side.is_impaired for side in sides):
        if _has_measured_failures(assessment):
            return _SOME_FAIL
        return ClientEffect("can-time-out", "Requests can time out")
    if assessment.started_empty:
        return ClientEffect("reads-incomplete", INCOMPLETE_READS, shortest="Reads can miss data")
    if _has_measured_failures(assessment):
        return _effect_of_measured_failures(assessment)
    return ClientEffect("served", "Clients can read and write")


def _effect_of_measured_failures(assessment: Assessment) -> ClientEffect:
    """Describe failures that the sides don't explain. Only a workload shows that they continue,
    because the nodes' own counts cover a longer time.
    """
    failures = measured_failures(assessment.view, assessment.now)
    if failures is None or failures.span_us == SPAN_US:
        return _SOME_FAIL
    text = f"Some reads or writes failed in the last {failures.span_us // SECOND} s"
    return ClientEffect("some-failed", text, "Some requests failed", shortest="Requests failed")


def _has_measured_failures(assessment: Assessment) -> bool:
    failures = measured_failures(assessment.view, assessment.now)
    if failures is None:
        return False
    # A stray failure is not a problem in a cluster without a fault.
    return failures.is_frequent or not assessment.is_calm or assessment.has_faulty_links


def failing_reads_text(assessment: Assessment, partitions: int) -> str:
    """Describe the effect of unreadable partitions on both reads and writes, in a few words."""
    total = len(assessment.replicas)
    reads = "all reads" if partitions == total else f"{format_percent(partitions / total)} of reads"
    if assessment.is_split and partitions < total:
        reads = "some reads"  # The share differs between the sides.
    if assessment.accepts_every_write:
        return f"Writes succeed, but {reads} fail"
    return f"Writes can fail, and {reads} fail"
