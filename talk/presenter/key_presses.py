"""Key presses in speaker notes, which the presenter view draws as chips.

A key press is written as `[Space]` or, with a reminder of its effect, as `[Space: kill n3]`. Decks
of earlier releases use a stage direction such as `(Space.)` instead.
"""

from __future__ import annotations

import re
from typing import Final

from tui.draw.frame import StyledText
from tui.screens.panels.wrapping import wrap_words
from tui.view.text_width import text_width

KEY_ROLE: Final = "key press"
"""The role of a key press in the lines that `wrap_note` returns."""
_KEY_PRESS: Final = re.compile(
    r"(?<!\S)(?:\[((?:Space|Enter|Esc|Tab|\w|\?)(?::[^][]*)?)\]|\((Space\b[^()]*)\))"
)


def split_speech_and_key_presses(paragraph: str) -> tuple[str, ...]:
    """Split a paragraph into alternating spoken text and key presses. In the result, the spoken
    text is at even indexes and the key presses are at odd indexes.
    """
    parts: list[str] = []
    position = 0
    for match in _KEY_PRESS.finditer(paragraph):
        parts += [paragraph[position : match.start()], match[1] or match[2].rstrip(".")]
        position = match.end()
    return (*parts, paragraph[position:])


def wrap_note(paragraph: str, width: int) -> list[StyledText]:
    """Wrap a paragraph of the speaker notes. An instruction to press a key is split across lines
    only if it is too wide for one line.
    """
    paragraph = re.sub(r"`([^`]+)`", r"\1", paragraph)
    words: list[tuple[str, str]] = []
    for index, part in enumerate(split_speech_and_key_presses(paragraph)):
        if index % 2 and text_width(part) + 2 <= width:
            words.append((f" {part} ", KEY_ROLE))
        else:
            role = KEY_ROLE if index % 2 else "title"
            words += [(word, role) for word in part.split()]
    spaced: list[list[tuple[str, str]]] = []
    for word in words:
        spaced += [[word], [(" ", "")]]
    return list(wrap_words(spaced, max(1, width)))
