"""The old series of the Metrics tab: convergence time, traffic in bytes, and staggered plots."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from typing import Final, Literal, TypeVar

from msgspec import Struct

from tui.status.details import metrics
from tui.status.details.metrics import Curve
from tui.status.state.rates import (
    RequestKind,
    complete_slots,
    latency_series,
    total_series,
)
from tui.view.format import counted, duration
from tui.view.message_rates import FAMILY_RATES, MessageFamily
from tui.view.model import ClusterView, NodeView, Sample
from tui.view.series import S, TimeSlots, per_second
from tui.view.trace import FAMILIES, message_counts_by_family

T = TypeVar("T")
OperationRates = tuple[float, float]
PLOT_STAGGER_US: Final = 150_000
TrafficUnit = Literal["bytes", "messages"]
_ROLES: Final = {"members": "gossip", "other": "muted"}
SPAN_US_MAX: Final = 900_000_000
SPANS_US: Final = (60_000_000, 180_000_000, 300_000_000, 600_000_000, SPAN_US_MAX)
"""Possible lengths of the time axis, in microseconds. The plot uses the shortest that shows every
change of the last fifteen minutes.
"""


class MemberChange(Struct, frozen=True):
    """A membership change, and the time that it took to reach all live nodes."""

    began: int
    took_us: int
    """Microseconds until all nodes agreed, or the elapsed time if the change is still spreading."""
    text: str
    """Description of the change, such as "n4 is suspect"."""
    open: bool = False


def membership_changes(view: ClusterView, now: int) -> list[MemberChange]:
    """Return the membership changes of the last fifteen minutes, oldest first."""
    recent: list[MemberChange] = []
    for disagreement in view.disagreements:
        if now - SPAN_US_MAX < disagreement.began <= now:
            has_ended = bool(disagreement.ended) and disagreement.ended <= now
            took = (disagreement.ended if has_ended else now) - disagreement.began
            recent.append(
                MemberChange(disagreement.began, max(0, took), disagreement.text, not has_ended)
            )
    return recent


def time_axis_span_us(changes: list[MemberChange], now: int) -> int:
    """Return the length of the time axis that fits all the given changes, in microseconds."""
    oldest = now - changes[0].began if changes else 0
    return next((span for span in SPANS_US if oldest < span * 19 // 20), SPAN_US_MAX)


def convergence_axis_end_us(now: int, span_us: int, columns: int) -> int:
    """Return the time at the right edge of the chart of membership changes.

    The edge is the end of the current time slot. A new change is therefore visible immediately, and
    all changes scroll together.
    """
    slot = span_us // columns
    return (now // slot + 1) * slot


def convergence_seconds_series(
    changes: list[MemberChange], end_us: int, span_us: int, columns: int
) -> list[list[float | None]]:
    """Return chart data for how many seconds each membership change took to reach all nodes.

    The first series has the completed changes, and the second has those that are still spreading.
    If several changes fall into one column, the longest is shown.
    """
    completed: list[float | None] = [None] * columns
    spreading: list[float | None] = [None] * columns
    for change in changes:
        column = columns - 1 - (end_us - change.began) * columns // span_us
        row = spreading if change.open else completed
        if 0 <= column < columns:
            row[column] = max(row[column] or 0.0, change.took_us / 1e6)
    return [completed, spreading]


def convergence_summary(changes: list[MemberChange]) -> str:
    """Summarize how long membership changes took to spread."""
    if not changes:
        return ""
    times = sorted(change.took_us for change in changes)
    worst = max(changes, key=lambda change: change.took_us)
    if worst.open:
        description = f": {worst.text}" if worst.text else ""
        return f"still spreading after {duration(worst.took_us)}{description}"
    summary = f"{counted(len(changes), 'change')}, worst {duration(worst.took_us)}"
    description = f" ({worst.text})" if worst.text else ""
    return f"{summary}{description}, median {duration(times[len(times) // 2])}"


def _time_slots(now: int, columns: int, plot_index: int) -> TimeSlots:
    width_us = max(1, metrics.SPAN_US // max(1, columns))
    return complete_slots(now - plot_index * PLOT_STAGGER_US, columns, width_us)


def axis_end_us(now: int, columns: int, plot_index: int = 0) -> int:
    return _time_slots(now, columns, plot_index).end


def latency_curves(
    view: ClusterView, now: int, columns: int, kind: RequestKind, plot_index: int = 0
) -> list[Curve]:
    span, curves = _time_slots(now, columns, plot_index), list[Curve]()
    for percent, role in ((99, "accent"), (95, "muted"), (50, "good")):
        values = latency_series(view.nodes.values(), span, percent, (kind,))
        curves.append(Curve(f"p{percent}", tuple(values), role))
    return [curve for curve in curves if set(curve.values) != {None}]


def throughput_curves(
    view: ClusterView, now: int, columns: int, plot_index: int = 0
) -> list[Curve]:
    return metrics.throughput_curves(view, now, _time_slots(now, columns, plot_index))


def traffic_unit(view: ClusterView) -> TrafficUnit:
    """Return "bytes" if nodes report sizes by message kind, and otherwise "messages"."""
    has_sizes = any(n.samples and n.samples[-1].bytes_by_family for n in view.nodes.values())
    return "bytes" if has_sizes else "messages"


def traffic_curves(view: ClusterView, now: int, columns: int, plot_index: int = 0) -> list[Curve]:
    """Return the bytes or messages per second of each purpose that has traffic, largest first."""
    span = _time_slots(now, columns, plot_index)
    unit = traffic_unit(view)

    def rate(index: int, sample: Sample) -> float:
        sums = sample.bytes_by_family if unit == "bytes" else message_counts_by_family(sample.sent)
        return per_second(sample, sums[index] if sums else 0)

    curves: list[Curve] = []
    for index, (label, _) in enumerate(FAMILIES):
        values = total_series(view.nodes.values(), now, span, partial(rate, index))
        if any(values):
            curves.append(Curve(label, tuple(values), _ROLES.get(label, "accent")))
    return sorted(curves, key=lambda curve: -sum(filter(None, curve.values)))


class MessageFamilyRate(Struct, frozen=True):
    family: MessageFamily
    per_second: float


def message_rates_by_family(view: ClusterView, span_us: int = 1_000_000) -> list[MessageFamilyRate]:
    span, nodes = TimeSlots(view.at, 1, span_us), view.nodes.values()
    return [
        MessageFamilyRate(family, total_series(nodes, view.at, span, rate)[0] or 0.0)
        for family, rate in FAMILY_RATES.items()
    ]


def aggregate_by_time_slot(
    history: Sequence[S],
    end_count_and_width: tuple[int, int, int],
    cache_key: Hashable,  # noqa: ARG001
    aggregate: Callable[[Sequence[S]], T],
) -> Sequence[T | None]:
    end, columns, width = end_count_and_width
    numbers = range(end // width - columns, end // width)
    slots = ([each for each in history if each.at // width == number] for number in numbers)
    return tuple(aggregate(slot) if slot else None for slot in slots)


def recent_samples(node: NodeView, now: int, span_us: int = 1_000_000) -> list[Sample]:
    return [sample for sample in reversed(node.samples) if sample.at > now - span_us]


def worst_p99_us(sample: Sample) -> int:
    return max(sample.rates.put_p99_us, sample.rates.get_p99_us)


def cluster_worst_p99_us(view: ClusterView, now: int) -> int:
    samples = (each for node in view.nodes.values() for each in recent_samples(node, now))
    return max(map(worst_p99_us, samples), default=0)


def median_latency_ms(sample: Sample) -> float:
    return max(sample.rates.put_p50_us, sample.rates.get_p50_us) / 1_000


def p99_latency_ms(sample: Sample) -> float:
    return worst_p99_us(sample) / 1_000
