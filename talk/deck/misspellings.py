"""Finds step marks and settings that have no effect, probably because they are misspelt.

They aren't lint warnings, because a deck that has passed `--lint` must keep its exit status.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from cluster.util.grammar import counted
from talk.deck.grammar.tokens import quote_for_error
from talk.deck.model import Deck, Slide
from talk.deck.notes import note_paragraphs, split_speech_and_key_presses, step_count

_BRACKETED: Final = re.compile(r"\[ *(\w+)\b(?:[^][]*\](?!\()|(?![^][]*\]))")
"""Pattern for brackets that aren't a link, or that aren't closed. The group is their first word."""
_SIMILARITY_MIN: Final = 0.8


def find_misspellings(deck: Deck) -> Iterator[str]:
    """Yield one line of output for each probable mistake."""
    names = {cue.alias for slide in deck.slides for cue in slide.cues}
    if deck.node_choice and deck.node_choice not in names:
        yield (
            f"{deck.path}: note: no cue is named {quote_for_error(deck.node_choice)}, so node_choice "
            "lets no digit choose a node; name a cue with `on key as NAME`"
        )
    for slide in deck.slides:
        misspelt = list(_misspelt_marks(slide))
        marks, needed = _count_marks(slide), step_count(slide) - 1
        if marks not in (0, needed) and not misspelt:
            yield (
                f"{slide.path}:{slide.line}: note: this slide's notes have "
                f"{counted(marks, '[Space] mark')} instead of {needed}, so they don't follow its "
                "steps; mark every key press except the one that leaves the slide"
            )
        for mark in misspelt:
            yield (
                f"{slide.path}:{slide.line}: note: {quote_for_error(mark)} in this slide's notes "
                "marks no step; write [Space] or [Space: TEXT] after a space"
            )


def _count_marks(slide: Slide) -> int:
    parts = map(split_speech_and_key_presses, note_paragraphs(slide))
    return sum(key.startswith("Space") for each in parts for key in each[1::2])


def _misspelt_marks(slide: Slide) -> Iterator[str]:
    for paragraph in note_paragraphs(slide):
        speech = " ".join(split_speech_and_key_presses(paragraph)[::2])
        for match in _BRACKETED.finditer(speech):
            if get_close_matches(match[1].lower(), ["space"], cutoff=_SIMILARITY_MIN):
                yield match[0]
