"""The contents of each chart on the Metrics tab: curves, scale and labels.

A chart covers the last minute. Until a minute of samples exists, it covers the time since the first
sample in finer slots, so that the curves always use the full width. Red and amber mean trouble, so
only failures and disagreements have those colours.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple

from msgspec.structs import replace

from tui.draw.axis import linear_axis, logarithmic_axis
from tui.scene import Scene
from tui.screens.metrics.plot_annotations import EmptyPeriod
from tui.screens.metrics.plot_pane import PlotLine, PlotPane
from tui.status.details import metrics
from tui.status.details.metrics import SPAN_US, Curve, PlotName
from tui.status.state.system import engine_info
from tui.status.text.external_systems import unavailable_reason
from tui.view.format import LATENCY_MIN_US, format_bytes, latency, short_number

NO_REQUESTS: Final = "No client requests in the last minute."
_EARLY_US: Final = 20_000_000
_SLOTS_EARLY: Final = 120
"""Slots per minute while the samples cover less than `_EARLY_US`."""
_SLOTS_LATER: Final = 60
_OUTAGE_MIN_US: Final = 1_000_000
_IDLE_MIN_US: Final = 5_000_000
"""The shortest labelled period without any request. Without a workload, shorter pauses are normal."""


class _TimeRange(NamedTuple):
    """The time slots of a chart."""

    slots: int
    """Slots per minute."""
    shown: int
    """The number of most recent slots that the chart shows."""
    end: int

    @property
    def slot_us(self) -> int:
        return SPAN_US // self.slots

    def precedes_first_request(self, slots: slice) -> bool:
        """Return whether a period without requests began together with the samples, and has ended."""
        return slots.start == 0 and slots.stop < self.shown < self.slots

    def periods(self, flags: Sequence[bool]) -> Iterator[tuple[int, int, slice]]:
        """Yield the start, the end and the slots of each run of shown slots whose flag is set."""
        first = 0
        for is_set, run in groupby(flags):
            after = first + len(list(run))
            if is_set:
                began = self.end - (self.shown - first) * self.slot_us
                yield began, began + (after - first) * self.slot_us, slice(first, after)
            first = after


def _chart_time_range(scene: Scene) -> _TimeRange:
    view = scene.view
    samples = [node.samples for node in view.nodes.values() if node.samples]
    first = min((each[0].at for each in samples), default=view.history[0].at if view.history else 0)
    slots = _SLOTS_EARLY if scene.now - first < _EARLY_US else _SLOTS_LATER
    if interval_us := min((each[-1].interval_us for each in samples), default=0):
        slots = max(2, min(slots, SPAN_US // interval_us))
    end = metrics.axis_end_us(scene.now, slots)
    since_first = -((first - end) // (SPAN_US // slots))
    return _TimeRange(slots, max(2, min(slots, since_first)), end)


def _linear_chart(
    title: str,
    subtitle: str,
    curves: Sequence[Curve],
    format_value: Callable[[float], str],
    window: _TimeRange,
) -> PlotPane:
    lines = tuple(
        PlotLine(
            curve.word,
            curve.values[-window.shown :],
            curve.role,
            "" if curve.latest_value is None else format_value(curve.latest_value),
        )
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
        span_us=window.shown * window.slot_us,
        empty="",
    )


def _format_rate(per_second: float) -> str:
    return short_number(per_second).removesuffix(".0")


def _requests_chart(scene: Scene, window: _TimeRange) -> PlotPane:
    view = scene.view
    curves = metrics.throughput_curves(view, scene.now, window.slots)
    if metrics.counts_saved_writes(view):
        subtitle = "the clients' writes per second, after retries"
    elif metrics.has_workload(view):
        subtitle = "per second at the clients, after retries"
    else:
        subtitle = "reads and writes per second at the nodes"
    chart = _linear_chart("Requests", subtitle, curves, _format_rate, window)
    return replace(
        chart,
        # An external system reports how many requests it handled, but not how many failed.
        lines=chart.lines if engine_info(view) is None else chart.lines[:1],
        kind="area",
        empty=unavailable_reason(view, "operations") or NO_REQUESTS,
        empty_periods=tuple(_periods_without_success(scene, chart.lines, window)) if curves else (),
    )


def _periods_without_success(
    scene: Scene, lines: Sequence[PlotLine], window: _TimeRange
) -> Iterator[EmptyPeriod]:
    succeeded, failed = lines
    noun = "write" if metrics.counts_saved_writes(scene.view) else "request"
    labels = (f"no {noun} {succeeded.word}", f"none {succeeded.word}")
    for began, ended, slots in window.periods([value == 0 for value in succeeded.values]):
        is_running = metrics.has_workload(scene.view) and not window.precedes_first_request(slots)
        is_outage = is_running or any(failed.values[slots])
        if ended - began >= (_OUTAGE_MIN_US if is_outage else _IDLE_MIN_US):
            yield EmptyPeriod(began, ended, labels, "bad" if is_outage else "muted")


def _format_latency_tick(ms: float) -> str:
    if ms >= 1_000:
        return f"{ms / 1_000:g} s"
    return f"{ms * 1_000:g} µs" if ms < 0.1 else f"{ms:g} ms"


def _format_latency_figure(ms: float) -> str:
    us = round(ms * 1_000)
    return latency(us) if us >= LATENCY_MIN_US else "<0.1 ms"


def _latency_chart(scene: Scene, window: _TimeRange) -> PlotPane:
    view = scene.view
    writes, reads = (
        metrics.latency_curves(view, scene.now, window.slots, k) for k in ("put", "get")
    )
    curves = [Curve("read p99", curve.values, "gossip") for curve in reads[:1]]
    curves += [Curve(f"write {c.word}", c.values, c.role) for c in writes[::-1] if c.word != "p95"]
    subtitle = "99% of requests are faster than p99, and half are faster than p50"
    chart = _linear_chart("Latency", subtitle, curves, _format_latency_figure, window)
    rates = [node.samples[-1].rates for node in view.nodes.values() if node.samples]
    reason = NO_REQUESTS
    if any(each.puts and not each.put_times for each in rates):
        reason = "These nodes don't report latency histograms."
    elif any(each.failed for each in rates):
        reason = "A rejected request has no latency to show."
    is_gap = [
        set(slot) == {None} for slot in zip(*(line.values for line in chart.lines), strict=True)
    ]
    shortest_us = _OUTAGE_MIN_US if metrics.has_workload(view) else _IDLE_MIN_US
    return replace(
        chart,
        axis=logarithmic_axis(value for line in chart.lines for value in line.values),
        number=_format_latency_tick,
        empty=unavailable_reason(view, "latencies") or reason,
        empty_periods=tuple(
            EmptyPeriod(began, ended, ("no request completed", "none completed"), "muted")
            for began, ended, slots in window.periods(is_gap)
            if ended - began >= shortest_us and not window.precedes_first_request(slots)
        ),
    )


def _messages_chart(scene: Scene, window: _TimeRange) -> PlotPane:
    view = scene.view
    curves = metrics.message_curves(view, scene.now, window.slots)
    subtitle = "per second between nodes" if view.sample is None else "per second, sampled nodes"
    return replace(
        _linear_chart("Messages", subtitle, curves, _format_rate, window),
        empty=unavailable_reason(view, "messages") or "No node has reported its messages yet.",
    )


def _substitute_charts(scene: Scene, window: _TimeRange) -> Iterator[PlotPane]:
    """Yield a chart for each other metric that an external system reports."""
    view = scene.view
    if engine_info(view) is None:
        return
    for title, subtitle, gauge, label in (
        ("Memory", "as reported, all nodes", metrics.MEMORY, format_bytes),
        ("Network", "bytes/s sent, all nodes", metrics.NETWORK, format_bytes),
        ("Hints", "waiting for handoff", metrics.HINTS, "{:,.0f}".format),
    ):
        if curves := metrics.gauge_curves(view, scene.now, window.slots, gauge):
            yield replace(_linear_chart(title, subtitle, curves, label, window), kind="area")
    if curves := metrics.node_count_curves(view, scene.now, window.slots):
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
