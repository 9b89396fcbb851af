"""Draws a lesson's card, and divides text that doesn't fit into pages."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import chain
from typing import Final, NamedTuple

from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from talk.learn.card_text import (
    Paragraph,
    Section,
    card_sections,
    next_key_prompt,
    outcome_paragraphs,
)
from talk.learn.state import LessonState, StepOutcome
from tui.actions.model import OFFER_TARGET
from tui.draw.frame import Button, Frame, StyledText, intern_style, style_by_id
from tui.draw.panel import Box, first_fitting, fit, paint_badge, paint_panel
from tui.draw.wrapping import wrap, wrap_words

PageCount = int
ANSWER_TARGET: Final = "answer:"
"""Prefix of the click target of an answer, which ends with the answer's number."""
_WORD: Final = re.compile(r"\s+|\S+")
_BOLD: Final = ("title", "accent", "good", "warn")
_ROOMY_ROWS: Final = 12
"""Rows from which a card has a blank line above and below its text."""


class CardLine(NamedTuple):
    text: StyledText
    selected: bool = False
    answer: int = 0


def wrap_paragraph(paragraph: Paragraph, width: int) -> list[CardLine]:
    indent = text_width(paragraph.marker[0])
    words: list[StyledText] = []  # A word can have several styles, such as code before a comma.
    for text, role in paragraph.text:
        for part in _WORD.findall(text):
            if words and not part.isspace() and not words[-1][-1][0].isspace():
                words[-1].append((part, role))
            else:
                words.append([(part, role)])
    first, *rest = wrap_words(words, max(1, width - indent)) or [[]]
    lines: list[StyledText] = [[paragraph.marker, *first]]
    lines += [[(" " * indent, ""), *line] for line in rest]
    return [CardLine(line, paragraph.selected, paragraph.answer) for line in lines]


def paginate(sections: Sequence[Section], width: int, rows_per_page: int) -> list[list[CardLine]]:
    """Split the sections of text into pages.

    If a page has enough room, its sections are separated by blank lines.
    """
    rows_per_page = max(1, rows_per_page)
    pages: list[list[list[CardLine]]] = [[]]
    for section in sections:
        paragraphs = [wrap_paragraph(paragraph, width) for paragraph in section]
        lines = list(chain(*paragraphs))
        is_list = bool(section and section[0].marker[0])
        parts = paragraphs if is_list or len(lines) > rows_per_page else [lines]
        pages[-1].append([])
        for piece in (
            part[at : at + rows_per_page]
            for part in parts
            for at in range(0, len(part), rows_per_page)
        ):
            if sum(map(len, pages[-1])) + len(piece) > rows_per_page:
                pages.append([[]])
            pages[-1][-1] += piece
    return [_join_with_spacing([part for part in page if part], rows_per_page) for page in pages]


def _join_with_spacing(sections: list[list[CardLine]], max_rows: int) -> list[CardLine]:
    spare = max_rows - sum(map(len, sections))
    lines: list[CardLine] = []
    for index, section in enumerate(sections):
        if index and len(sections) - index <= spare:
            lines.append(CardLine([]))
        lines += section
    return lines


def full_card_height(state: LessonState, width: int) -> int:
    """Return the height that a lesson card of the given width needs to show all of its text."""
    return len(paginate(card_sections(state), width - 4, 1_000)[0]) + 6


def paint_card(
    frame: Frame,
    box: Box,
    state: LessonState,
    page: int,
    status_text: str,
    typed_text: str = "",
    selected_node: NodeId | None = None,
) -> PageCount:
    """Draw one page of the card, and return the number of pages."""
    card = Frame(box.width, box.height)
    lesson, total = state.lesson, len(state.lesson.steps)
    position = f"Step {state.shown + 1} of {total}"
    dots = "●" * (state.shown + 1) + "○" * (total - state.shown - 1)
    room = box.width - len(lesson.label) - text_width(state.step.title) - 12
    status = first_fitting([f"{dots} {position}", position], room) or f"{state.shown + 1}/{total}"
    inner = paint_popup_border(card, lesson.label, state.step.title, status if total > 1 else "")
    cap, instruction = next_key_prompt(state, status_text, typed_text, selected_node)
    prompt_rows = len(wrap(instruction, max(1, inner.width - len(cap) - 3))) or 1
    roomy = inner.height >= _ROOMY_ROWS
    sections = card_sections(state)
    area, prompt = inner.split_bottom(prompt_rows)
    pages = paginate(sections, area.width, area.height - roomy)
    if state.has_unsolved_challenge and state.latest_operation is not None:
        latest = outcome_paragraphs(StepOutcome(operations=(state.latest_operation,)))
        extended = paginate([*sections, latest], area.width, area.height - roomy)
        pages = extended if len(extended) == len(pages) else pages  # It never gets its own page.
    page = min(page, len(pages) - 1)
    top = area.y + (roomy and len(pages[page]) + 2 <= area.height)
    for y, line in enumerate(pages[page], start=top):
        _paint_line(card, area, y, line)
    if page < len(pages) - 1 and state.next_action != "wait":
        cap, instruction = "enter", f"Read on (page {page + 1} of {len(pages)})."
    _paint_prompt(card, prompt, cap, instruction)
    paste_popup(frame, card, box)
    for y, line in enumerate(pages[page], start=box.y + top):
        if line.answer and state.has_open_question:
            frame.add_hitbox(box.x + area.x, y, area.width, 1, f"{ANSWER_TARGET}{line.answer}")
    if cap:
        performs_step = state.next_action == "act" and not state.step.is_challenge
        is_last_page = page == len(pages) - 1
        target = f"{OFFER_TARGET}next" if performs_step and is_last_page else Button("run")
        frame.add_hitbox(box.x + prompt.x, box.y + prompt.y, prompt.width, prompt.height, target)
    return len(pages)


def paint_popup_border(popup: Frame, badge: str, title: str, status: str) -> Box:
    """Draw the border of a card or of the lesson list, and return the area for its content."""
    inner = paint_panel(popup, Box(0, 0, popup.width, popup.height), "", border="accent")
    popup.text_right(popup.width - 2, 0, status and f" {status} ", "accent")
    x = paint_badge(popup, 2, 0, badge, "accent")
    room = popup.width - x - text_width(status) - 6
    popup.text(x, 0, f" {fit(title, room)} ", "title", bold=True)
    return inner


def paste_popup(frame: Frame, popup: Frame, box: Box) -> None:
    """Copy the overlay panel `popup` into `frame` at the position of `box`.

    Cells that have no background colour are given the `popup.bg` colour.
    """
    used = {index: style_by_id(index) for row in popup.inks for index in set(row)}
    tinted = {i: intern_style(ink._replace(bg=ink.bg or "sheet.bg")) for i, ink in used.items()}
    popup.inks = [[tinted[index] for index in row] for row in popup.inks]
    frame.paste(popup, box.x, box.y)


def _paint_line(card: Frame, area: Box, y: int, line: CardLine) -> None:
    x = area.x
    for text, role in line.text:
        clipped = text[: max(0, area.right - x)]
        if line.selected:
            x = card.text(x, y, clipped, "badge", bg="accent", bold=True)
        else:
            x = card.text(x, y, clipped, role, bold=role in _BOLD)


def _paint_prompt(card: Frame, box: Box, key_label: str, instruction: str) -> None:
    x = paint_badge(card, box.x, box.y, key_label, "accent") + 1 if key_label else box.x
    for y, line in enumerate(wrap(instruction, max(1, box.right - x)), start=box.y):
        card.text(x, y, line, "title" if key_label else "notice")
