"""The timeline: labelled marks of what happened, and the position of the moment that is shown.

     demo  14:07:45 ──────────────────✕ n3 killed ──────● n3 back ─────  ● LIVE 14:22:07

If several marks fall on one column, the most important one is drawn. Labels are placed in order of
importance. A label can hide less important marks, but never another label or the position.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tui.draw.frame import Frame, TimeRange
from tui.glyphs import SETS, mark_shape
from tui.recording.rec_format import RecordedMark, TimelineStatus
from tui.scene import Scene, clock
from tui.screens.chrome.indicator import indicator, paint_indicator
from tui.screens.chrome.source_labels import SourceLabel, paint_labels
from tui.view.format import running_duration
from tui.view.text_width import text_width

_IMPORTANCE: Final = (
    "suspect", "back", "heal", "user", "key", "slide", "cue", "claim", "dead", "fault",
)  # fmt: skip
"""Kinds of marks, the least important first."""
SPAN_MIN: Final = 10
"""The fewest columns on which the line is drawn."""
LAST_US: Final = 120_000_000
"""The period that is shown if the scene has no timeline to rewind."""
_LABEL_MAX: Final = 32


def mark_weight(kind: str) -> int:
    """Return the priority of a kind of timeline marker, or -1 for an unknown kind."""
    return _IMPORTANCE.index(kind) if kind in _IMPORTANCE else -1


def paint_last_minutes(
    frame: Frame, scene: Scene, y: int, labels: Sequence[SourceLabel] = ()
) -> None:
    """Draw a timeline with the events of the last two minutes. This timeline is used when the
    display can't be rewound.
    """
    marks = tuple(RecordedMark(mark.at, mark.label, mark.kind) for mark in scene.view.marks)
    line = TimelineStatus(scene.now - LAST_US, scene.now, scene.live, following=True, marks=marks)
    paint_time_line(frame, scene, line, y, labels)


def paint_time_line(
    frame: Frame, scene: Scene, line: TimelineStatus, y: int, labels: Sequence[SourceLabel] = ()
) -> None:
    """Draw the source's labels, the timeline and the indicator on row `y`."""
    right = paint_indicator(frame, y, indicator(scene)) - 2
    if not line.following and frame.width >= 60:
        behind = f"{running_duration(line.end - scene.now)} {'ago' if line.live else 'left'}"
        frame.right(right + 1, y, behind, "warn")
        right -= max(len(behind), 10) + 1  # A constant width keeps the line still during playback.
    left = paint_labels(frame, 1, y, labels)
    start = clock(scene, line.begin, 0)
    span = right - left - len(start) - 1
    if span < SPAN_MIN:
        return
    left = frame.text(left, y, start, "faint") + 1
    frame.text(left, y, SETS[scene.glyphs].line * span, "border")
    frame.hit(left, y, span, 1, TimeRange(line.begin, line.end))
    position = None if line.following else _column(line, span, scene.now)
    _paint_marks(frame, scene, line, range(left, left + span), y, position)
    if position is not None:
        frame.text(
            left + position, y, SETS[scene.glyphs].alive, "frozen", bg="frozen.bg", bold=True
        )


def _column(line: TimelineStatus, span: int, at: int) -> int:
    within = min(max(at, line.begin), line.end)
    return (span - 1) * (within - line.begin) // max(1, line.end - line.begin)


def _paint_marks(
    frame: Frame, scene: Scene, line: TimelineStatus, columns: range, y: int, position: int | None
) -> None:
    span = len(columns)

    def priority(mark: RecordedMark) -> tuple[bool, int, int]:
        return mark.label == line.label, mark_weight(mark.kind), mark.t

    visible = (mark for mark in line.marks if line.begin <= mark.t <= line.end)
    by_column = {_column(line, span, mark.t): mark for mark in sorted(visible, key=priority)}
    taken: set[int] = set()
    for column, mark in sorted(by_column.items(), key=lambda item: priority(item[1]), reverse=True):
        if column in taken:
            continue
        glyph, role = mark_shape(SETS[scene.glyphs], mark.kind)
        frame.text(columns[column], y, glyph, role, bold=True)
        frame.hit(columns[column], y, 1, 1, TimeRange(mark.t, mark.t))
        taken.add(column)
        label = f" {mark.label} "
        if text_width(label) > _LABEL_MAX and mark.label != line.label:
            continue
        for start in (column + 1, column - text_width(label)):
            cells = range(start, start + text_width(label))
            if (
                start >= 0
                and cells.stop <= span
                and taken.isdisjoint(cells)
                and position not in cells
            ):
                frame.text(columns[start], y, label, role, bold=True)
                frame.hit(columns[start], y, text_width(label), 1, TimeRange(mark.t, mark.t))
                taken.update(cells)
                break
