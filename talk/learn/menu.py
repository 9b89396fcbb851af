"""The list of lessons, which the tutorial and the demo both show."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.view.screen_names import TAB_DIGITS
from cluster.util.text_width import text_width
from talk.learn.card import paint_popup_border, paste_popup
from talk.learn.lesson import Lesson
from talk.learn.progress import CompletedLessons
from talk.learn.screen import FooterKey, dim_frame, paint_lesson_footer
from tui.action_names import Action
from tui.actions.commands import PressKey
from tui.actions.model import LessonCommand, Offer
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit, paint_badge
from tui.draw.wrapping import wrap
from tui.keymap import PROGRAM
from tui.scene import Scene
from tui.sheets.sheet import centered_box

INTRODUCTION: Final = (
    "In each lesson you predict what will happen, break a cluster, and see if you were right."
)
FINISHED: Final = (
    f"You have finished. To experiment on your own, run `{PROGRAM} sim` and press d for step mode."
)
LESSON_TARGET: Final = "lesson/"
"""Prefix of the click target of a lesson, which is followed by the lesson's index."""
_WIDTH: Final = 102
DIGITS: Final[dict[str, int]] = {tab: int(digit) or 10 for tab, digit in TAB_DIGITS.items()}
"""The digit of each tab's key, which selects a lesson in the list or answers a question."""


class LessonMenu:
    """The lessons, the user's progress, and the highlighted lesson."""

    def __init__(self, lessons: Sequence[Lesson], completed: CompletedLessons) -> None:
        self.lessons, self.completed = lessons, completed
        self.highlighted = 0
        self._typed = 0
        """The number that the latest run of digits selected, or 0 after any other input."""
        self.highlight_next_unfinished()

    @property
    def lesson(self) -> Lesson:
        """The highlighted lesson."""
        return self.lessons[self.highlighted]

    def highlight_next_unfinished(self, start: int = 0) -> None:
        """Highlight the first unfinished lesson, searching from the index `start`."""
        indexes = [*range(start, len(self.lessons)), *range(start)]
        unfinished = (i for i in indexes if self.lessons[i].progress_id not in self.completed.names)
        self.highlighted, self._typed = next(unfinished, start % len(self.lessons)), 0

    def offers(self) -> list[Offer]:
        offers = []
        for index, lesson in enumerate(self.lessons):
            label = f"{lesson.number}. {lesson.title}"
            if lesson.progress_id in self.completed.names:
                label += " (completed)"
            command, chosen = LessonCommand("open", index + 1), index == self.highlighted
            offers.append(
                Offer(f"lesson {lesson.number}", label, "lessons", command, chosen=chosen)
            )
        close = Offer("close lessons", "Explore on your own", "lessons", PressKey("back"), "esc")
        return [*offers, close]

    def handle_action(self, action: Action) -> None:
        typed, self._typed = self._typed, 0
        if action in ("next_node", "previous_node"):
            step = 1 if action == "next_node" else -1
            self.highlighted = (self.highlighted + step) % len(self.lessons)
        elif (digit := DIGITS.get(action)) is not None:
            longer = 10 * typed + digit % 10
            number = longer if 0 < longer <= len(self.lessons) else digit
            if number <= len(self.lessons):
                numbers = [lesson.number for lesson in self.lessons]
                self.highlighted, self._typed = numbers.index(number), number

    def try_handle_click(self, target: object) -> bool:
        if not isinstance(target, str) or not target.startswith(LESSON_TARGET):
            return False
        self.highlighted, self._typed = int(target.removeprefix(LESSON_TARGET)), 0
        return True

    def paint_over_demo(self, frame: Frame, scene: Scene) -> Frame:
        prompt = f"Start {self.lesson.label.lower()}, which replaces this cluster"
        return self.paint(dim_frame(frame), scene, prompt, "close")

    def paint(self, frame: Frame, scene: Scene, prompt: str, escape_label: str) -> Frame:
        """Draw the list and its footer on a frame, and return the frame."""
        area = Box(0, 0, frame.width, frame.height - 1)
        paint_menu(frame, area, self, prompt)
        keys: tuple[FooterKey, ...] = (
            ("↑↓", "choose", None),
            ("enter", "start", "run"),
            ("esc", escape_label, "back"),
            ("q", "quit", "quit"),
        )
        paint_lesson_footer(frame, scene, keys)
        return frame


def paint_menu(frame: Frame, area: Box, menu: LessonMenu, prompt: str) -> None:
    lessons, selected, completed = menu.lessons, menu.highlighted, menu.completed.names
    box = centered_box(area, _WIDTH, 2 * len(lessons) + 9)
    sheet = Frame(box.width, box.height)
    title = "The road to a masterless system" if box.width >= 48 else "masterless"
    duration = "about 5 minutes each" if box.width >= 68 else ""
    inner = paint_popup_border(sheet, "Lessons", title, duration)
    has_finished = all(lesson.progress_id in completed for lesson in lessons)
    text = FINISHED if has_finished else INTRODUCTION
    introduction = wrap(text, max(1, inner.width)) if inner.height >= 14 else []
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
    if terms_x + terms_width > inner.right:  # Show only the terms of the highlighted lesson.
        terms_x = inner.right
        sheet.text(inner.x, inner.bottom - 2, fit(lessons[selected].terms, inner.width), "muted")
    sheet.text(inner.x, y, "topic" if has_parts else "", "faint")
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
        frame.add_hitbox(box.x, box.y + top, box.width, 1, f"{LESSON_TARGET}{index}")
    x = paint_badge(sheet, inner.x, inner.bottom - 1, "enter", "accent")
    sheet.text(x + 1, inner.bottom - 1, fit(prompt, inner.right - x - 1), "title")
    paste_popup(frame, sheet, box)


def _paint_row(
    popup: Frame, line: Box, topics_x: int, lesson: Lesson, selected: bool, completed: bool
) -> None:
    bg = "done.bg" if selected else ""
    popup.text(line.x, line.y, ("▸" if selected else "").ljust(line.width), "title", bg=bg)
    popup.text(line.x + 2, line.y, "✓" if completed else "", "good", bg=bg)
    popup.text(line.x + 3, line.y, f"{lesson.number:>2}", "accent", bg=bg, bold=True)
    title = fit(lesson.title, line.width - 6)
    popup.text(line.x + 6, line.y, title, "title", bg=bg, bold=selected)
    if topics_x + text_width(lesson.terms) <= line.right:
        popup.text(topics_x, line.y, lesson.terms, "title" if selected else "muted", bg=bg)
