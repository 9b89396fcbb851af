"""Styled lines of text, and how to wrap, align and draw them. Widths are in terminal cells."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.util.text_width import text_width
from talk.deck.model import Style, StyledRun
from tui.draw.frame import CellStyle, Frame, NextRow, intern_style
from tui.draw.wrapping import wrap_words


class Span(NamedTuple):
    """A piece of text in one style."""

    text: str
    ink: CellStyle = CellStyle()


Line = list[Span]
INKS: Final[dict[Style, CellStyle]] = {
    "": CellStyle(),
    "strong": CellStyle("title", bold=True),
    "em": CellStyle("accent"),
    "code": CellStyle("joining"),
    "link": CellStyle("accent", mark="link"),
    "strike": CellStyle("faint", mark="strike"),
    "image": CellStyle("faint"),
    "note": CellStyle("faint"),
}
TITLE_INKS: Final[dict[Style, CellStyle]] = INKS | {
    "": CellStyle("title", bold=True),
    "strong": CellStyle("accent", bold=True),
}
"""The styles in a title. All of a title is bold, so emphasis needs another colour."""
SUBTITLE_INKS: Final[dict[Style, CellStyle]] = INKS | {
    "": CellStyle("accent"),
    "em": CellStyle("title"),
}
WRAP_MIN: Final = 4
"""Smallest width to which text is wrapped."""


def line_width(line: Line) -> int:
    return sum(text_width(span.text) for span in line)


def block_width(lines: Iterable[Line]) -> int:
    """Return the width of the longest line."""
    return max(map(line_width, lines), default=0)


def plain_text(line: Line) -> str:
    return "".join(span.text for span in line)


def blank_lines(count: int) -> list[Line]:
    return [[] for _ in range(count)]


def indented(lines: Iterable[Line], columns: int) -> list[Line]:
    return [[Span(" " * columns), *line] if line else [] for line in lines]


def centred(lines: Iterable[Line], width: int) -> list[Line]:
    """Centre each line separately."""
    return [indented([line], (width - line_width(line)) // 2)[0] for line in lines]


def centre_block(lines: Sequence[Line], width: int) -> list[Line]:
    """Centre a block of lines by indenting all of them equally, so that they stay left-aligned."""
    return indented(lines, (width - block_width(lines)) // 2)


def wrap(
    lines: Iterable[Sequence[StyledRun]],
    width: int,
    base_style: CellStyle = INKS[""],
    inks: Mapping[Style, CellStyle] = INKS,
) -> list[Line]:
    """Wrap a paragraph at spaces. `base_style` is the style of text that has no style of its own.

    A word that is wider than `width` is broken, as is text in a script without spaces.
    """
    spaced: list[Line] = []
    for word in _split_words(lines, base_style, inks):
        if spaced:
            ink = word[0].ink if word[0].ink == spaced[-1][-1].ink else base_style
            spaced.append([Span(" ", ink)])
        spaced.append(word)
    return [to_line(spans) for spans in wrap_words(spaced, max(WRAP_MIN, width))]


def to_line(spans: Iterable[tuple[str, CellStyle]]) -> Line:
    return [Span(text, ink) for text, ink in spans]


def wrap_balanced(
    lines: Sequence[Sequence[StyledRun]], width: int, base_style: CellStyle
) -> list[Line]:
    """Wrap a short paragraph into lines of similar length. Prefer line breaks that follow
    punctuation.
    """
    greedy = wrap(lines, width, base_style)
    if len(greedy) < 2:
        return greedy
    narrowest = max(block_width(_split_words(lines, base_style, INKS)), width // 3)
    layouts = (wrap(lines, narrower, base_style) for narrower in range(narrowest, width))

    def cost(layout: list[Line]) -> tuple[int, int]:
        breaks = sum(plain_text(line)[-1] not in ".,:;?!" for line in layout[:-1])
        return breaks, block_width(layout)

    return min([greedy, *(layout for layout in layouts if len(layout) == len(greedy))], key=cost)


def _split_words(
    lines: Iterable[Sequence[StyledRun]], base_style: CellStyle, inks: Mapping[Style, CellStyle]
) -> list[Line]:
    """Split styled text at spaces. A word has several spans if the style changes within it."""
    words: list[Line] = []
    for runs in lines:
        words.append([])
        for text, style in runs:
            for index, part in enumerate(text.split(" ")):
                if index:
                    words.append([])
                if part:
                    words[-1].append(Span(part, inks[style] if style else base_style))
    return [word for word in words if word]


def draw_lines(frame: Frame, lines: Sequence[Line], x: int, y: int, end_y: int) -> NextRow:
    """Draw lines from row `y`, stopping before row `end_y`, and return the next free row."""
    visible = lines[: max(0, min(end_y, frame.height) - y)]
    for row, line in enumerate(visible, y):
        column = x
        for text, ink in line:
            start, column = column, frame.text(column, row, text, ink.fg, bg=ink.bg, bold=ink.bold)
            for cell in range(start, min(column, frame.width)) if ink.mark else ():
                frame.inks[row][cell] = intern_style(ink)
    return y + len(visible)
