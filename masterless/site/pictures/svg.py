"""Builds SVG elements. All text is escaped."""

from __future__ import annotations

from html import escape
from typing import Final, NamedTuple

from cluster.util.text_width import text_width
from tui.draw.panel import fit

_CHARACTER_WIDTH: Final = 0.66
"""Width that a character is assumed to have, in units of the font size."""
_FONT_SIZE_MIN: Final = 11
"""The smallest size that is legible on a phone, where one unit is one CSS pixel."""


class Markup(NamedTuple):
    """SVG source text. Any other string is escaped when it becomes part of an element."""

    source: str


class Point(NamedTuple):
    x: float
    y: float

    def __str__(self) -> str:
        return f"{self.x:.1f} {self.y:.1f}"

    def towards(self, other: Point, fraction: float) -> Point:
        return Point(self.x + (other.x - self.x) * fraction, self.y + (other.y - self.y) * fraction)


def element(tag: str, *children: Markup | str, **attributes: str | float) -> Markup:
    """Return an element. Underscores in attribute names stand for hyphens, or follow a keyword."""
    parts = [tag]
    for name, value in attributes.items():
        text = escape(value) if isinstance(value, str) else f"{round(value, 1):g}"
        parts.append(f'{name.rstrip("_").replace("_", "-")}="{text}"')
    content = "".join(
        child.source if isinstance(child, Markup) else escape(child) for child in children
    )
    return Markup(f"<{' '.join(parts)}>{content}</{tag}>")


def centred_text(text: str, at: Point, *, size: float, width: float, style: str = "") -> Markup:
    """Return a centred text. If it is wider than `width`, it shrinks first, and is then shortened."""
    text = fit(text, int(width / _CHARACTER_WIDTH / _FONT_SIZE_MIN))
    size = min(size, width / _CHARACTER_WIDTH / max(1, text_width(text)))
    return element("text", text, class_=style, x=at.x, y=at.y, font_size=size)


def drawn_width(text: str, *, size: float, width: float) -> float:
    """Return the width of a `centred_text` with these arguments."""
    return min(width, text_width(text) * _CHARACTER_WIDTH * size)


def rectangle(at: Point, width: float, height: float, *, corner: float, style: str = "") -> Markup:
    x, y = at.x - width / 2, at.y - height / 2
    return element("rect", class_=style, x=x, y=y, width=width, height=height, rx=corner)
