"""Divides the text that doesn't fit on a slide into pages.

Hidden text keeps its space, so a line stays on its page when more text is revealed.
"""

from __future__ import annotations

from math import ceil
from typing import Final

from cluster.util.grammar import counted
from talk.slideshow.layout.lines import Line, Span, blank_lines, centred, plain_text
from tui.draw.frame import CellStyle

_ROWS_MIN: Final = 2
"""Rows for one line of text and the count of the remaining lines."""


class TextArea:
    """The lines of one part of a slide, and the rows in which they are displayed."""

    def __init__(self, lines: list[Line], rows: int) -> None:
        self._lines = lines
        self._rows = max(_ROWS_MIN, rows)
        self._lines_per_page = self._rows - 1
        self._character_counts = [len("".join(plain_text(line).split())) for line in lines]
        last_used = max((n for n, count in enumerate(self._character_counts) if count), default=0)
        excess = max(0, last_used + 1 - self._rows)
        self.page_count = 1 + ceil(excess / self._lines_per_page)

    def page(self, index: int, width: int) -> list[Line]:
        """Return the lines of a page, or of the last page if `index` is too high.

        If more text follows, the last row says how much. All pages have the same height.
        """
        index = min(index, self.page_count - 1)
        start = index * self._lines_per_page
        if index + 1 == self.page_count:
            lines = self._lines[start : start + self._rows]
            return [*lines, *blank_lines(self._rows - len(lines) if index else 0)]
        end = start + self._lines_per_page
        remaining = sum(map(bool, self._character_counts[end:]))
        marker = [Span(f"… {counted(remaining, 'more line')}", CellStyle("warn", bold=True))]
        return [*self._lines[start:end], *centred([marker], width)]

    def first_page_added_to(self, earlier: TextArea) -> int | None:
        """Return the first page with a line or a highlight that the same area lacked at an earlier
        step. Return None if there is none, or if the text has only one page.
        """
        if self.page_count == 1:
            return None
        counts = zip(earlier._character_counts, self._character_counts, strict=False)
        for number, (before, after) in enumerate(counts):
            if after > before:
                return min(number // self._lines_per_page, self.page_count - 1)
        return None
