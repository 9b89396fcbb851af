"""Cluster-wide time series: requests, latency percentiles and messages by family.

Each series has one value per time slot. Slots end on multiples of their width, and the incomplete
slot is omitted, so that a plot changes once per slot and does not flicker. Percentiles are computed
from the merged histograms of all nodes, because a mean or maximum of per-node percentiles is not a
percentile. Missing data appears as a gap, never as zero.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate
from math import ceil, log
from operator import attrgetter
from typing import Final, Literal

from msgspec import Struct

from cluster.config import MembershipConfig
from cluster.values.snapshot import DurationBuckets, percentile_us
from tui.view.memo import IdentityCache
from tui.view.message_rates import FAMILIES, FAMILY_LABELS, count_by_family
from tui.view.model import ClusterSample, ClusterView, Sample
from tui.view.series import (
    Series,
    aggregate_by_time_slot,
    fill_gaps,
    max_slots_between_samples,
    per_second,
)

# --- plot selection ----------------------------------------------------------------------------------

PlotName = Literal["answers", "latency", "traffic"]
PLOTS: Final[tuple[PlotName, ...]] = ("answers", "latency", "traffic")
PLOT_TARGET_PREFIX: Final = "plot/"
"""Prefix of a plot's click target. It can't collide with a node name."""


def next_plot(chosen: PlotName | None, step: int) -> PlotName | None:
    """Return the plot `step` positions after the selected plot. None stands for the overview of all
    plots, which comes first.
    """
    order: tuple[PlotName | None, ...] = (None, *PLOTS)
    return order[(order.index(chosen) + step) % len(order)]


def plot_for_click_target(target: str) -> PlotName | None:
    """Return the plot that a click target refers to, or None if the target is not a plot."""
    return next((plot for plot in PLOTS if target == PLOT_TARGET_PREFIX + plot), None)


# --- theoretical gossip convergence ---------------------------------------------------------------
#
# `gossip_forecast` returns the expected time at which each additional node receives an update, and
# `max_gossip_spread_us` the time by which all nodes should have it. Both model only gossip rounds over
# lossless links. Updates that are piggybacked on probes or exchanged by push-pull spread faster.

NODES_MAX: Final = 4_096
"""Largest cluster size for which a forecast is computed, because the forecast has one entry per
node.
"""


class GossipForecast(Struct, frozen=True):
    """The expected times at which a gossip update reaches each node, and the parameters of the
    model.
    """

    times_us: tuple[int, ...]
    """Entry k is the time in microseconds from the first node's update until k + 1 nodes have it.
    """
    fanout: int
    """Number of peers that each node gossips to per round."""
    period_us: int

    @property
    def node_count(self) -> int:
        """Number of nodes that must receive the update, including the first."""
        return len(self.times_us)

    @property
    def time_to_half_us(self) -> int:
        """Expected time in microseconds until half of the nodes, rounded up, have the update."""
        return self.times_us[(self.node_count + 1) // 2 - 1]

    @property
    def time_to_all_us(self) -> int:
        """Expected time in microseconds until all nodes have the update."""
        return self.times_us[-1]


def gossip_forecast(
    node_count: int, peer_count: int, config: MembershipConfig
) -> GossipForecast | None:
    """Predict how an update spreads among `node_count` nodes, each of which selects its targets from
    `peer_count` peers.

    The model is the simple stochastic epidemic (N. T. J. Bailey, "A simple stochastic epidemic",
    Biometrika 37, 1950). For large n, its mean is the logistic curve that SWIM (section 4.1) and
    Serf's convergence simulator use. Every informed node gossips to f of m peers in each period T,
    at an independent phase, so a given pair communicates at the rate r = f / (m T). While k of n
    nodes are informed, k (n - k) pairs can pass on the update, and the mean wait for the next node
    is 1 / (r k (n - k)). The time until k nodes are informed is therefore:

        t(k) = sum over j from 1 to k - 1 of m T / (f j (n - j))

    Unlike the logistic curve, this sum is finite: all n nodes are informed after about 2 T ln(n) /
    f. If one round reaches every node (f = m), all nodes receive the update in the first node's
    next round, after T / 2 on average. With 20 or more nodes, simulated rounds finish 2 to 7 %
    sooner than predicted. With very few nodes, one round reaches most of them at once, and the
    prediction is late by up to half.

    Return None if there are fewer than two nodes or more than `NODES_MAX`, or if the fanout is
    zero.
    """
    if not 2 <= node_count <= NODES_MAX or config.gossip_fanout < 1:
        return None
    peer_count = max(peer_count, node_count - 1)
    fanout = min(config.gossip_fanout, peer_count)
    if fanout == peer_count:
        at_once = config.gossip_period_us // 2
        return GossipForecast((0, *[at_once] * (node_count - 1)), fanout, config.gossip_period_us)
    wait = peer_count * config.gossip_period_us / fanout
    times = accumulate((wait / (k * (node_count - k)) for k in range(1, node_count)), initial=0.0)
    return GossipForecast(tuple(round(t) for t in times), fanout, config.gossip_period_us)


def max_gossip_spread_us(node_count: int, config: MembershipConfig) -> int:
    """Return the time in microseconds for gossip to reach all nodes at full fanout, plus a margin
    of two rounds.
    """
    rounds = ceil(log(max(2, node_count)) / log(config.gossip_fanout + 1)) + 2
    return rounds * config.gossip_period_us


# --- time slots -----------------------------------------------------------------------------------

SPAN_US: Final = 60_000_000
"""Length of the time axis for metrics that nodes report, in microseconds."""
LATE_US: Final = 300_000
"""Microseconds to wait after the end of a slot for late metrics reports."""

MetricsPerSlot = Sequence[Sequence[float] | None]


class Curve(Struct, frozen=True):
    """One line of a plot, with its legend label (`word`) and its theme colour."""

    word: str
    values: tuple[float | None, ...]
    """One value per time slot, oldest first. None marks a gap."""
    role: str

    @property
    def latest_value(self) -> float | None:
        """The most recent value within the last three slots, or None if they are all gaps."""
        return next((v for v in reversed(self.values[-3:]) if v is not None), None)


def axis_end_us(now: int, columns: int) -> int:
    """Return the time at the right edge of a plot, which is the end of the last complete time slot."""
    slot = _column_duration_us(columns)
    return (now - LATE_US) // slot * slot


def _column_duration_us(columns: int) -> int:
    return max(1, SPAN_US // max(1, columns))


def time_slots(now: int, columns: int) -> tuple[int, int, int]:
    """Return the end, the number and the width of a plot's time slots."""
    return axis_end_us(now, columns), columns, _column_duration_us(columns)


# --- latency -------------------------------------------------------------------------------------

RequestKind = Literal["put", "get"]
_PERCENTILES: Final = ((99, "p99", "accent"), (95, "p95", "muted"), (50, "p50", "good"))
_CURVES: Final = IdentityCache[list[Curve]](64)
"""Cache of the curves of the last few frames."""


def latency_curves(view: ClusterView, now: int, columns: int, kind: RequestKind) -> list[Curve]:
    """Return the cluster-wide latency percentiles in milliseconds. Slots without requests are gaps."""
    span = time_slots(now, columns)

    def aggregate(slot: Sequence[Sample]) -> DurationBuckets:
        return _merge_histograms(_times_without_refusals(sample, kind) for sample in slot)

    rows = [
        aggregate_by_time_slot(n.samples, span, kind, aggregate)
        for n in view.nodes.values()
        if n.samples
    ]
    return _CURVES.get_for_all(rows, kind, lambda: _percentile_curves(rows))


def _times_without_refusals(sample: Sample, kind: RequestKind) -> DurationBuckets:
    """Return the histogram without the requests that failed in no time, which would make a cluster
    that refuses everything look fast.

    Nodes count the failures of reads and writes together. A write can't succeed in no time, but a
    local read can, so only the failures that writes don't explain are taken for reads.
    """
    rates = sample.rates
    times, failed = rates.put_times, rates.failed
    if kind == "get":
        times, failed = rates.get_times, rates.failed - rates.puts
    if failed <= 0 or 0 not in times:
        return times
    remaining = times | {0: times[0] - failed}
    return {bucket: count for bucket, count in remaining.items() if count > 0}


def _percentile_curves(node_histograms: list[Sequence[DurationBuckets | None]]) -> list[Curve]:
    merged = [_merge_histograms(filter(None, slot)) for slot in zip(*node_histograms, strict=True)]
    if not any(merged):
        return []
    curves: list[Curve] = []
    for percent, label, role in _PERCENTILES:
        values = [percentile_us(t, percent) / 1_000 if t else None for t in merged]
        curves.append(Curve(label, tuple(fill_gaps(values)), role))
    return curves


def _merge_histograms(histograms: Iterable[DurationBuckets]) -> DurationBuckets:
    """Return the sum of several histograms."""
    total: DurationBuckets = {}
    for times in histograms:
        for bucket, count in times.items():
            total[bucket] = total.get(bucket, 0) + count
    return total


# --- throughput ----------------------------------------------------------------------------------


OperationRates = tuple[float, float]
"""Successful and failed operations per second."""


def has_workload(view: ClusterView) -> bool:
    return view.load is not None and view.load.interval_us > 0


def counts_saved_writes(view: ClusterView) -> bool:
    """Return whether the history has the workload's writes apart from its reads."""
    return has_workload(view) and all(sample.saved >= 0 for sample in view.history[:1])


def throughput_curves(view: ClusterView, now: int, columns: int) -> list[Curve]:
    """Return the curves of successful and failed requests per second.

    These are the writes of the built-in workload if one is running, and otherwise the reads and writes
    that the nodes handled.
    """
    span, writes_only = time_slots(now, columns), counts_saved_writes(view)
    if view.load is not None and has_workload(view):
        scale = 1e6 / view.load.interval_us

        def mean_rates(slot: Sequence[ClusterSample]) -> Sequence[float] | None:
            rates = [
                (m.saved * scale if writes_only else m.answers_per_s, m.failed * scale)
                for m in slot
                if m.answers_per_s >= 0
            ]
            return column_means(rates) if rates else None

        rows: list[MetricsPerSlot] = [
            aggregate_by_time_slot(view.history, span, ("workload", scale, writes_only), mean_rates)
        ]
    else:
        histories = (node.samples for node in view.nodes.values() if node.samples)
        rows = [
            aggregate_by_time_slot(each, span, "answered", _mean_ok_and_failed_rates)
            for each in histories
        ]
    gap = max_slots_between_samples(view.nodes.values(), span[2])

    def build_curves() -> list[Curve]:
        succeeded, failed = (tuple(sum_across_nodes(rows, index, columns, gap)) for index in (0, 1))
        if not any((*succeeded, *failed)):
            return []
        word = "saved" if writes_only else "served"
        return [Curve(word, succeeded, "good"), Curve("failed", failed, "bad")]

    return _CURVES.get_for_all(rows, ("answers", gap), build_curves)


def _mean_ok_and_failed_rates(samples: Sequence[Sample]) -> Sequence[float]:
    rates: list[OperationRates] = []
    for sample in samples:
        succeeded = max(0, sample.rates.puts + sample.rates.gets - sample.rates.failed)
        rates.append((per_second(sample, succeeded), per_second(sample, sample.rates.failed)))
    return column_means(rates)


# --- messages ------------------------------------------------------------------------------------

_FAMILY_ROLES: Final = {"gossip": "plain", "repair": "good"}
"""Curves need more colours than a legend does, because they cross."""


def message_curves(view: ClusterView, now: int, columns: int) -> list[Curve]:
    """Return the messages per second that all nodes send, with one curve for each family."""
    span = time_slots(now, columns)
    rows = [
        aggregate_by_time_slot(n.samples, span, "messages", _mean_message_rates)
        for n in view.nodes.values()
        if n.samples
    ]
    return _CURVES.get_for_all(rows, "messages", lambda: _build_message_curves(rows, columns))


def _build_message_curves(node_rates: list[MetricsPerSlot], columns: int) -> list[Curve]:
    curves: list[Curve] = []
    for family, (label, role) in reversed(FAMILY_LABELS.items()):
        values = sum_across_nodes(node_rates, FAMILIES.index(family), columns)
        curves.append(Curve(label, tuple(values), _FAMILY_ROLES.get(family, role)))
    return curves if any(any(curve.values) for curve in curves) else []


def _mean_message_rates(samples: Sequence[Sample]) -> Sequence[float]:
    return column_means([[per_second(s, count) for count in count_by_family(s)] for s in samples])


# --- resources and node counts -------------------------------------------------------------------


class Gauge(Struct, frozen=True):
    """A per-node metric whose values are added up across nodes."""

    word: str
    field: Callable[[Sample], int]
    is_rate: bool = False
    """Whether the field counts over the sample's interval, and is shown per second."""

    def value(self, sample: Sample) -> float:
        return per_second(sample, self.field(sample)) if self.is_rate else self.field(sample)


MEMORY: Final = Gauge("total", attrgetter("resident_bytes"))
NETWORK: Final = Gauge("sent", attrgetter("bytes_out"), is_rate=True)
HINTS: Final = Gauge("total", attrgetter("hints"))


def gauge_curves(view: ClusterView, now: int, columns: int, gauge: Gauge) -> list[Curve]:
    """Return the plot line of a per-node metric, combined across nodes. The list is empty if every
    node reported only zero.
    """
    span = time_slots(now, columns)

    def mean(slot: Sequence[Sample]) -> float:
        return sum(map(gauge.value, slot)) / len(slot)

    rows = [
        aggregate_by_time_slot(n.samples, span, gauge, mean)
        for n in view.nodes.values()
        if n.samples
    ]

    def combine_across_nodes() -> list[Curve]:
        gap = max_slots_between_samples(view.nodes.values(), span[2])
        filled = (fill_gaps(row, gap) for row in rows)
        slots = ([v for v in slot if v is not None] for slot in zip(*filled, strict=True))
        values = tuple(sum(slot) if slot else None for slot in slots)
        return [Curve(gauge.word, values, "accent")] if any(values) else []

    return _CURVES.get_for_all(rows, gauge, combine_across_nodes)


def node_count_curves(view: ClusterView, now: int, columns: int) -> list[Curve]:
    """Return two plot lines: the number of reporting nodes, and the number of nodes whose member
    list is out of date.
    """
    span = time_slots(now, columns)

    def counts(slot: Sequence[ClusterSample]) -> Sequence[float]:
        outdated = max(sum(map(bool, m.behind.values())) for m in slot)
        return min(len(m.behind) for m in slot), outdated

    rows: list[MetricsPerSlot] = [aggregate_by_time_slot(view.history, span, "nodes", counts)]
    reporting, outdated = (tuple(sum_across_nodes(rows, index, columns)) for index in (0, 1))
    if not any(reporting):
        return []
    return [Curve("reporting", reporting, "good"), Curve("outdated", outdated, "warn")]


# --- slots ---------------------------------------------------------------------------------------


def column_means(rows: Sequence[Sequence[float]]) -> Sequence[float]:
    """Return the element-wise mean of rows of equal length."""
    return tuple(sum(column) / len(rows) for column in zip(*rows, strict=True))


def sum_across_nodes(
    node_metrics: list[MetricsPerSlot], metric_index: int, columns: int, max_gap_slots: int = 1
) -> Series:
    """Return the sum of the metric at `metric_index` across all nodes, for each time slot.

    Gaps of up to `max_gap_slots` slots in each node's series are filled first. If no node has a value for a
    slot, the sum for that slot is None.
    """
    total: Series = [None] * columns
    for row in node_metrics:
        series = fill_gaps(
            [None if slot is None else slot[metric_index] for slot in row], max_gap_slots
        )
        for column, value in enumerate(series):
            if value is not None:
                total[column] = (total[column] or 0.0) + value
    return total
