"""Strips that show the outcomes of client requests over time, in the Clients panel and in `compare`.

▇▇▇▇✕✕✕✕▁▁▁▁▄▇▇▇▇     succeeded, acknowledged but lost, all failed, some failed, succeeded
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import Literal, NamedTuple

from cluster.analysis.availability import OutcomeCounts
from cluster.util.glyphs import SETS, GlyphSet
from cluster.values.observer.writes import WriteState
from tui.draw.axis import TimeAxis
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import first_fitting
from tui.draw.sparkline import vertical_bar_glyphs

Outcome = Literal["succeeded", "some failed", "failed", WriteState]


class FaultMarker(NamedTuple):
    at: int
    is_failure: bool
    labels: tuple[str, ...] = ()
    """Alternative labels, longest first."""


def outcome_symbol(outcome: Outcome, glyphs: GlyphSet) -> StyledSpan:
    characters = SETS[glyphs]
    match outcome:
        case "succeeded":
            return characters.spark[5], "band"
        case "some failed":
            return characters.spark[3], "warn"
        case "failed":
            return characters.spark[0], "warn"
        case "lost":
            return characters.dead, "bad"
        case "missing":
            return "!", "bad"
        case "unreadable":
            return "?", "warn"


def outcome_legend(labels: dict[Outcome, str], glyphs: GlyphSet) -> list[StyledText]:
    return [
        [outcome_symbol(outcome, glyphs), (f" {label}", "muted")]
        for outcome, label in labels.items()
    ]


def fault_symbol(glyphs: GlyphSet, *, is_failure: bool) -> StyledSpan:
    down, up = "v^" if glyphs == "ascii" else "▼▲"
    return (down, "bad") if is_failure else (up, "good")


def paint_fault_markers(
    frame: Frame, axis: TimeAxis, y: int, markers: Sequence[FaultMarker], glyphs: GlyphSet
) -> None:
    """Draw the markers, which are in order of time, each with a label that ends before the next."""
    starts = [axis.x + axis.column(marker.at) for marker in markers]
    ends = [*starts, axis.x + axis.width + 1][1:]
    for marker, x, end in zip(markers, starts, ends, strict=True):
        frame.text(x, y, *fault_symbol(glyphs, is_failure=marker.is_failure), bold=True)
        frame.text(x + 2, y, first_fitting(marker.labels, end - x - 3), "muted")


class OutcomeStrip:
    """Collects outcomes into the columns of a time axis, and draws them."""

    def __init__(self, axis: TimeAxis) -> None:
        self._axis = axis
        self._attempted = [0.0] * axis.width
        self._succeeded = [0.0] * axis.width
        self._states: dict[int, WriteState] = {}

    def add_requests(self, began: int, ended: int, *, attempted: int, succeeded: int) -> None:
        columns = self._columns(began, ended)
        for column in columns:
            self._attempted[column] += attempted / len(columns)
            self._succeeded[column] += succeeded / len(columns)

    def mark_writes(self, began: int, ended: int, state: WriteState) -> None:
        """Mark a period whose acknowledged writes failed an audit. Nothing covers lost writes."""
        for column in self._columns(began, ended):
            if self._states.get(column) != "lost":
                self._states[column] = state

    def _columns(self, began: int, ended: int) -> range:
        axis = self._axis
        if axis.width <= 0 or ended < axis.began:
            return range(0)
        first = axis.column(began)
        end = (ended - axis.began) * axis.width // axis.span_us
        return range(first, min(axis.width, max(first + 1, end)))

    def outcome(self, column: int) -> Outcome | None:
        """Return what happened to a column's requests, or None if it has none."""
        attempted, succeeded = self._attempted[column], self._succeeded[column]
        if column in self._states:
            return self._states[column]
        if not attempted:
            return None
        if not succeeded:
            return "failed"
        return "succeeded" if succeeded == attempted else "some failed"

    def bar(self, column: int, rows: int, glyphs: GlyphSet) -> StyledSpan:
        """Return a column's characters from the bottom up. A column without requests has none."""
        outcome = self.outcome(column)
        if outcome is None:
            return "", ""
        if column in self._states:
            symbol, role = outcome_symbol(outcome, glyphs)
            return symbol * max(1, rows - 1), role
        if outcome == "failed":
            return outcome_symbol(outcome, glyphs)
        # A full strip is lower than its rows, which leaves a gap below the strip above it.
        full = 1 - min(1, rows / 4) / rows
        if outcome == "succeeded":
            return vertical_bar_glyphs(full, rows, glyphs), "band"
        attempted, succeeded = self._attempted[column], self._succeeded[column]
        step = 0.125 / rows
        share = max(2 * step, min(full * succeeded / attempted, full - step))
        return vertical_bar_glyphs(share, rows, glyphs), "warn"

    def paint(self, frame: Frame, y: int, rows: int, glyphs: GlyphSet) -> None:
        x = self._axis.x
        bars = [self.bar(column, rows, glyphs) for column in range(self._axis.width)]
        for (characters, role), equal_bars in groupby(bars):
            width = len(list(equal_bars))
            for up, character in enumerate(characters, 1):
                frame.text(x, y + rows - up, character * width, role)
            x += width


def strip_of_buckets(
    axis: TimeAxis, buckets: Sequence[OutcomeCounts], bucket_us: int, lost_buckets: Sequence[int]
) -> OutcomeStrip:
    """Return the strip of a finished run. `lost_buckets` has the start times of those with a loss."""
    strip = OutcomeStrip(axis)
    for bucket in buckets:
        ended = bucket.began + bucket_us
        strip.add_requests(
            bucket.began, ended, attempted=bucket.attempted_count, succeeded=bucket.ok
        )
    for began in lost_buckets:
        strip.mark_writes(began, began + bucket_us, "lost")
    return strip
