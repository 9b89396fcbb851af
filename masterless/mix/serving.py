"""Decides whether an application serves writes as it did before the faults. It does no I/O.

A sample counts the failures among consecutive writes through each node. The baseline is a sample
from before the faults. After a fault, the first sample that resembles the baseline shows a
recovery. A failure needs two kinds of evidence:

- No sample resembled the baseline until the timeout had passed. A stall of the machine fails many
  writes at once, but it ends.
- The writes after the timeout failed significantly more often than those of the baseline, by
  Fisher's exact test. An application that refuses writes at random has unlucky samples, but rarely
  one that is this unlucky.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.lab.beam.driver import CALL_TIMEOUT_S
from cluster.lab.beam.workload.outcomes import WriteTally
from cluster.values.members import NodeId

SIGNIFICANCE: Final = 0.001
"""The largest probability with which chance may explain the failures of an outage."""
TOLERATED_DEVIATIONS: Final = 2.0
"""Standard deviations by which a sample's failures may exceed the baseline and still resemble it."""
LATE_SAMPLES_MAX: Final = 2
"""Number of samples after the timeout that are combined before the question is left undecided."""
OVERLOAD_DELAY_S: Final = 0.05
"""The mean delay of masterless from which the machine counts as overloaded. The traffic between the
nodes passes through masterless, so it has the same delay.
"""
OVERLOADED_SAMPLES_MAX: Final = 3
"""Number of samples after the timeout that are discarded because of an overload."""
HARMFUL_DELAY_S: Final = CALL_TIMEOUT_S / 5
"""The mean delay from which a write that takes a few messages can reach its timeout."""
WEAK_BASELINE_SHARE: Final = 0.1
"""The share of failed writes from which a baseline causes a warning."""

Sample = Mapping[NodeId, WriteTally]


class SampleSize(NamedTuple):
    """The minimum duration of a sample, and its minimum number of writes through each node."""

    seconds: float
    writes: int

    def writes_at(self, rate: float) -> int:
        return max(self.writes, round(self.seconds * rate))


BASELINE_SIZE: Final = SampleSize(seconds=12, writes=80)
FIRST_SIZE: Final = SampleSize(seconds=4, writes=25)
REPEATED_SIZE: Final = SampleSize(seconds=6, writes=50)
"""The size of a sample after one that had too many failures. A partial outage could pass one of
several small samples by luck.
"""


class NodeServing(Struct, frozen=True):
    node: NodeId
    before: WriteTally
    after: WriteTally
    has_new_role: bool = False
    """Whether the node has exchanged its role, and therefore `before`, with another node."""


class Serving(Struct, frozen=True):
    """The comparison of the last sample after a fault with the baseline."""

    nodes: tuple[NodeServing, ...] = ()
    outage: tuple[NodeId, ...] = ()
    """The nodes whose writes fail significantly more often than before."""
    undecided: tuple[NodeId, ...] = ()
    """The nodes whose writes fail more often than before, if no difference is significant."""
    delay_s: float = 0.0
    """The mean delay of masterless itself during the last sample."""

    @property
    def is_as_before(self) -> bool:
        return not self.outage and not self.undecided

    @property
    def might_be_overload(self) -> bool:
        return bool(self.outage) and self.delay_s >= HARMFUL_DELAY_S

    @property
    def baseline(self) -> WriteTally:
        """The writes before the faults, except through the nodes that always refuse them."""
        return total(each.before for each in self.nodes if not each.before.has_only_failures)

    @property
    def has_weak_baseline(self) -> bool:
        return self.baseline.failed_share >= WEAK_BASELINE_SHARE

    def totals(self, nodes: Iterable[NodeId]) -> tuple[WriteTally, WriteTally]:
        """Return the writes through some nodes before the faults, and after this fault."""
        names = set(nodes)
        chosen = [each for each in self.nodes if each.node in names]
        return total(each.before for each in chosen), total(each.after for each in chosen)


def total(tallies: Iterable[WriteTally]) -> WriteTally:
    return sum(tallies, WriteTally())


def combine(first: Sample, second: Sample) -> Sample:
    """Return the writes of both samples through the nodes of the second one."""
    return {node: tally + first.get(node, WriteTally()) for node, tally in second.items()}


def exceeds_baseline(after: WriteTally, *, before: WriteTally) -> bool:
    """Return whether `after` has more failures than usual. If `before` has none, one is enough."""
    if not after.sent or not before.sent:
        return False
    if after.has_only_failures:
        return not before.has_only_failures
    share = before.failed_share
    variance = share * (1 - share) * (1 / after.sent + 1 / before.sent)
    return after.failed_share > share + TOLERATED_DEVIATIONS * math.sqrt(variance)


def is_significantly_worse(after: WriteTally, *, before: WriteTally) -> bool:
    """Return whether chance rarely puts so many of all failures into `after` (Fisher's exact test)."""
    failed = before.failed + after.failed
    all_ways = _log_combinations(before.sent + after.sent, failed)
    probability = 0.0
    for count in range(after.failed, min(failed, after.sent) + 1):
        ways = _log_combinations(after.sent, count) + _log_combinations(before.sent, failed - count)
        probability += math.exp(ways - all_ways)
    return probability <= SIGNIFICANCE


def _log_combinations(size: int, chosen: int) -> float:
    return math.lgamma(size + 1) - math.lgamma(chosen + 1) - math.lgamma(size - chosen + 1)


def compare(sample: Sample, *, baseline: Sample) -> Serving:
    """Compare each node with the baseline, and also all nodes together, which shows rarer failures."""
    nodes = _match_with_baseline(sample, baseline)
    serving = [each for each in nodes if not each.before.has_only_failures]
    together = total(each.before for each in serving)
    outage: set[NodeId] = set()
    undecided: set[NodeId] = set()
    for each in serving:
        # If none of these nodes failed a write, they are alike, and all their writes are evidence.
        reference = each.before if together.failed else together
        if exceeds_baseline(each.after, before=reference):
            undecided.add(each.node)
            if is_significantly_worse(each.after, before=reference):
                outage.add(each.node)
    rest = [each for each in serving if each.node not in outage]
    before, after = total(each.before for each in rest), total(each.after for each in rest)
    if exceeds_baseline(after, before=before):
        worse = {each.node for each in rest if each.after.failed_share > each.before.failed_share}
        undecided |= worse
        if is_significantly_worse(after, before=before):
            outage |= worse
    if outage:
        return Serving(nodes, outage=tuple(node for node in sample if node in outage))
    return Serving(nodes, undecided=tuple(node for node in sample if node in undecided))


def _match_with_baseline(sample: Sample, baseline: Sample) -> tuple[NodeServing, ...]:
    """Pair each node with its own baseline, unless it is new or has exchanged its role.

    If only a leader accepts writes, a fault can move that role. The old and the new leader then
    exchange their baselines. A new node can have any role, so it gets the worst baseline.
    """
    worst = max(baseline.values(), key=lambda tally: tally.failed_share, default=WriteTally())
    before = {node: baseline.get(node, worst) for node in sample}
    demoted: list[NodeId] = []
    promoted: list[NodeId] = []
    for node, after in sample.items():
        if after.has_only_failures and not before[node].has_only_failures:
            demoted.append(node)
        elif before[node].has_only_failures and not after.has_only_failures:
            promoted.append(node)
    exchanged: set[NodeId] = set()
    for old, new in zip(demoted, promoted, strict=False):
        before[old], before[new] = before[new], before[old]
        exchanged |= {old, new}
    return tuple(
        NodeServing(node, before[node], after, has_new_role=node in exchanged)
        for node, after in sample.items()
    )


class BaselineSampler:
    """Chooses the baseline. The failures of a slow start must not excuse a later outage."""

    def __init__(self) -> None:
        self._previous: Sample | None = None

    def add(self, sample: Sample, *, is_late: bool) -> Sample | None:
        """Return the baseline, or None if it needs another sample."""
        previous, self._previous = self._previous, sample
        if not total(sample.values()).failed:
            return sample
        if previous is None:
            return None
        if compare(previous, baseline=sample).outage:  # The application is still improving.
            return sample if is_late else None
        if compare(sample, baseline=previous).outage:
            return previous
        return combine(previous, sample)


class RecoverySampler:
    """Judges the samples after one fault."""

    def __init__(self, baseline: Sample) -> None:
        self.next_size = FIRST_SIZE
        self._baseline = baseline
        self._late_writes: Sample = {}
        self._late_count = 0
        self._overloaded_count = 0

    def add(self, sample: Sample, *, is_late: bool, delay_s: float = 0.0) -> Serving | None:
        """Return the result, or None if it needs another sample.

        `is_late` is true if the sample began after the timeout.
        """
        is_first = self.next_size is FIRST_SIZE
        self.next_size = REPEATED_SIZE
        serving = compare(sample, baseline=self._baseline)
        if serving.is_as_before:
            return serving
        if is_first or not is_late:
            return None
        if delay_s >= OVERLOAD_DELAY_S and self._overloaded_count < OVERLOADED_SAMPLES_MAX:
            self._overloaded_count += 1
            return None
        self._late_writes = combine(self._late_writes, sample)
        self._late_count += 1
        serving = compare(self._late_writes, baseline=self._baseline)
        if serving.undecided and self._late_count < LATE_SAMPLES_MAX:
            return None
        return replace(serving, delay_s=round(delay_s, 3))
