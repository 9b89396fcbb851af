"""The three sets of characters that screens draw with. Every character is one column wide.

`braille` is the default. `block` is for fonts that render braille badly, and `ascii` is for
terminals and logs without Unicode. State is shown by shape and text first and by colour second, so
the state glyphs of each set are distinct.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

GlyphSet = Literal["braille", "block", "ascii"]


class Glyphs(Struct, frozen=True):
    alive: str
    suspect: str
    dead: str
    silent: str
    """A node that doesn't respond, or whose exit its peers haven't detected yet."""
    joining: str
    left: str
    here: str
    """A message in flight, or the current row of a list."""
    differs: str
    """The prefix of a cell that differs from the majority of its column."""
    yes: str
    no: str
    spark: str
    """Eight bar heights, lowest first."""
    bar: str
    """A filled cell of a horizontal bar. `ghost` is an unfilled cell."""
    ghost: str
    line: str
    """A horizontal rule."""
    tick: str
    """A tick on a horizontal rule."""
    cut: str
    """A dashed line, for a lost message."""
    crown: str
    """A node that considers itself the master."""
    shadow: str
    """A hollow crown, for a stopped node that considered itself the master when it last reported."""
    room: str
    """A running room whose name doesn't fit."""
    up: str
    down: str
    """A downward arrow."""
    back: str
    """An arrowhead that points left."""
    corner: tuple[str, str]
    """The corners of a line from the left that turns down, and of one that turns up."""
    upright: str


_BLOCK: Final = Glyphs(
    alive="●",
    suspect="◐",
    dead="✕",
    silent="○",
    joining="◌",
    left="·",
    here="▸",
    differs="▐",
    yes="✓",
    no="✕",
    spark="▁▂▃▄▅▆▇█",
    bar="━",
    ghost="╌",
    line="─",
    tick="┬",
    cut="╌",
    crown="♛",
    shadow="♕",
    room="■",
    up="↑",
    down="↓",
    back="◂",
    corner=("╮", "╯"),
    upright="│",
)
_ASCII: Final = Glyphs(
    alive="o",
    suspect="?",
    dead="x",
    silent=".",
    joining="+",
    left="-",
    here=">",
    differs="|",
    yes="+",
    no="x",
    spark="_.-:=+*#",
    bar="=",
    ghost="-",
    line="-",
    tick="+",
    cut="-",
    crown="M",
    shadow="m",
    room="o",
    up="^",
    down="v",
    back="<",
    corner=(".", "'"),
    upright="|",
)


class _AsciiTable(dict[int, str]):
    """A table for `str.translate` that maps unknown non-ASCII characters to a question mark."""

    def __missing__(self, code: int) -> str:
        replacement = self[code] = chr(code) if code < 128 else "?"
        return replacement


_TO_ASCII: Final = _AsciiTable(
    str.maketrans(
        {
            **dict.fromkeys("·–—─━╌", "-"),
            **dict.fromkeys("║╔╗╚╝╠╣", "#"),
            **dict.fromkeys("←◂", "<"),
            **dict.fromkeys("→▸≥", ">"),
            "↔": "-",
            **dict.fromkeys("↑▲▴", "^"),
            **dict.fromkeys("↓▼▾", "v"),
            **dict.fromkeys("│┃▏▐▌├", "|"),
            **dict.fromkeys("╭╮┬", "."),
            **dict.fromkeys("╰╯", "'"),
            **dict.fromkeys("▀▄═", "="),
            **dict.fromkeys("“”", '"'),
            **dict.fromkeys("‘’", "'"),
            "…": "~",
            "×": "x",
            "✕": "x",
            "●": "o",
            "◐": "?",
            "○": ".",
            "◌": "+",
            "◦": "*",
            "✓": "y",
            "■": "o",
            "█": "#",
            "▒": "+",
            "└": "`",
            **dict.fromkeys("┆╎", ":"),
            **dict.fromkeys("▶›↪", ">"),
            "◀": "<",
            "┤": "|",
            **dict.fromkeys("┴┼", "+"),
            "◆": "*",
            "◇": "+",
        }
    )
)


def ascii_only(text: str) -> str:
    """Convert text to ASCII without changing its length."""
    return text if text.isascii() else text.translate(_TO_ASCII)


def convert_for_glyph_set(text: str, glyphs: GlyphSet) -> str:
    """Convert text for the ASCII glyph set, spelling out fractions. For example, ⅛× becomes 1/8x."""
    if glyphs != "ascii":
        return text
    for fraction, plain in (("⅛", "1/8"), ("¼", "1/4"), ("½", "1/2")):
        text = text.replace(fraction, plain)
    return ascii_only(text)


SETS: Final[dict[GlyphSet, Glyphs]] = {
    "braille": _BLOCK,
    "block": replace(_BLOCK, crown="M", shadow="m"),  # Simple fonts have no chess pieces.
    "ascii": _ASCII,
}


def event_symbol_and_colour(
    glyphs: Glyphs, kind: str, *, is_planned: bool = False
) -> tuple[str, str]:
    """Return the symbol and the theme colour that represent this kind of event on the timeline.
    A planned change, such as a join, has the kind of a fault but is no failure.
    """
    if is_planned:
        return glyphs.joining, "joining"
    match kind:
        case "fault" | "dead":
            return glyphs.dead, "dead"
        case "suspect":
            return glyphs.suspect, "suspect"
        case "heal":
            return glyphs.joining, "joining"
        case "back":
            return glyphs.alive, "alive"
        case "key":
            return "*" if glyphs is _ASCII else "◆", "accent"
        case _:
            return glyphs.here, "notice"
