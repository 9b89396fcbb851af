"""The programming languages that a code block can name."""

from __future__ import annotations

from pygments.lexer import Lexer
from pygments.lexers import get_lexer_by_name, get_lexer_for_filename
from pygments.util import ClassNotFound


def lexer_of(language: str) -> Lexer | None:
    """Return the Pygments lexer for a language name or file extension, or None if there is none."""
    for find, name in ((get_lexer_by_name, language), (get_lexer_for_filename, f"x.{language}")):
        try:
            return find(name, stripnl=False, ensurenl=False)
        except ClassNotFound:
            continue
    return None
