"""Layout of a code block, with its label, syntax colours, line numbers, highlights and wrapping."""

from __future__ import annotations

from typing import Final

from cluster.util.text_width import text_width
from talk.deck.advice import Advice
from talk.deck.model import Block, line_text
from talk.pictures.code import highlight_syntax
from talk.slideshow.layout.lines import (
    INKS,
    Line,
    Span,
    block_width,
    line_width,
    plain_text,
    to_line,
    wrap,
)
from tui.draw.frame import CellStyle
from tui.draw.wrapping import SpanCursor

BACKGROUND: Final = "sheet.bg"
HIGHLIGHT_BACKGROUND: Final = "track"
HIGHLIGHT_MARK: Final = "▌"
CONTINUATION: Final = "↪ "
"""Prefix of the rest of a wrapped line."""
ROW_MIN: Final = 8
"""Smallest width to which code is wrapped."""
LABEL_MARKS: Final[dict[Advice, tuple[str, str]]] = {"do": ("✓", "good"), "dont": ("✕", "bad")}
"""The sign and the background of a label."""
LABEL_INDENT: Final = 4
"""Cells before the text of a label, which include its sign."""


def lay_out_label(heading: Block, advice: Advice, width: int, *, width_min: int = 0) -> list[Line]:
    """Lay out the "Do" or "Don't" above a code block as a green or red band."""
    sign, background = LABEL_MARKS[advice]
    ink = CellStyle("badge", background, bold=True)
    lines = wrap(heading.lines, width - LABEL_INDENT - 1, ink, dict.fromkeys(INKS, ink))
    band_width = max(width_min, LABEL_INDENT + block_width(lines) + 1)
    rows: list[Line] = []
    for index, line in enumerate(lines):
        prefix = ("" if index else f"{sign} ").rjust(LABEL_INDENT)
        fill = " " * (band_width - LABEL_INDENT - line_width(line))
        rows.append([Span(prefix, ink), *line, Span(fill, ink)])
    return rows


def lay_out_code(
    block: Block, reveal_step: int, width: int, *, padded: bool = False, width_min: int = 0
) -> list[Line]:
    """Lay out a code block as it appears at `reveal_step`. Set `padded` for a blank row above and below.

    Highlighted lines get a bar and a brighter background, and the other lines are dimmed.
    """
    source = highlight_syntax(tuple(map(line_text, block.lines)), block.language)
    lines = [[Span(text, CellStyle(role)) for text, role in parts] for parts in source]
    gutter = len(str(len(lines))) + 1 if block.line_numbers else 0
    margin = 2 if block_width(lines) + gutter + 4 <= width else 1
    code_width = max(ROW_MIN, min(block_width(lines), width - gutter - 2 * margin))
    code_width = max(code_width, width_min - gutter - 2 * margin)
    emphasised = block.highlighted_lines(reveal_step)
    rows: list[Line] = []
    for number, line in enumerate(lines, 1):
        is_lit = emphasised is not None and number in emphasised
        is_dimmed = emphasised is not None and not is_lit
        background = HIGHLIGHT_BACKGROUND if is_lit else BACKGROUND
        mark = Span(
            (HIGHLIGHT_MARK if is_lit else "").ljust(margin), CellStyle("accent", background)
        )
        for index, row in enumerate(_wrap_code(line, code_width)):
            label = f"{number} " if gutter and not index else ""
            spans = [
                mark,
                Span(label.rjust(gutter), CellStyle("title" if is_lit else "faint", background)),
            ]
            for text, ink in row:
                spans.append(
                    Span(text, CellStyle("faint" if is_dimmed else ink.fg, background, is_lit))
                )
            fill = Span(" " * (code_width - line_width(row) + margin), CellStyle(bg=background))
            rows.append([*spans, fill])
    padding = [[Span(" " * block_width(rows), CellStyle(bg=BACKGROUND))]] if padded else []
    return [*padding, *rows, *padding]


def _wrap_code(line: Line, width: int) -> list[Line]:
    """Wrap a line of code into rows. Each row ends after its last space if that space is in the
    second half of the row. Otherwise, the row is cut at `width`.
    """
    if line_width(line) <= width:
        return [line]
    text = plain_text(line)
    indent = " " * min(len(text) - len(text.lstrip(" ")), width // 4)
    rest = SpanCursor(line)
    rows: list[Line] = []
    prefix: Line = []
    while rest.width > (room := width - line_width(prefix)):
        head = rest.peek(room)
        after_space = text_width(head[: head.rfind(" ") + 1])
        ends_at_space = line_width(prefix) + after_space > width // 2
        rows.append([*prefix, *to_line(rest.take(after_space if ends_at_space else room))])
        prefix = [Span(indent + CONTINUATION, CellStyle("faint"))]
    return [*rows, [*prefix, *to_line(rest.take(room))]]
