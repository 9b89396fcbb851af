"""Line wrapping and shortening for prose on the screens."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from itertools import accumulate, groupby
from typing import Final, Generic, TypeVar

from cluster.util.text_width import is_narrow, text_width, to_cells
from tui.draw.panel import fit

T = TypeVar("T")
_UNIT_SPACE: Final = re.compile(r"(?<=\d) (?=(?:ms|s|min|h|[kMG]?B|%)(?![\w-]))")
_NO_BREAK_SPACE: Final = "\N{NO-BREAK SPACE}"
_COMMAND: Final = re.compile(r"`[^`]*`\S*")
_FILLER: Final = "\0"
_SENTENCE_END: Final = re.compile(r"[.;] ")
_CLAUSE_END: Final = re.compile(r", (?!\S+(?:,| and| or) )|: | \(")
"""A colon, a parenthesis, or a comma that isn't inside a list of names."""
_CLAUSE_MIN: Final = 18
"""Columns from which the first clauses of a sentence can stand alone."""
_WORD_MIN: Final = 21
"""Columns below which a word isn't shortened."""


def wrap(
    text: str,
    width: int,
    *,
    max_lines: int | None = None,
    placeholder: str = "…",
    break_on_hyphens: bool = True,
) -> list[str]:
    """Wrap the text like `textwrap.wrap`, but keep each number on the same line as its unit."""
    return list(_wrap(text, width, max_lines, placeholder, break_on_hyphens))


def wrap_step(text: str, width: int) -> list[str]:
    """Wrap a piece of advice. A command in backticks stays on one line if it fits, so that it can be
    copied without a panel's border.
    """

    def join_words(command: re.Match[str]) -> str:
        return command[0].replace(" ", _NO_BREAK_SPACE) if len(command[0]) <= width else command[0]

    return wrap(_COMMAND.sub(join_words, text), width, break_on_hyphens=False)


@lru_cache(maxsize=128)
def _wrap(
    text: str, width: int, max_lines: int | None, placeholder: str, break_on_hyphens: bool
) -> tuple[str, ...]:
    """Wrap the text. The result is cached, because a layout measures a text before it is painted,
    and most texts stay for many frames.
    """
    if not is_narrow(text) and text_width(text) != len(text):
        return tuple(_wrap_wide_characters(text, width, max_lines, placeholder))
    lines = textwrap.wrap(
        _UNIT_SPACE.sub(_NO_BREAK_SPACE, text),
        width,
        max_lines=max_lines,
        placeholder=placeholder,
        break_on_hyphens=break_on_hyphens,
    )
    return tuple(line.replace(_NO_BREAK_SPACE, " ") for line in lines)


def _wrap_wide_characters(
    text: str, width: int, max_lines: int | None, placeholder: str
) -> list[str]:
    """Wrap text that has wide or combining characters."""
    # textwrap counts characters, so it gets one filler for each cell that is not a single narrow character.
    cells = to_cells(re.sub(r"[\0\t-\r]", " ", text))
    plain = [len(cell) == 1 and is_narrow(cell) for cell in cells]
    hidden = (cell for cell, is_plain in zip(cells, plain, strict=True) if not is_plain)
    masked = "".join(c if is_plain else _FILLER for c, is_plain in zip(cells, plain, strict=True))
    # One column is kept free for a wide character whose second half falls on the next line.
    lines = wrap(masked, max(1, width - 1), max_lines=max_lines, placeholder=placeholder)
    return [re.sub(_FILLER, lambda _: next(hidden), line) for line in lines]


def wrap_words(words: Iterable[Sequence[tuple[str, T]]], width: int) -> list[list[tuple[str, T]]]:
    """Wrap styled text to `width` cells.

    Each word is a sequence of (text, style) spans. The spaces between words are words too, and they
    are dropped at a line break. A word that is wider than `width` is broken, as is text in a script
    without spaces.
    """
    lines: list[list[tuple[str, T]]] = []
    line: list[tuple[str, T]] = []
    gap: list[tuple[str, T]] = []
    used = 0
    for word in words:
        if all(text.isspace() for text, _ in word):
            gap += word
            continue
        if line and used + spans_width(gap) + spans_width(word) > width:
            lines.append(line)
            line, gap, used = [], [], 0
        line += [*gap, *word]
        used += spans_width(gap) + spans_width(word)
        gap = []
        if used > width:
            rest = SpanCursor(line)
            while rest.width > width:
                lines.append(rest.take(width))
            used = rest.width
            line = rest.take(used)
    if line:
        lines.append(line)
    return lines


def spans_width(spans: Sequence[tuple[str, T]]) -> int:
    return sum(text_width(text) for text, _ in spans)


class SpanCursor(Generic[T]):
    """Cuts styled text into rows. It measures each character once and never copies the rest, so a
    long text takes linear time.
    """

    def __init__(self, spans: Sequence[tuple[str, T]]) -> None:
        self._text = "".join(text for text, _ in spans)
        self._styles = [style for text, style in spans for _ in text]
        self._columns = [0, *accumulate(map(text_width, self._text))]
        """The column at which each character starts, followed by the total width."""
        self._position = 0

    @property
    def width(self) -> int:
        """The number of cells that the remaining text takes."""
        return self._columns[-1] - self._columns[self._position]

    def peek(self, width: int) -> str:
        """Return the longest start of the remaining text that fits in `width` cells. It has at least
        one character if any remains, so that repeated cutting ends.
        """
        last_column = self._columns[self._position] + width
        end = self._position + 1
        while end < len(self._text) and self._columns[end + 1] <= last_column:
            end += 1
        return self._text[self._position : end]

    def take(self, width: int) -> list[tuple[str, T]]:
        """Remove the text that `peek` returns, and return it with its styles."""
        start = self._position
        self._position += len(self.peek(width))
        runs = groupby(range(start, self._position), self._styles.__getitem__)
        return [("".join(self._text[index] for index in run), style) for style, run in runs]


def wrap_items(items: list[T], width_of: Callable[[T], int], width: int, gap: int) -> list[list[T]]:
    """Distribute items in order over rows of `width` columns, with `gap` columns between items."""
    rows: list[list[T]] = []
    room = 0
    for item in items:
        if width_of(item) > room:
            rows.append([])
            room = width
        rows[-1].append(item)
        room -= width_of(item) + gap
    return rows


def fit_sentence(text: str, width: int) -> str:
    """Shorten the text to `width` columns.

    A very long word, such as a path or mistyped input, is first shortened in the middle. If that is
    not enough, the last sentences are dropped whole, because half of a piece of advice can mislead.
    Then the last clauses are dropped. A clause is cut only as a last resort.
    """
    word = max(text.split(" "), key=len)
    if len(text) > width and len(word) > max(_WORD_MIN, width // 3):
        half = (max(_WORD_MIN, len(word) - (len(text) - width)) - 1) // 2
        text = text.replace(word, f"{word[:half]}…{word[-half:]}", 1)
    if text_width(text) <= width:
        return text
    period = "." if text.endswith(".") else ""
    for pattern in (_SENTENCE_END, _CLAUSE_END):
        for boundary in reversed(list(pattern.finditer(text))):
            start = text[: boundary.start()] + period
            is_balanced = start.count('"') % 2 == 0 and start.count("(") == start.count(")")
            if is_balanced and min(width // 4, _CLAUSE_MIN) < text_width(start) <= width:
                return start
    return fit(text, width)
