"""Measures text in terminal cells.

A wide character, such as 日 or an emoji, takes two cells, and a combining character takes none. In a
list of cells, a combining character shares the cell of the character before it, and the second cell of
a wide character is `SECOND_HALF`. Joining the cells therefore gives the text.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final
from unicodedata import category, east_asian_width

SECOND_HALF: Final = ""
MARKS_MAX: Final = 4
"""Maximum number of combining characters in one cell."""

is_narrow: Final = re.compile(
    "[ -~\u2500-\u25fc\u2800-\u28ff\xa0-\xac\xae-\u02ff\u2010-\u2027\u2030-\u205e"
    "\u2100-\u2319\u2654-\u265f\u2713-\u2718]*"
).fullmatch
"""A quick test for printable text with one cell per character. It covers Latin text and the
dashboard's symbols, and other text must be measured.
"""
_INVISIBLE: Final = re.compile("[\ufe00-\ufe0f\u2028\u2029]")
"""Variation selectors and line separators."""


@lru_cache(maxsize=4_096)
def char_width(char: str) -> int:
    """Return the number of cells that a character takes: 0, 1 or 2."""
    if (
        category(char) in ("Mn", "Me", "Cf") or "\u1160" <= char <= "\u11ff"
    ):  # Hangul vowels, finals
        return 0
    # Some Python versions report every unassigned code point as "F".
    kind = east_asian_width(char)
    return 2 if kind == "W" or (kind == "F" and category(char) != "Cn") else 1


def to_cells(text: str) -> list[str]:
    """Split text into terminal cells, one per column.

    Joiners, variation selectors and other invisible characters are dropped, because terminals
    disagree about their effect on the width.
    """
    cells: list[str] = []
    last = -1
    for char in _INVISIBLE.sub("", text):
        if width := char_width(char):
            last = len(cells)
            cells += (char, SECOND_HALF)[:width]
        elif cells and category(char) != "Cf" and len(cells[last]) <= MARKS_MAX:
            cells[last] += char
    return cells


def text_width(text: str) -> int:
    """Return the number of cells that text takes."""
    return len(text) if text.isascii() or is_narrow(text) else len(to_cells(text))


def clip(text: str, width: int) -> str:
    """Return the longest prefix of the text that fits in `width` cells."""
    if text.isascii() or is_narrow(text):
        return text[:width]
    cells = to_cells(text)
    splits_character = cells[width : width + 1] == [SECOND_HALF]
    return "".join(cells[: width - splits_character])


def pad_to_width(text: str, width: int) -> str:
    """Append spaces to text until it takes `width` cells."""
    return text + " " * (width - text_width(text))


def fitting_suffix(text: str, width: int) -> str:
    """Return the longest suffix of the text that fits in `width` cells."""
    cells = to_cells(text)
    start = max(0, len(cells) - width)
    return "".join(cells[start:])


def center(text: str, width: int) -> str:
    """Add spaces on both sides of text until it takes `width` cells."""
    return text.center(width + len(text) - text_width(text))


def erase_partial_wide_chars(cells: list[str]) -> list[str]:
    """Replace each cut-off wide character with a space, and return the cells. A wide character
    takes two terminal cells, and is cut off if one of them is missing.
    """
    whole = cells.copy()
    after_wide = False
    for x, cell in enumerate(cells):
        is_wide = bool(cell) and char_width(cell[0]) == 2
        if (is_wide and cells[x + 1 : x + 2] != [SECOND_HALF]) or not (cell or after_wide):
            whole[x] = " "
        after_wide = is_wide
    return whole


def one_char_per_cell(cells: list[str]) -> str:
    """Convert terminal cells to a string with exactly one character per cell. An index into the
    string is then a column number.
    """
    text = "".join(cells)
    if len(text) == len(cells) and is_narrow(text):
        return text
    return "".join(cell[:1] or " " for cell in cells)
