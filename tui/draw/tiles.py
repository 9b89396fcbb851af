"""Filled tiles, frames and centred text, from which the large pictures are built."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.util.glyphs import GlyphSet, ascii_only
from cluster.util.text_width import one_char_per_cell, text_width
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, fit

TextAndStyle = tuple[str, str]
FILLS: Final = {"alive": "node.bg", "suspect": "warn", "joining": "joining", "dead": "bad"}
"""The background of a node's tile, by the colour role of the node's state."""
MASTER_FILL: Final = "frozen.bg"
"""Gold in every theme. The light theme's `crown` is a text colour, and as brown as its warnings."""
_TEXT_ON_FILL: Final = {
    **dict.fromkeys(("node.bg", "done.bg", "bar.bg", "track"), "title"),
    MASTER_FILL: "frozen",
}


def text_role_on(fill: str) -> str:
    """Return the colour role in which text is legible on a background."""
    return _TEXT_ON_FILL.get(fill, "badge")


def restrict_to_glyph_set(frame: Frame, glyphs: GlyphSet) -> Frame:
    """Replace a frame's non-ASCII characters in place if `glyphs` is ASCII. Return the frame."""
    for chars in frame.chars if glyphs == "ascii" else ():
        chars[:] = ascii_only(one_char_per_cell(chars))
    return frame


def paint_centred(
    frame: Frame, box: Box, y: int, text: str, style: str = "", *, bg: str = "", bold: bool = False
) -> None:
    """Draw text in row `y`, centred between the sides of `box` and truncated to its width."""
    text = fit(text, box.width)
    frame.text(box.x + (box.width - text_width(text)) // 2, y, text, style, bg=bg, bold=bold)


def paint_legend(frame: Frame, y: int, entries: Sequence[StyledText]) -> None:
    """Draw a centred row of legend entries. The last entries are omitted if they don't fit."""
    text_columns = sum(text_width(text) for entry in entries for text, _ in entry)
    spare_columns, gaps = frame.width - text_columns, len(entries) - 1
    gap = "  " if 2 * gaps <= spare_columns < 3 * gaps else "   "
    parts: StyledText = []
    for entry in entries:
        longer = [*parts, (gap if parts else "", ""), *entry]
        if sum(text_width(text) for text, _ in longer) > frame.width:
            break
        parts = longer
    frame.write_spans((frame.width - sum(text_width(text) for text, _ in parts)) // 2, y, parts)


def paint_tile(
    frame: Frame,
    box: Box,
    lines: Sequence[str],
    fill: str,
    *,
    half_blocks: bool,
    joins_lines: bool = True,
    text_role: str = "",
) -> None:
    """Draw a filled tile with centred lines of text.

    A tile of three or more rows leaves half a row free above and below, so that stacked tiles don't
    touch. A tile of four rows leaves its last row free instead, so that it has a middle row. With
    `joins_lines`, the lines are joined if they fit in one row.
    """
    inner = box.inset(0, 1) if box.height >= 3 else box
    if box.height == 4:
        inner = box = box._replace(height=3)
    for y in range(inner.y, inner.bottom):
        frame.text(box.x, y, " " * box.width, bg=fill)
    if inner != box and half_blocks:
        frame.text(box.x, box.y, "▄" * box.width, fill)
        frame.text(box.x, box.bottom - 1, "▀" * box.width, fill)
    if joins_lines:
        lines = _joined_if_fitting(lines, box.width)
    _paint_lines(frame, inner, lines, text_role or text_role_on(fill), fill)


def paint_outline(frame: Frame, box: Box, lines: Sequence[str], style: str) -> None:
    """Draw an unfilled box with centred lines of text. If `box` is less than three rows high, draw
    only the text.
    """
    if box.height >= 3:
        frame.text(box.x, box.y, f"╭{'─' * (box.width - 2)}╮", style, bold=True)
        frame.text(box.x, box.bottom - 1, f"╰{'─' * (box.width - 2)}╯", style, bold=True)
        for y in range(box.y + 1, box.bottom - 1):
            frame.text(box.x, y, "│", style, bold=True)
            frame.text(box.right - 1, y, "│", style, bold=True)
        box = box.inset(1, 1)
    _paint_lines(frame, box, _joined_if_fitting(lines, box.width), style, "")


def _joined_if_fitting(lines: Sequence[str], width: int) -> Sequence[str]:
    joined = " ".join(filter(None, lines))
    return [joined] if text_width(joined) <= width else lines


def _paint_lines(frame: Frame, box: Box, lines: Sequence[str], style: str, background: str) -> None:
    lines = [line for line in lines if line][: box.height]
    for y, line in enumerate(lines, box.y + (box.height - len(lines) + 1) // 2):
        paint_centred(frame, box, y, line, style, bg=background, bold=True)
