"""The list of audience questions that a deck answers."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.observe.view.text_width import text_width
from talk.deck.model import Deck
from talk.deck.titles import slide_title
from tui.draw.frame import Frame
from tui.draw.panel import fit

COLUMN_MIN: Final = 36
TEXT: Final = 6
"""Column at which a question's title starts, after the selection marker and a two-digit number."""


class AudienceQuestion(Struct, frozen=True):
    number: int
    title: str


def questions(deck: Deck) -> tuple[AudienceQuestion, ...]:
    """Return the audience questions that a deck answers, sorted by number. Each question has the
    title of the first slide that answers it.
    """
    titles = {
        slide.question: slide_title(slide) for slide in reversed(deck.slides) if slide.question
    }
    return tuple(AudienceQuestion(number, titles[number]) for number in sorted(titles))


def paint_question_list(
    questions: tuple[AudienceQuestion, ...],
    selected_number: int,
    width: int,
    height: int,
    *,
    cursor: str = "▸",
) -> Frame:
    """Draw the list of audience questions, and highlight the question with the number `selected_number`.

    The list is centred, and blank lines separate the questions if space allows. A long list uses
    several columns. If some questions still don't fit, the last row shows how many are omitted.
    """
    frame = Frame(width, height)
    pitch = 2 if 2 * len(questions) - 1 <= height else 1
    rows = max(1, (height + pitch - 1) // pitch)
    columns = max(1, min(-(-len(questions) // rows), width // COLUMN_MIN))
    rows = max(1, min(rows, -(-len(questions) // columns)))
    longest = max((text_width(question.title) for question in questions), default=0)
    column_width = min(width // columns, TEXT + longest + 2)
    left, top = (width - columns * column_width) // 2, (height - pitch * (rows - 1) - 1) // 2
    capacity = rows * columns
    omitted = len(questions) - capacity + 1 if len(questions) > capacity else 0
    for index, question in enumerate(questions[: len(questions) - omitted]):
        column, row = divmod(index, rows)
        x, y = left + column * column_width, top + row * pitch
        title = fit(question.title, column_width - TEXT - 2)
        if question.number == selected_number:
            text = f"{cursor}{question.number:>3}  {title}  "
            frame.text(x, y, text, "badge", bg="accent", bold=True)
        else:
            frame.text(x + 1, y, f"{question.number:>3}", "accent", bold=True)
            frame.text(x + TEXT, y, title, "title")
    if omitted:
        x = left + (columns - 1) * column_width + TEXT
        frame.text(x, top + pitch * (rows - 1), f"and {omitted} more", "muted")
    return frame
