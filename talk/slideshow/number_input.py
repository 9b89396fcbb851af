"""The number of a slide that the speaker is typing."""

from __future__ import annotations

from msgspec import Struct

from talk.deck.model import Deck, describe_slide_range

DIGITS_MAX = 4


class SlideNumberInput(Struct, frozen=True):
    """A slide number that the presenter is typing.

    `12` and Enter selects slide 12. During typing, the stage previews the target's title.
    """

    text: str = ""

    @property
    def is_active(self) -> bool:
        return bool(self.text)

    def with_digit(self, digit: str) -> SlideNumberInput:
        """Return a copy with `digit` appended to the typed number. If the number already has
        `DIGITS_MAX` digits, `digit` starts a new number.
        """
        return SlideNumberInput(self.text + digit if len(self.text) < DIGITS_MAX else digit)

    @property
    def number(self) -> int:
        """The typed number, or 0 if no digit has been typed."""
        return int(self.text) if self.text else 0

    def describe_target(self, deck: Deck) -> str:
        """Describe the slide that the typed number refers to, or return an empty string if nothing
        has been typed.
        """
        if not self.is_active:
            return ""
        place = self.slide_index_or_error(deck)
        if isinstance(place, str):
            return place
        return f"slide {self.text}: {deck.slides[place].title}".rstrip(": ")

    def slide_index_or_error(self, deck: Deck) -> int | str:
        """Return the index of the target slide, or an error message if there is no such slide."""
        if 1 <= self.number <= len(deck.slides):
            return self.number - 1
        return f"enter a slide from {describe_slide_range(deck)}"
