"""The Metrics tab: latency, throughput, traffic and membership convergence.

A wide terminal shows the four charts in a grid. A selected chart, or a narrow terminal, shows one
large chart above a list of all four. A very wide terminal keeps the list on the left. If the source
has no data for a chart, another metric takes its place, and the panel's bottom border says why.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from tui.draw.frame import Frame, NextColumn
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.draw.sparkline import paint_sparkline, sparkline_text, vertical_bar_glyphs
from tui.glyphs import SETS
from tui.scene import Scene
from tui.screens.chrome.layout import body_box
from tui.screens.chrome.painter import paint_chrome
from tui.screens.events.screen import paint_events_panel
from tui.screens.metrics.plot_contents import (
    CHARTS,
    secondary_charts,
    write_and_read_latency_charts,
)
from tui.screens.metrics.plot_pane import (
    PlotPane,
    max_per_column,
    paint_pane,
    plot_area_width,
    render_pane_curves,
)
from tui.screens.observed.picture import paint_cluster_panel
from tui.screens.observed.traffic import paint_links_panel
from tui.screens.panels.node_roles import paint_roles_panel
from tui.screens.panels.wrapping import wrap
from tui.status.details.metrics import PLOT_TARGET_PREFIX, PLOTS, PlotName

WIDE: Final = 100
"""Terminal width in columns from which two charts fit side by side."""
TALL: Final = 20
"""Rows from which two charts fit above each other."""
BRIEF: Final = 24
"""Width in columns of a sparkline in the list below the chart."""
_SIDEBAR_MIN_WIDTH: Final = 160
_SIDEBAR_WIDTH: Final = 44
_SIDEBAR_ENTRY_ROWS: Final = 5


class _Layout(NamedTuple):
    charts: Box
    metric_list: Box | None
    is_grid: bool


def _choose_layout(scene: Scene, width: int, height: int) -> _Layout:
    body = body_box(width, height)
    is_grid = not scene.plot and width >= WIDE and body.height >= TALL
    if width >= _SIDEBAR_MIN_WIDTH and body.height >= TALL + 2:
        sidebar, charts = body.split_left(_SIDEBAR_WIDTH)
        return _Layout(charts, sidebar, is_grid)
    if is_grid or body.height < 15:
        return _Layout(body, None, is_grid)
    return _Layout(*body.split_bottom(len(PLOTS) + 2), is_grid=False)


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "plots")
    layout = _choose_layout(scene, width, height)
    if layout.charts.height < 3 or width < 20:
        return frame
    panels = _fallback_panel_painters(scene)
    across = 0
    for name, chart, box in _lay_out_charts(scene, layout):
        across = plot_area_width(box.width)
        if not chart.has_values and (paint_other := next(panels, None)):
            paint_other(frame, scene, box)
            # A legend is worth more than the note, which the list of metrics repeats.
            has_legend = paint_other is not paint_events_panel and scene.view.observed.links
            if not has_legend and len(chart.empty) + 4 < box.width:
                note = f" {chart.empty} "
                x = frame.text(box.x + 1, box.bottom - 1, note, "muted")
                frame.text(x, box.bottom - 1, "─" * (box.right - 1 - x), "border")
            continue
        paint_pane(frame, scene, chart, box)
        if layout.is_grid:
            frame.add_hitbox(*box, PLOT_TARGET_PREFIX + name)
    if layout.metric_list is not None:
        paint_list = _paint_sidebar if layout.charts.x else _paint_metric_list
        paint_list(frame, scene, layout.metric_list, across)
    return frame


def _fallback_panel_painters(scene: Scene) -> Iterator[Callable[[Frame, Scene, Box], None]]:
    """Yield the panels that take the places of charts without data."""
    observed = scene.view.observed
    if observed.links:
        yield paint_links_panel
    if scene.view.nodes:
        yield paint_events_panel
    if scene.view.nodes and not observed.rings:
        yield from (paint_cluster_panel, paint_roles_panel)


def prerender_charts(scene: Scene, width: int, height: int) -> None:
    """Render the curves of the grid in idle time, so that the next frame finds them in the cache."""
    layout = _choose_layout(scene, width, height)
    if layout.is_grid:
        for _, chart, box in _lay_out_charts(scene, layout):
            render_pane_curves(chart, scene.glyphs, box)


def _lay_out_charts(scene: Scene, layout: _Layout) -> Iterator[tuple[PlotName, PlotPane, Box]]:
    area = layout.charts
    if layout.is_grid:
        rows = area.split_top(area.height // 2)
        boxes = [box for row in rows for box in row.split_left(row.width // 2)]
        cells = list(zip(PLOTS, boxes, strict=True))
    else:
        cells = [(_selected_plot_name(scene), area)]
        if cells[0][0] == "latency" and area.width >= WIDE:
            halves = (
                area.split_top(area.height // 2) if area.x else area.split_left(area.width // 2)
            )
            charts = write_and_read_latency_charts(scene, plot_area_width(halves[0].width))
            if all(chart.has_values for chart in charts):
                yield from (("latency", *pair) for pair in zip(charts, halves, strict=True))
                return
    substituted = 0
    for place, (name, box) in enumerate(cells):
        chart = CHARTS[name](scene, plot_area_width(box.width), place)
        if not chart.has_values:
            others = secondary_charts(scene, plot_area_width(box.width), place)
            if other := next(islice(others, substituted, None), None):
                chart = replace(other, note=chart.empty)
                substituted += 1
        yield name, chart, box


def _selected_plot_name(scene: Scene) -> PlotName:
    return scene.plot or PLOTS[0]


def _normalized_sparkline_values(chart: PlotPane, width: int) -> list[float | None]:
    """Resample the first curve to `width` columns, as heights from 0 to 1. Peaks are kept."""
    peaks = max_per_column(chart.lines[0].values, width)
    return [None if peak is None else chart.axis.height_fraction(peak) for peak in peaks]


def _chart_summary_text(chart: PlotPane, width: int) -> str:
    if not chart.has_values:
        return first_fitting((chart.empty, "no data"), width)
    return first_fitting((chart.brief, chart.shortest, chart.minimal or chart.shortest), width)


def _paint_title(
    frame: Frame, scene: Scene, x: int, y: int, title: str, *, selected: bool
) -> NextColumn:
    if selected:
        frame.text(x - 1, y, SETS[scene.glyphs].here, "selection", bold=True)
        return frame.text(x, y, title, "badge", bg="selection", bold=True)
    return frame.text(x, y, title, "title", bold=True)


def _paint_metric_list(frame: Frame, scene: Scene, box: Box, chart_width: int) -> None:
    """Draw the list of metrics, one per row. `chart_width` is the width of the large chart. The list
    samples the metrics at that width so that its values match the chart.
    """
    inner = paint_panel(frame, box, "Metrics")
    spark_width = BRIEF if inner.width >= 70 else 0
    for y, name in enumerate(PLOTS, inner.y):
        chart = CHARTS[name](scene, chart_width, 0)
        _paint_title(
            frame, scene, inner.x, y, chart.title, selected=name == _selected_plot_name(scene)
        )
        x = inner.x + 13
        if chart.has_values and spark_width:
            curve = sparkline_text(
                _normalized_sparkline_values(chart, spark_width), 1.0, scene.glyphs
            )
            paint_sparkline(frame, (x, y), curve, "accent", scene.glyphs)
            x += spark_width + 2
        frame.text(
            x, y, _chart_summary_text(chart, inner.right - x), "" if chart.has_values else "muted"
        )
        frame.add_hitbox(box.x, y, box.width, 1, PLOT_TARGET_PREFIX + name)


def _paint_sidebar(frame: Frame, scene: Scene, box: Box, chart_width: int) -> None:
    """Draw the selectable metrics, and below them as many other metrics as fit."""
    spare = (box.height - 4) // _SIDEBAR_ENTRY_ROWS - len(PLOTS)
    others = list(islice(secondary_charts(scene, box.width - 4), max(0, spare)))
    step = (box.height - (4 if others else 2)) // (len(PLOTS) + len(others))
    upper, lower = box.split_top(len(PLOTS) * step + 2 if others else box.height)
    inner = paint_panel(frame, upper, "Metrics")
    for place, name in enumerate(PLOTS):
        entry = Box(inner.x, inner.y + place * step, inner.width, step)
        chart = CHARTS[name](scene, chart_width, 0 if scene.plot else place)
        _paint_sidebar_entry(frame, scene, chart, entry, selected=name == scene.plot)
        frame.add_hitbox(*entry, PLOT_TARGET_PREFIX + name)
    if others:
        inner = paint_panel(frame, lower, "Resources")
        for place, chart in enumerate(others):
            entry = Box(inner.x, inner.y + place * step, inner.width, step)
            _paint_sidebar_entry(frame, scene, chart, entry, selected=False)


def _paint_sidebar_entry(
    frame: Frame, scene: Scene, chart: PlotPane, box: Box, *, selected: bool
) -> None:
    x = _paint_title(frame, scene, box.x, box.y, chart.title, selected=selected)
    if not chart.has_values:
        frame.write_lines(box.x, box.y + 1, wrap(chart.empty, box.width)[: box.height - 1], "muted")
        return
    frame.text_right(box.right, box.y, _chart_summary_text(chart, box.right - x - 2))
    rows = box.height - 2
    frame.text(box.x, box.y + rows, SETS[scene.glyphs].ghost * box.width, "border")
    for x, height in enumerate(_normalized_sparkline_values(chart, box.width), box.x):
        if height is not None:
            for up, char in enumerate(vertical_bar_glyphs(height, rows, scene.glyphs)):
                frame.text(x, box.y + rows - up, char, "accent")
