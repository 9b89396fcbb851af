"""The marks along a chart's time axis: clock times, faults, and periods without a completed request."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.view.model import TimelineMark
from cluster.util.glyphs import SETS, event_symbol_and_colour
from cluster.util.text_width import text_width
from tui.draw.axis import TimeAxis, tick_interval_us
from tui.draw.frame import Frame
from tui.draw.panel import first_fitting
from tui.explain.mark_groups import group_marks, mark_of_group
from tui.explain.time_of_day import format_clock
from tui.scene import Scene

_TICK_COLUMNS_MIN: Final = 13
_KINDS: Final = ("fault", "heal", "dead", "back")
"""The kinds of marks that a chart shows."""


class EmptyPeriod(NamedTuple):
    """A period in which a chart has nothing to draw."""

    began: int
    ended: int
    labels: tuple[str, ...]
    """Alternative wordings, longest first."""
    role: str


def _x(axis: TimeAxis, time_us: int) -> int:
    return axis.x + axis.column(time_us)


def paint_time_ticks(frame: Frame, scene: Scene, axis: TimeAxis, y: int) -> None:
    """Write round clock times into row `y`, each centred on its column."""
    step = max(SECOND, tick_interval_us(axis.span_us, max(1, axis.width // _TICK_COLUMNS_MIN)))
    for at in range(axis.began + -axis.began % step, axis.began + axis.span_us, step):
        label = f" {format_clock(scene, at, 0)} "
        frame.text(_x(axis, at) - len(label) // 2, y, label, "faint")


# --- faults ---------------------------------------------------------------------------------------


def _visible_faults(scene: Scene, axis: TimeAxis) -> list[TimelineMark]:
    """Return the injected faults and repairs, and the deaths and returns that no such fault explains."""
    explained: set[tuple[str, int]] = set()
    for incident in incident_accounts(scene.view, scene.now):
        if incident.fault:
            explained.add(("dead", incident.stage("dead").began))
            explained.add(("back", incident.returned_at))
    marks = (m for m in scene.view.marks if m.kind in _KINDS and (m.kind, m.at) not in explained)
    return sorted((m for m in marks if axis.began <= m.at <= scene.now), key=lambda mark: mark.at)


def _labelled_faults(scene: Scene, axis: TimeAxis) -> list[TimelineMark]:
    """Return the visible faults, with one mark for all that happened together."""
    return [mark_of_group(scene, group) for group in group_marks(_visible_faults(scene, axis))]


def _symbol_and_colour(scene: Scene, mark: TimelineMark) -> tuple[str, str]:
    return event_symbol_and_colour(SETS[scene.glyphs], mark.kind, is_planned=bool(mark.change))


def paint_fault_lines(frame: Frame, scene: Scene, axis: TimeAxis, rows: range) -> None:
    """Draw a dashed line for each fault and repair, in the cells that the curves leave blank."""
    for mark in _labelled_faults(scene, axis):
        x, (_, role) = _x(axis, mark.at), _symbol_and_colour(scene, mark)
        for y in rows:
            if frame.is_blank(x, y):
                frame.text(x, y, "┆", role)


def paint_fault_labels(frame: Frame, scene: Scene, axis: TimeAxis, *, y: int, right: int) -> None:
    """Mark the faults in row `y`, and name those that have room, starting with the latest."""
    glyphs = SETS[scene.glyphs]
    marks = {_x(axis, mark.at): mark for mark in _labelled_faults(scene, axis)}
    if marks:
        frame.text(axis.x, y, glyphs.line * axis.width, "rule")
    free = set(range(axis.x - 1, right)) - marks.keys()
    for x, mark in reversed(marks.items()):
        symbol, role = _symbol_and_colour(scene, mark)
        frame.text(x, y, symbol, role)
        for text in filter(None, (mark.label, mark.short_label)):
            label = f" {text} "
            width = text_width(label)
            # The further cell keeps a label apart from the next mark.
            if free.issuperset(cells := range(x + 1, x + width + 2)):
                frame.text(x + 1, y, label, role)
            elif free.issuperset(cells := range(x - width - 1, x)):
                frame.text(x - width, y, label, role)
            else:
                continue
            free.difference_update(cells)
            break


# --- empty periods --------------------------------------------------------------------------------


def paint_empty_periods(
    frame: Frame, periods: Sequence[EmptyPeriod], axis: TimeAxis, rows: range
) -> None:
    """Draw a bracket over each period, in the highest row that has no data there. The label is inside
    the bracket if it fits, and otherwise beside it.
    """
    for period in sorted(periods, key=lambda period: period.began - period.ended):
        left, right = _x(axis, period.began), _x(axis, period.ended - 1)
        inside = first_fitting([f" {label} " for label in period.labels], right - left - 1)
        bracket = f"├{inside.center(max(0, right - left - 1), '─')}┤"
        options = [(left, bracket)] if inside else []
        for label in period.labels:
            options += [
                (left, f"{bracket} {label} "),
                (left - len(label) - 2, f" {label} {bracket}"),
            ]
        options = [
            (x, text) for x, text in options if axis.x <= x <= axis.x + axis.width - len(text)
        ]
        places = [(x, y, text) for x, text in options for y in rows]
        if places:
            x, y, text = min(places, key=lambda place: _covered_cells(frame, *place))
            frame.text(x, y, text, period.role)


def _covered_cells(frame: Frame, x: int, y: int, text: str) -> int:
    cells = frame.chars[y][x : x + len(text)]
    return len(cells) - cells.count(" ") - cells.count("┆")
