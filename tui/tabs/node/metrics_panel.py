"""The node screen's Metrics panel: one chart per metric, each with its own scale."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.details import node_detail
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.rates import (
    ALL_KINDS,
    Rate,
    complete_slots,
    current_latency,
    current_rate,
    format_rate,
    latency_series,
    slot_latency,
)
from cluster.observe.state.system import engine_info, reports_metric
from cluster.observe.view.model import NodeView
from cluster.observe.view.series import Series, max_across_series, node_series, sparkline_slots
from cluster.util.glyphs import SETS
from cluster.values.snapshot import ReportedFigure
from tui.draw.frame import ColourRole, Frame
from tui.draw.panel import Box, paint_panel
from tui.draw.sparkline import paint_sparkline, sparkline_text
from tui.draw.stretch import TimeBuckets, history_buckets, stretch_to_width
from tui.explain.node_fields import LabelledValue
from tui.scene import Scene
from tui.tabs.node.data_panel import paint_fields

_LABEL_WIDTH: Final = 13
_VALUE_WIDTH: Final = 7
_MACHINE_FIGURES: Final = ("disk", "lag", "memory")


class Metric(NamedTuple):
    label: str
    value: Rate | int
    """A function of a sample, or the percentile of a latency."""
    figure: ReportedFigure
    is_gauge: bool = False
    """A gauge shows its maximum in each column and its latest value. A rate shows means."""


_METRICS: Final = (
    Metric("writes/s", node_detail.puts_per_second, "operations"),
    Metric("reads/s", node_detail.gets_per_second, "operations"),
    Metric("p50 ms", 50, "latencies"),
    Metric("p99 ms", 99, "latencies"),
    Metric("hints", node_detail.stored_hint_count, "hints", is_gauge=True),
    Metric("messages/s", node_detail.messages_per_second, "messages"),
    Metric("network kB/s", node_detail.network_kb_per_second, "network"),
    Metric("disk kB/s", node_detail.disk_kb_per_second, "disk"),
    Metric("loop lag ms", node_detail.event_loop_lag_ms, "lag", is_gauge=True),
    Metric("memory MB", node_detail.memory_mb, "memory", is_gauge=True),
)
_EXTERNAL_METRICS: Final = (
    Metric("operations/s", node_detail.gets_per_second, "operations"),
    *_METRICS[2:],
)
"""External systems report reads and writes as one figure."""


def reported_metrics(scene: Scene, node: NodeView) -> list[Metric]:
    """Return the metrics that a node reports. A simulated node has no machine metrics."""
    known = _METRICS if engine_info(scene.view) is None else _EXTERNAL_METRICS
    metrics = [metric for metric in known if reports_metric(scene.view, metric.figure)]
    if node_detail.is_simulated(node):
        machine = (m for m in metrics if m.figure in _MACHINE_FIGURES)
        unused = [m for m in machine if callable(m.value) and not any(map(m.value, node.samples))]
        return [m for m in metrics if m not in unused and m.figure != "network"]
    return metrics


def paint_metrics_panel(
    frame: Frame,
    scene: Scene,
    box: Box,
    node: NodeView,
    *,
    chart_rows: int = 1,
    details: Sequence[LabelledValue] = (),
) -> None:
    """Draw the charts, followed by `details`. The charts span the node's history, up to one minute."""
    columns = box.width - 4 - _LABEL_WIDTH - _VALUE_WIDTH
    samples = node.samples
    first_at = samples[0].at if samples else scene.now
    end = complete_slots(scene.now).end - 1
    slots = history_buckets(first_at, end, columns - 1, SECOND)
    seconds = max(1, round(min(slots.span_us, scene.now - first_at) / 1e6))
    span = [f"last {seconds} s" if samples else "no samples"]
    inner = paint_panel(frame, box, "Metrics", status=span)
    if columns < 1:
        return
    metrics = reported_metrics(scene, node)[: inner.height // chart_rows]
    for index, metric in enumerate(metrics):
        chart = Box(inner.x + _LABEL_WIDTH, inner.y + index * chart_rows, columns, chart_rows)
        y, latest = chart.bottom - 1, _current_metric_value(scene, node, metric)
        # A slot can span several seconds, so the last column has the latest second alone.
        last = latest
        if isinstance(metric.value, int) and latest is not None:  # That figure covers ten seconds.
            last = latency_series([node], complete_slots(scene.now), metric.value, ALL_KINDS)[0]
        series = [*stretch_to_width(_metric_series(node, metric, slots, end), columns - 1), last]
        role = "warn" if metric.figure == "hints" and any(series) else "band"
        _paint_chart(frame, scene, chart, series, role)
        frame.text(inner.x, y, metric.label, "muted")
        text = "–" if latest is None else format_rate(latest)
        frame.text_right(inner.right, y, text, "" if latest else "faint")
    paint_fields(frame, inner.split_top(len(metrics) * chart_rows)[1], details)


def _metric_series(node: NodeView, metric: Metric, slots: TimeBuckets, end: int) -> Series:
    if isinstance(metric.value, int):
        row = sparkline_slots(node, end, slots.number, slots.span_us)
        return [slot_latency([slot], metric.value) for slot in row]
    return node_series(
        node, end, slots.number, metric.value, slots.span_us, use_max=metric.is_gauge
    )


def _current_metric_value(scene: Scene, node: NodeView, metric: Metric) -> float | None:
    if not node.samples or not is_live(node, scene.now):
        return None
    if isinstance(metric.value, int):
        return current_latency([node], scene.now, metric.value)
    if metric.figure == "hints":
        return node.hint_count
    if metric.is_gauge:
        return metric.value(node.samples[-1])
    return current_rate([node], scene.now, metric.value)


def _paint_chart(frame: Frame, scene: Scene, box: Box, series: Series, role: ColourRole) -> None:
    top = max_across_series([series], 1.0)
    if box.height == 1:
        paint_sparkline(
            frame, (box.x, box.y), sparkline_text(series, top, scene.glyphs), role, scene.glyphs
        )
        return
    blocks = " " + SETS[scene.glyphs].spark
    steps = 8 * box.height - 5  # Half of the top row stays empty, to separate the charts.
    heights = [0 if value is None else 1 + round(value / top * steps) for value in series]
    for row in range(box.height):
        line = "".join(blocks[max(0, min(8, height - 8 * row))] for height in heights)
        if row:
            frame.text(box.x, box.bottom - 1 - row, line, role)
        else:
            paint_sparkline(frame, (box.x, box.bottom - 1), line, role, scene.glyphs)
