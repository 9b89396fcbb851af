"""Tests of finding a prepared answer by its number or by typing."""

from __future__ import annotations

import pytest

from talk.deck.model import Deck, Slide
from talk.slideshow.question_input import NO_MATCH, NO_QUESTIONS, QuestionInput
from tests.talk.slideshow.keyboard import open_deck

DECK = Deck(
    "t",
    (
        Slide(1, "A pause in the main talk"),
        Slide(2, "Split brain", keywords="netsplit, master"),
        Slide(3, "Why not a short timeout?", "A pause looks like a crash", question=12),
        Slide(4, "What does it cost?", question=12),
        Slide(5, "What if a node freezes?", question=2, keywords="pause, k8s"),
        Slide(6, "A paused master wakes up", appendix=True),
        Slide(7, "A skipped pause", appendix=True, skipped=True),
    ),
)
SOURCE = """\
One
===
Words.
<!-- end_slide -->
Two
===
<!--
talk:
  question: 1
-->
Words.
<!-- end_slide -->
Three
===
<!--
talk:
  appendix: true
  keywords: bad quorum, Ends
-->
Words.
"""


@pytest.mark.parametrize(
    ("text", "slides"),
    [
        ("", [5, 3]),
        ("12", [5, 3]),
        ("paus", [5, 6, 3]),
        ("PAUSES", [5, 3]),
        ("master pause", [6]),
        ("master", [2, 6]),
        ("cost", [4]),
        ("k8s", [5]),
        ("what about a netsplit?", [2]),
        ("what if the master", [2, 6]),
        ("why a pause", [5, 6, 3]),
        ("what if", [5]),
        ("zebra", []),
    ],
)
def test_search_lists_the_best_answer_first(text: str, slides: list[int]) -> None:
    assert [slide.number for slide in QuestionInput(text).listed_answers(DECK)] == slides


@pytest.mark.parametrize(
    ("text", "target"),
    [
        ("", 4),
        ("12", 2),
        ("12 ", 2),
        ("wakes", 5),
        ("9", "enter a question from 2 to 12"),
        ("zebra", NO_MATCH),
        ("zebra pause", NO_MATCH),
    ],
)
def test_enter_opens_the_selection_or_reports_why_not(text: str, target: int | str) -> None:
    assert QuestionInput(text).slide_index_or_error(DECK) == target


def test_deck_without_questions_says_so() -> None:
    deck = Deck("t", (Slide(1),))
    assert QuestionInput().with_adjacent_answer(1, deck).slide_index_or_error(deck) == NO_QUESTIONS


@pytest.mark.parametrize(
    ("text", "offset", "index"),
    [("", 1, 4), ("", -1, 2), ("12", 1, 4), ("paus", 1, 5), ("zebra k8s", 1, 4)],
)
def test_arrows_select_among_the_listed_answers(text: str, offset: int, index: int) -> None:
    moved = QuestionInput(text).with_adjacent_answer(offset, DECK)
    assert moved.slide_index_or_error(DECK) == index


def test_digit_replaces_a_selected_question() -> None:
    selected = QuestionInput("12").with_adjacent_answer(-1, DECK)
    assert selected.with_character("1").with_character("2").slide_index_or_error(DECK) == 2


@pytest.mark.slow
async def test_letters_and_spaces_only_type_while_the_list_is_open() -> None:
    async with open_deck(SOURCE) as stage:
        await stage.press("?", "backspace", *" bad quorum ENDx", "backspace")
        assert "Search: bad quorum END_" in stage.terminal_text
        assert "▸ Three" in stage.terminal_text
        assert stage.talk.director.place == 0
        await stage.press("enter")
        assert stage.talk.director.slide.title == "Three"


@pytest.mark.slow
async def test_search_without_a_match_stays_open_until_escape() -> None:
    async with open_deck(SOURCE) as stage:
        await stage.press("?", *"zebra", "enter")
        assert NO_MATCH in stage.terminal_text
        await stage.press("escape")
        assert stage.app.slide_scene().questions is None
        assert stage.talk.director.place == 0


def test_a_repeated_search_reads_no_slide_again(monkeypatch: pytest.MonkeyPatch) -> None:
    search = QuestionInput("why a pause")
    listed = search.listed_answers(DECK)
    monkeypatch.delattr("talk.deck.answers._position")
    assert search.listed_answers(DECK) == listed
