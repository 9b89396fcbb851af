"""The prepared answers of a deck, and the search among them.

A prepared answer is a question slide, an appendix slide, or a main slide that has keywords.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final, NamedTuple

from talk.deck.model import Deck, Slide, is_in_main_sequence
from talk.deck.titles import slide_title

STEM_MIN: Final = 4
"""Minimum length of a word that also matches its longer forms, as "pause" matches "pauses"."""
ENDING_MAX: Final = 3
"""Maximum number of letters by which such a form is longer."""
_FILLERS: Final = frozenset({
    "a", "about", "an", "and", "are", "at", "be", "can", "could", "do", "does", "for", "get", "gets",
    "handle", "happen", "happens", "how", "i", "if", "in", "is", "it", "my", "not", "of", "on", "or",
    "our", "s", "should", "that", "the", "there", "this", "to", "use", "we", "what", "when", "why",
    "will", "with", "would", "you", "your",
})  # fmt: skip
"""The words of a spoken question that say nothing about its topic."""


def numbered_questions(deck: Deck) -> list[Slide]:
    """Return the first slide of each question, sorted by the question's number."""
    first_slides = {slide.question: slide for slide in reversed(deck.slides) if slide.question}
    return [first_slides[number] for number in sorted(first_slides)]


def search_answers(deck: Deck, text: str) -> list[Slide]:
    """Return the prepared answers that have the most words of a search, with the best one first."""
    matches = [(_match(slide, text), slide) for slide in deck.slides if _is_prepared_answer(slide)]
    fewest_missing = min((match.missing_words for match, _ in matches), default=0)
    if fewest_missing == len(_topic_words(text)):
        return []
    matches.sort(key=lambda pair: pair[0])
    return [slide for match, slide in matches if match.missing_words == fewest_missing]


def has_every_word(slide: Slide, text: str) -> bool:
    """Return whether a slide answers a search. With only some of its words, it is merely related."""
    return _match(slide, text).missing_words == 0


class _Match(NamedTuple):
    """How far a slide is from a search. The lower value is the better answer."""

    missing_words: int
    lacks_exact_keyword: bool
    is_scattered: bool
    """Whether the words aren't together in one keyword, in the title or in the subtitle."""
    field_sum: int
    position_sum: int
    is_main_slide: bool


class _SearchedFields(NamedTuple):
    """The texts of a slide that a search reads, with the most important one first."""

    keywords: str
    title: str
    subtitle: str


def _match(slide: Slide, text: str) -> _Match:
    fields = _SearchedFields(slide.keywords, slide_title(slide), slide.subtitle)
    return _match_fields(fields, text, is_main_slide=is_in_main_sequence(slide))


@lru_cache(maxsize=1_024)
def _match_fields(fields: _SearchedFields, text: str, *, is_main_slide: bool) -> _Match:
    """Compare a slide with a search. The result is cached, because each frame repeats the search."""
    words, keywords = _topic_words(text), fields.keywords.split(",")
    ranks = [rank for word in words if (rank := _rank(fields, word)) is not None]
    phrases = (*keywords, fields.title, fields.subtitle)
    return _Match(
        missing_words=len(words) - len(ranks),
        lacks_exact_keyword=words not in map(_topic_words, keywords),
        is_scattered=not any(_has_words(phrase, words) for phrase in phrases),
        field_sum=sum(field for field, _ in ranks),
        position_sum=sum(position for _, position in ranks),
        is_main_slide=is_main_slide,
    )


def _topic_words(text: str) -> list[str]:
    words = split_words(text)
    return [word for word in words if word not in _FILLERS] or words


def _has_words(phrase: str, typed_words: list[str]) -> bool:
    return all(_position(phrase, typed) is not None for typed in typed_words)


def split_words(text: str) -> list[str]:
    """Return the words of a text in lower case. An underscore separates two words."""
    return re.findall(r"[^\W_]+", text.casefold())


def _is_prepared_answer(slide: Slide) -> bool:
    return bool(slide.question or slide.appendix or slide.keywords) and not slide.skipped


def _rank(fields: _SearchedFields, typed: str) -> tuple[int, int] | None:
    """Return the first field of a slide that has a typed word, and the word's position in it."""
    for field, text in enumerate(fields):
        if (position := _position(text, typed)) is not None:
            return field, position
    return None


def _position(text: str, typed: str) -> int | None:
    for position, word in enumerate(split_words(text)):
        if word.startswith(typed) or _is_longer_form(typed, word):
            return position
    return None


def _is_longer_form(typed: str, word: str) -> bool:
    return len(word) >= STEM_MIN and typed.startswith(word) and len(typed) <= len(word) + ENDING_MAX
