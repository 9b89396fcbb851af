"""Wraps speaker notes for the terminal presenter view, which draws their key presses as chips."""

from __future__ import annotations

import re
from collections.abc import Container
from typing import Final

from cluster.util.text_width import text_width
from talk.deck.notes import split_speech_and_key_presses
from tui.draw.frame import StyledText
from tui.draw.wrapping import wrap_words

KEY_ROLE: Final = "key press"
"""The role of a key press in the lines that `wrap_note` returns."""


def wrap_note(paragraph: str, width: int, dimmed: Container[int] = ()) -> list[StyledText]:
    """Wrap a paragraph of the speaker notes. An instruction to press a key is split across lines
    only if it is too wide for one line. `dimmed` has the indexes of the parts of other steps.
    """
    words: list[tuple[str, str]] = []
    for index, part in enumerate(split_speech_and_key_presses(paragraph)):
        part = re.sub(r"`([^`]+)`", r"\1", part)
        if index in dimmed:
            words += [(word, "faint") for word in (f"[{part}]" if index % 2 else part).split()]
        elif index % 2 and text_width(part) + 2 <= width:
            words.append((f" {part} ", KEY_ROLE))
        else:
            role = KEY_ROLE if index % 2 else "title"
            words += [(word, role) for word in part.split()]
    spaced: list[list[tuple[str, str]]] = []
    for word in words:
        spaced += [[word], [(" ", "")]]
    return list(wrap_words(spaced, max(1, width)))
