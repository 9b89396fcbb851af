"""Formats commands that the user can paste into a shell."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable


def shell_command(prog: str, words: Iterable[str]) -> str:
    """Return a command on one line. `prog` is already in the form that the user types."""
    return " ".join([prog, *map(quote, words)])


def quote(word: str) -> str:
    """Quote a word. A control character or a byte that isn't text is written as an escape, because a
    terminal wouldn't show it.
    """
    if word.isprintable():
        return shlex.quote(word)
    return f"$'{''.join(map(_escape_byte, os.fsencode(word)))}'"


def _escape_byte(byte: int) -> str:
    character = chr(byte)
    is_plain = character.isascii() and character.isprintable() and character not in "'\\"
    return character if is_plain else f"\\{byte:03o}"
