"""Draws the list of lessons."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from talk.learn.card import paint_popup_border, paste_popup
from talk.learn.lesson import Lesson
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit, paint_badge
from tui.screens.panels.wrapping import wrap
from tui.screens.sheets.sheet import centered_box
from tui.view.text_width import text_width

INTRODUCTION: Final = (
    "In each lesson you predict what will happen, break a real cluster, and see if you were right."
)
LESSON_TARGET: Final = "lesson/"
"""Prefix of the click target of a lesson, which is followed by the lesson's index."""
_WIDTH: Final = 102


def paint_menu(
    frame: Frame,
    area: Box,
    lessons: Sequence[Lesson],
    selected: int,
    completed: Collection[str],
    prompt: str,
) -> None:
    box = centered_box(area, _WIDTH, 2 * len(lessons) + 9)
    sheet = Frame(box.width, box.height)
    inner = paint_popup_border(
        sheet, "Lessons", "The road to a masterless system", "about 5 minutes each"
    )
    introduction = wrap(INTRODUCTION, max(1, inner.width)) if inner.height >= 14 else []
    y = inner.y + (inner.height >= 2 * len(lessons) + 7)
    for line in introduction:
        sheet.text(inner.x, y, line)
        y += 1
    y += bool(introduction)
    title_width = max(text_width(lesson.title) for lesson in lessons) + 8
    part_width = max(text_width(lesson.part) for lesson in lessons) + 1
    terms_width = max(text_width(lesson.terms) for lesson in lessons)
    has_parts = 1 < part_width <= inner.width - title_width - terms_width
    title_x = inner.x + (part_width if has_parts else 0)
    terms_x = title_x + title_width
    sheet.text(inner.x, y, "part of the talk" if has_parts else "", "faint")
    sheet.text(title_x + 6, y, "lesson", "faint")
    sheet.text(terms_x, y, "you will learn" if terms_x + 14 <= inner.right else "", "faint")
    rows = max(1, inner.bottom - y - 3)
    pitch = 2 if rows >= 2 * len(lessons) - 1 else 1
    first = max(0, selected - rows + 1)
    for row, index in enumerate(range(first, min(len(lessons), first + rows))):
        lesson, top = lessons[index], y + 1 + row * pitch
        if has_parts and (not row or lessons[index - 1].part != lesson.part):
            sheet.text(inner.x, top, lesson.part, "muted")
        line = Box(title_x, top, inner.right - title_x, 1)
        is_complete = lesson.progress_id in completed
        _paint_row(sheet, line, terms_x, lesson, index == selected, is_complete)
        frame.hit(box.x, box.y + top, box.width, 1, f"{LESSON_TARGET}{index}")
    x = paint_badge(sheet, inner.x, inner.bottom - 1, "enter", "accent")
    sheet.text(x + 1, inner.bottom - 1, fit(prompt, inner.right - x - 1), "title")
    paste_popup(frame, sheet, box)


def _paint_row(
    sheet: Frame, line: Box, terms_x: int, lesson: Lesson, selected: bool, completed: bool
) -> None:
    bg = "done.bg" if selected else ""
    sheet.text(line.x, line.y, ("▸" if selected else "").ljust(line.width), "title", bg=bg)
    sheet.text(line.x + 2, line.y, "✓" if completed else "", "good", bg=bg)
    sheet.text(line.x + 3, line.y, f"{lesson.number:>2}", "accent", bg=bg, bold=True)
    title = fit(lesson.title, line.width - 6)
    sheet.text(line.x + 6, line.y, title, "title", bg=bg, bold=selected)
    if terms_x + text_width(lesson.terms) <= line.right:
        sheet.text(terms_x, line.y, lesson.terms, "title" if selected else "muted", bg=bg)
