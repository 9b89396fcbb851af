"""The titles of slides, and the speaker on the title slide.

A slide can use a `#` heading, as in Marp, instead of an underlined title. The parser then leaves
`Slide.title` empty, because recordings and timings identify a slide by that field.
"""

from __future__ import annotations

from msgspec.structs import replace

from talk.deck.limits import replace_control_chars
from talk.deck.markdown import join_lines
from talk.deck.model import Block, Deck, Slide, StyledRun, line_text


def slide_title(slide: Slide) -> str:
    """Return a slide's title.

    If the slide has no title, return its first heading. If it has neither, return an empty string.
    """
    headings = (
        line_text(line) for block in slide.blocks if block.kind == "heading" for line in block.lines
    )
    return slide.title or next(headings, "")


def deck_title(deck: Deck) -> str:
    """Return a deck's title or, if it has none, the first title or heading of its slides."""
    return deck.title or next(filter(None, map(slide_title, deck.slides)), "A talk")


def with_heading_as_title(slide: Slide) -> Slide:
    """Return the slide with its leading heading converted to its title.

    The slide is returned unchanged if it already has a title or doesn't start with a heading.
    """
    if slide.title or not slide.blocks or slide.blocks[0].kind != "heading":
        return slide
    runs = join_lines(slide.blocks[0].lines)
    return replace(slide, title=line_text(runs), title_runs=runs, blocks=slide.blocks[1:])


def with_speaker(deck: Deck, *, speaker: str, event: str) -> Deck:
    """Add a speaker and an event to the first presented slide, as plain text. Either can be empty.

    They precede the authors on a generated title slide, and follow the text of any other slide.
    """
    index = deck.first_presented_index(0)
    first = deck.slides[index]
    runs: tuple[StyledRun, ...] = ((speaker, "strong"), (event, ""))
    added: list[Block] = []
    for text, style in runs:
        if plain := replace_control_chars(" ".join(text.split())):
            added.append(Block("text", (((plain, style),),), line=first.line))
    position = 0 if first.is_generated_title else sum(not block.footnote for block in first.blocks)
    blocks = (*first.blocks[:position], *added, *first.blocks[position:])
    slides = list(deck.slides)
    slides[index] = replace(first, blocks=blocks)
    return replace(deck, slides=tuple(slides))
