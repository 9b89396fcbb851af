"""One chart in a titled panel.

    ╭ Latency ───────────────────────────── p99 8.2 ms ─╮
    │ 100 ms│          │                                │
    │       │     ⡠⠤⣀  │                     p99 8.2 ms │
    │   1 ms│⠤⠤⠤⠒⠉  ⠉⠒⠒⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤⠤ p50 2.1 ms │
    │       ───────────✕ n4 killed ─────────            │
    │        14:21:07               14:22:07            │
    ╰───────────────────────────────────────────────────╯

Each curve is labelled at its end, so the chart is readable without colour. A fault or its repair is
a vertical line through the chart, with a label on the time axis. In a stack of charts, only the lowest
one has that axis.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from importlib import import_module
from importlib.util import find_spec
from itertools import pairwise
from math import ceil
from typing import Final, Literal, NamedTuple

from msgspec import Struct

from tui.draw.axis import ValueAxis
from tui.draw.frame import CellStyle, DotRaster, Frame, intern_style
from tui.draw.panel import Box, dim_legend_entries, first_fitting, fit, paint_panel
from tui.draw.sparkline import vertical_bar_glyphs
from tui.glyphs import SETS, GlyphSet
from tui.scene import Scene, format_clock
from tui.screens.panels.wrapping import wrap
from tui.view.model import TimelineMark

# --- curves ---------------------------------------------------------------------------------------

# plotext 6 has one figure per process, so a chart is rendered in a single step, and only on the
# event loop. It draws without axes or colours. Each curve gets a colour number, which is parsed
# from the output and mapped to a theme role. Results are cached by value, so an unchanged chart
# costs nothing.

Values = tuple[float | None, ...]
"""One value per column, oldest first. None marks a column without data."""
PlotKind = Literal["line", "stem"]
CACHED_MAX: Final = 32
"""Maximum number of cached charts, at about 10 kB each."""
_MARKERS: Final[dict[GlyphSet, tuple[str, ...]]] = {
    "braille": ("braille",) * 8,
    "block": ("hd",) * 8,
    "ascii": ("*", "+", "o", "x", "#", "@", "%", "&"),
}
"""The marker of each curve. In ASCII, every curve has a different character."""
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
    raster, frame = DotRaster(width, height), Frame(width, height)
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
    raster.copy_to_frame(frame, 0, 0, glyphs)  # The ink of a cell is the number of its curve.
    return tuple(
        CurveSegment(y, x, curve_marker(curve, glyphs) or char, curve)
        for y in range(height)
        for x, (char, curve) in enumerate(zip(frame.chars[y], frame.inks[y], strict=True))
        if char != " "
    )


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
LEFT: Final = 11
RIGHT: Final = 18
RIGHT_SMALL: Final = 8
LEAST: Final = (28, 1)
"""The smallest width of a panel's content, and the smallest height of its curves."""
AXIS_ROWS: Final = 2
TROUBLE_ROLES: Final = ("warn", "bad")


class PlotLine(Struct, frozen=True):
    """A curve and its label."""

    word: str
    values: tuple[float | None, ...]
    role: str
    figure: str = ""
    """The formatted last value, or an empty string if there is none."""


class Caption(NamedTuple):
    """A text beside the point of a chart with this time and value."""

    at: int
    value: float
    text: str


class PlotPane(Struct, frozen=True):
    title: str
    subtitle: str
    """The subtitle."""
    brief: str
    """The current values, for the panel's status and the list of metrics."""
    lines: tuple[PlotLine, ...]
    axis: ValueAxis
    number: Callable[[float], str]
    """Formats a tick of the vertical axis."""
    end: int
    """The time at the right edge. It is in the future while the last slot is incomplete."""
    span_us: int
    empty: str
    """The reason to show if there are no values."""
    kind: PlotKind = "line"
    shortest: str = ""
    """A shorter form of `brief` for narrow terminals. Empty if there is none."""
    note: str = ""
    """Text for the bottom border."""
    minimal: str = ""
    """A shorter form of `shortest` for the list of charts. Empty if there is none."""
    has_lanes: bool = False
    """Whether each curve gets its own rows, if the chart is high enough."""
    captions: tuple[Caption, ...] = ()
    """The captions, most important first. Those that have no room are left out."""
    lanes_share_scale: bool = True
    has_time_axis: bool = True

    @property
    def has_values(self) -> bool:
        return any(value is not None for line in self.lines for value in line.values)


def plot_area_width(panel_width: int) -> int:
    """Return the number of columns for the curves in a panel of this width."""
    return max(2, panel_width - 4 - LEFT - (RIGHT if panel_width >= 54 else RIGHT_SMALL))


def _plot_height(pane: PlotPane, panel: Box) -> int:
    """Return the number of rows left for the curves after the border, the time axis and its labels."""
    return panel.height - 2 - AXIS_ROWS * pane.has_time_axis


def paint_pane(frame: Frame, scene: Scene, pane: PlotPane, box: Box) -> None:
    """Draw a chart. A box that is too small for the curves shows only the panel."""
    status = (pane.shortest or pane.brief,) if box.width < 90 else (pane.brief, pane.shortest)
    if _can_stack_curves(pane, _plot_height(pane, box)):
        status = ()  # Each lane ends with its own figure.
    inner = paint_panel(
        frame,
        box,
        pane.title,
        subtitle=pane.subtitle,
        status=status,
        legend=dim_legend_entries(pane.note),
    )
    if inner.width < LEAST[0] or _plot_height(pane, box) < LEAST[1]:
        return
    if not pane.has_values:
        frame.write_lines(inner.x, inner.y, wrap(pane.empty, inner.width)[: inner.height], "muted")
        return
    area = Box(inner.x + LEFT, inner.y, plot_area_width(box.width), _plot_height(pane, box))
    _paint_axes(frame, scene, pane, area)
    if _can_stack_curves(pane, area.height):
        _paint_stacked_curves(frame, scene, pane, area, inner.right + 1)
        _paint_faults(frame, scene, pane, area, inner.right + 1)
        return
    _paint_faults(frame, scene, pane, area, inner.right + 1)
    for row, column, text, curve in render_pane_curves(pane, scene.glyphs, box):
        frame.text(area.x + column, area.y + row, text, pane.lines[curve].role)
    _paint_curve_labels(frame, scene, pane, area, inner.right + 1)
    _paint_captions(frame, pane, area)


def _can_stack_curves(pane: PlotPane, rows: int) -> bool:
    return pane.has_lanes and pane.has_values and rows >= len(pane.lines)


def max_per_column(values: Values, width: int) -> list[float | None]:
    """Resample a curve to `width` columns, and keep the highest value of each."""
    peaks: list[float | None] = []
    for column in range(width):
        start = column * len(values) // width
        end = max(start + 1, (column + 1) * len(values) // width)
        peaks.append(max((v for v in values[start:end] if v is not None), default=None))
    return peaks


def _paint_stacked_curves(
    frame: Frame, scene: Scene, pane: PlotPane, area: Box, label_end_x: int
) -> None:
    """Draw each curve as bars in its own rows, between its peak value and its label."""
    pitch = area.height // len(pane.lines)
    peaks = [max(filter(None, line.values), default=0.0) for line in pane.lines]
    for index, (line, peak) in enumerate(zip(pane.lines, peaks, strict=True)):
        top = area.bottom - (len(pane.lines) - index) * pitch
        scale = max(peaks) if pane.lanes_share_scale else peak
        frame.paste(
            _render_lane(line.values, line.role, scale, (area.width, pitch), scene.glyphs),
            area.x,
            top,
        )
        text = pane.number(float(f"{peak:.2g}") if pane.axis.decades else peak).replace(".0 ", " ")
        base = top + pitch - 1
        frame.text_right(area.x - 1, base, first_fitting((f"max {text}", text), LEFT - 1), "muted")
        label = _fit_lane_name(line.word, label_end_x - area.right - 1)
        _paint_label(frame, area.right + 1, base, label, line, label_end_x)


def _fit_lane_name(name: str, width: int) -> str:
    """Shorten a name such as "write p99" before its last word, which tells similar lanes apart."""
    start, _, last_word = name.rpartition(" ")
    start_width = width - len(last_word) - 1
    if not start or start_width < 2:
        return name
    return f"{fit(start, start_width)} {last_word}"


@lru_cache(maxsize=CACHED_MAX)
def _render_lane(
    values: Values, role: str, scale: float, size: tuple[int, int], glyphs: GlyphSet
) -> Frame:
    """Render one curve as bars. A zero never has the colour of trouble."""
    width, rows = size
    lane, ink = Frame(width, rows), intern_style(CellStyle(role))
    zero_ink = intern_style(CellStyle("muted")) if role in TROUBLE_ROLES else ink
    per_unit = (1 - 0.125 / rows) / (scale or 1)  # Lanes must not touch.
    for x, value in enumerate(max_per_column(values, width)):
        if value is not None:
            for up, char in enumerate(vertical_bar_glyphs(value * per_unit, rows, glyphs), 1):
                lane.chars[-up][x], lane.inks[-up][x] = char, ink if value else zero_ink
    return lane


def _paint_captions(frame: Frame, pane: PlotPane, area: Box) -> None:
    for at, value, text in pane.captions:
        x = area.right - 1 - (pane.end - at) * area.width // pane.span_us
        y = area.y + plot_row_for_fraction(pane.axis.height_fraction(value), area.height)
        for start in (x + 2, x - 1 - len(text)):
            end = start + len(text)
            is_inside = area.x <= start and end <= area.right
            if is_inside and not "".join(frame.chars[y][start - 1 : end + 1]).strip():
                frame.text(start, y, text)
                break


def render_pane_curves(pane: PlotPane, glyphs: GlyphSet, box: Box) -> tuple[CurveSegment, ...]:
    """Render the curves of a chart. This is the expensive step, and its result is cached."""
    if not pane.has_values or _can_stack_curves(pane, _plot_height(pane, box)):
        return ()
    heights = tuple(
        tuple(
            None if v is None else round(pane.axis.height_fraction(v) * SCALE, 1)
            for v in line.values
        )
        for line in pane.lines
    )
    return render_curves(
        plot_area_width(box.width), _plot_height(pane, box), SCALE, heights, pane.kind, glyphs
    )


def _paint_axes(frame: Frame, scene: Scene, pane: PlotPane, area: Box) -> None:
    """Draw the axes and their ticks."""
    glyphs = SETS[scene.glyphs]
    x, y, across, rows = area
    frame.write_lines(x - 1, y, [glyphs.upright] * rows, "border")
    taken: set[int] = set()
    for tick in () if _can_stack_curves(pane, rows) else reversed(pane.axis.ticks):
        row = plot_row_for_fraction(pane.axis.height_fraction(tick), rows)
        if row not in taken:
            taken.add(row)
            frame.text_right(x - 1, y + row, pane.number(tick).replace(".0 ", " "), "muted")
    if pane.has_time_axis:
        frame.text(x - 1, y + rows, glyphs.line * (across + 1), "border")
        _paint_time_labels(frame, scene, pane, area)


def _paint_faults(frame: Frame, scene: Scene, pane: PlotPane, area: Box, label_end_x: int) -> None:
    """Draw each fault and repair as a vertical line. A bar on that line takes its colour."""
    glyphs, latest = SETS[scene.glyphs], dict[int, TimelineMark]()
    for mark in scene.view.marks:
        back = pane.end - mark.at
        if mark.kind in ("fault", "heal") and 0 <= back < pane.span_us and mark.at <= scene.now:
            latest[area.right - 1 - back * area.width // pane.span_us] = mark
    columns = sorted(latest)
    for x, next_x in pairwise((*columns, label_end_x)):
        is_fault = latest[x].kind == "fault"
        symbol, role = (glyphs.dead, "dead") if is_fault else (glyphs.joining, "good")
        for y in range(area.y, area.bottom):
            frame.text(x, y, frame.chars[y][x].strip() or glyphs.upright, role)
        if pane.has_time_axis:
            label = first_fitting((f"{symbol} {latest[x].label} ", symbol), next_x - x)
            frame.text(x, area.bottom, label, role, bold=True)


def _paint_time_labels(frame: Frame, scene: Scene, pane: PlotPane, area: Box) -> None:
    x, y = area.x, area.bottom + 1
    first = format_clock(scene, pane.end - pane.span_us, 0)
    last = format_clock(scene, min(pane.end, scene.now), 0)
    frame.text(x, y, first, "faint")
    if area.width >= 2 * len(first) + 2:
        frame.text_right(x + area.width, y, last, "faint")
    middle = format_clock(scene, pane.end - pane.span_us // 2, 0)
    if area.width >= 3 * len(first) + 6:
        frame.text(x + area.width // 2 - len(middle) // 2, y, middle, "faint")


def _paint_curve_labels(frame: Frame, scene: Scene, pane: PlotPane, area: Box, max_x: int) -> None:
    """Label the end of each curve with its name and last value, moving labels apart where they
    collide.
    """
    wanted: list[tuple[int, int]] = []
    for number, line in enumerate(pane.lines):
        known = [value for value in line.values if value is not None]
        if known:
            wanted.append(
                (plot_row_for_fraction(pane.axis.height_fraction(known[-1]), area.height), number)
            )
    row = -1
    for index, (wanted_row, number) in enumerate(sorted(wanted)[: area.height]):
        row = max(row + 1, min(wanted_row, area.height - (len(wanted) - index)))
        line = pane.lines[number]
        letter = curve_marker(number, scene.glyphs)
        text = f"{letter} {line.word}" if letter else line.word
        _paint_label(frame, area.right + 1, area.y + row, text, line, max_x)


def _paint_label(frame: Frame, x: int, y: int, text: str, line: PlotLine, max_x: int) -> None:
    end = frame.text(x, y, fit(text, max_x - x), line.role, bold=True)
    if max_x - end - 1 >= len(line.figure):
        frame.text(end + 1, y, line.figure, "")
