"""Axes that map times and values to cells.

`TimeAxis` is linear. `TimeAxisWithBreaks` omits idle periods and marks each omission. `EventOrderAxis` gives
each event its own row, regardless of the time between events. `ValueAxis` is the vertical axis of a
chart.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import pairwise
from math import ceil, floor, log10
from typing import Final, NamedTuple

from msgspec import Struct

from tui.draw.frame import Frame

TICK_SPACING: Final = 8
"""Minimum number of columns between two ticks."""


class TimeAxis(Struct, frozen=True):
    """A time range that is mapped linearly to the columns from `x` to `x + width`."""

    x: int
    width: int
    began: int
    span_us: int

    def column(self, time_us: int) -> int:
        """Return the column of a time, from 0 to `width - 1`."""
        return min(self.width - 1, max(0, (time_us - self.began) * self.width // self.span_us))


def tick_interval_us(span_us: int, tick_count: int) -> int:
    """Return a round tick interval in microseconds that gives about `tick_count` ticks over `span_us`."""
    for step in (100, 200, 500, 1_000, 2_000, 5_000, 10_000, 15_000, 30_000, 60_000, 120_000):
        if span_us / (step * 1_000) <= tick_count:
            return step * 1_000
    return 300_000_000 * max(1, span_us // (300_000_000 * tick_count))


def format_tick_seconds(duration_us: int) -> str:
    """Format a tick in seconds, such as 0, 0.5 or 90."""
    return f"{duration_us / 1e6:g}"


def paint_ticks(frame: Frame, y: int, axis: TimeAxis, min_spacing: int = TICK_SPACING) -> None:
    """Draw the tick labels of an axis in row `y`, at least `min_spacing` columns from each other."""
    step = tick_interval_us(axis.span_us, max(2, axis.width // min_spacing))
    free_from = axis.x
    for at in range(0, axis.span_us, step):
        x = axis.x + axis.column(axis.began + at)
        text = format_tick_seconds(at) + (" s" if not at else "")
        if x >= free_from:  # On a narrow axis, a label could touch the previous one.
            frame.text(x, y, text, "muted")
            free_from = x + len(text) + 1


def tick_columns(axis: TimeAxis) -> list[int]:
    step = tick_interval_us(axis.span_us, max(2, axis.width // TICK_SPACING))
    return [axis.column(axis.began + at) for at in range(0, axis.span_us, step)]


CUTS_MAX: Final = 4
"""Maximum number of omitted gaps. More would fragment the diagram."""
GAP_SHARE_MAX: Final = 0.6
"""A gap is omitted if it takes more than this share of the remaining time."""
GAP_RATIO_MAX: Final = 20
"""A gap is also omitted if it is this many times as long as the median gap."""
CUT_MIN_US: Final = 1_500
"""Shortest gap that can be omitted. Shorter gaps are ordinary message latencies."""


class AxisSegment(NamedTuple):
    """A time range that is drawn linearly over the columns [left, right)."""

    since: int
    until: int
    left: int
    right: int


class AxisBreak(NamedTuple):
    """A break in a time axis, where an idle period is left out. The break covers the columns [left,
    right).
    """

    left: int
    right: int
    us: int


class TimeAxisWithBreaks(Struct, frozen=True):
    pieces: tuple[AxisSegment, ...]
    cuts: tuple[AxisBreak, ...]

    def column(self, time_us: int) -> int:
        """Return the column of a time, or the nearest column if the time isn't drawn."""
        index = max(0, bisect_right([piece.since for piece in self.pieces], time_us) - 1)
        piece = self.pieces[index]
        if piece.since == piece.until:
            return piece.left  # The rest of the piece is reserved for labels.
        if time_us >= piece.until:
            return piece.right - 1
        width = piece.right - piece.left - 1
        span = max(1, piece.until - piece.since)
        return piece.left + max(0, time_us - piece.since) * width // span

    def covers(self, time_us: int) -> bool:
        """Return whether the axis shows the given time. Times in an omitted idle period are not
        shown.
        """
        return any(piece.since <= time_us <= piece.until for piece in self.pieces)

    @property
    def start_us(self) -> int:
        return self.pieces[0].since


def build_axis_with_breaks(
    times_us: Sequence[int], left_x: int, right_x: int, gap_width: int, min_piece_width: int = 3
) -> TimeAxisWithBreaks:
    """Build an axis for `times_us` over the columns [left, right).

    Each omitted gap takes `gap_width` columns, and each piece between gaps takes at least `min_piece_width`
    columns.
    """
    moments = sorted(set(times_us)) or [0]
    gaps = [later - earlier for earlier, later in pairwise(moments)]
    skipped = _gap_indexes_to_omit(
        gaps, max(0, right_x - left_x - min_piece_width) // (gap_width + min_piece_width)
    )
    last_indexes = [-1, *sorted(skipped), len(moments) - 1]
    bounds = [(moments[before + 1], moments[last]) for before, last in pairwise(last_indexes)]
    free_columns = max(
        0, right_x - left_x - gap_width * len(skipped) - min_piece_width * len(bounds)
    )
    total = sum(until - since for since, until in bounds)
    pieces: list[AxisSegment] = []
    cuts: list[AxisBreak] = []
    x, spent = left_x, 0
    for index, (since, until) in enumerate(bounds):
        spent += until - since
        done = free_columns * spent // total if total else free_columns * (index + 1) // len(bounds)
        end = max(x + 1, left_x + (index + 1) * min_piece_width + done + index * gap_width)
        pieces.append(AxisSegment(since, until, x, end))
        if index + 1 < len(bounds):
            cuts.append(AxisBreak(end, end + gap_width, bounds[index + 1][0] - until))
        x = end + gap_width
    return TimeAxisWithBreaks(tuple(pieces), tuple(cuts))


def _gap_indexes_to_omit(gaps_us: list[int], count_max: int) -> set[int]:
    """Return the indexes of the idle gaps to leave out of the time axis.

    The longest remaining gap is left out repeatedly, as long as that gap is much longer than the
    others.
    """
    cut: set[int] = set()
    while len(cut) < min(CUTS_MAX, count_max):
        remaining = [index for index in range(len(gaps_us)) if index not in cut]
        if len(remaining) < 2:
            break
        longest = max(remaining, key=lambda index: (gaps_us[index], -index))
        total = sum(gaps_us[index] for index in remaining)
        median = sorted(gaps_us[index] for index in remaining)[(len(remaining) - 1) // 2]
        dominates = gaps_us[longest] >= min(GAP_SHARE_MAX * total, GAP_RATIO_MAX * median)
        if gaps_us[longest] < CUT_MIN_US or not dominates:
            break
        cut.add(longest)
    return cut


class EventOrderAxis(Struct, frozen=True):
    """An axis that gives each event the same space, regardless of the time between events."""

    times: tuple[int, ...]
    first: int
    rows_per_event: int
    """Number of rows per event."""

    def column(self, time_us: int) -> int:
        """Return the position of the last event at or before `time_us`."""
        return self.first + self.rows_per_event * max(0, bisect_right(self.times, time_us) - 1)

    def covers(self, time_us: int) -> bool:
        """Return whether a time is between the first and the last event."""
        return self.times[0] <= time_us <= self.times[-1]

    @property
    def start_us(self) -> int:
        return self.times[0]

    @property
    def last_row(self) -> int:
        return self.column(self.times[-1])


_STEPS: Final = (1.0, 2.0, 5.0, 10.0)
_TICK_GAPS_MAX: Final = 6
DECADES_MAX: Final = 7
"""Maximum number of ticks on a logarithmic axis. Smaller values are drawn on the lowest line."""


class ValueAxis(Struct, frozen=True):
    """Maps values to heights from 0 to 1."""

    low: float
    high: float
    ticks: tuple[float, ...]
    decades: bool = False

    def height_fraction(self, value: float) -> float:
        """Return the height of a value, clamped to the axis."""
        if self.decades:
            value = log10(max(value, 10.0**self.low))
        return min(1.0, max(0.0, (value - self.low) / (self.high - self.low)))


def linear_axis(values: Iterable[float | None], min_range: float = 1.0) -> ValueAxis:
    """Return a linear chart axis that fits all the values. The axis runs from zero to a round
    number and has one tick in the middle.
    """
    top = max((value for value in values if value is not None), default=0.0)
    top = max(top, min_range)
    power = 10.0 ** floor(log10(top))
    high = next(power * step for step in _STEPS if power * step >= top * 0.999)
    return ValueAxis(0.0, high, (0.0, high / 2, high))


def logarithmic_axis(values: Iterable[float | None]) -> ValueAxis:
    """Return a logarithmic axis with one tick per power of ten."""
    positive = [value for value in values if value is not None and value > 0]
    low = floor(log10(min(positive, default=1.0)) + 1e-9)
    high = max(ceil(log10(max(positive, default=10.0)) - 1e-9), low + 1)
    low = max(low, high - DECADES_MAX + 1)
    return ValueAxis(
        float(low), float(high), tuple(10.0**n for n in range(low, high + 1)), decades=True
    )


def logarithmic_axis_for_rows(lowest_power: float, peak: float, rows: int) -> ValueAxis:
    """Return a logarithmic axis that reaches `peak`, and whose powers of ten are evenly spaced rows."""
    gaps = max(1, rows - 1)
    decades = log10(max(10.0, peak / 10.0**lowest_power))
    decades_per_tick = ceil(decades / gaps)
    spacing = floor(gaps * decades_per_tick / decades)
    last_tick = min(gaps // spacing, ceil(decades / decades_per_tick))
    ticks = tuple(10.0 ** (lowest_power + n * decades_per_tick) for n in range(last_tick + 1))
    high = lowest_power + gaps * decades_per_tick / spacing
    return ValueAxis(lowest_power, high, ticks, decades=True)


def linear_axis_for_rows(peak: float, rows: int) -> ValueAxis:
    """Return the shortest linear axis that reaches `peak`, and whose round ticks are evenly spaced rows."""
    gaps = max(1, rows - 1)
    closest = max(1, min(2, gaps // 2), gaps // _TICK_GAPS_MAX)
    candidates: list[ValueAxis] = []
    for spacing in range(closest, max(closest, gaps // 2) + 1):
        least = max(1.0, peak * spacing / gaps)
        step = linear_axis([least]).high
        if step >= 50 and step / 2 >= least:  # A step of 25 or 250 is round enough.
            step /= 2
        ticks = tuple(step * n for n in range(gaps // spacing + 1))
        candidates.append(ValueAxis(0.0, step * gaps / spacing, ticks))
    return min(candidates, key=lambda each: each.high)
