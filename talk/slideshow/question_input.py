"""The speaker's search and selection in the list of prepared answers."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from talk.deck.answers import has_every_word, numbered_questions, search_answers, split_words
from talk.deck.model import Deck, Slide, is_in_main_sequence

TEXT_MAX: Final = 60
NO_QUESTIONS: Final = "this deck has no question slides"
NO_MATCH: Final = "no prepared answer matches; Esc closes the list"


class QuestionInput(Struct, frozen=True):
    """The state of the open list. A number selects that question, and any other text is a search."""

    text: str = ""
    selected_number: int = 0
    """Number of the slide that was selected with an arrow, or 0."""
    is_offered: bool = False
    """Whether Space has opened the list. Until the speaker types, Space also opens the selection."""

    def with_character(self, character: str) -> QuestionInput:
        return QuestionInput((self.text + character).lstrip()[:TEXT_MAX])

    def without_last_character(self) -> QuestionInput:
        return QuestionInput(self.text[:-1])

    def with_adjacent_answer(self, offset: int, deck: Deck) -> QuestionInput:
        """Return a copy that selects the next answer for an offset of 1, or the previous for -1."""
        answers, selected = self.listed_answers(deck), self.selected_answer(deck)
        if not answers:
            return self
        place = 0 if offset > 0 else -1
        if selected is not None:
            place = (answers.index(selected) + offset) % len(answers)
        text = self.text if self.is_search else ""
        return replace(self, text=text, selected_number=answers[place].number)

    def listed_answers(self, deck: Deck) -> list[Slide]:
        return search_answers(deck, self.text) if self.is_search else numbered_questions(deck)

    def selected_answer(self, deck: Deck) -> Slide | None:
        answers = self.listed_answers(deck)
        if self.selected_number:
            return next((slide for slide in answers if slide.number == self.selected_number), None)
        if self.is_search:
            return next((slide for slide in answers[:1] if has_every_word(slide, self.text)), None)
        return next((slide for slide in answers if slide.question == self._question_number), None)

    def slide_index_or_error(self, deck: Deck) -> int | str:
        """Return the index of the slide that Enter opens, or an error message if there is none."""
        answers, selected = self.listed_answers(deck), self.selected_answer(deck)
        if selected is not None:
            return selected.number - 1
        if self.is_search:
            return NO_MATCH
        if not answers:
            return NO_QUESTIONS
        if self._question_number is not None:
            return f"enter a question from {answers[0].question} to {answers[-1].question}"
        return answers[0].number - 1

    def advice(self, deck: Deck) -> tuple[str, ...]:
        """Return the lines above the list, if no prepared answer has every word of the search."""
        answers = self.listed_answers(deck)
        if not self.is_search or (answers and has_every_word(answers[0], self.text)):
            return ()
        lines = ["No prepared answer matches. Ctrl-U clears the search."]
        main_slides = list(filter(is_in_main_sequence, deck.slides))
        if main_slides and main_slides[-1].cues:
            number = main_slides[-1].number
            lines.append(f"To improvise in the dashboard, press Esc, {number}, Enter and D.")
        if answers:
            lines += ["", "These slides have only some of the words. Select one with the arrows."]
        return tuple(lines)

    @property
    def _question_number(self) -> int | None:
        words = split_words(self.text)
        return int(words[0]) if len(words) == 1 and words[0].isdecimal() else None

    @property
    def is_search(self) -> bool:
        return bool(split_words(self.text)) and self._question_number is None


def offer_next_question(deck: Deck, answered: int) -> QuestionInput:
    """Return a list that selects the question after the one with the number `answered`."""
    return QuestionInput(str(answered), is_offered=True).with_adjacent_answer(1, deck)
