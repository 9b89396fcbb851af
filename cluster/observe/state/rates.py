"""The rates and latencies that every screen and `status` show.

A quantity has one value for each second of the clock, and its current figure is the value of the last
complete second. A figure and the end of its chart are therefore equal. Its scope is the workload's
clients, one node, or the nodes that report. None means that nothing was measured.

`current_latency` is the exception. It covers ten seconds, because one second has too few requests
for a node's percentile.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import product
from operator import attrgetter
from typing import Final, Literal

from cluster.config import SECOND
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.clients import WriteSample
from cluster.observe.view.model import ClusterView, NodeView, Sample
from cluster.observe.view.series import Series, Slot, TimeSlots, node_slots, per_second, slots_of
from cluster.util.memo import IdentityCache
from cluster.util.quantities import LATENCY_MIN_US, latency, short_number
from cluster.values.snapshot import (
    RECENT_US,
    DurationBuckets,
    bucket_end_us,
    percentile_bucket,
    percentile_us,
)

LATE_US: Final = 300_000
"""Microseconds to wait after the end of a slot for its last reports."""
RequestKind = Literal["put", "get"]
ALL_KINDS: Final[tuple[RequestKind, ...]] = ("put", "get")
Rate = Callable[[Sample], float]
_SERIES: Final = IdentityCache[Series](128)
_TOTALS: Final = IdentityCache[list[Series]](128)
_PERCENTILES: Final = IdentityCache[float | None](512)
_CURRENT_LATENCIES: Final = IdentityCache[float | None](64)


def complete_slots(now: int, number: int = 1, width_us: int = SECOND) -> TimeSlots:
    """Return the latest complete slots. By default, this is the period of every current figure."""
    return TimeSlots((now - LATE_US) // width_us * width_us, number, width_us)


def format_rate(rate: float) -> str:
    return short_number(rate).removesuffix(".0")


def counted_rate(rate: float, noun: str) -> str:
    """Return a rate in words, such as "1 write per second" or "0.7 writes per second"."""
    number = format_rate(rate)
    return f"{number} {noun}{'' if number == '1' else 's'} per second"


def format_latency(ms: float) -> str:
    us = round(ms * 1_000)
    return latency(us) if us >= LATENCY_MIN_US else "<0.1 ms"


# --- rates at the nodes ---------------------------------------------------------------------------


def served_per_second(sample: Sample) -> float:
    valid = sample.rates.key_requests
    return per_second(sample, max(0, valid.tried - valid.failed))


def failed_per_second(sample: Sample) -> float:
    """Return the valid requests per second that the cluster failed."""
    return per_second(sample, sample.rates.key_requests.failed)


def total_series(nodes: Iterable[NodeView], now: int, span: TimeSlots, rate: Rate) -> Series:
    """Return the sum of the nodes' rates in each slot.

    A node adds nothing for the time in which it was down. If a running node's reports are missing,
    the slot is a gap, because the sum would count them as zero.
    """
    return _total_series_of_each(nodes, now, span, (rate,))[0]


def _total_series_of_each(
    nodes: Iterable[NodeView], now: int, span: TimeSlots, rates: tuple[Rate, ...]
) -> list[Series]:
    sampled = [node for node in nodes if node.samples]
    rows = [node_slots(node, span) for node in sampled]
    ends = tuple(span.end if is_live(node, now) else node.samples[-1].at for node in sampled)

    def total_at(rate: Rate, column: int, began: int) -> float | None:
        parts: list[float] = []
        for node, row, ran_until in zip(sampled, rows, ends, strict=True):
            slot, is_polled = row[column], node.engine_info is not None
            was_running = node.started_at <= began <= ran_until - span.width_us
            if slot is not None:
                uptime = 1 if was_running or is_polled else slot.covered_us / span.width_us
                parts.append(slot.mean(rate) * uptime)
            elif was_running and not is_polled and node.samples[0].at <= began:
                return None
        return sum(parts) if parts else None

    def each_rate() -> list[Series]:
        return [[total_at(rate, *at) for at in enumerate(span.starts)] for rate in rates]

    return _TOTALS.get_for_all(rows, (span, rates, ends), each_rate)


def current_rate(nodes: Iterable[NodeView], now: int, rate: Rate) -> float | None:
    return total_series(nodes, now, complete_slots(now), rate)[0]


def current_rates(nodes: Iterable[NodeView], now: int, *rates: Rate) -> list[float | None]:
    """Return the `current_rate` of several rates, which share the search for the nodes' reports."""
    return [series[0] for series in _total_series_of_each(nodes, now, complete_slots(now), rates)]


def hot_key(view: ClusterView) -> str:
    """Return the key that the demo's clients have been pointed at, or an empty string."""
    return view.load.hot_key if view.load is not None else ""


def qualify_total(view: ClusterView, total: str) -> str:
    """Mark a total of the nodes' reports as a lower bound if only a sample of the nodes reports."""
    return f"at least {total}" if total and view.sample is not None else total


def scope_suffix(view: ClusterView, now: int) -> str:
    """Return the words to append to a total's unit if it might omit a running node."""
    if view.sample is not None:
        return " on sampled nodes"
    members = [node for node in view.nodes.values() if not node.departed]
    silent = [node for node in members if not is_live(node, now)]
    if len(silent) == len(members) or all(node.cannot_respond for node in silent):
        return ""
    return f" on {len(members) - len(silent)} of {len(members)} nodes"


# --- writes at the workload's clients, after retries ----------------------------------------------


def counts_saved_writes(view: ClusterView) -> bool:
    """Return whether the view has the workload's writes. An earlier release's recording lacks those
    before the position to which the viewer has jumped. A workload with a rate of zero has none.
    """
    samples, reports = view.clients.samples, view.masters.operation_counts[:2]
    has_writes = any(sample.saved or sample.failed for sample in samples)
    return has_writes and bool(reports) and samples[0].at <= reports[-1].at + SECOND


def saved_and_failed_writes(view: ClusterView, span: TimeSlots) -> tuple[Series, Series]:
    slots = slots_of(view.clients.samples, span)
    saved = [slot.mean(_saved_writes) if slot else None for slot in slots]
    return saved, [slot.mean(_failed_writes) if slot else None for slot in slots]


def _saved_writes(sample: WriteSample) -> float:
    return per_second(sample, sample.saved)


def _failed_writes(sample: WriteSample) -> float:
    return per_second(sample, sample.failed)


# --- latency at the nodes, in milliseconds --------------------------------------------------------


def latency_series(
    nodes: Iterable[NodeView], span: TimeSlots, percent: int, kinds: tuple[RequestKind, ...]
) -> Series:
    rows = [node_slots(node, span) for node in nodes if node.samples]

    def each_slot() -> Series:
        return [slot_latency([row[n] for row in rows], percent, kinds) for n in range(span.number)]

    return _SERIES.get_for_all(rows, (span, percent, kinds), each_slot)


def current_latency(
    nodes: Iterable[NodeView], now: int, percent: int, kinds: tuple[RequestKind, ...] = ALL_KINDS
) -> float | None:
    """Return a percentile of the window in which the running nodes count their failed requests. The
    figure is the end of its histogram bucket, so that no request within the percentile exceeds it.
    """
    histories = [node.samples for node in nodes if node.samples and is_live(node, now)]

    def compute() -> float | None:
        recent: list[Sample] = []
        for samples in histories:
            first = bisect_right(samples, samples[-1].at - RECENT_US, key=attrgetter("at"))
            recent += samples[first:]
        merged = _merged_times(recent, kinds)
        return bucket_end_us(percentile_bucket(merged, percent)) / 1_000 if merged else None

    return _CURRENT_LATENCIES.get_for_all(histories, (percent, kinds), compute)


def slot_latency(
    slots: Sequence[Slot[Sample] | None], percent: int, kinds: tuple[RequestKind, ...] = ALL_KINDS
) -> float | None:
    """Return a percentile of the requests that the nodes reported within one period. The histograms
    are merged, because a mean or a maximum of percentiles is not a percentile.
    """

    def compute() -> float | None:
        samples = (e for slot in filter(None, slots) for e in slot.samples if e.at <= slot.ended)
        merged = _merged_times(samples, kinds)
        return percentile_us(merged, percent) / 1_000 if merged else None

    return _PERCENTILES.get_for_all(slots, (percent, kinds), compute)


def _merged_times(samples: Iterable[Sample], kinds: tuple[RequestKind, ...]) -> DurationBuckets:
    merged = defaultdict[int, int](int)
    for sample, kind in product(samples, kinds):
        times = sample.rates.put_times if kind == "put" else sample.rates.get_times
        if sample.rates.failed:
            times = _times_without_refusals(sample, kind)
        for bucket in times:
            merged[bucket] += times[bucket]
    return merged


def _times_without_refusals(sample: Sample, kind: RequestKind) -> DurationBuckets:
    """Return the histogram without the requests that failed in no time, which would make a cluster
    that refuses everything look fast.

    Nodes count the failures of reads and writes together. A write can't succeed in no time, but a
    local read can, so only the failures that such writes don't explain are taken for reads.
    """
    rates = sample.rates
    times, failed = rates.put_times, rates.failed
    if kind == "get":
        times, failed = rates.get_times, failed - times.get(0, 0)
    if failed <= 0 or 0 not in times:
        return times
    remaining = times | {0: times[0] - failed}
    return {bucket: count for bucket, count in remaining.items() if count > 0}
