"""Converts a frame to SVG, without I/O.

Cells are twice as high as they are wide. Each run of cells with the same style becomes one text
element that is stretched over exactly those cells. The picture therefore keeps its shape with any
monospaced font, and its text can be searched and selected. Blank cells are omitted.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from html import escape
from itertools import groupby
from typing import Final

from msgspec import Struct
from rich.color import Color

from cluster.util.text_width import SECOND_HALF
from tui.draw.frame import QUADRANTS, CellStyle, Frame, style_by_id
from tui.draw.themes import Palette, Theme

CELL_W: Final = 10
CELL_H: Final = 20
BASE: Final = 15
"""Distance from the top of a cell to the text baseline."""
FONT: Final = 16.6
"""Font size at which a typical monospaced character is as wide as a cell."""


class TextRun(Struct, frozen=True, array_like=True):
    """Adjacent cells of one row with the same style. A run without text is a background rectangle."""

    x: int
    cells: int
    text: str
    colour: str
    bold: bool = False


def frame_to_svg(frame: Frame, palette: Palette = "dark") -> str:
    theme = Theme("truecolor", palette)
    rows = (row_to_svg(frame, y, theme) for y in range(frame.height))
    return svg_document(frame, palette, "".join(rows), frame.words)


def svg_document(frame: Frame, palette: Palette, content: str, description: str = "") -> str:
    """Wrap SVG elements in an image that has the size of `frame`."""
    width, height = frame.width * CELL_W, frame.height * CELL_H
    desc = f"<desc>{escape(description)}</desc>" if description else ""
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" role="img">{desc}'
        f'<rect width="{width}" height="{height}" fill="{background_hex(palette)}"/>'
        f'<g font-family="monospace" font-size="{FONT}" xml:space="preserve">{content}</g></svg>'
    )


def row_to_svg(frame: Frame, y: int, theme: Theme) -> str:
    return "".join(svg_element(run, y) for run in text_runs(frame, y, theme))


def background_hex(palette: Palette) -> str:
    return _hex_colour(Theme("truecolor", palette).fg_and_bg_colours(CellStyle())[1])


def text_runs(frame: Frame, y: int, theme: Theme) -> Iterator[TextRun]:
    """Yield one row of a frame as groups of adjacent cells with the same style, from left to right.
    A group's background comes before its text.
    """
    x, plain = 0, theme.fg_and_bg_colours(CellStyle())[1]
    cells = frame.row_cells(y)
    for index, run in groupby(frame.inks[y]):
        count = len(list(run))
        ink = style_by_id(index)
        foreground, background_colour = theme.fg_and_bg_colours(ink)
        if background_colour != plain:
            yield TextRun(x, count, "", _hex_colour(background_colour))
        for start, end in _text_column_ranges(cells, x, x + count):
            yield TextRun(
                start, end - start, "".join(cells[start:end]), _hex_colour(foreground), ink.bold
            )
        x += count


def svg_element(run: TextRun, y: int) -> str:
    """Return the SVG element that draws a group of identically styled cells in row `y`."""
    x, width = run.x * CELL_W, run.cells * CELL_W
    if not run.text:
        return (
            f'<rect x="{x}" y="{y * CELL_H}" width="{width}" '
            f'height="{CELL_H}" fill="{run.colour}"/>'
        )
    if set(run.text) <= QUARTERS.keys():
        return f'<path d="{_block_glyph_path(run, y)}" fill="{run.colour}"/>'
    bold = ' font-weight="bold"' if run.bold else ""
    return (
        f'<text x="{x}" y="{y * CELL_H + BASE}" '
        f'textLength="{width}" lengthAdjust="spacingAndGlyphs" '
        f'fill="{run.colour}"{bold}>{escape(run.text)}</text>'
    )


QUARTERS: Final = {character: mask for mask, character in enumerate(QUADRANTS)}
"""The filled quarters of each block character, as a bit mask. Large letters are drawn as shapes,
because some fonts leave gaps between these characters or give them another width.
"""


def _block_glyph_path(run: TextRun, y: int) -> str:
    """Return an SVG path that draws a sequence of block characters. Adjacent filled quarters of
    cells are merged into rectangles.
    """
    parts: list[str] = []
    for half in range(2):
        bits = [QUARTERS[character] >> 2 * half for character in run.text]
        dots = "".join("#" if bit >> side & 1 else " " for bit in bits for side in range(2))
        for filled in re.finditer("#+", dots):
            x, width = run.x * CELL_W + filled.start() * CELL_W // 2, len(filled[0]) * CELL_W // 2
            parts.append(f"M{x} {y * CELL_H + half * CELL_H // 2}h{width}v{CELL_H // 2}h-{width}z")
    return "".join(parts)


_WORDS: Final = re.compile("(?:W_?)+|[.](?: ?[.])*")


def _text_column_ranges(cells: list[str], start: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield the first column and the end of each piece of text between two columns.

    Text is split at two or more spaces. Wide characters form pieces of their own, because stretching a
    mixture would move its characters out of their cells.
    """
    following = [*cells[start + 1 : end + 1], " "]
    kinds = "".join(
        "_" if cell == SECOND_HALF else "W" if after == SECOND_HALF else " " if cell == " " else "."
        for cell, after in zip(cells[start:end], following, strict=False)
    )
    for piece in _WORDS.finditer(kinds):
        yield start + piece.start(), start + piece.end() + piece[0].endswith("W")


def _hex_colour(colour: Color) -> str:
    return colour.get_truecolor().hex
