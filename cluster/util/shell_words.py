"""Formats commands that the user can paste into a shell."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable, Sequence


def shell_command(prog: str, words: Iterable[str]) -> str:
    """Return a command on one line. `prog` is already in the form that the user types."""
    return " ".join([prog, *map(quote, words)])


def command_with_operands(
    prog: str, command: Sequence[str], operands: Sequence[str], options: Sequence[str] = ()
) -> str:
    """Return a command whose operands, such as keys or names, precede its options. If an operand
    starts with a hyphen, the operands come last instead, after `--`.
    """
    if any(operand.startswith("-") for operand in operands):
        return shell_command(prog, [*command, *options, "--", *operands])
    return shell_command(prog, [*command, *operands, *options])


def quote_path(path: os.PathLike[str]) -> str:
    """Quote a path, so that neither the shell nor the command reads it as anything else."""
    text = os.fspath(path)
    return quote(f"./{text}" if text.startswith("-") else text)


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
