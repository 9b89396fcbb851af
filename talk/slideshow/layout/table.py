"""Layout of a Markdown table."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from typing import Final, TypeVar

from msgspec.structs import replace

from cluster.util.text_width import text_width
from talk.deck.model import Block
from talk.slideshow.layout.lines import Line, Span, blank_lines, line_width, wrap
from tui.draw.frame import CellStyle

GAP_MIN: Final = 2
GAP_MAX: Final = 6
"""Maximum gap between the columns of a table, in cells."""
CELL_MIN: Final = 6
"""Width below which a column isn't narrowed, in cells."""
HEADS: Final = {"Don't": "bad", "Don’t": "bad", "Do": "good"}
"""Colour role of a column of a table or a slide, by its heading."""
_Cell = TypeVar("_Cell")


def style_for_do_dont_heading(heading: str) -> str:
    """Return the colour role for a column whose heading is "Do" or "Don't". Return an empty string
    for any other heading.
    """
    return HEADS.get(heading.rstrip(".:"), "")


def lay_out_table(block: Block, width: int, spacing: int) -> list[Line]:
    """Lay out a table with `spacing` blank lines between its rows.

    Each column is as wide as its longest cell. If the table exceeds `width`, the widest columns are
    narrowed and their text is wrapped. The columns that still don't fit continue in a further table,
    which repeats the first column.
    """
    if not block.rows:
        return []
    count = max(map(len, block.rows))
    texts = [[*row, *[""] * (count - len(row))] for row in block.rows]
    cells = block.cells or tuple(tuple(((text, ""),) for text in row) for row in texts)
    widths = [min(width, max(text_width(row[column]) for row in texts)) for column in range(count)]
    while sum(widths) + GAP_MIN * (count - 1) > width and max(widths) > CELL_MIN:
        widths[widths.index(max(widths))] -= 1
    fitting = sum(end <= width + GAP_MIN for end in accumulate(each + GAP_MIN for each in widths))
    if 1 < fitting < count:
        first = lay_out_table(_with_columns(block, range(fitting)), width, spacing)
        rest = lay_out_table(_with_columns(block, [0, *range(fitting, count)]), width, spacing)
        return [*first, *blank_lines(1), *rest]
    gap = max(GAP_MIN, min(GAP_MAX, (width - sum(widths)) // max(1, count - 1)))
    roles = [style_for_do_dont_heading(heading) for heading in texts[0]]
    aligns = [*block.aligns, *[""] * count]
    lines: list[Line] = []
    for number, row in enumerate(cells):
        lines += blank_lines(spacing if number > 1 else 0)
        columns = [
            wrap([cell], widths[column], _cell_style(roles[column], number, column))
            for column, cell in enumerate([*row, *[()] * count][:count])
        ]
        for index in range(max(1, *map(len, columns))):
            line: Line = []
            for column, wrapped in enumerate(columns):
                content = wrapped[index] if index < len(wrapped) else []
                line += [Span(" " * gap)] if column else []
                line += _align_cell(content, widths[column], aligns[column])
            lines.append(line)
        if number == 0:
            lines.append([Span("─" * min(width, line_width(lines[-1])), CellStyle("border"))])
    return lines


def _with_columns(block: Block, columns: Sequence[int]) -> Block:
    def pick(row: Sequence[_Cell]) -> tuple[_Cell, ...]:
        return tuple(row[column] for column in columns if column < len(row))

    return replace(
        block,
        rows=tuple(map(pick, block.rows)),
        cells=tuple(map(pick, block.cells)),
        aligns=pick(block.aligns),
    )


def _cell_style(role: str, row: int, column: int) -> CellStyle:
    if row == 0:
        return CellStyle(role or "accent", bold=True)
    return CellStyle(role or ("title" if column == 0 else ""))


def _align_cell(content: Line, width: int, align: str) -> Line:
    spare = width - line_width(content)
    before = {"right": spare, "center": spare // 2}.get(align, 0)
    return [Span(" " * before), *content, Span(" " * (spare - before))]
