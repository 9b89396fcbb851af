"""Comparison of two versions of a deck, which lets a talk keep its position after an edit."""

from __future__ import annotations

from difflib import SequenceMatcher

from msgspec import Struct

from talk.deck.model import Deck, Slide, line_text


def matching_slide_index(old: Deck, slide_index: int, new: Deck) -> int:
    """Return the index in the deck `new` of the slide at index `slide_index` in the deck `old`.

    Slides are matched by title. If the slide was renamed or deleted, return the index of the slide
    that is now in its position.
    """
    slide_index = max(0, slide_index)
    before, after = ([*map(_title_or_first_line, deck.slides)] for deck in (old, new))
    if before.count(before[slide_index]) == after.count(before[slide_index]) == 1:
        return after.index(before[slide_index])
    changes = SequenceMatcher(None, before, after, autojunk=False).get_opcodes()
    _, start, _, new_start, new_end = next(change for change in changes if slide_index < change[2])
    return min(new_start + slide_index - start, max(new_start, new_end - 1), len(after) - 1)


def has_same_demo(old: Slide, new: Slide) -> bool:
    """Return whether two slides have the same diagrams, cues, claims and cluster requirement."""
    first, second = (
        _without_line_numbers((slide.diagrams, slide.cues, slide.claims, slide.need))
        for slide in (old, new)
    )
    return first == second


def _title_or_first_line(slide: Slide) -> str:
    """Return a slide's title or, if it has none, its first line of text."""
    lines = (line_text(line) for block in slide.blocks for line in block.lines)
    return slide.title or next(lines, "")


def _without_line_numbers(value: object) -> object:
    """Return a comparable copy of a value without its source line numbers."""
    if isinstance(value, Struct):
        names = (name for name in value.__struct_fields__ if name != "line")
        return (type(value), [_without_line_numbers(getattr(value, name)) for name in names])
    return [*map(_without_line_numbers, value)] if isinstance(value, tuple) else value
