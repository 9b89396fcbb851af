"""The contents of each chart on the Metrics tab: curves, scale and labels.

A chart covers the last minute. Until a minute of samples exists, it covers the time since the first
sample in finer slots, so that the curves always use the full width. Red and amber mean trouble, so
only failures and disagreements have those colours.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from tui.draw.axis import linear_axis, logarithmic_axis
from tui.scene import Scene
from tui.screens.metrics.plot_pane import TROUBLE_ROLES, Caption, PlotLine, PlotPane
from tui.status.details import metrics
from tui.status.details.metrics import SPAN_US, Curve, MemberChange, PlotName, RequestKind
from tui.status.text.external_systems import unavailable_reason
from tui.view.format import LATENCY_MIN_US, duration, format_bytes, latency, short_number

NO_REQUESTS: Final = "No client requests to show yet."
_EARLY_SLOTS: Final = ((15_000_000, 200), (30_000_000, 100))
"""Slots per minute while the samples cover less than the given number of microseconds."""
_SLOTS_LATER: Final = 60
_SLOTS_MAX: Final = 200
"""Slots per minute. Nodes report four times per second, so finer slots would be empty."""
_CAPTIONS_MAX: Final = 12
"""Number of membership changes that are named in the chart, starting with the slowest."""


class _TimeRange(NamedTuple):
    """The time slots of a chart."""

    slots: int
    """Slots per minute."""
    shown: int
    """The number of most recent slots that the chart shows."""
    end: int

    @property
    def span_us(self) -> int:
        return self.shown * (SPAN_US // self.slots)

    def to_plot_lines(
        self, curves: Sequence[Curve], format_value: Callable[[float], str]
    ) -> tuple[PlotLine, ...]:
        return tuple(
            PlotLine(
                c.word,
                c.values[-self.shown :],
                c.role if c.role not in TROUBLE_ROLES or any(c.values[-self.shown :]) else "muted",
                "" if c.latest_value is None else format_value(c.latest_value),
            )
            for c in curves
        )


def _chart_time_range(scene: Scene, columns: int, plot_index: int = 0) -> _TimeRange:
    view = scene.view
    samples = [node.samples for node in view.nodes.values() if node.samples]
    first = min((each[0].at for each in samples), default=view.history[0].at if view.history else 0)
    early = next((slots for us, slots in _EARLY_SLOTS if scene.now - first < us), 0)
    interval_us = min((each[-1].interval_us for each in samples), default=0)
    reports = SPAN_US // interval_us if interval_us else _SLOTS_MAX
    slots = max(2, min(max(min(columns, _SLOTS_LATER), early), reports, _SLOTS_MAX))
    end = metrics.axis_end_us(scene.now, slots, plot_index)
    since_first = -((first - end) // (SPAN_US // slots))
    return _TimeRange(slots, max(2, min(slots, since_first)), end)


def _format_latency_tick(ms: float) -> str:
    if ms >= 1_000:
        return f"{ms / 1_000:g} s"
    return f"{ms * 1_000:g} µs" if ms < 0.1 else f"{ms:g} ms"


def _format_latency_figure(ms: float) -> str:
    us = round(ms * 1_000)
    return latency(us) if us >= LATENCY_MIN_US else "<0.1 ms"


def _format_latest_values(lines: Sequence[PlotLine]) -> str:
    return ", ".join(f"{line.word} {line.figure}" for line in lines if line.figure)


def _latency_chart(scene: Scene, title: str, curves: list[Curve], window: _TimeRange) -> PlotPane:
    chart = _linear_chart(title, "", curves, _format_latency_figure, window)
    rates = [node.samples[-1].rates for node in scene.view.nodes.values() if node.samples]
    reason = NO_REQUESTS
    if any(each.puts and not each.put_times for each in rates):
        reason = "These nodes don't report latency histograms."
    elif any(each.failed for each in rates):
        reason = "A refused request has no latency to show."
    empty = unavailable_reason(scene.view, "latencies") or reason
    axis = logarithmic_axis(value for line in chart.lines for value in line.values)
    return replace(chart, axis=axis, number=_format_latency_tick, empty=empty)


def _combined_latency_chart(scene: Scene, columns: int) -> PlotPane:
    window = _chart_time_range(scene, columns)
    writes, reads = (
        metrics.latency_curves(scene.view, scene.now, window.slots, kind) for kind in ("put", "get")
    )
    curves = [Curve(f"write {c.word}", c.values, "accent") for c in writes if c.word != "p95"]
    curves += [Curve(f"read {c.word}", c.values, "accent") for c in reads[:1]]
    chart = _latency_chart(scene, "Latency", curves, window)
    subtitle = "99% of requests are faster than p99, and half are faster than p50"
    return replace(chart, subtitle=subtitle, has_lanes=True, lanes_share_scale=False)


def write_and_read_latency_charts(scene: Scene, columns: int) -> list[PlotPane]:
    """Return one chart for writes and one for reads, with a common scale."""
    kinds: tuple[tuple[RequestKind, str], ...] = (("put", "Write latency"), ("get", "Read latency"))
    charts: list[PlotPane] = []
    for place, (kind, title) in enumerate(kinds):
        window = _chart_time_range(scene, columns, place)
        curves = metrics.latency_curves(scene.view, scene.now, window.slots, kind, place)
        charts.append(_latency_chart(scene, title, curves, window))
    axis = logarithmic_axis(
        value for chart in charts for line in chart.lines for value in line.values
    )
    return [replace(chart, axis=axis) for chart in charts]


def _linear_chart(
    title: str,
    subtitle: str,
    curves: Sequence[Curve],
    format_value: Callable[[float], str],
    window: _TimeRange,
) -> PlotPane:
    lines = window.to_plot_lines(curves, format_value)
    return PlotPane(
        title=title,
        subtitle=subtitle,
        brief=_format_latest_values(lines),
        shortest=_format_latest_values(lines[:1]),
        lines=lines,
        axis=linear_axis((value for line in lines for value in line.values), 10.0),
        number=format_value,
        end=window.end,
        span_us=window.span_us,
        empty="",
    )


def _throughput_chart(scene: Scene, columns: int) -> PlotPane:
    view, window = scene.view, _chart_time_range(scene, columns)
    curves = metrics.throughput_curves(view, scene.now, window.slots)
    subtitle, counting = 'requests/s at the nodes; "failed" counts every attempt', "before retries"
    if view.load is not None and view.load.interval_us:
        subtitle = 'requests/s at the clients; "failed" counts writes, after retries'
        counting = "writes after retries"
    chart = _linear_chart("Throughput", subtitle, curves, short_number, window)
    return replace(
        chart,
        brief=f"{chart.brief} {counting}" if chart.brief else "",
        has_lanes=True,
        empty=unavailable_reason(view, "operations") or NO_REQUESTS,
    )


def _traffic_chart(scene: Scene, columns: int) -> PlotPane:
    view, window = scene.view, _chart_time_range(scene, columns)
    curves = metrics.traffic_curves(view, scene.now, window.slots)
    unit = metrics.traffic_unit(view)
    label = format_bytes if unit == "bytes" else short_number
    total = f"{label(sum(curve.latest_value or 0.0 for curve in curves))}/s" if curves else ""
    largest = ", ".join(curve.word for curve in curves[:3])
    return replace(
        _linear_chart("Traffic", f"{unit}/s between nodes, by purpose", curves, label, window),
        brief=f"{total}: {largest}" if curves else "",
        shortest=total,
        has_lanes=True,
        lanes_share_scale=False,
        empty=unavailable_reason(view, "messages") or "No node has reported its traffic yet.",
    )


def _long_convergence_chart(scene: Scene, columns: int) -> PlotPane:
    """Return the chart of all membership changes of the last fifteen minutes."""
    changes, history = metrics.membership_changes(scene.view, scene.now), scene.view.history
    span = metrics.time_axis_span_us(changes, scene.now)
    if changes and history:
        observed = scene.now - min(history[0].at, changes[0].began)
        span = min(span, (observed // 2_000_000 + 2) * 2_000_000)
    end = metrics.convergence_axis_end_us(scene.now, span, columns)
    empty = "No membership change in the last 15 minutes."
    return replace(_convergence_chart(changes, end, span, columns), empty=empty)


def _convergence_chart(changes: list[MemberChange], end: int, span: int, columns: int) -> PlotPane:
    rows = metrics.convergence_seconds_series(changes, end, span, columns)
    roles = (("converged", "good"), ("ongoing", "warn"))
    unnamed = [replace(change, text="") for change in changes]
    return PlotPane(
        title="Convergence",
        subtitle="time until all nodes knew of a change",
        brief=metrics.convergence_summary(changes),
        shortest=metrics.convergence_summary(unnamed),
        minimal=metrics.convergence_summary(unnamed, show_median=False),
        lines=tuple(
            PlotLine(word, tuple(row), role) for (word, role), row in zip(roles, rows, strict=True)
        ),
        axis=linear_axis((value for row in rows for value in row), 0.2),
        number=lambda value: f"{value:g} s",
        end=end,
        span_us=span,
        empty="No membership change began in this period.",
        kind="stem",
        captions=tuple(
            Caption(c.began, c.took_us / 1e6, f"{c.text}, {duration(c.took_us)}")
            for c in sorted(changes, key=lambda change: -change.took_us)[:_CAPTIONS_MAX]
        ),
    )


CHARTS: Final[dict[PlotName, Callable[[Scene, int], PlotPane]]] = {
    "latency": _combined_latency_chart,
    "answers": _throughput_chart,
    "traffic": _traffic_chart,
    "agreement": _long_convergence_chart,
}
"""The selectable charts. Each function takes the scene and a width in columns."""


def charts_on_one_axis(scene: Scene, columns: int) -> dict[PlotName, PlotPane]:
    """Return every selectable chart, with the same time range."""
    window = _chart_time_range(scene, columns)
    changes = [
        change
        for change in metrics.membership_changes(scene.view, scene.now)
        if 0 <= window.end - change.began < window.span_us
    ]
    convergence = _convergence_chart(changes, window.end, window.span_us, columns)
    convergence = replace(convergence, brief=convergence.shortest)  # The captions name the changes.
    return {
        name: convergence if name == "agreement" else make(scene, columns)
        for name, make in CHARTS.items()
    }


def secondary_charts(scene: Scene, columns: int) -> Iterator[PlotPane]:
    """Yield a chart for each other metric that the source reports."""
    view, window = scene.view, _chart_time_range(scene, columns)

    def format_microseconds(us: float) -> str:
        return latency(round(us))

    for title, subtitle, gauge, label in (
        ("Memory", "as reported, all nodes", metrics.MEMORY, format_bytes),
        ("Network", "bytes/s sent, all nodes", metrics.NETWORK, format_bytes),
        ("Disk", "bytes/s written, all nodes", metrics.DISK, format_bytes),
        ("Event loop lag", "slowest node", metrics.LAG, format_microseconds),
        ("Hints", "waiting for handoff", metrics.HINTS, "{:,.0f}".format),
    ):
        if curves := metrics.gauge_curves(view, scene.now, window.slots, gauge):
            yield replace(_linear_chart(title, subtitle, curves, label, window), has_lanes=True)
    if curves := metrics.node_count_curves(view, scene.now, window.slots):
        yield replace(_linear_chart("Nodes", "", curves, "{:,g}".format, window), has_lanes=True)
