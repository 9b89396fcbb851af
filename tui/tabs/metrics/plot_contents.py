"""The contents of each chart on the Metrics tab: curves, scale and labels.

A chart covers the last minute. Until a minute of samples exists, it covers the time since the first
sample, so that the curves always use the full width. Red and amber mean trouble, so
only failures and disagreements have those colours.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.details import metrics
from cluster.observe.details.metrics import SPAN_US, Curve, PlotName
from cluster.observe.details.node_detail import bytes_sent_per_second, stored_hint_count
from cluster.observe.state.rates import (
    complete_slots,
    counts_saved_writes,
    failed_per_second,
    format_latency,
    format_rate,
    scope_suffix,
    served_per_second,
    total_series,
)
from cluster.observe.state.system import engine_info
from cluster.observe.view.series import TimeSlots
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.util.quantities import format_bytes
from tui.draw.axis import linear_axis, logarithmic_axis
from tui.scene import Scene
from tui.tabs.metrics.plot_annotations import EmptyPeriod
from tui.tabs.metrics.plot_pane import PlotLine, PlotPane

NO_REQUESTS: Final = "No client requests in the last minute."
_RESIDENT_BYTES: Final = attrgetter("resident_bytes")
_IDLE_MIN_US: Final = 5_000_000
"""The shortest labelled period without any request. Without a workload, shorter pauses are normal."""


def _periods(window: TimeSlots, flags: Sequence[bool]) -> Iterator[tuple[int, int, slice]]:
    """Yield the start, the end and the slots of each run of slots whose flag is set."""
    first = 0
    for is_set, run in groupby(flags):
        after = first + len(list(run))
        if is_set:
            yield window.starts[first], window.starts[after - 1] + SECOND, slice(first, after)
        first = after


def _chart_time_range(scene: Scene) -> TimeSlots:
    view = scene.view
    starts = (node.samples[0].at for node in view.nodes.values() if node.samples)
    first = min(starts, default=view.history[0].at if view.history else 0)
    since_first = -((first - complete_slots(scene.now).end) // SECOND)
    return complete_slots(scene.now, max(2, min(SPAN_US // SECOND, since_first)))


def _current_figure(curve: Curve, format_value: Callable[[float], str]) -> str:
    """Return the latest value. Beside earlier activity, a bare zero would read as the total."""
    if curve.latest_value is None:
        return ""
    figure = format_value(curve.latest_value)
    return f"{figure} now" if curve.latest_value == 0 and any(curve.values) else figure


def _linear_chart(
    title: str,
    subtitle: str,
    curves: Sequence[Curve],
    format_value: Callable[[float], str],
    window: TimeSlots,
) -> PlotPane:
    lines = tuple(
        PlotLine(curve.word, curve.values, curve.role, _current_figure(curve, format_value))
        for curve in curves
    )
    return PlotPane(
        title=title,
        subtitle=subtitle,
        brief="",
        lines=lines,
        axis=linear_axis(()),
        number=lambda tick: format_value(tick).replace(".0 ", " "),
        end=window.end,
        span_us=window.number * window.width_us,
        empty="",
    )


def _requests_chart(scene: Scene, window: TimeSlots) -> PlotPane:
    view = scene.view
    curves = metrics.throughput_curves(view, scene.now, window)
    if counts_saved_writes(view):
        subtitle = "the workload's writes per second after retries, not yours"
    elif any(each.is_write and not each.row.updates for each in scene.own_requests.finished):
        subtitle = f"per second{scope_suffix(view, scene.now)}; each of your writes reads first"
    else:
        subtitle = (
            f"valid reads and writes per second{scope_suffix(view, scene.now) or ' at the nodes'}"
        )
    chart = _linear_chart("Requests", subtitle, curves, format_rate, window)
    return replace(
        chart,
        # An external system reports how many requests it handled, but not how many failed.
        lines=chart.lines if engine_info(view) is None else chart.lines[:1],
        kind="area",
        empty=unavailable_reason(view, "operations") or NO_REQUESTS,
        empty_periods=tuple(_periods_without_success(scene, chart.lines, window)) if curves else (),
    )


def _periods_without_success(
    scene: Scene, lines: Sequence[PlotLine], window: TimeSlots
) -> Iterator[EmptyPeriod]:
    """Yield the outages that the clients measured, and any other seconds without a success."""
    succeeded, failed = lines
    noun = "workload write" if counts_saved_writes(scene.view) else "request"
    labels = (f"no {noun} {succeeded.word}", f"none {succeeded.word}")
    outages = scene.view.clients.outages
    for began, ended in outages:
        if began < window.end and ended > window.starts[0]:
            yield EmptyPeriod(began, ended, labels, "bad")
    for began, ended, slots in _periods(window, [value == 0 for value in succeeded.values]):
        if any(start < ended and began < end for start, end in outages):
            continue
        failures = [
            at for at, rate in zip(window.starts[slots], failed.values[slots], strict=True) if rate
        ]
        yield from _failing_and_idle_periods(
            began, ended, failures, labels, _idle_labels(scene) or labels
        )


def _failing_and_idle_periods(
    began: int,
    ended: int,
    failures: Sequence[int],
    labels: tuple[str, ...],
    idle_labels: tuple[str, ...],
) -> list[EmptyPeriod]:
    """Divide a period without a success. `failures` has the start of each second with a failure."""
    periods: list[EmptyPeriod] = []
    quiet_since = began
    for at in failures:
        if at - quiet_since >= _IDLE_MIN_US:
            periods.append(EmptyPeriod(quiet_since, at, idle_labels, "muted"))
        if periods and periods[-1].role == "bad":
            periods[-1] = periods[-1]._replace(ended=at + SECOND)
        else:
            periods.append(EmptyPeriod(at, at + SECOND, labels, "bad"))
        quiet_since = at + SECOND
    if ended - quiet_since >= _IDLE_MIN_US:
        periods.append(EmptyPeriod(quiet_since, ended, idle_labels, "muted"))
    return periods


def _idle_labels(scene: Scene) -> tuple[str, ...]:
    """Return the labels of a period without successes and failures, if that proves it idle. A workload
    can be waiting for a response, and an external system doesn't count its failures.
    """
    if counts_saved_writes(scene.view) or engine_info(scene.view) is not None:
        return ()
    return "no requests", "idle"


def _format_latency_tick(ms: float) -> str:
    if ms >= 1_000:
        return f"{ms / 1_000:g} s"
    return f"{ms * 1_000:g} µs" if ms < 0.1 else f"{ms:g} ms"


def _latency_chart(scene: Scene, window: TimeSlots) -> PlotPane:
    view = scene.view
    curves = metrics.latency_curves(view, window)
    subtitle = f"99% of requests{scope_suffix(view, scene.now)} end within p99, half within p50"
    chart = _linear_chart("Latency", subtitle, curves, format_latency, window)
    rates = [node.samples[-1].rates for node in view.nodes.values() if node.samples]
    reason = NO_REQUESTS
    if any(each.puts and not each.put_times for each in rates):
        reason = "These nodes don't report latency histograms."
    elif any(each.failed for each in rates):
        reason = "A rejected request has no latency to show."
    served = total_series(view.nodes.values(), scene.now, window, served_per_second)
    columns = zip(served, *(curve.values for curve in curves), strict=True)
    is_idle = [rate == 0 and set(latencies) == {None} for rate, *latencies in columns]
    shortest_us = SECOND if counts_saved_writes(view) else _IDLE_MIN_US
    failed = total_series(view.nodes.values(), scene.now, window, failed_per_second)
    periods: list[EmptyPeriod] = []
    for began, ended, slots in _periods(window, is_idle):
        if ended - began < (shortest_us if began > window.starts[0] else _IDLE_MIN_US):
            continue
        idle_labels = () if any(failed[slots]) else _idle_labels(scene)
        labels = idle_labels or ("no request completed", "none completed")
        periods.append(EmptyPeriod(began, ended, labels, "muted"))
    return replace(
        chart,
        axis=logarithmic_axis(value for line in chart.lines for value in line.values),
        number=_format_latency_tick,
        empty=unavailable_reason(view, "latencies") or reason,
        empty_periods=tuple(periods),
    )


def _messages_chart(scene: Scene, window: TimeSlots) -> PlotPane:
    view = scene.view
    curves = metrics.message_curves(view, scene.now, window)
    subtitle = f"per second{scope_suffix(view, scene.now) or ' between nodes'}"
    return replace(
        _linear_chart("Messages", subtitle, curves, format_rate, window),
        empty=unavailable_reason(view, "messages") or "No node has reported its messages yet.",
    )


def _substitute_charts(scene: Scene, window: TimeSlots) -> Iterator[PlotPane]:
    """Yield a chart for each other metric that an external system reports."""
    view = scene.view
    if engine_info(view) is None:
        return
    scope = scope_suffix(view, scene.now) or " on all nodes"
    for title, unit, metric, label in (
        ("Memory", "as reported", _RESIDENT_BYTES, format_bytes),
        ("Network", "bytes/s sent", bytes_sent_per_second, format_bytes),
        ("Hints", "waiting", stored_hint_count, "{:,.0f}".format),
    ):
        if any(values := total_series(view.nodes.values(), scene.now, window, metric)):
            subtitle, curves = unit + scope, [Curve("total", tuple(values), "accent")]
            yield replace(_linear_chart(title, subtitle, curves, label, window), kind="area")
    if curves := metrics.node_count_curves(view, window):
        yield _linear_chart("Nodes", "", curves, "{:,g}".format, window)


def build_charts(scene: Scene) -> dict[PlotName, PlotPane]:
    """Return the three charts, which have the same time range. If an external system doesn't report a
    metric, another metric takes its place, and the border says why.
    """
    window = _chart_time_range(scene)
    charts: dict[PlotName, PlotPane] = {
        "answers": _requests_chart(scene, window),
        "latency": _latency_chart(scene, window),
        "traffic": _messages_chart(scene, window),
    }
    substitutes = _substitute_charts(scene, window)
    for name, chart in charts.items():
        if not chart.has_values and (other := next(substitutes, None)):
            charts[name] = replace(other, brief=chart.empty)
    return charts
