"""Syntax highlighting, which maps Pygments token types to theme roles."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from pygments.token import STANDARD_TYPES

from talk.deck.languages import lexer_of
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
