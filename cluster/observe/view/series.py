"""Divides the samples of a node or a workload into time slots.

A sample covers its own interval, and counts in each slot for the time that they share. A late report
therefore changes only the slots that it covers. A slot that no sample covers is a gap.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Hashable, Iterable, Sequence
from functools import lru_cache, partial
from itertools import pairwise
from operator import attrgetter
from typing import Any, Final, Generic, NamedTuple, Protocol, TypeVar

from cluster.config import DurationUs, TimeUs
from cluster.observe.view.model import NodeView, Sample
from cluster.util.memo import IdentityCache

ROWS_MAX: Final = 1_024
"""Maximum number of cached rows of slots."""
SLOTS_MAX: Final = 16_384
"""Maximum number of cached slots."""
CACHE_LIFETIME_US: Final = 60_000_000
POLLED_GAP_US: Final = 2_500_000
"""The longest expected time between two samples of a working node in an external system."""


class Timed(Protocol):
    """A measurement of the interval that ends at the time `at`."""

    @property
    def at(self) -> TimeUs: ...
    @property
    def interval_us(self) -> DurationUs: ...


S = TypeVar("S", bound=Timed)
Series = list[float | None]
_TIME: Final = attrgetter("at")


class TimeSlots(NamedTuple):
    """Consecutive periods of equal length."""

    end: TimeUs
    number: int
    width_us: DurationUs

    @property
    def starts(self) -> range:
        return range(self.end - self.number * self.width_us, self.end, self.width_us)


class Slot(Generic[S]):
    """The samples whose intervals overlap one period."""

    def __init__(self, samples: Sequence[S], began: TimeUs, ended: TimeUs) -> None:
        self.samples = samples
        self.ended = ended
        self._overlaps_us = [
            max(1, min(ended, each.at) - max(began, each.at - each.interval_us)) for each in samples
        ]
        self.covered_us = sum(self._overlaps_us)
        self._means: dict[Hashable, float] = {}

    def mean(self, metric: Callable[[S], float]) -> float:
        """Return the mean of a pure function of a sample, over the time that the samples cover."""
        if metric not in self._means:
            parts = zip(self.samples, self._overlaps_us, strict=True)
            self._means[metric] = sum(metric(each) * us for each, us in parts) / self.covered_us
        return self._means[metric]


@lru_cache(maxsize=2)
def _row_and_slot_caches(_generation: int) -> tuple[IdentityCache[Any], IdentityCache[Any]]:
    """Return the caches for one `CACHE_LIFETIME_US`. Their entries keep samples alive, and a chart
    abandons its entries when it is hidden, resized or rewound, so a limit on their number isn't enough.
    """
    return IdentityCache(ROWS_MAX), IdentityCache(SLOTS_MAX)


def _overlapping(history: Sequence[S], began: TimeUs, ended: TimeUs, hold_us: int) -> Sequence[S]:
    if history and history[-1].at <= began < history[-1].at + hold_us:
        return history[-1:]
    first, after = bisect_right(history, began, key=_TIME), bisect_left(history, ended, key=_TIME)
    if after < len(history) and history[after].at - history[after].interval_us < ended:
        after += 1
    return history[first:after]


def slots_of(history: Sequence[S], span: TimeSlots, hold_us: int = 0) -> Sequence[Slot[S] | None]:
    """Return the slots of a history, oldest first. The result is the same object while it is unchanged.

    The last sample also stands for the following `hold_us`, in which the next one isn't due yet.
    """
    rows, slots = _row_and_slot_caches(span.end // CACHE_LIFETIME_US)

    def find_slot(began: TimeUs) -> Slot[S] | None:
        ended = began + span.width_us
        if samples := _overlapping(history, began, ended, hold_us):
            key = began, ended, len(samples)
            return slots.get(samples[-1], key, partial(Slot, samples, began, ended))
        return None

    visible = _overlapping(history, span.starts.start, span.end, hold_us)
    last = visible[-1] if visible else None
    return rows.get(last, (span, len(visible), hold_us), lambda: tuple(map(find_slot, span.starts)))


def node_slots(node: NodeView, span: TimeSlots) -> Sequence[Slot[Sample] | None]:
    """Return a node's slots. An external system's nodes are polled in turns, and keep their last values."""
    if node.engine_info is None or not node.connected or not node.samples:
        return slots_of(node.samples, span)
    return slots_of(node.samples, span, max(POLLED_GAP_US, 2 * node.samples[-1].interval_us))


def sparkline_slots(
    node: NodeView, now: int, columns: int, span_us: int
) -> Sequence[Slot[Sample] | None]:
    """Return a node's slots for the last `span_us`, including the incomplete slot."""
    width_us = max(1, span_us // max(1, columns))
    span = TimeSlots((now // width_us + 1) * width_us, columns, width_us)
    if node.engine_info is not None or not node.samples:
        return node_slots(node, span)
    return slots_of(node.samples, span, node.samples[-1].interval_us * 3 // 2)


def node_series(
    node: NodeView,
    now: int,
    columns: int,
    metric: Callable[[Sample], float],
    span_us: int = 60_000_000,
    *,
    use_max: bool = False,
) -> Series:
    """Return one metric of a node over the last `span_us`."""
    slots = sparkline_slots(node, now, columns, span_us)
    if use_max:
        return [max(map(metric, slot.samples)) if slot else None for slot in slots]
    return [slot.mean(metric) if slot else None for slot in slots]


def fill_gaps(series: Sequence[float | None], max_gap_slots: int = 1) -> Series:
    """Fill each gap of at most `max_gap_slots` slots with the previous value. Such gaps occur because
    reports are not aligned with the time slots.
    """
    result = list(series)
    present = [index for index, value in enumerate(series) if value is not None]
    for start, end in pairwise([*present, len(series)]):
        if 0 < (length := end - start - 1) <= max_gap_slots:
            result[start + 1 : end] = [series[start]] * length
    return result


def max_across_series(rows: Iterable[Series], minimum: float = 0.0) -> float:
    """Return the largest value in several series, so that they can be drawn on the same scale."""
    return max((v for row in rows for v in row if v is not None), default=minimum) or minimum


def per_second(sample: Timed, count: int) -> float:
    return count * 1_000_000 / sample.interval_us if sample.interval_us else 0.0


def operations_per_second(sample: Sample) -> float:
    """Return the client operations per second."""
    return per_second(sample, sample.rates.puts + sample.rates.gets)


def replica_operations_per_second(sample: Sample) -> float:
    """Return the reads and writes per second of a node's own records."""
    return per_second(sample, sample.rates.as_replica or 0)


def mean(values: Sequence[float]) -> float:
    """Return the arithmetic mean, or 0 for no values."""
    return sum(values) / len(values) if values else 0.0
