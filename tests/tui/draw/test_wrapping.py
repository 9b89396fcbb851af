"""Tests of wrapping and truncating text to fit a given width."""

from __future__ import annotations

import pytest

from cluster.util.text_width import text_width
from tui.draw.wrapping import fit_sentence, wrap, wrap_words
from tui.explain.ring_state import shorten


@pytest.mark.parametrize("width", range(10, 40))
def test_a_number_stays_on_the_line_of_its_unit(width: int) -> None:
    text = "recovered after 38.9 s, with 190 B in 20 ms."
    lines = wrap(text, width)
    assert " ".join(lines) == text
    assert all(any(figure in line for line in lines) for figure in ("38.9 s", "190 B", "20 ms"))


def test_a_long_word_is_shortened_before_the_end_of_the_sentence() -> None:
    text = fit_sentence(f"Unknown node {'x' * 200}. Use n1.", 50)
    assert len(text) <= 50
    assert text.startswith("Unknown node xx")
    assert text.endswith("xx. Use n1.")


@pytest.mark.parametrize("width", [2, 7, 20])
def test_styled_text_without_spaces_is_wrapped_by_cells(width: int) -> None:
    text = "日本語の長い文章" * 4
    lines = wrap_words([[("a", "title")], [(" ", "")], [(text, "code"), ("!", "")]], width)
    assert max(text_width("".join(part for part, _ in line)) for line in lines) <= width
    assert "".join(part for line in lines for part, role in line if role == "code") == text


def test_shortened_key_fits_its_cells() -> None:
    assert text_width(shorten("日本語の長い文章" * 4, 20)) <= 20
