"""Tests of parsing and wrapping key press reminders, such as `[Space]`, in speaker notes."""

from __future__ import annotations

import pytest

from cluster.util.text_width import text_width
from talk.presenter.key_presses import KEY_ROLE, split_speech_and_key_presses, wrap_note


@pytest.mark.parametrize(
    ("paragraph", "presses"),
    [
        ("Watch. [Space] Gone. [3] [Space: kill n3]", ("Space", "3", "Space: kill n3")),
        ("Read rooms[0] and [the docs] (slowly).", ()),
    ],
)
def test_only_key_presses_are_marked(paragraph: str, presses: tuple[str, ...]) -> None:
    assert split_speech_and_key_presses(paragraph)[1::2] == presses


@pytest.mark.parametrize("width", [16, 21, 40])
def test_wrapped_note_fits_and_keeps_a_key_press_whole(width: int) -> None:
    lines = wrap_note("Now look at this. [Space: kill n3] " + "分散" * 20, width)
    assert max(text_width("".join(text for text, _ in line)) for line in lines) <= width
    presses = [text for line in lines for text, role in line if role == KEY_ROLE]
    assert presses == [" Space: kill n3 "]
