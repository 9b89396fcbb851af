"""Tests of jumping to a slide by typing its number."""

from __future__ import annotations

from talk.deck.model import Deck, Slide
from talk.slideshow.number_input import SlideNumberInput

DECK = Deck("t", (Slide(1), Slide(2), Slide(3, question=4), Slide(4, question=4), Slide(5)))


def test_digits_name_a_slide() -> None:
    assert SlideNumberInput().with_digit("0").with_digit("2").slide_index_or_error(DECK) == 1
    assert SlideNumberInput().with_digit("5").slide_index_or_error(DECK) == 4


def test_range_names_the_end_of_the_main_talk() -> None:
    deck = Deck("t", (Slide(1), Slide(2), Slide(3, question=1)))
    assert "ends at 2" in str(SlideNumberInput().with_digit("9").slide_index_or_error(deck))


def test_unknown_number_reports_the_valid_range() -> None:
    assert (
        SlideNumberInput().with_digit("9").slide_index_or_error(DECK) == "enter a slide from 1 to 5"
    )


def test_too_many_digits_restart_the_entry() -> None:
    dial = SlideNumberInput()
    for digit in "123451":
        dial = dial.with_digit(digit)
    assert isinstance(dial.slide_index_or_error(DECK), str), "there is no slide 51"
    assert dial.text == "51"


def test_preview_shows_the_target_while_typing() -> None:
    titled = Deck("t", (Slide(1, "One"), Slide(2, "Why so?", question=12), Slide(3, question=2)))
    assert SlideNumberInput().describe_target(titled) == ""
    assert SlideNumberInput().with_digit("1").describe_target(titled) == "slide 1: One"
    assert SlideNumberInput().with_digit("3").describe_target(titled) == "slide 3"
    unknown = SlideNumberInput().with_digit("9").describe_target(titled)
    assert unknown == "enter a slide from 1 to 3 (talk ends at 1)"
