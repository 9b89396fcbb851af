"""Turns a user's key or value into short text that is safe to print."""

from __future__ import annotations

import re
from typing import Final

from cluster.util.text_width import clip, text_width

LABEL_CHARS_MAX: Final = 24
"""Characters of a key or a value that a notice shows."""
VALUE_CHARS_MAX: Final = 200
"""Characters that are kept of each value that a read returns."""
_SPACES: Final = re.compile("[\xa0\u1680\u2000-\u200a\u202f\u205f\u3000]")
_TYPOGRAPHIC_CONTROLS: Final = re.compile("[\xad\u061c\u180e\u200b-\u200f\u2060\ufeff]")
"""Joiners, break hints and direction marks, which are part of ordinary text in many scripts."""


def truncate_label(text: str, limit: int = LABEL_CHARS_MAX) -> str:
    return text if text_width(text) <= limit else clip(text, limit - 1) + "…"


def format_stored_value(value: bytes) -> str:
    """Return a stored value as text, with escapes for control characters and invalid UTF-8."""
    return printable_text(truncate_label(value.decode(errors="backslashreplace"), VALUE_CHARS_MAX))


def printable_text(text: str) -> str:
    """Return text with plain spaces, without typographic controls, and with escapes for any other
    character that can't be printed.
    """
    text = _SPACES.sub(" ", _TYPOGRAPHIC_CONTROLS.sub("", text))
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)
