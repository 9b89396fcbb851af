"""Tests of the diagram that compares three concurrency models for a quiz game: actors, channels and
transactions.
"""

from __future__ import annotations

import pytest

from cluster.observe.view.model import ClusterView
from talk.deck.model import Diagram
from talk.pictures.animations import AnimationPlayer
from talk.pictures.appendix import (
    CODE_MIN,
    QUIZ_ANIMATION_US,
    handler_source_excerpts,
    paint_concurrency_models,
    simulate_quiz,
)
from talk.pictures.slide import DiagramData, render_diagram
from tests.tui.picture import assert_golden, assert_known_roles
from tui.scene import Scene

QUIZ = simulate_quiz(7)


@pytest.mark.parametrize(("width", "height"), [(116, 26), (74, 14), (56, 14)])
def test_midpoint_matches_the_golden_frame(width: int, height: int) -> None:
    frame = paint_concurrency_models(QUIZ, QUIZ_ANIMATION_US * 2 // 5, width, height)
    assert_golden(f"quiz-{width}x{height}", frame)


def test_each_code_excerpt_fits_its_column() -> None:
    assert len(handler_source_excerpts()) == len(QUIZ.variants)
    for lines in handler_source_excerpts():
        assert 5 <= len(lines) <= 11
        assert lines[0].startswith("def heart(")
        assert all(len(line) <= CODE_MIN and "self" not in line for line in lines)
    text = "\n".join(paint_concurrency_models(QUIZ, 0, 116, 26).lines())
    assert all(line in text for lines in handler_source_excerpts() for line in lines)


def test_all_three_implementations_end_with_the_right_score() -> None:
    end, later = (
        paint_concurrency_models(QUIZ, us, 74, 14).lines()
        for us in (QUIZ_ANIMATION_US, 9 * QUIZ_ANIMATION_US)
    )
    assert end == later
    text = "\n".join(end)
    assert text.count(f"{QUIZ.unguarded.submitted} of {QUIZ.unguarded.submitted}") == 3
    assert all(f"{way.title} ✓" in text for way in QUIZ.variants)
    assert (
        f"✕ unsynchronized: {QUIZ.unguarded.lost_points} of {QUIZ.unguarded.submitted} points lost"
        in text
    )


def test_points_only_grow() -> None:
    for way in QUIZ.variants:
        totals = [moment.board.total for moment in way.moments]
        assert totals == sorted(totals)


@pytest.mark.parametrize("glyphs", ["braille", "ascii"])
def test_picture_renders_at_any_size(glyphs: str) -> None:
    for width, height in ((1, 1), (12, 40), (40, 6), (74, 9), (114, 16), (200, 60)):
        for shown_us in (-1, 0, 1, QUIZ_ANIMATION_US // 2, 10**9):
            frame = paint_concurrency_models(QUIZ, shown_us, width, height, glyphs=glyphs)  # type: ignore[arg-type]
            assert (len(frame.chars), len(frame.chars[0])) == (height, width)
            assert_known_roles(frame)
            if glyphs == "ascii":
                assert all(line.isascii() for line in frame.lines())


def test_stage_animates_the_quiz_picture() -> None:
    live, scene = Diagram("quiz"), Scene(view=ClusterView(), now=0)
    screening = AnimationPlayer(7)
    seen: list[str] = []
    for second in range(3):
        shown_us = screening.update_position_us(live, 100.0 + second, frozen=False)
        playing = DiagramData(playback_us=shown_us, seed=7)
        seen.append("\n".join(render_diagram(live, scene, playing, 90, 20).lines()))
    assert len(set(seen)) == 3
    assert "one room" in seen[0]
