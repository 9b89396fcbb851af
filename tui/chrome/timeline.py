"""The timeline: labelled marks of what happened, and the position of the moment that is shown.

     demo  14:07:45 ──────────────────✕ n3 killed ──────● n3 back ─────  ● LIVE 14:22:07

If several marks fall on one column, the most important one is drawn. Labels are placed in order of
importance. A label can hide less important marks, but never another label or the position.
Neighbours with the same label are drawn once, because a late report can date one event again.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from cluster.observe.recording.rec_format import RecordedMark, TimelineStatus
from cluster.util.glyphs import SETS, event_symbol_and_colour
from cluster.util.quantities import format_running_time
from cluster.util.text_width import text_width
from tui.chrome.indicator import paint_indicator_and_get_left_x, playback_indicator
from tui.chrome.source_labels import DataSourceLabel, paint_labels
from tui.draw.frame import Frame, TimeRange
from tui.explain.mark_groups import group_marks, mark_of_group
from tui.explain.time_of_day import format_clock
from tui.scene import Scene

_IMPORTANCE: Final = (
    "suspect", "back", "heal", "user", "key", "slide", "cue", "claim", "dead", "fault",
)  # fmt: skip
"""Kinds of marks, the least important first."""
SPAN_MIN: Final = 10
"""The fewest columns on which the line is drawn."""
LAST_US: Final = 120_000_000
"""The period that is shown if the scene has no timeline to rewind."""
_LABEL_MAX: Final = 32
_LEAD_US: Final = 2_000_000
_REPORT_DELAY_US: Final = 1_000_000
"""The longest time between a fault and its recorded mark."""


def timeline_mark_priority(kind: str) -> int:
    """Return the priority of a kind of timeline marker, or -1 for an unknown kind."""
    return _IMPORTANCE.index(kind) if kind in _IMPORTANCE else -1


def paint_recent_timeline(
    frame: Frame, scene: Scene, y: int, labels: Sequence[DataSourceLabel] = ()
) -> None:
    """Draw a timeline with the events of the last two minutes. This timeline is used when the
    display can't be rewound.
    """
    marks = tuple(RecordedMark(mark.at, mark.label, mark.kind) for mark in scene.view.marks)
    line = TimelineStatus(scene.now - LAST_US, scene.now, scene.live, following=True, marks=marks)
    paint_timeline_row(frame, scene, line, y, labels)


def paint_timeline_row(
    frame: Frame,
    scene: Scene,
    status: TimelineStatus,
    y: int,
    labels: Sequence[DataSourceLabel] = (),
) -> None:
    """Draw the source's labels, the timeline and the indicator on row `y`."""
    right = paint_indicator_and_get_left_x(frame, y, playback_indicator(scene)) - 2
    if not status.following and frame.width >= 60:
        behind = f"{format_running_time(status.end - scene.now)} {'ago' if status.live else 'left'}"
        frame.text_right(right + 1, y, behind, "warn")
        right -= max(len(behind), 10) + 1  # A constant width keeps the line still during playback.
    left = paint_labels(frame, 1, y, labels)
    if scene.narration is not None and scene.narration.began:
        # Only the current experiment is shown, so that its labels have room.
        status = replace(status, begin=max(status.begin, scene.narration.began - _LEAD_US))
    start = "" if scene.omits.clock else format_clock(scene, status.begin, 0)
    span = right - left - len(start) - 1
    if span < SPAN_MIN:
        return
    left = frame.text(left, y, start, "faint") + 1
    frame.text(left, y, SETS[scene.glyphs].line * span, "border")
    frame.add_hitbox(left, y, span, 1, TimeRange(status.begin, status.end))
    position = None if status.following else _column_at_time(status, span, scene.now)
    _paint_event_markers(frame, scene, status, range(left, left + span), y, position)
    if position is not None:
        frame.text(
            left + position, y, SETS[scene.glyphs].alive, "frozen", bg="frozen.bg", bold=True
        )


def _column_at_time(status: TimelineStatus, width: int, time_us: int) -> int:
    within = min(max(time_us, status.begin), status.end)
    return (width - 1) * (within - status.begin) // max(1, status.end - status.begin)


def _visible_marks(scene: Scene, status: TimelineStatus) -> list[RecordedMark]:
    """Return the marks on the line. The faults of one command share a label, unless the user has
    jumped to one of them.
    """
    marks = [mark for mark in status.marks if status.begin <= mark.t <= status.end]
    for group in group_marks(mark for mark in scene.view.marks if mark.kind == "fault"):
        labels = {mark.label for mark in group}
        if len(labels) == 1 or status.label in labels or group[0].change:
            continue
        shared = mark_of_group(scene, group)
        for index, mark in enumerate(marks):
            if mark.label in labels and abs(mark.t - shared.at) <= _REPORT_DELAY_US:
                marks[index] = replace(mark, label=shared.label)
    return marks


def _paint_event_markers(
    frame: Frame,
    scene: Scene,
    status: TimelineStatus,
    columns: range,
    y: int,
    playhead_column: int | None,
) -> None:
    span = len(columns)

    def priority(mark: RecordedMark) -> tuple[bool, int, int]:
        return mark.label == status.label, timeline_mark_priority(mark.kind), mark.t

    visible = _visible_marks(scene, status)
    by_column = {
        _column_at_time(status, span, mark.t): mark for mark in sorted(visible, key=priority)
    }
    # A recorded mark doesn't say whether it is a planned change, but its original in the view does.
    planned = {mark.label for mark in scene.view.marks if mark.change}
    taken: set[int] = set()
    drawn: dict[int, str] = {}
    for column, mark in sorted(by_column.items(), key=lambda item: priority(item[1]), reverse=True):
        label = f" {mark.label} "
        reach = range(column - text_width(label), column + text_width(label) + 1)
        if column in taken or any(drawn.get(near) == label for near in reach):
            continue
        blocked, start = {*taken, playhead_column}, None
        if scene.omits.crowded_marks:  # The label takes the side on which it hides no other mark.
            start = _label_start(column, text_width(label), span, {*blocked, *by_column})
        if start is None:
            start = _label_start(column, text_width(label), span, blocked)
        if text_width(label) > _LABEL_MAX and mark.label != status.label:
            start = None
        if start is None and scene.omits.crowded_marks:
            continue
        drawn[column] = label
        glyph, role = event_symbol_and_colour(
            SETS[scene.glyphs], mark.kind, is_planned=mark.label in planned
        )
        frame.text(columns[column], y, glyph, role, bold=True)
        frame.add_hitbox(columns[column], y, 1, 1, TimeRange(mark.t, mark.t))
        taken.add(column)
        if start is not None:
            frame.text(columns[start], y, label, role, bold=True)
            frame.add_hitbox(columns[start], y, text_width(label), 1, TimeRange(mark.t, mark.t))
            taken.update(range(start, start + text_width(label)))


def _label_start(column: int, width: int, span: int, taken: set[int | None]) -> int | None:
    for start in (column + 1, column - width):
        if 0 <= start <= span - width and taken.isdisjoint(range(start, start + width)):
            return start
    return None
