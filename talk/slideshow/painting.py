"""Renders the slide that the audience sees. This module does no I/O.

A slide has a title bar, a body with its text, diagram, caption and claims, and a footer. The
modules of `talk.slideshow.layout` draw these parts. Text and code use the terminal's font, so the
speaker enlarges that font for a projector. A reader can add the notes of the current step.
"""

from __future__ import annotations

from typing import Final

from cluster.util.text_width import text_width
from talk.deck.lint import LintWarning
from talk.deck.model import Deck, Slide
from talk.pictures.slide import paste_frame, too_small_placeholder
from talk.slideshow.claims import format_measurement, status_symbol
from talk.slideshow.layout.body import paint_body
from talk.slideshow.layout.chrome import FOOT, LEFT, ROOMY, paint_footer, paint_title
from talk.slideshow.layout.lines import plain_text
from talk.slideshow.layout.notes import notes_height, paint_notes
from talk.slideshow.layout.overflow import block_texts, find_overflow
from talk.slideshow.layout.question_list import paint_question_list
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.layout.text import lay_out_blocks, lay_out_columns
from talk.slideshow.layout.text_area import TextArea
from tui.draw.frame import Frame
from tui.draw.panel import Box

__all__ = ["SlideScene", "overflow_warnings", "paint_slide", "slide_as_text"]

COLUMNS_MIN: Final = 50
ROWS_MIN: Final = 12
"""Minimum terminal height in rows. In a smaller terminal, the text and the numbers would overlap."""
QUESTIONS: Final = "Questions"
SEARCH_HINT: Final = "Type to search all answers, or enter a number"


def paint_slide(stage: SlideScene, width: int, height: int) -> Frame:
    """Draw one frame of the talk."""
    frame = Frame(width, height)
    if stage.black:
        return frame
    if width < COLUMNS_MIN or height < ROWS_MIN:
        return too_small_placeholder(width, height)
    frame.words = _searchable_text(stage)
    notes_rows = notes_height(stage, width, height)
    keys = paint_notes(frame, stage, notes_rows) if notes_rows else None
    paint_footer(frame, stage, keys)
    body = _paint_title_above_body(frame, stage, height, notes_rows)
    if stage.questions:
        mark = ">" if stage.scene.glyphs == "ascii" else "▸"
        question_list = paint_question_list(stage.questions, body.width, body.height, cursor=mark)
        paste_frame(frame, question_list, body.x, body.y)
    else:
        paint_body(frame, stage, body)
    return frame


def lay_out_text_areas(stage: SlideScene, width: int, height: int) -> list[TextArea]:
    """Return the areas into which `paint_slide` puts the slide's text, without drawing a diagram."""
    if stage.questions or width < COLUMNS_MIN or height < ROWS_MIN:
        return []
    frame = Frame(width, 0)  # A frame without rows discards everything that is drawn on it.
    body = _paint_title_above_body(frame, stage, height, notes_height(stage, width, height))
    return paint_body(frame, stage, body)


def _paint_title_above_body(frame: Frame, stage: SlideScene, height: int, notes_rows: int) -> Box:
    """Draw the title bar, if the slide has one, and return the area of the body."""
    slide, top = stage.slide, 1
    if stage.questions:
        typed = stage.questions.typed
        search = f"Search: {typed}_" if typed else SEARCH_HINT
        top = paint_title(frame, stage, [(QUESTIONS, "")], [(search, "")])
    elif slide.title and not (slide.centred and stage.live is None):
        top = paint_title(frame, stage, slide.styled_title, slide.styled_subtitle)
    body = Box(0, top, frame.width, height - FOOT - notes_rows - top)
    return body.inset(LEFT, 1 if height >= ROOMY else 0)


def _searchable_text(stage: SlideScene) -> str:
    """Return the slide's title, revealed text and claims with their measurements as plain text."""
    blocks = [" ".join(block_texts(block)) for block in stage.blocks if block.step <= stage.step]
    claims = [f"{status_symbol(j)} {j.text}: {format_measurement(j)}" for j in stage.results]
    return "\n".join([stage.slide.title, *blocks, *claims])


def slide_as_text(slide: Slide, width: int) -> list[str]:
    """Return a slide's text and claims as plain lines, for a terminal that can't display the
    full-screen talk.
    """
    body_width = width - 2 * LEFT
    if any(block.column for block in slide.blocks):
        body = lay_out_columns(slide.blocks, slide.columns, slide.steps, body_width)
    else:
        body = lay_out_blocks(slide.blocks, slide.steps, body_width, centre=False)
    sections = (
        [slide.title, "━" * text_width(slide.title)] if slide.title else [],
        [slide.subtitle] if slide.subtitle else [],
        [plain_text(line) for line in body],
        [f"· {claim.text}" for claim in slide.claims if claim.text],
    )
    lines = [line for section in sections if section for line in (*section, "")]
    return [f"{' ' * LEFT}{line}".rstrip() for line in lines]


def overflow_warnings(deck: Deck) -> list[LintWarning]:
    """Return a warning for each part of a deck that doesn't fit the screen."""
    return [
        warning
        for slide in deck.slides
        for warning in find_overflow(slide, deck.parts, paint_slide)
    ]
