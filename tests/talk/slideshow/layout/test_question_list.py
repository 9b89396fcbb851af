"""Tests of the question list that the `?` key opens during a talk."""

from __future__ import annotations

import pytest

from talk.deck.model import Slide
from talk.slideshow.layout.question_list import QuestionList, paint_question_list

TWELVE = tuple(Slide(n, f"Question number {n}?", question=n) for n in range(1, 13))


@pytest.mark.parametrize(("width", "height"), [(114, 29), (74, 17), (114, 6), (74, 6)])
def test_list_shows_all_questions_and_marks_the_selection(width: int, height: int) -> None:
    lines = paint_question_list(QuestionList(TWELVE, TWELVE[6]), width, height).lines()
    for slide in TWELVE:
        assert sum(f"{slide.question:>3}  {slide.title}" in line for line in lines) == 1
    assert [line.split("▸")[1].split()[0] for line in lines if "▸" in line] == ["7"]


def test_questions_that_do_not_fit_are_counted() -> None:
    text = " ".join(paint_question_list(QuestionList(TWELVE), 50, 5).lines())
    assert "Question number 4?" in text
    assert "Question number 5?" not in text
    assert "and 8 more" in text


def test_search_results_scroll_to_the_selection() -> None:
    results = QuestionList(TWELVE, TWELVE[8], is_numbered=False)
    assert "▸ Question number 9?" in paint_question_list(results, 74, 5).lines()[3]
