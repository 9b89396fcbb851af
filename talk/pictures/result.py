"""The `result` diagram: a result that was measured elsewhere, alone and in large letters."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.util.glyphs import GlyphSet
from talk.pictures.bars import TALL, Bar, figure_text, parse_figures
from tui.draw.big_font import HEIGHT, render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.draw.tiles import paint_centred
from tui.draw.wrapping import wrap

_Row = tuple[str, str]
"""A row of text and its colour role."""


def paint_result(options: Mapping[str, str], width: int, height: int, glyphs: GlyphSet) -> Frame:
    """Draw the stated figures side by side above their source. If the options have a `text`, that
    text is large instead, and the figures follow it.
    """
    frame, figures = Frame(width, height), parse_figures(options)
    box, source = Box(0, 0, width, height).split_bottom(2)
    if text := options.get("text", "").replace("_", " "):
        details = [(figure_text(figure), "title") for figure in figures]
        columns = [[*_large_rows(text, "good", width, TALL, glyphs), ("", ""), *details]]
        frame.add_alt_text(text)
    else:
        column_width = width // len(figures)
        columns = [_figure_rows(figure, column_width, box.height, glyphs) for figure in figures]
        for figure in figures:
            frame.add_alt_text(figure_text(figure))
    tallest = max(map(len, columns))
    top = max(0, box.height - tallest) // 2
    for index, rows in enumerate(columns):
        column = Box(index * width // len(columns), top, width // len(columns), tallest)
        for y, (row, role) in enumerate(rows, top):
            paint_centred(frame, column, y, row, role, bold=True)
    line = f"Source: {options['source'].replace('_', ' ')}"
    paint_centred(frame, source, min(height - 1, top + tallest + 1), line, "muted")
    return frame


def _figure_rows(figure: Bar, width: int, height: int, glyphs: GlyphSet) -> list[_Row]:
    value, _, unit = figure_text(figure).partition(" ")
    digit_rows = 2 * HEIGHT if height >= HEIGHT + 2 else TALL
    digits = _large_rows(value, figure.role, width, digit_rows, glyphs)
    return [*digits, ("", ""), *((line, figure.role) for line in wrap(unit, width - 2))]


def _large_rows(text: str, role: str, width: int, height: int, glyphs: GlyphSet) -> list[_Row]:
    letters = render_large_text(text, width, height) if glyphs != "ascii" else None
    return [(row, role) for row in letters or [text.upper()]]
