"""Tests of the question list that the `?` key opens during a talk."""

from __future__ import annotations

import pytest

from talk.deck.model import Deck, Slide
from talk.stage.layout.question_list import AudienceQuestion, paint_question_list, questions

TWELVE = tuple(AudienceQuestion(number, f"Question number {number}?") for number in range(1, 13))


def test_each_question_is_listed_once_with_its_first_slide_title() -> None:
    slides = (Slide(1, "No question"), Slide(2, "Why?", question=2), Slide(3, "more", question=2))
    asked = questions(Deck("t", (*slides, Slide(4, "How?", question=1))))
    assert asked == (AudienceQuestion(1, "How?"), AudienceQuestion(2, "Why?"))


@pytest.mark.parametrize(("width", "height"), [(114, 29), (74, 17), (114, 6), (74, 6)])
def test_list_shows_all_questions_and_marks_the_selection(width: int, height: int) -> None:
    lines = paint_question_list(TWELVE, 7, width, height).lines()
    for question in TWELVE:
        assert sum(f"{question.number:>3}  {question.title}" in line for line in lines) == 1
    assert [line.split("▸")[1].split()[0] for line in lines if "▸" in line] == ["7"]


def test_questions_that_do_not_fit_are_counted() -> None:
    text = " ".join(paint_question_list(TWELVE, 0, 50, 5).lines())
    assert "Question number 4?" in text
    assert "Question number 5?" not in text
    assert "and 8 more" in text
