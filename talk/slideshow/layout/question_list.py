"""The list of a deck's prepared answers."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.util.text_width import text_width
from talk.deck.model import Slide
from talk.deck.titles import slide_title
from tui.draw.frame import Frame
from tui.draw.panel import fit

COLUMN_MIN: Final = 36
TEXT: Final = 6
"""Column at which a question's title starts, after the selection marker and a two-digit number."""


class QuestionList(Struct, frozen=True):
    answers: tuple[Slide, ...]
    selected: Slide | None = None
    typed: str = ""
    """The search or the number that the speaker has typed."""
    is_numbered: bool = True
    """Whether the questions have their numbers, which select nothing during a search."""
    advice: tuple[str, ...] = ()
    """The lines above the list."""


def paint_question_list(
    questions: QuestionList, width: int, height: int, *, cursor: str = "▸"
) -> Frame:
    """Draw the titles of the answers, and highlight the selected one.

    Blank lines separate the titles if space allows. The numbered list is centred, and uses several
    columns if it is long. If some titles don't fit, the last row shows how many are omitted.
    """
    frame, answers = Frame(width, height), questions.answers
    for y, line in enumerate(questions.advice):
        frame.text(0, y, fit(line, width), "accent")
    height -= len(questions.advice)
    pitch = 2 if 2 * len(answers) - 1 <= height else 1
    rows = max(1, (height + pitch - 1) // pitch)
    columns, column_width, left, top = 1, width, 0, len(questions.advice)
    if questions.is_numbered:
        columns = max(1, min(-(-len(answers) // rows), width // COLUMN_MIN))
        rows = max(1, min(rows, -(-len(answers) // columns)))
        longest = max((text_width(slide_title(slide)) for slide in answers), default=0)
        column_width = min(width // columns, TEXT + longest + 2)
        left, top = (width - columns * column_width) // 2, (height - pitch * (rows - 1) - 1) // 2
    shown = _visible_answers(questions, rows * columns)
    for index, slide in enumerate(shown):
        column, row = divmod(index, rows)
        x, y = left + column * column_width, top + row * pitch
        number = f"{slide.question:>3} " if questions.is_numbered else ""
        title = fit(slide_title(slide), column_width - len(number) - 4)
        if slide == questions.selected:
            frame.text(x, y, f"{cursor}{number} {title}  ", "badge", bg="accent", bold=True)
        else:
            frame.text(x + 1, y, number, "accent", bold=True)
            frame.text(x + len(number) + 2, y, title, "title")
    if omitted := len(answers) - len(shown):
        x = left + (columns - 1) * column_width + TEXT
        frame.text(x, top + pitch * (rows - 1), f"and {omitted} more", "muted")
    return frame


def _visible_answers(questions: QuestionList, capacity: int) -> tuple[Slide, ...]:
    """Return the answers that fit above the count of the others, including the selected one."""
    answers = questions.answers
    if len(answers) <= capacity:
        return answers
    count = capacity - 1
    end = count if questions.selected is None else max(count, answers.index(questions.selected) + 1)
    return answers[end - count : end]
