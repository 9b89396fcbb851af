"""Syntax highlighting, which maps Pygments token types to theme roles."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from pygments.lexer import Lexer
from pygments.lexers import get_lexer_by_name, get_lexer_for_filename
from pygments.token import STANDARD_TYPES
from pygments.util import ClassNotFound

from tui.draw.frame import StyledText
from tui.draw.themes import SYNTAX

PLAIN: Final = "joining"
"""The style role for code in an unknown language."""


@lru_cache(maxsize=256)
def highlight_syntax(lines: tuple[str, ...], language: str) -> tuple[StyledText, ...]:
    """Split source lines into (text, role) spans. `language` is a language name or a file
    extension.
    """
    lexer = lexer_of(language)
    if lexer is None:
        return tuple([(line, PLAIN)] for line in lines)
    rows: list[StyledText] = [[]]
    for token_type, text in lexer.get_tokens("\n".join(lines)):
        short = next(
            (STANDARD_TYPES[w] for w in reversed(token_type.split()) if w in STANDARD_TYPES), ""
        )
        role = SYNTAX + short if short else ""
        for index, part in enumerate(text.split("\n")):
            if index:
                rows.append([])
            if part:
                rows[-1].append((part, role))
    return tuple(rows)


def lexer_of(language: str) -> Lexer | None:
    """Return the Pygments lexer for a language name or file extension, or None if there is none."""
    for find, name in ((get_lexer_by_name, language), (get_lexer_for_filename, f"x.{language}")):
        try:
            return find(name, stripnl=False, ensurenl=False)
        except ClassNotFound:
            continue
    return None
