"""The prepared answers of a deck, and the search among them.

A prepared answer is a question slide, an appendix slide, or a main slide that has keywords.
"""

from __future__ import annotations

import re
from typing import Final

from talk.deck.model import Deck, Slide, is_in_main_sequence
from talk.deck.titles import slide_title

STEM_MIN: Final = 4
"""Minimum length of a word that also matches its longer forms, as "pause" matches "pauses"."""
ENDING_MAX: Final = 3
"""Maximum number of letters by which such a form is longer."""
_FILLERS: Final = frozenset(
    ("a", "about", "can", "do", "does", "how", "i", "if", "is", "my", "the", "what", "why", "with")
)
"""The words of a spoken question that say nothing about its topic."""


def numbered_questions(deck: Deck) -> list[Slide]:
    """Return the first slide of each question, sorted by the question's number."""
    first_slides = {slide.question: slide for slide in reversed(deck.slides) if slide.question}
    return [first_slides[number] for number in sorted(first_slides)]


def search_answers(deck: Deck, text: str) -> list[Slide]:
    """Return the prepared answers that match a search, with the best one first.

    Each typed word narrows the result, starting with the word that the fewest answers contain. A word
    that would leave no answer is ignored, so a question needn't be typed in the slide's words.
    """
    answers = [slide for slide in deck.slides if _is_prepared_answer(slide)]
    matches_by_word: list[dict[int, tuple[int, int]]] = []
    words = split_words(text)
    for word in [word for word in words if word not in _FILLERS] or words:
        ranks = {slide.number: _rank(slide, word) for slide in answers}
        if matches := {number: rank for number, rank in ranks.items() if rank is not None}:
            matches_by_word.append(matches)
    if not matches_by_word:
        return []
    matches_by_word.sort(key=len)
    for matches in matches_by_word:
        answers = [slide for slide in answers if slide.number in matches] or answers

    def order(slide: Slide) -> tuple[int, int, bool]:
        ranks = [matches[slide.number] for matches in matches_by_word if slide.number in matches]
        return sum(field for field, _ in ranks), ranks[0][1], is_in_main_sequence(slide)

    return sorted(answers, key=order)


def split_words(text: str) -> list[str]:
    """Return the words of a text in lower case. An underscore separates two words."""
    return re.findall(r"[^\W_]+", text.casefold())


def _is_prepared_answer(slide: Slide) -> bool:
    return bool(slide.question or slide.appendix or slide.keywords) and not slide.skipped


def _rank(slide: Slide, typed: str) -> tuple[int, int] | None:
    """Return the first field of a slide that has a typed word, and the word's position in it."""
    for field, text in enumerate((slide.keywords, slide_title(slide), slide.subtitle)):
        for position, word in enumerate(split_words(text)):
            if word.startswith(typed) or _is_longer_form(typed, word):
                return field, position
    return None


def _is_longer_form(typed: str, word: str) -> bool:
    return len(word) >= STEM_MIN and typed.startswith(word) and len(typed) <= len(word) + ENDING_MAX
