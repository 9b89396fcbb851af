"""One chart in a titled panel.

    ╭ Requests writes per second ─────────────────────────╮
    │       ──────✕ n1 killed ─────◌ n1 restarted ─       │
    │    40 ┤⣶⣶⣶⣶⣶┆├ none saved ──┤┆⣶⣶⣶⣶⣶⣶⣶⣶⣶⣶ saved 36   │
    │     0 ┤⣿⣿⣿⣿⣿┆                ┆⣿⣿⣿⣿⣿⣿⣿⣿⣿⣿ failed 0   │
    ╰────────── 14:21:10 ────────── 14:21:20 ─────────────╯

Each curve is labelled at its end, so the chart is readable without colour. The bottom border is the time
axis. A fault or its repair is a dashed line behind the curves.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from importlib import import_module
from importlib.util import find_spec
from itertools import groupby
from math import ceil
from typing import Final, Literal, NamedTuple

from msgspec import Struct

from cluster.util.glyphs import GlyphSet
from cluster.util.memo import IdentityCache
from tui.draw.axis import TimeAxis, ValueAxis, linear_axis_for_rows, logarithmic_axis_for_rows
from tui.draw.frame import DOTS_X, DotRaster, Frame
from tui.draw.panel import Box, fit, paint_panel
from tui.draw.wrapping import wrap
from tui.scene import Scene
from tui.tabs.metrics.plot_annotations import (
    EmptyPeriod,
    paint_empty_periods,
    paint_fault_labels,
    paint_fault_lines,
    paint_time_ticks,
)

# --- curves ---------------------------------------------------------------------------------------

# plotext 6 has one figure per process, so a chart is rendered in a single step, and only on the
# event loop. It draws without axes or colours. Each curve gets a colour number, which is parsed
# from the output and mapped to a theme role. Results are cached by value, so an unchanged chart
# costs nothing.

Values = tuple[float | None, ...]
"""One value per column, oldest first. None marks a column without data."""
PlotKind = Literal["line", "stem", "area"]
CACHED_MAX: Final = 32
"""Maximum number of cached charts, at about 10 kB each."""
_MARKERS: Final[dict[GlyphSet, tuple[str, ...]]] = {
    "braille": ("braille",) * 8,
    "block": ("hd",) * 8,
    "ascii": ("*", "+", "o", "x", "#", "@", "%", "&"),
}
"""The marker of each curve. In ASCII, every curve has a different character."""
_BRAILLE_BLANK: Final = 0x2800
_DOT_COLUMNS: Final = ((0x01, 0x02, 0x04, 0x40), (0x08, 0x10, 0x20, 0x80))
"""The bits of a braille character's left and right dots, from top to bottom."""
_WHOLE_DOT_COLUMNS: Final = [
    sum(sum(bits) for bits in _DOT_COLUMNS if dots & sum(bits)) for dots in range(256)
]
_DOTS_AND_BELOW: Final = [
    sum(bits[y] for bits in _DOT_COLUMNS for y in range(4) if dots & sum(bits[: y + 1]))
    for dots in range(256)
]
_WORD: Final = re.compile(r"[^ ]+")
_PIECE: Final = re.compile(r"\x1b\[(?:0|38;5;(\d+))m|([^\x1b\n]+)|\n")


class CurveSegment(NamedTuple):
    """A run of adjacent characters that belong to one curve."""

    row: int
    column: int
    text: str
    curve: int


def curve_marker(curve_index: int, glyphs: GlyphSet) -> str:
    """Return the ASCII marker of a curve, or an empty string for other glyph sets."""
    marks = _MARKERS[glyphs]
    return marks[curve_index % len(marks)] if glyphs == "ascii" else ""


def plot_row_for_fraction(fraction: float, rows: int) -> int:
    """Return the row in which plotext draws a value, counted from the top. `fraction` is the value as
    a fraction (0 to 1) of the chart's height.
    """
    return rows - 1 - ceil(fraction * (rows - 1) - 0.5)


@lru_cache(maxsize=CACHED_MAX)
def render_curves(
    width: int,
    height: int,
    top: float,
    curves: tuple[Values, ...],
    kind: PlotKind,
    glyphs: GlyphSet,
) -> tuple[CurveSegment, ...]:
    """Render curves with values from 0 to `top` in an area of `width` by `height` cells.

    Later curves are drawn over earlier ones, and values outside the range are clamped.
    """
    if width < 2 or height < 2 or top <= 0:
        return ()
    if kind == "area":
        return _render_areas(width, height, top, curves, glyphs)
    if find_spec("plotext") is None:  # Its native library doesn't run in a browser.
        return rasterize_curves(width, height, top, curves, kind, glyphs)
    library = import_module("plotext")
    figure = library.figure
    figure.clear()
    figure.theme("colorless")
    # Otherwise, plotext limits the chart to the terminal size that it detects.
    library.terminal.limit(False, False)
    figure.plot_size(width, height)
    figure.axes(False)
    figure.ruler(0, 0).ticks([]).lim(0, max(map(len, curves), default=2) - 1 or 1)
    figure.ruler(1, 0).ticks([]).lim(0, top)
    for number, values in enumerate(curves):
        symbol = _MARKERS[glyphs][number % 8]
        marker = library.marker(symbol, library.pixel(number + 1))
        for run in _split_at_gaps(values):
            points = _drop_points_inside_flat_runs(run) if kind == "line" else run
            xs = [float(column) for column, _ in points]
            ys = [min(max(value, 0.0), top) for _, value in points]
            signal = figure.signal(xs, ys, marker=marker)
            figure.draw(signal.lines() if kind == "line" else signal.fillx())
    return _parse_plotext_output(str(figure.build()), width, height)


def rasterize_curves(
    width: int,
    height: int,
    y_max: float,
    curves: tuple[Values, ...],
    kind: PlotKind,
    glyphs: GlyphSet,
) -> tuple[CurveSegment, ...]:
    """Render curves like `render_curves`, without plotext. As there, the lowest and the highest value
    are in the middle of their rows.
    """
    raster = DotRaster(width, height)
    dots_per_sample = 2 * (width - 1) / (max(map(len, curves), default=2) - 1 or 1)

    def position(column: int, value: float) -> tuple[float, float]:
        fraction = min(max(value / y_max, 0.0), 1.0)
        return 1 + column * dots_per_sample, 2 + (1 - fraction) * 4 * (height - 1)

    for number, values in enumerate(curves):
        for run in _split_at_gaps(values):
            starts = [run[0], *run] if kind == "line" else [(column, 0.0) for column, _ in run]
            for start, end in zip(starts, run, strict=False):
                raster.draw_line(position(*start), position(*end), number, priority=number)
                raster.draw_dot(*position(*end), number, number)
    return _raster_segments(raster, glyphs)


def _render_areas(
    width: int, height: int, top: float, curves: tuple[Values, ...], glyphs: GlyphSet
) -> tuple[CurveSegment, ...]:
    """Render each curve as a line, and fill the cells below it. plotext's own fill is five times slower."""
    raster = DotRaster(width, height)
    for number, values in enumerate(curves):
        if set(values) == {None}:
            continue
        outline = [[0] * height for _ in range(width)]
        for row, column, text, _ in render_curves(width, height, top, (values,), "line", "braille"):
            for x, char in enumerate(text, column):
                outline[x][row] = ord(char) - _BRAILLE_BLANK
        for x, cells in enumerate(outline):
            filled = ((y * width + x, dots) for y, dots in enumerate(_fill_downward(cells)) if dots)
            raster.draw_pattern(filled, number, number)
    return _raster_segments(raster, glyphs)


def _fill_downward(cells: list[int]) -> list[int]:
    """Given the braille dots of one column of cells, set every dot below a dot."""
    filled, above = [], 0
    for dots in cells:
        filled.append(above | _DOTS_AND_BELOW[dots])
        above |= _WHOLE_DOT_COLUMNS[dots]
    return filled


def _raster_segments(raster: DotRaster, glyphs: GlyphSet) -> tuple[CurveSegment, ...]:
    frame = Frame(raster.width, raster.height)
    raster.copy_to_frame(frame, 0, 0, glyphs)  # The ink of a cell is the number of its curve.
    segments: list[CurveSegment] = []
    for y, (chars, inks) in enumerate(zip(frame.chars, frame.inks, strict=True)):
        x = 0
        for (char, curve), run in groupby(zip(chars, inks, strict=True)):
            count = len(list(run))
            if char != " ":
                segments.append(
                    CurveSegment(y, x, (curve_marker(curve, glyphs) or char) * count, curve)
                )
            x += count
    return tuple(segments)


CurvePoints = list[tuple[int, float]]
"""Consecutive (column, value) points without a gap."""


def _split_at_gaps(values: Values) -> list[CurvePoints]:
    """Split a curve where samples are missing."""
    runs: list[CurvePoints] = [[]]
    for column, value in enumerate(values):
        if value is None:
            runs.append([])
        else:
            runs[-1].append((column, value))
    return [run for run in runs if run]


def _drop_points_inside_flat_runs(run: CurvePoints) -> CurvePoints:
    """Remove the interior points of horizontal line segments, because each point takes 30 µs to
    draw.
    """
    inner = zip(run, run[1:], run[2:], strict=False)
    kept = [here for before, here, after in inner if not before[1] == here[1] == after[1]]
    return [run[0], *kept, *run[1:][-1:]]


def _parse_plotext_output(text: str, width: int, height: int) -> tuple[CurveSegment, ...]:
    """Parse plotext's output into runs of characters, clipped to the requested size."""
    runs: list[CurveSegment] = []
    x = y = 0
    curve = -1
    for piece in _PIECE.finditer(text):
        colour, chars = piece.groups()
        if chars is not None:
            if curve >= 0 and y < height:
                words = _WORD.finditer(chars[: max(0, width - x)])
                runs += [CurveSegment(y, x + word.start(), word.group(), curve) for word in words]
            x += len(chars)
        elif piece.group() == "\n":
            x, y = 0, y + 1
        else:
            curve = int(colour) - 1 if colour is not None else -1
    return tuple(runs)


# --- panes ----------------------------------------------------------------------------------------

SCALE: Final = 1_000.0
"""The height of the canvas in plotext's units. It is large because plotext rounds its limits."""
LEFT: Final = 8
RIGHT: Final = 17
RIGHT_SMALL: Final = 9
LEAST: Final = (28, 2)
"""The smallest width of a panel's content, and the smallest height of its curves."""
_TROUBLE_ROLES: Final = ("warn", "bad")
_FILLS: Final = {"bad": "×"}
"""Failures have their own character, so that they stand out without colour."""
_CANVASES: Final = IdentityCache[Frame](8)


class PlotLine(Struct, frozen=True):
    """A curve and its label."""

    word: str
    values: tuple[float | None, ...]
    role: str
    figure: str = ""
    """The formatted last value, or an empty string if there is none."""


class PlotPane(Struct, frozen=True):
    title: str
    subtitle: str
    brief: str
    """A remark for the right end of the top border."""
    lines: tuple[PlotLine, ...]
    axis: ValueAxis
    number: Callable[[float], str]
    """Formats a tick of the vertical axis."""
    end: int
    """The time at the right edge."""
    span_us: int
    empty: str
    """The reason to show if there are no values."""
    kind: PlotKind = "line"
    empty_periods: tuple[EmptyPeriod, ...] = ()
    names_faults: bool = False
    """Whether the first row labels the lines of the faults."""

    @property
    def has_values(self) -> bool:
        return any(value is not None for line in self.lines for value in line.values)


def plot_area_width(panel_width: int) -> int:
    """Return the number of columns for the curves in a panel of this width."""
    return max(2, panel_width - 4 - LEFT - (RIGHT if panel_width >= 54 else RIGHT_SMALL))


def _plot_area(pane: PlotPane, box: Box) -> Box:
    inner, top = box.inset(2, 1), int(pane.names_faults)
    return Box(inner.x + LEFT, inner.y + top, plot_area_width(box.width), inner.height - top)


def _fitted_axis(pane: PlotPane, rows: int) -> ValueAxis:
    peak = max(max(filter(None, line.values), default=0.0) for line in pane.lines)
    if pane.axis.decades:
        return logarithmic_axis_for_rows(pane.axis.low, peak, rows)
    return linear_axis_for_rows(peak, rows)


def paint_pane(frame: Frame, scene: Scene, pane: PlotPane, box: Box) -> None:
    """Draw a chart. A box that is too small for the curves shows only the panel."""
    subtitle = pane.subtitle if pane.has_values else ""
    inner = paint_panel(frame, box, pane.title, subtitle=subtitle, status=(pane.brief,))
    if inner.width < LEAST[0]:
        return
    if not pane.has_values:
        frame.write_lines(inner.x, inner.y, wrap(pane.empty, inner.width)[: inner.height], "muted")
        return
    area = _plot_area(pane, box)
    if area.height < LEAST[1]:
        return
    values = _fitted_axis(pane, area.height)
    times = TimeAxis(area.x, area.width, pane.end - pane.span_us, pane.span_us)
    _paint_value_axis(frame, pane, values, area)
    paint_time_ticks(frame, scene, times, area.bottom)
    frame.paste(render_canvas(pane, scene.glyphs, box), area.x, area.y)
    paint_fault_lines(frame, scene, times, range(area.y, area.bottom))
    if pane.names_faults:
        paint_fault_labels(frame, scene, times, y=inner.y, right=inner.right)
    paint_empty_periods(frame, pane.empty_periods, times, range(area.y, area.bottom))
    _paint_curve_labels(frame, scene, pane, values, area, max_x=inner.right + 1)


def render_pane_curves(pane: PlotPane, glyphs: GlyphSet, box: Box) -> tuple[CurveSegment, ...]:
    """Render the curves of a chart. This is the expensive step, and its result is cached."""
    if not pane.has_values:
        return ()
    area = _plot_area(pane, box)
    axis = _fitted_axis(pane, area.height)
    return _render_lines(pane.lines, axis, pane.kind, (area.width, area.height), glyphs)


def render_canvas(pane: PlotPane, glyphs: GlyphSet, box: Box) -> Frame:
    """Return the curves of a chart in their colours."""
    segments, area = render_pane_curves(pane, glyphs, box), _plot_area(pane, box)
    roles = tuple(line.role for line in pane.lines)

    def paint_segments() -> Frame:
        canvas = Frame(area.width, max(0, area.height))
        for row, column, text, curve in segments:
            fill = _FILLS.get(roles[curve]) or curve_marker(curve, glyphs)
            canvas.text(column, row, fill * len(text) or text, roles[curve])
        return canvas

    return _CANVASES.get(segments, (roles, area), paint_segments)


@lru_cache(maxsize=CACHED_MAX)
def _render_lines(
    lines: tuple[PlotLine, ...],
    axis: ValueAxis,
    kind: PlotKind,
    size: tuple[int, int],
    glyphs: GlyphSet,
) -> tuple[CurveSegment, ...]:
    curves = _area_layers(lines) if kind == "area" else [line.values for line in lines]
    heights = tuple(
        tuple(None if v is None else round(axis.height_fraction(v) * SCALE, 1) for v in curve)
        for curve in curves
    )
    if kind == "area":  # Each slot is a flat step, so that no failure appears before its time.
        dots = DOTS_X * size[0]
        heights = tuple(tuple(h[dot * len(h) // dots] for dot in range(dots)) for h in heights)
    segments = render_curves(*size, SCALE, heights, kind, glyphs)
    return tuple(segment._replace(curve=segment.curve % len(lines)) for segment in segments)


def _area_layers(lines: tuple[PlotLine, ...]) -> list[Values]:
    """Return the areas to draw, from back to front. A zero has no area."""
    layers = [tuple(value or None for value in line.values) for line in lines]
    if len(layers) == 2:  # The first area is drawn again where the second area would hide it.
        layers.append(tuple(a if a and b and a < b else None for a, b in zip(*layers, strict=True)))
    return layers


def _paint_value_axis(frame: Frame, pane: PlotPane, axis: ValueAxis, area: Box) -> None:
    frame.write_lines(area.x - 1, area.y, "│" * area.height, "border")
    ticks = {plot_row_for_fraction(axis.height_fraction(t), area.height): t for t in axis.ticks}
    for row, tick in ticks.items():
        frame.text(area.x - 1, area.y + row, "┤", "border")
        frame.text_right(area.x - 2, area.y + row, pane.number(tick), "muted")


def _paint_curve_labels(
    frame: Frame, scene: Scene, pane: PlotPane, axis: ValueAxis, area: Box, *, max_x: int
) -> None:
    """Label the end of each curve with its name and last value, moving labels apart where they
    collide.
    """
    wanted: list[tuple[float, int]] = []
    for number, line in enumerate(pane.lines):
        last = next((value for value in reversed(line.values) if value is not None), None)
        if last is not None:
            wanted.append((-last, number))
    wanted = sorted(wanted)[: area.height]
    row = -1
    for index, (negated, number) in enumerate(wanted):
        wanted_row = plot_row_for_fraction(axis.height_fraction(-negated), area.height)
        row = max(row + 1, min(wanted_row, area.height - (len(wanted) - index)))
        line, x, y = pane.lines[number], area.right + 1, area.y + row
        text = f"{_FILLS.get(line.role) or curve_marker(number, scene.glyphs)} {line.word}".strip()
        role = "muted" if line.role in _TROUBLE_ROLES and not any(line.values) else line.role
        end = frame.text(x, y, fit(text, max_x - x), role, bold=True)
        if max_x - end - 1 >= len(line.figure):
            frame.text(end + 1, y, line.figure)
