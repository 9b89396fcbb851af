"""A bitmap font of capital letters and digits, five pixels high, drawn with block characters.

The font is only for a deck's title and for single large figures, because longer text is easier to
read in the terminal's own font.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final
from unicodedata import normalize

HEIGHT: Final = 5
"""Height of a capital letter, in pixels."""
_CAPITAL_BITMAPS: Final = """
A .#. #.# ### #.# #.#
B ##. #.# ##. #.# ##.
C .## #.. #.. #.. .##
D ##. #.# #.# #.# ##.
E ### #.. ##. #.. ###
F ### #.. ##. #.. #..
G .## #.. #.# #.# .##
H #.# #.# ### #.# #.#
I # # # # #
J ..# ..# ..# #.# .#.
K #.# #.# ##. #.# #.#
L #.. #.. #.. #.. ###
M #...# ##.## #.#.# #...# #...#
N #..# ##.# #.## #..# #..#
O .#. #.# #.# #.# .#.
P ##. #.# ##. #.. #..
Q .#. #.# #.# ##. .##
R ##. #.# ##. #.# #.#
S .## #.. .#. ..# ##.
T ### .#. .#. .#. .#.
U #.# #.# #.# #.# ###
V #.# #.# #.# #.# .#.
W #...# #...# #.#.# ##.## #...#
X #.# #.# .#. #.# #.#
Y #.# #.# .#. .#. .#.
Z ### ..# .#. #.. ###
Ä #.# .#. #.# ### #.#
Ö #.# .#. #.# #.# .#.
Ü #.# ... #.# #.# ###
É ..# ##. ##. #.. ###
Ñ .##. #..# ##.# #.## #..#
0 .##. #..# #..# #..# .##.
1 .# ## .# .# .#
2 ##. ..# .#. #.. ###
3 ##. ..# .#. ..# ##.
4 #.# #.# ### ..# ..#
5 ### #.. ##. ..# ##.
6 .## #.. ### #.# ###
7 ### ..# .#. .#. .#.
8 ### #.# ### #.# ###
9 ### #.# ### ..# ##.
& .#.. #.#. .#.. #.## .##.
- ... ... ### ... ...
. . . . . #
, .. .. .. .# #.
: . # . # .
! # # # . #
? ##. ..# .#. ... .#.
' # # . . .
/ ..# ..# .#. #.. #..
+ ... .#. ### .#. ...
% ##..# ##.#. ..#.. .#.## #..##
"""
_LETTERS: Final = {line[0]: line[2:].split() for line in _CAPITAL_BITMAPS.split("\n") if line}
_SPACE: Final = 2
"""Width of a space in pixels, in addition to the one-pixel gap after each character."""


def render_large_text(text: str, width: int, height: int) -> list[str] | None:
    """Render text as large capital letters made of block characters.

    Return None if the text doesn't fit in `width` columns and `height` rows. The letters use full
    blocks if they then take at most half of the rows. Otherwise, they use half blocks.
    """
    words = tuple(normalize("NFC", text).upper().replace("’", "'").split())
    if not words or any(char not in _LETTERS for word in words for char in word):
        return None
    for columns, rows, max_rows, draw in (
        (2, HEIGHT, height // 2, _render_full_blocks),
        (1, (HEIGHT + 1) // 2, height, _render_half_blocks),
    ):
        lines = _wrap_balanced(words, width // columns)
        if lines is not None and len(lines) * (rows + 1) - 1 <= max_rows:
            return [row for line in lines for row in ("", *draw(_text_bitmap(line)))][1:]
    return None


@lru_cache(maxsize=32)  # Each repaint of a slide needs the layout again.
def _wrap_balanced(words: tuple[str, ...], width_px: int) -> tuple[str, ...] | None:
    """Wrap words into the fewest lines, with balanced lengths. Return None if a single word is too
    wide.
    """
    widest = max(map(_pixel_width, words))
    if widest > width_px:
        return None
    count = len(_wrap_greedy(words, width_px))
    layouts = (_wrap_greedy(words, narrower) for narrower in range(widest, width_px + 1))
    return next(tuple(lines) for lines in layouts if len(lines) <= count)


def _wrap_greedy(words: tuple[str, ...], width_px: int) -> list[str]:
    lines = [words[0]]
    for word in words[1:]:
        longer = f"{lines[-1]} {word}"
        if _pixel_width(longer) <= width_px:
            lines[-1] = longer
        else:
            lines.append(word)
    return lines


def _letter_bitmap(char: str) -> list[str]:
    return _LETTERS.get(char) or ["." * _SPACE] * HEIGHT


def _pixel_width(text: str) -> int:
    gaps = len(text) - 1
    return sum(len(_letter_bitmap(char)[0]) for char in text) + gaps


def _text_bitmap(line: str) -> list[str]:
    """Return the bitmap of a line as five equally long rows of `#` and spaces."""
    rows = [""] * HEIGHT
    for char in line:
        shape = _letter_bitmap(char)
        rows = [row + piece + "." for row, piece in zip(rows, shape, strict=True)]
    return [row[:-1].replace(".", " ") for row in rows]


def _render_full_blocks(pixels: list[str]) -> list[str]:
    """Render a bitmap with two cells per pixel, which makes the pixels roughly square."""
    return ["".join("██" if dot == "#" else "  " for dot in row) for row in pixels]


def _render_half_blocks(pixels: list[str]) -> list[str]:
    """Convert a bitmap to block characters. Each terminal cell displays two pixels, one above the
    other.
    """
    padded = [*pixels, " " * len(pixels[0])]
    return [
        "".join(
            {"##": "█", "# ": "▀", " #": "▄", "  ": " "}[over + under]
            for over, under in zip(padded[y], padded[y + 1], strict=True)
        )
        for y in range(0, HEIGHT, 2)
    ]
