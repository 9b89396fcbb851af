"""The Metrics tab: latency, throughput, traffic and membership convergence.

A wide terminal stacks the four charts above one time axis. A selected chart, or a small terminal, shows one
large chart above a list of all four. A very wide terminal adds other metrics on the left. If the source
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
    charts_on_one_axis,
    secondary_charts,
    write_and_read_latency_charts,
)
from tui.screens.metrics.plot_pane import (
    AXIS_ROWS,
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
"""Terminal width in columns from which all charts are shown, or two side by side."""
TALL: Final = 24
"""Rows from which the four charts fit above each other."""
_STEM_ROWS_MIN: Final = 3
BRIEF: Final = 24
"""Width in columns of a sparkline in the list below the chart."""
_SIDEBAR_MIN_WIDTH: Final = 160
_SIDEBAR_WIDTH: Final = 44
_SIDEBAR_ENTRY_ROWS: Final = 5


class _Layout(NamedTuple):
    charts: Box
    metric_list: Box | None
    is_stack: bool


class _PlacedChart(NamedTuple):
    name: PlotName
    chart: PlotPane
    box: Box


def _choose_layout(scene: Scene, width: int, height: int) -> _Layout:
    body = body_box(width, height)
    is_stack = not scene.plot and width >= WIDE and body.height >= TALL
    if width >= _SIDEBAR_MIN_WIDTH and body.height >= TALL:
        sidebar, charts = body.split_left(_SIDEBAR_WIDTH)
        return _Layout(charts, sidebar, is_stack)
    if is_stack or body.height < 15:
        return _Layout(body, None, is_stack)
    return _Layout(*body.split_bottom(len(PLOTS) + 2), is_stack=False)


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
        if layout.is_stack:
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
    """Compute the stack in idle time, so that the next frame finds its curves in the caches."""
    layout = _choose_layout(scene, width, height)
    if layout.is_stack:
        for _, chart, box in _lay_out_charts(scene, layout):
            render_pane_curves(chart, scene.glyphs, box)


def _lay_out_charts(scene: Scene, layout: _Layout) -> list[_PlacedChart]:
    area, columns = layout.charts, plot_area_width(layout.charts.width)
    name = _selected_plot_name(scene)
    if not layout.is_stack and name == "latency" and area.width >= WIDE:
        halves = area.split_top(area.height // 2) if area.x else area.split_left(area.width // 2)
        pair = write_and_read_latency_charts(scene, plot_area_width(halves[0].width))
        if all(chart.has_values for chart in pair):
            return [_PlacedChart(name, *each) for each in zip(pair, halves, strict=True)]
    charts = (
        charts_on_one_axis(scene, columns)
        if layout.is_stack
        else {name: CHARTS[name](scene, columns)}
    )
    others = secondary_charts(scene, columns)
    for name, chart in charts.items():
        if not chart.has_values and (other := next(others, None)):
            charts[name] = replace(other, note=chart.empty)
    if layout.is_stack:
        return _stack_charts(charts, area)
    return [_PlacedChart(name, charts[name], area)]


def _stack_charts(charts: dict[PlotName, PlotPane], area: Box) -> list[_PlacedChart]:
    """Stack the charts that have values. The other charts follow, two in a row."""
    drawn = {name: chart for name, chart in charts.items() if chart.has_values}
    empty = [name for name in charts if name not in drawn]
    fixed = 2 * len(drawn) + AXIS_ROWS
    rows = _divide_rows(list(drawn.values()), area.height * len(drawn) // len(charts) - fixed)
    placed: list[_PlacedChart] = []
    for (name, chart), count in zip(drawn.items(), rows, strict=True):
        is_last = len(placed) == len(drawn) - 1
        box, area = area.split_top(count + 2 + AXIS_ROWS * is_last)
        placed.append(_PlacedChart(name, replace(chart, has_time_axis=is_last), box))
    pairs = [empty[start : start + 2] for start in range(0, len(empty), 2)]
    for done, names in enumerate(pairs):
        row, area = area.split_top(area.height // (len(pairs) - done))
        boxes = row.split_left(row.width // len(names))
        placed += [
            _PlacedChart(name, charts[name], box) for name, box in zip(names, boxes, strict=False)
        ]
    return placed


def _divide_rows(charts: list[PlotPane], available: int) -> list[int]:
    """Return the rows of each chart. The lanes of a chart grow together, and stems take the rest."""
    rows = [len(chart.lines) if chart.has_lanes else _STEM_ROWS_MIN for chart in charts]
    steps = [len(chart.lines) if chart.has_lanes else 1 for chart in charts]
    while steps and sum(rows) + min(steps) <= available:
        for index, step in enumerate(steps):
            if sum(rows) + step <= available:
                rows[index] += step
    if rows:
        rows[-1] += max(0, available - sum(rows))
    return rows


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
        chart = CHARTS[name](scene, chart_width)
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
    """Draw as many other metrics as fit. A list of the selectable metrics comes first, unless the
    stack of charts shows them.
    """
    listed = PLOTS if scene.plot else ()
    spare = (box.height - 4) // _SIDEBAR_ENTRY_ROWS - len(listed)
    others = list(islice(secondary_charts(scene, box.width - 4), max(0, spare)))
    step = min(2 * _SIDEBAR_ENTRY_ROWS, (box.height - 4) // max(1, len(listed) + len(others)))
    upper, lower = box.split_top((len(listed) * step + 2) * bool(listed) if others else box.height)
    inner = paint_panel(frame, upper, "Metrics")
    for place, name in enumerate(listed):
        entry = Box(inner.x, inner.y + place * step, inner.width, step)
        chart = CHARTS[name](scene, chart_width)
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
