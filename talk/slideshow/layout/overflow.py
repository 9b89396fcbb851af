"""Detection of slide content that doesn't fit the screen.

Each slide is painted with everything revealed, once for each of its diagrams and captions, and the
frame is searched for the slide's words. An experiment's claims are not checked, because their text
is known only after the experiment has run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import product
from typing import Final

from cluster.config import SECOND
from cluster.observe.view.model import ClusterView
from cluster.util.text_width import text_width, to_cells
from talk.deck.lint import LintWarning
from talk.deck.model import Block, Diagram, Say, Slide, diagrams_of, line_text
from talk.slideshow.claims import ClaimResult
from talk.slideshow.layout.code import CONTINUATION, HIGHLIGHT_MARK
from talk.slideshow.layout.results import claims_to_display
from talk.slideshow.layout.scene import SlideScene
from tui.draw.frame import Frame
from tui.scene import Scene

SIZES: Final = ((80, 24), (120, 36))
"""The terminal sizes, as (columns, rows), that every slide must fit. They are small because a
projector requires a large font size.
"""
QUOTES: Final = "“”"
WAITED_US: Final = 10 * SECOND
"""Elapsed time that the check assumes for pending claims, in microseconds. It produces the longest
typical status text.
"""
LONG_WORD: Final = 20
"""Width from which a word may have been broken across lines, in cells."""
OverflowPart = tuple[int, str, list[str]]
"""A part of a slide to check, as (line number in the deck, description, words)."""


def find_overflow(
    slide: Slide, sections: tuple[str, ...], paint: Callable[[SlideScene, int, int], Frame]
) -> Iterator[LintWarning]:
    """Yield a warning for any content of a slide that is cut off when `paint` draws the slide.
    `sections` has the names of the deck's sections.
    """
    seen: set[tuple[int, str]] = set()
    for width, height in SIZES:
        for live, caption in _diagram_caption_pairs(slide):
            stage = _fully_revealed_scene(slide, sections, live, caption)
            for line, problem in _overflow_messages_by_line(
                stage, caption, paint(stage, width, height)
            ):
                message = f"{problem} at {width}x{height}"
                if (line, message) not in seen:
                    seen.add((line, message))
                    yield LintWarning(line, message, "overflow", slide.path)


def _diagram_caption_pairs(slide: Slide) -> Iterator[tuple[Diagram | None, Say | None]]:
    """Return every combination of a slide's diagrams and captions, including combinations that never
    occur during the talk.
    """
    no_diagram = (None,) if slide.has_step_without_diagram else ()
    return product((*no_diagram, *diagrams_of(slide)), slide.cue_steps(Say) or (None,))


def _fully_revealed_scene(
    slide: Slide, sections: tuple[str, ...], diagram: Diagram | None, caption: Say | None
) -> SlideScene:
    return SlideScene(
        slide=slide,
        step=slide.steps,
        total=slide.number,
        scene=Scene(view=ClusterView(), now=WAITED_US),
        live=diagram,
        caption=caption.text if caption else "",
        results=tuple(
            ClaimResult(claim, text=claim.text, since=1, deadline=WAITED_US)
            for claim in slide.claims
            if not claim.pair
        ),
        parts=sections,
        block_letters=False,  # Block letters can't be searched.
    )


def _overflow_messages_by_line(
    stage: SlideScene, caption: Say | None, frame: Frame
) -> Iterator[tuple[int, str]]:
    text = "\n".join(frame.lines()).replace(HIGHLIGHT_MARK, " ").replace(CONTINUATION, " ")
    unbroken = "".join(text.split())
    parts = list(_texts_that_must_fit(stage, caption))
    expected = Counter(
        word
        for _, _, words in parts
        for word in words
        if text_width(word) < LONG_WORD or word not in unbroken
    )
    missing = expected - Counter(_split_words([text]))
    # A slide is cut from its end, so the last part that contains a missing word has lost it.
    for line, description, words in reversed(parts):
        if lost := [word for word in words if word in missing]:
            missing -= Counter(lost)
            yield line, f"{description} is cut, from “{lost[0]}” on,"
    if stage.live is not None and frame.too_small:
        yield stage.live.line, f"{stage.live.kind} has too few rows to show anything"


def _texts_that_must_fit(stage: SlideScene, caption: Say | None) -> Iterator[OverflowPart]:
    slide = stage.slide
    yield slide.line, "the title", _split_words([slide.title])
    yield slide.line, "the subtitle", _split_words([slide.subtitle])
    for block in stage.blocks if stage.live is None or stage.live.place != "whole" else ():
        kind = "item" if block.kind == "number" else block.kind
        yield block.line, f"this {kind}", _split_words(block_texts(block))
    for result in claims_to_display(stage):
        yield result.claim.line, "this claim", _split_words([result.text])
    if caption is not None:
        yield caption.line, "this caption", _split_words([caption.text])


def block_texts(block: Block) -> list[str]:
    """Return the plain text of a block's lines and table cells."""
    return [*map(line_text, block.lines), *(cell for row in block.rows for cell in row)]


def _split_words(texts: Iterable[str]) -> list[str]:
    """Return the words as a frame stores them, without joiners and variation selectors."""
    drawn = ("".join(to_cells(word)) for text in texts for word in text.split())
    return [word.strip(QUOTES) for word in drawn if word]
