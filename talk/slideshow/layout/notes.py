"""The notes of the current step, between the slide and its footer, for someone who reads alone."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from cluster.util.text_width import text_width
from talk.deck.notes import passage_after, passages, step_count
from talk.slideshow.layout.chrome import FOOT, LEFT, ROOMY
from talk.slideshow.layout.scene import SlideScene
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import fit
from tui.draw.wrapping import wrap

_ROWS_MIN: Final = 3
_LINE_WIDTH_MAX: Final = 114
_SENTENCE: Final = re.compile(r"""\S.*?(?:[.!?]["'”’)]*(?= [^a-z]| n\d)|[。！？]|$) ?""")
"""Pattern for one sentence. Only a node's name starts one in lower case, unlike the word after "e.g."."""
_NO_NOTES: Final = "The speaker's notes appear here. This step has none, so press Space."


def notes_height(stage: SlideScene, width: int, height: int) -> int:
    """Return the rows of the notes. All steps of a slide get the same number, so its picture stays still."""
    if stage.notes_page is None or stage.questions:
        return 0
    line_width = _line_width(width)
    longest = max(len(_wrap(each.paragraphs, line_width)) for each in passages(stage.slide))
    return max(_ROWS_MIN, min(longest, height - ROOMY - FOOT))


def notes_pages(stage: SlideScene, width: int, height: int) -> list[list[str]]:
    """Return the lines of each page of the step's notes. Only a sentence that is longer than a page
    continues on the next one.
    """
    rows, line_width = notes_height(stage, width, height), _line_width(width)
    page_texts: list[list[str]] = [[]]
    for paragraph in passage_after(stage.slide, stage.key_presses).paragraphs or (_NO_NOTES,):
        page_texts[-1].append("")
        for sentence in _SENTENCE.findall(paragraph):
            *earlier, current = page_texts[-1]
            longer = [*earlier, current + sentence]
            if len(_wrap(longer, line_width)) <= rows:
                page_texts[-1] = longer
            else:
                page_texts.append([sentence])
    pages: list[list[str]] = []
    for paragraphs in page_texts:
        lines = _wrap(paragraphs, line_width)
        pages += [lines[first : first + rows] for first in range(0, len(lines), rows)]
    return pages


def paint_notes(frame: Frame, stage: SlideScene, rows: int) -> StyledText:
    """Draw one page of the notes, and return their keys for the footer's rule."""
    width = _line_width(frame.width)
    pages = notes_pages(stage, frame.width, frame.height)
    page = (stage.notes_page or 0) % len(pages)
    left, rule_y = (frame.width - width) // 2, frame.height - FOOT
    for y in range(rule_y - rows, rule_y):
        frame.text(0, y, " " * frame.width, bg="bar.bg")
        frame.text(left - 2, y, "│", "accent", bg="bar.bg")
    for y, line in enumerate(pages[page], rule_y - rows):
        frame.text(left, y, line, "plain", bg="bar.bg")

    keys: StyledText = [(" e", "accent"), (" hide", "muted")]
    if page:
        keys = [(" ↑", "accent"), (" back  ", "muted"), *keys]
    action, must_wait = _next_action(stage), stage.is_busy
    if page + 1 < len(pages) and not stage.restarts_on_key:
        action, must_wait = f"page {page + 2} of {len(pages)}", False
    space = [("Running… then " if must_wait else "", "notice"), ("Space: ", "accent")]
    room = frame.width - 2 * LEFT - sum(text_width(text) for text, _ in (*space, *keys))
    action = fit(action, room - 1) + " "
    return [*space, (action, "title"), ("─" * (room - text_width(action)), "rule"), *keys]


def _wrap(paragraphs: Sequence[str], width: int) -> list[str]:
    """Wrap paragraphs, with a blank line between them."""
    return [line for text in paragraphs if text for line in ("", *wrap(text, width))][1:]


def _line_width(width: int) -> int:
    return max(1, min(_LINE_WIDTH_MAX, width - 2 * LEFT))


def _next_action(stage: SlideScene) -> str:
    if stage.space_action:
        return stage.space_action
    if stage.key_presses + 1 < step_count(stage.slide):
        return passage_after(stage.slide, stage.key_presses).next_action or "the next step"
    if stage.slide.question:
        return "continue"  # The last slide of an answer returns to the talk.
    is_last = stage.slide.number >= stage.total and not stage.next_title
    return "no further slide" if is_last else "the next slide"
