"""Tests of the slide picture of a phone, which shows the result of the last check for
lost writes.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.observer import WorkloadCounted
from talk.pictures.phone import CHOICES, GOT_IT, WORD, paint_quiz_player_phone
from tui.draw.big_font import render_large_text


@pytest.mark.parametrize(("width", "height"), [(114, 28), (74, 18)])
def test_phone_shows_the_number_of_audited_answers(width: int, height: int) -> None:
    load = WorkloadCounted(
        acknowledged=5_000, maybe=0, failed=0, unreadable=0, audited=1_000, interval_us=1,
        attempts=1, successes=1,
    )  # fmt: skip
    text = "\n".join(paint_quiz_player_phone(load, width, height).lines())
    assert "We read 1,000 answers back, and none is lost" in text
    assert GOT_IT in text
    assert all(
        row.rstrip() in text
        for row in render_large_text("Yes", 60, 2 * WORD) or ["nothing is drawn"]
    )
    before = "\n".join(paint_quiz_player_phone(None, width, height).lines())
    assert "answers" not in before
    lost = paint_quiz_player_phone(replace(load, unreadable=3), width, height)
    assert lost.words.split() == ["No"]


@pytest.mark.parametrize("height", range(6, 30))
def test_phone_uses_the_terminal_font_at_every_height(height: int) -> None:
    text = "\n".join(paint_quiz_player_phone(None, 74, height).lines())
    assert all(f" {label} " in text for label in (*CHOICES, GOT_IT))
    assert not set(text) & set("▀▄█")
