"""Tests of jumping to a slide or a question by typing its number."""

from __future__ import annotations

from talk.deck.model import Deck, Slide
from talk.stage.number_input import SlideNumberInput

DECK = Deck("t", (Slide(1), Slide(2), Slide(3, question=4), Slide(4, question=4), Slide(5)))


def test_digits_name_a_slide() -> None:
    assert SlideNumberInput().with_digit("0").with_digit("2").slide_index_or_error(DECK) == 1
    assert SlideNumberInput().with_digit("5").slide_index_or_error(DECK) == 4


def test_a_question_goes_to_the_first_slide_that_answers_it() -> None:
    assert SlideNumberInput().for_question_number().with_digit("4").slide_index_or_error(DECK) == 2
    assert SlideNumberInput().for_question_number().slide_index_or_error(DECK) == 2


def test_range_names_the_end_of_the_main_talk() -> None:
    deck = Deck("t", (Slide(1), Slide(2), Slide(3, question=1)))
    assert "ends at 2" in str(SlideNumberInput().with_digit("9").slide_index_or_error(deck))


def test_unknown_number_reports_the_valid_range() -> None:
    assert (
        SlideNumberInput().with_digit("9").slide_index_or_error(DECK) == "enter a slide from 1 to 5"
    )
    assert (
        SlideNumberInput().for_question_number().with_digit("9").slide_index_or_error(DECK)
        == "enter a question from 4 to 4"
    )
    assert (
        SlideNumberInput()
        .for_question_number()
        .with_digit("1")
        .slide_index_or_error(Deck("t", (Slide(1),)))
        == "this deck has no question slides"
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
    assert (
        SlideNumberInput().for_question_number().describe_target(titled)
        == "enter a question, 2 to 12…"
    )
    assert (
        SlideNumberInput().for_question_number().with_digit("1").describe_target(titled)
        == "enter a question from 2 to 12"
    )
    assert (
        SlideNumberInput()
        .for_question_number()
        .with_digit("1")
        .with_digit("2")
        .describe_target(titled)
        == "question 12: Why so?"
    )
    assert SlideNumberInput().with_digit("1").describe_target(titled) == "slide 1: One"
    assert SlideNumberInput().with_digit("3").describe_target(titled) == "slide 3"
    unknown = SlideNumberInput().with_digit("9").describe_target(titled)
    assert unknown == "enter a slide from 1 to 3 (talk ends at 1)"
    assert (
        SlideNumberInput().for_question_number().describe_target(Deck("t", (Slide(1),)))
        == "this deck has no question slides"
    )


def test_arrows_select_questions_but_not_slides() -> None:
    deck = Deck("t", (Slide(1), Slide(2, question=3), Slide(3, question=7), Slide(4, question=9)))
    asked = SlideNumberInput().for_question_number()
    assert [
        asked.with_adjacent_question(1, deck).number,
        asked.with_adjacent_question(-1, deck).number,
    ] == [3, 9]
    assert asked.with_digit("7").with_adjacent_question(1, deck).number == 9
    assert asked.with_digit("9").with_adjacent_question(1, deck).number == 3
    assert SlideNumberInput().with_digit("2").with_adjacent_question(1, deck) == SlideNumberInput(
        "2"
    )
    assert asked.with_adjacent_question(1, Deck("t", (Slide(1),))) == asked


def test_digit_replaces_a_selected_question() -> None:
    deck = Deck("t", (Slide(1, question=1), Slide(2, question=2), Slide(3, question=12)))
    first = SlideNumberInput().for_question_number().with_adjacent_question(1, deck)
    for selected in (first, first.with_adjacent_question(1, deck)):
        assert selected.with_digit("2").number == 2
        assert selected.with_digit("1").with_digit("2").number == 12
