"""Draws a do/don't pair: its two statements, its steps, the figures of both variants as bars, and
its claims.

In a wide frame, the steps are on the left and the bars on the right. In a narrow frame, the bars
come first and the steps use the remaining rows. A cross marks the wrong variant and a check marks
the right one, so no colour is needed. Failed claims are listed first.
"""

from __future__ import annotations

from textwrap import wrap
from typing import Final

from msgspec import Struct

from cluster.config import SECOND
from cluster.experiments.pairs.model import (
    BOUNDS,
    AssertionResult,
    DesignVariant,
    ExperimentDefinition,
    ExperimentRecord,
    ExperimentStep,
    Metric,
    parse_progress_line,
)
from cluster.util.glyphs import SETS, GlyphSet, ascii_only
from cluster.util.quantities import number
from tui.draw.frame import ColourRole, Frame, NextColumn, NextRow
from tui.draw.panel import first_fitting

WIDE: Final = 92
"""Minimum width at which the steps and the bars are side by side."""
NAME: Final = 25
"""Preferred width of a figure's name, which may wrap to two rows."""
BAR_MIN: Final = 8
BODY_MIN: Final = 5
"""Minimum number of rows for the steps and the bars."""
ROLE: Final[dict[DesignVariant, str]] = {"wrong": "bad", "right": "good"}
WAYS: Final[dict[DesignVariant, str]] = {"wrong": "  wrong way  ", "right": "  right way  "}
"""Labels of the progress lines. A cross or a check would suggest that the result is known."""
EIGHTHS: Final = "▏▎▍▌▋▊▉█"
"""Characters for one to eight eighths of a cell, so that small values differ visibly."""
Row = list[tuple[str, str]]


class MetricComparison(Struct, frozen=True):
    """One measurement, with its values for the wrong and the right way of solving a problem."""

    name: str
    wrong: Metric
    right: Metric


def _metric_id(metric: Metric) -> str:
    """Return the identifier of a measurement, which is normally its code. Recordings from release
    0.1 have no codes, so the name is used for them.
    """
    return metric.code or metric.name


def comparable_metrics(record: ExperimentRecord) -> list[MetricComparison]:
    """Return the measurements that can be compared between the wrong and the right solution of an
    example, in recorded order.

    A measurement must exist for both solutions and have the same unit. For example, "of 10,000" and
    "of 30,000" can't share a scale.
    """
    right = {(_metric_id(figure), figure.unit): figure for figure in record.right}
    candidates = [(f, right.get((_metric_id(f), f.unit))) for f in record.wrong]
    return [MetricComparison(wrong.name, wrong, other) for wrong, other in candidates if other]


def unpaired_metrics(record: ExperimentRecord) -> list[tuple[DesignVariant, Metric]]:
    common = {_metric_id(row.wrong) for row in comparable_metrics(record)}
    figures: dict[DesignVariant, tuple[Metric, ...]] = {
        "wrong": record.wrong,
        "right": record.right,
    }
    return [(way, f) for way in figures for f in figures[way] if _metric_id(f) not in common]


def _dedupe_opening_steps(steps: tuple[ExperimentStep, ...]) -> list[ExperimentStep]:
    """Return the steps of an example, with repeated opening steps removed.

    The wrong or the right solution can run several simulations that begin with the same step. An
    opening step is recognized because each simulation restarts the clock.
    """
    kept: list[ExperimentStep] = []
    openings: set[tuple[DesignVariant, str]] = set()
    previous_us: dict[DesignVariant, int] = {}
    for step in steps:
        if (step.way, step.text) not in openings:
            kept.append(step)
        if step.way not in previous_us or step.at_us < previous_us[step.way]:
            openings.add((step.way, step.text))
        previous_us[step.way] = step.at_us
    return kept


def failed_assertions_first(assertions: tuple[AssertionResult, ...]) -> list[AssertionResult]:
    return sorted(assertions, key=lambda claim: claim.held)


def _format_metric(metric: Metric) -> str:
    return f"{number(metric.value)} {metric.unit}".rstrip()


UNLIMITED_ROWS: Final = 400
"""A frame height that is sufficient for any pair."""


def draw_full_experiment(pair: ExperimentDefinition, record: ExperimentRecord, width: int) -> Frame:
    """Draw the complete results of a do/don't example for export to a file. The returned frame
    includes a margin.
    """
    drawn = Frame(width - 4, UNLIMITED_ROWS)
    end = ExperimentPainter(drawn, "braille").paint_untruncated(pair, record)
    cut = Frame(width, end + 2)
    cut.paste(drawn, 2, 1)
    return cut


class ExperimentPainter:
    def __init__(self, frame: Frame, glyphs: GlyphSet) -> None:
        self.frame = frame
        self.ascii = glyphs == "ascii"
        self.signs = SETS[glyphs]
        self.mark: dict[DesignVariant, str] = {"wrong": self.signs.no, "right": self.signs.yes}

    def write_text(
        self, x: int, y: int, text: str, role: ColourRole = "", *, bold: bool = False
    ) -> NextColumn:
        """Write text to the frame, converted to ASCII if the glyph set requires it."""
        return self.frame.text(x, y, ascii_only(text) if self.ascii else text, role, bold=bold)

    # --- Heading ----------------------------------------------------------------------------------

    def paint_do_and_dont_heading(self, pair: ExperimentDefinition) -> NextRow:
        """Draw the "don't" and "do" sentences of the example, and return the first free row."""
        y = 0
        ways: tuple[tuple[DesignVariant, str], ...] = (("wrong", pair.dont), ("right", pair.do))
        for way, statement in ways:
            self.write_text(0, y, self.mark[way], ROLE[way], bold=True)
            for line in wrap(statement, max(8, self.frame.width - 2)):
                self.write_text(2, y, line, ROLE[way], bold=True)
                y += 1
        return y + (1 if self.frame.height - y > BODY_MIN else 0)

    def paint_progress(self, y: int, messages: tuple[str, ...]) -> None:
        """Draw the progress messages of a running do/don't example, newest last."""
        rows = [row for message in messages for row in self._progress_rows(message)]
        room = self.frame.height - y - 2
        for row in rows[-room:] if room > 0 else []:
            self._paint_row(y, row)
            y += 1
        self.write_text(2, y, "simulating both designs…", "muted")

    def _progress_rows(self, message: str) -> list[Row]:
        way, rest = parse_progress_line(message)
        if way is not None:
            rows = wrap(rest, max(8, self.frame.width - len(WAYS[way]) - 2)) or [""]
            return [
                [(WAYS[way] if not n else " " * len(WAYS[way]), "muted"), (row, "")]
                for n, row in enumerate(rows)
            ]
        return [[("  " + message, "muted")]]

    # --- Body -------------------------------------------------------------------------------------

    def paint_wide_layout(
        self, y: int, record: ExperimentRecord, claims: list[AssertionResult]
    ) -> None:
        """Draw an example's results for a wide terminal. The steps are on the left, the bar charts
        on the right, and the checked assertions below.
        """
        bottom = self._paint_assertions_and_get_top_row(y, record, claims)
        left = (self.frame.width - 4) * 9 // 20
        self._paint_steps(record, y, bottom, left)
        self._paint_metrics(left + 4, y, bottom, record)

    def paint_narrow_layout(
        self, y: int, record: ExperimentRecord, claims: list[AssertionResult]
    ) -> None:
        """Draw an example's results for a narrow terminal. The bar charts come first, followed by
        as many steps as fit.
        """
        bottom = self._paint_assertions_and_get_top_row(y, record, claims)
        y = self._paint_metrics(0, y, bottom, record) + 1
        if bottom - y >= BODY_MIN:
            self._paint_steps(record, y, bottom, self.frame.width)

    def _paint_assertions_and_get_top_row(
        self, y: int, record: ExperimentRecord, claims: list[AssertionResult]
    ) -> int:
        """Draw the example's checked assertions and its summary at the bottom of the frame. Return
        the row at which the content above them must end.
        """
        height = self.frame.height
        if height - y < BODY_MIN:
            return height
        rows = [row for claim in claims for row in self._assertion_rows(claim)]
        room = height - y - 2 - 2 * min(3, len(comparable_metrics(record)))
        if not record.passed:  # Failed claims take precedence over everything else.
            room = max(room, min(height - y - 1, 1 + 2 * sum(not claim.held for claim in claims)))
        rows = rows if len(rows) <= room else rows[: max(0, room - 1)]
        last = self._summary_row(record, claims)
        rows += [last] if last else []
        top = height - len(rows)
        for index, row in enumerate(rows):
            self._paint_row(top + index, row)
        return top - 1 if rows else top

    def _summary_row(self, record: ExperimentRecord, claims: list[AssertionResult]) -> Row:
        """Return the summary row of an example, which says how many assertions passed. One
        measurement is added if it fits.
        """
        last: Row = []
        if claims:
            way: DesignVariant = "right" if record.passed else "wrong"
            held_count = sum(claim.held for claim in record.claims)
            verdict = f"{self.mark[way]} {held_count} of {len(record.claims)} claims held"
            last = [(verdict, ROLE[way])]
        for quoted in record.quoted[:1]:
            note = f"not measured here: {quoted.name}: {quoted.value}"
            if sum(len(text) for text, _ in last) + 3 + len(note) <= self.frame.width:
                last += [("   " if last else "", ""), (note, "muted")]
        return last

    def paint_untruncated(self, pair: ExperimentDefinition, record: ExperimentRecord) -> NextRow:
        """Draw everything without truncation, and return the first free row."""
        width, end = self.frame.width, self.frame.height
        claims = failed_assertions_first(record.claims)
        y = self.paint_do_and_dont_heading(pair)
        if width >= WIDE:
            left = (width - 4) * 9 // 20
            y = max(
                self._paint_steps(record, y, end, left),
                self._paint_metrics(left + 4, y, end, record),
            )
        else:
            y = self._paint_steps(record, self._paint_metrics(0, y, end, record) + 1, end, width)
        rows = [row for claim in claims for row in self._assertion_rows(claim)]
        rows += [self._summary_row(record, claims), [(f"seed {record.seed}, simulated", "muted")]]
        for row in rows:
            y += 1
            self._paint_row(y, row)
        return y + 1

    # --- Figures ----------------------------------------------------------------------------------

    def _paint_metrics(self, x: int, y: int, end_y: int, record: ExperimentRecord) -> NextRow:
        """Draw two bars per measurement, spaced out if there is room. Return the first free row."""
        common = comparable_metrics(record)
        other = unpaired_metrics(record)
        spaced = y + 3 * len(common) - 1 + (len(other) and len(other) + 1) <= end_y
        values = max(
            [len(_format_metric(f)) for b in common for f in (b.wrong, b.right)], default=0
        )
        room = self.frame.width - x
        name = self._name_column_width([b.name for b in common], room - values - BAR_MIN - 5)
        bar = max(BAR_MIN, room - name - values - 5)
        for measurement in common:
            if y + 2 > end_y:
                break
            for index, line in enumerate(wrap(measurement.name, name)[:2]):
                self.write_text(x, y + index, line)
            maximum = max(measurement.wrong.value, measurement.right.value)
            self._paint_bar(x + name + 1, y, "wrong", measurement.wrong, maximum, bar)
            self._paint_bar(x + name + 1, y + 1, "right", measurement.right, maximum, bar)
            y += 3 if spaced else 2
        else:
            y = self._paint_unpaired_metrics(x, y, end_y, other)
        return y

    def _name_column_width(self, names: list[str], available_width: int) -> int:
        """Return the smallest width at which every name fits in two rows."""
        preferred = min(NAME, max(map(len, names), default=0))
        widths = range(max(1, preferred), available_width)
        fits = (width for width in widths if all(len(wrap(name, width)) <= 2 for name in names))
        return next(fits, max(1, available_width))

    def _paint_unpaired_metrics(
        self, x: int, y: int, end_y: int, metrics: list[tuple[DesignVariant, Metric]]
    ) -> NextRow:
        for way, figure in metrics:
            if y >= end_y:
                break
            self.write_text(x, y, self.mark[way], ROLE[way])
            value = f": {_format_metric(figure)}"
            room = self.frame.width - x - 2 - len(value)
            name = figure.name
            if len(name) > room and self.frame.height == UNLIMITED_ROWS:
                *lines, name = wrap(name, room)
                for line in lines:
                    self.write_text(x + 2, y, line, "muted")
                    y += 1
            elif len(name) > room:
                name = name[: room - 1] + "…"
            self.write_text(x + 2, y, name + value, "muted")
            y += 1
        return y

    def _paint_bar(
        self,
        x: int,
        y: int,
        variant: DesignVariant,
        metric: Metric,
        maximum: float,
        available_width: int,
    ) -> None:
        self.write_text(x, y, self.mark[variant], ROLE[variant], bold=True)
        share = max(0.0, metric.value) / maximum if maximum > 0 else 0.0
        eighths = round(8 * available_width * share)
        if metric.value > 0:
            eighths = max(1, eighths)
        if self.ascii:
            drawn = "#" * -(-eighths // 8)
        else:
            drawn = EIGHTHS[-1] * (eighths // 8) + (EIGHTHS[eighths % 8 - 1] if eighths % 8 else "")
        end = self.write_text(x + 2, y, drawn, ROLE[variant])
        self.write_text(end + (1 if drawn else 0), y, _format_metric(metric), bold=True)

    # --- Steps and claims -------------------------------------------------------------------------

    def _paint_steps(self, record: ExperimentRecord, y: int, end_y: int, width: int) -> NextRow:
        """Draw the steps, and return the first free row.

        If they don't fit, steps are shortened to one row, oldest first. After that, the oldest are
        omitted.
        """
        blocks = [
            self._step_rows(step.way, f"{step.at_us / SECOND:6.2f} s  ", step.text, width)
            for step in _dedupe_opening_steps(record.steps)
        ]
        excess = sum(map(len, blocks)) - (end_y - y)
        for index, block in enumerate(blocks):
            if excess > 0 and len(block) > 1:
                excess -= len(block) - 1
                blocks[index] = [_truncate_to_one_row(block, width)]
        if excess > 0:
            blocks = [[[("…", "muted")]], *blocks[len(blocks) - max(0, end_y - y - 1) :]]
        for row in (row for block in blocks for row in block):
            if y < end_y:
                self._paint_row(y, row)
            y += 1
        return min(y, end_y)

    def _step_rows(
        self, variant: DesignVariant, time_label: str, text: str, width: int
    ) -> list[Row]:
        first, *rest = wrap(text, max(8, width - 2 - len(time_label))) or [""]
        row = [(self.mark[variant] + " ", ROLE[variant]), (time_label, "muted"), (first, "")]
        return [row, *([(" " * (2 + len(time_label)) + line, "")] for line in rest)]

    def _assertion_rows(self, claim: AssertionResult) -> list[Row]:
        way: DesignVariant = "right" if claim.held else "wrong"
        role, room = ROLE[way], self.frame.width - 2
        text = claim.text if claim.held else f"BROKEN: {claim.text}"
        value = f"{number(claim.measured)} {claim.unit}".rstrip()
        bound = f"{BOUNDS[claim.relation]} {number(claim.bound)}"
        population = f"{claim.of:,} {claim.of_what}"
        mark = (self.mark[way] + " ", role)
        full, brief = f"{value}  ({bound}; {population})", f"{value}  ({population})"
        for measured in (full, brief):
            gap = room - len(text) - len(measured)
            if gap >= 2:
                return [[mark, (text + " " * gap, ""), (measured, role)]]
        measured = first_fitting((full, f"{value}  ({bound})", brief), room) or value
        if self.frame.height != UNLIMITED_ROWS and len(text) > room:
            text = text[: room - 1] + "…"
        first, *rest = wrap(text, max(1, room)) or [""]
        continued: list[Row] = [[("  " + line, "")] for line in rest]
        return [[mark, (first, "")], *continued, [("  " + measured[:room].rjust(room), role)]]

    def _paint_row(self, y: int, row: Row) -> None:
        x = 0
        for text, role in row:
            x = self.write_text(x, y, text, role)


def _truncate_to_one_row(rows: list[Row], width: int) -> Row:
    *front, (text, role) = rows[0]
    room = width - sum(len(part) for part, _ in front) - 1
    whole = " ".join([text, *(row[0][0].strip() for row in rows[1:])])
    return [*front, (whole[:room].rstrip() + "…", role)]
