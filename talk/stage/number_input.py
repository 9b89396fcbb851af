"""The number of a slide or a question that the speaker is typing."""

from __future__ import annotations

from msgspec import Struct

from talk.deck.model import Deck, describe_slide_range

DIGITS_MAX = 4


class SlideNumberInput(Struct, frozen=True):
    """A slide or question number that the presenter is typing.

    `12` and Enter selects slide 12, and `?`, `3` and Enter selects question 3. During typing, the
    stage previews the target's title.
    """

    text: str = ""
    question: bool = False
    is_selected: bool = False
    """Whether the number was selected in the list instead of typed."""

    @property
    def is_active(self) -> bool:
        return bool(self.text) or self.question

    def with_digit(self, digit: str) -> SlideNumberInput:
        """Return a copy with `digit` appended to the typed number. If the number already has
        `DIGITS_MAX` digits, or was selected, `digit` starts a new number.
        """
        text = self.text + digit if len(self.text) < DIGITS_MAX and not self.is_selected else digit
        return SlideNumberInput(text, self.question)

    def for_question_number(self) -> SlideNumberInput:
        """Return an empty entry for a question number."""
        return SlideNumberInput("", question=True)

    def with_adjacent_question(self, offset: int, deck: Deck) -> SlideNumberInput:
        """Return a copy that selects an adjacent audience question.

        `offset` is 1 for the next question and -1 for the previous one. If the presenter is typing a
        slide number instead, nothing changes.
        """
        numbers = sorted({slide.question for slide in deck.slides} - {0})
        if not self.question or not numbers:
            return self
        place = 0 if offset > 0 else -1
        if self.number in numbers:
            place = (numbers.index(self.number) + offset) % len(numbers)
        return SlideNumberInput(str(numbers[place]), question=True, is_selected=True)

    @property
    def number(self) -> int:
        """The typed number, or 0 if no digit has been typed."""
        return int(self.text) if self.text else 0

    def describe_target(self, deck: Deck) -> str:
        """Describe the slide or question that the typed number refers to, or return an empty string
        if nothing has been typed.
        """
        if not self.is_active:
            return ""
        known = {slide.question for slide in deck.slides} - {0}
        if self.question and not self.text and known:
            return f"enter a question, {min(known)} to {max(known)}…"
        place = self.slide_index_or_error(deck)
        if isinstance(place, str):
            return place
        slide = deck.slides[place]
        return f"{'question' if self.question else 'slide'} {self.text}: {slide.title}".rstrip(": ")

    def slide_index_or_error(self, deck: Deck) -> int | str:
        """Return the index of the target slide, or an error message if there is no such slide."""
        number = self.number
        if not self.question:
            if 1 <= number <= len(deck.slides):
                return number - 1
            return f"enter a slide from {describe_slide_range(deck)}"
        questions_by_slide = [slide.question for slide in deck.slides]
        known = sorted(set(questions_by_slide) - {0})
        if not known:
            return "this deck has no question slides"
        if number and number not in known:
            return f"enter a question from {known[0]} to {known[-1]}"
        return questions_by_slide.index(number or known[0])
