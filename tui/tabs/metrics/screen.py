"""The Metrics tab: requests, latency and messages, in three charts with the same time range.

A selected chart fills the tab. A chart without data shrinks to the line that says why.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.details.metrics import PLOT_TARGET_PREFIX, PlotName
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.scene import Scene
from tui.tabs.metrics.plot_contents import build_charts
from tui.tabs.metrics.plot_pane import PlotPane, paint_pane, render_canvas

_EMPTY_CHART_ROWS: Final = 3
_CHART_ROWS_MIN: Final = 4


class _PlacedChart(NamedTuple):
    name: PlotName
    chart: PlotPane
    box: Box


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "metrics")
    for name, chart, box in _lay_out_charts(scene, body_box(width, height)):
        paint_pane(frame, scene, chart, box)
        frame.add_hitbox(*box, PLOT_TARGET_PREFIX + name)
    return frame


def prerender_charts(scene: Scene, width: int, height: int) -> None:
    """Render the curves in idle time, so that the next frame finds them in the caches."""
    for _, chart, box in _lay_out_charts(scene, body_box(width, height)):
        render_canvas(chart, scene.glyphs, box)


def _lay_out_charts(scene: Scene, area: Box) -> list[_PlacedChart]:
    """Stack the selected chart, or as many charts as fit. The first chart with data names the faults."""
    charts = build_charts(scene)
    if scene.selection.plot is not None and scene.selection.plot in charts:
        names = [scene.selection.plot]
    else:
        names = list(charts)[: max(1, (area.height - 1) // _CHART_ROWS_MIN)]
    drawn = [name for name in names if charts[name].has_values]
    if drawn:
        charts[drawn[0]] = replace(charts[drawn[0]], names_faults=True)
    heights = dict.fromkeys(names, _EMPTY_CHART_ROWS)
    growing = drawn or names
    spare = area.height - _EMPTY_CHART_ROWS * len(names) - 1
    heights[growing[0]] += 1
    for index, name in enumerate(growing):
        heights[name] += (spare + index) // len(growing)
    placed: list[_PlacedChart] = []
    for name in names:
        box, area = area.split_top(heights[name])
        placed.append(_PlacedChart(name, charts[name], box))
    return placed
