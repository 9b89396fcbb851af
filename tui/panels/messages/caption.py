"""Draws the two sentences below the columns."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

from cluster.util.text_width import text_width
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.draw.wrapping import wrap
from tui.explain.caption.moment import Caption

CAPTION_ROWS: Final = 2


@lru_cache(maxsize=16)
def caption_lines(caption: Caption, width: int) -> tuple[str, ...]:
    """Return the longest wording that fits in two lines. Each sentence has its own line if it can."""
    lines: list[str] = []
    for sentences in caption.wordings:
        if all(text_width(sentence) <= width for sentence in sentences):
            return sentences
        lines = wrap(" ".join(sentences), width, break_on_hyphens=False)
        if len(lines) <= CAPTION_ROWS:
            break
    return tuple(lines)


def paint_caption(
    frame: Frame, caption: Caption, lines: tuple[str, ...], box: Box, *, is_bold: bool = False
) -> None:
    """Write the caption at the bottom of `box`, with its term emphasized."""
    role = {"plain": "accent", "muted": "accent"}.get(caption.tone, caption.tone)
    for y, line in enumerate(lines, box.bottom - len(lines)):
        frame.text(box.x, y, line, "title" if is_bold else "", bold=is_bold)
    words = "|".join(map(re.escape, (caption.term, *caption.term.split())))
    for y, line in enumerate(lines, box.bottom - len(lines)):
        for match in (
            re.finditer(rf"\b(?:{words})\b", line) if y >= box.bottom - 2 and words else ()
        ):
            frame.text(box.x + text_width(line[: match.start()]), y, match[0], role, bold=True)
