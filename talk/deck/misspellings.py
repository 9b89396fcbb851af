"""Finds step marks and settings that have no effect, probably because they are misspelt.

They aren't lint warnings, because a deck that has passed `--lint` must keep its exit status.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from talk.deck.grammar.tokens import quote_for_error
from talk.deck.model import Deck, Slide
from talk.deck.notes import note_paragraphs, split_speech_and_key_presses

_BRACKETED: Final = re.compile(r"\[ *(\w+)\b[^][]*\](?!\()")
"""Pattern for text in brackets that isn't a link. The group is its first word."""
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
        for mark in _misspelt_marks(slide):
            yield (
                f"{slide.path}:{slide.line}: note: {quote_for_error(mark)} in this slide's notes "
                "marks no step; write [Space] or [Space: TEXT] after a space"
            )


def _misspelt_marks(slide: Slide) -> Iterator[str]:
    for paragraph in note_paragraphs(slide):
        speech = " ".join(split_speech_and_key_presses(paragraph)[::2])
        for match in _BRACKETED.finditer(speech):
            if get_close_matches(match[1].lower(), ["space"], cutoff=_SIMILARITY_MIN):
                yield match[0]
