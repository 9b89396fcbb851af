"""A table whose less important columns are left out if they don't fit."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.util.text_width import text_width
from tui.draw.frame import Frame, NextColumn, StyledSpan
from tui.draw.panel import Box, fit
from tui.draw.wrapping import wrap

_GAP: Final = 2
_SHRUNK_MIN: Final = 16
"""Columns below which the first column isn't shortened to make room for another."""


class Column(NamedTuple):
    heading: str
    cells: Sequence[StyledSpan]
    right: bool = False
    """Whether the cells are aligned to the right."""

    @property
    def width(self) -> int:
        return max(len(self.heading), *(text_width(text) for text, _ in self.cells))


def paint_table(
    frame: Frame,
    box: Box,
    columns: Sequence[Column],
    *,
    shrink_first_column: bool = True,
    has_headings: bool = True,
) -> NextColumn:
    """Draw a table with a heading row, and return the x coordinate to the right of the table.

    Columns without any text are omitted. The caller must pass only the rows that fit. If `shrink_first_column`
    is true, the first column is shortened before other columns are omitted.
    """
    filled = [column for column in columns if any(text for text, _ in column.cells)]
    if not filled or box.height < 1 + has_headings:
        return box.x
    widths = [column.width for column in filled]
    excess = sum(widths) + _GAP * (len(widths) - 1) - box.width if shrink_first_column else 0
    widths[0] = min(box.width, max(widths[0] - max(0, excess), min(widths[0], _SHRUNK_MIN)))
    x = box.x
    for column, width in zip(filled, widths, strict=True):
        if x + width > box.right:
            continue
        cells = [(column.heading, "muted"), *column.cells] if has_headings else column.cells
        for y, (text, role) in enumerate(cells[: box.height], start=box.y):
            shown = fit(text, width)
            left = x + width - text_width(shown) if column.right else x
            frame.text(left, y, shown, role, bold=role in ("title", "selection"))
        x += width + _GAP
    return x


def paint_paragraphs(frame: Frame, box: Box, paragraphs: Sequence[StyledSpan]) -> None:
    """Draw each paragraph that fits completely in the box."""
    for text, role in paragraphs:
        lines = wrap(text, max(1, box.width), break_on_hyphens=False)
        if len(lines) <= box.height:
            rows, box = box.split_top(len(lines))
            frame.write_lines(rows.x, rows.y, lines, role)
