"""Tests of the large block-letter font, and of the fallback to ordinary text."""

from __future__ import annotations

import pytest

from tui.draw.big_font import render_large_text

TITLE = "The Road to a Masterless Multi-node Distributed System"


@pytest.mark.parametrize(("width", "height"), [(114, 27), (74, 16), (46, 60)])
def test_title_stays_within_its_area(width: int, height: int) -> None:
    rows = render_large_text(TITLE, width, height)
    assert rows is not None
    assert len(rows) <= height
    assert max(map(len, rows)) <= width


def test_letters_have_the_expected_shapes() -> None:
    assert render_large_text("Hi", 12, 4) == ["█ █ █", "█▀█ █", "▀ ▀ ▀"]


def test_letters_are_scaled_up_if_they_fit() -> None:
    rows = render_large_text("Hi", 12, 10)
    assert rows is not None
    assert rows[0] == "██  ██  ██"
    assert rows[2] == "██████  ██"


def test_wrapped_lines_are_balanced() -> None:
    rows = render_large_text("one two six ten", 34, 9)
    assert rows is not None
    assert rows.count("") == 1
    assert abs(len(rows[0]) - len(rows[-1])) < 6


def test_oversized_or_unsupported_text_returns_none() -> None:
    assert render_large_text(TITLE, 30, 60) is None
    assert render_large_text(TITLE, 114, 4) is None
    assert render_large_text("μ-services", 114, 30) is None
    assert render_large_text("", 114, 30) is None


def test_composed_and_combining_accents_render_alike() -> None:
    assert (
        render_large_text("Über Größe", 60, 6)
        == render_large_text("U\u0308ber Gro\u0308ße", 60, 6)
        is not None
    )
