"""Lays out the output of commands: tables, lines that fit the terminal, times and JSON."""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Iterable, Sequence
from time import localtime, strftime
from typing import Final

from cluster.util.text_width import pad_to_width, text_width

_WORD: Final = re.compile(r"\S*`[^`]*`\S*|\S+")
"""Matches a word, or a command in backticks."""
_INDENT: Final = "  "


def output_width() -> int | None:
    """Return the terminal's width in columns. Return None for a pipe or a file, unless the
    environment variable COLUMNS is set.
    """
    is_limited = sys.stdout.isatty() or os.environ.get("COLUMNS", "").isdecimal()
    return shutil.get_terminal_size().columns if is_limited else None


def output_height() -> int | None:
    """Return the terminal's height in rows, or None for a pipe or a file."""
    return shutil.get_terminal_size().lines if sys.stdout.isatty() else None


def format_table(rows: Sequence[Sequence[str]]) -> list[str]:
    """Format rows as left-aligned columns that are separated by two spaces."""
    if not rows:
        return []
    widths = [max(text_width(row[i]) for row in rows) for i in range(len(rows[0]))]
    return [
        "  ".join(pad_to_width(cell, w) for cell, w in zip(row, widths, strict=True)).rstrip()
        for row in rows
    ]


def wrap_lines(lines: Iterable[str], width: int | None) -> list[str]:
    """Break long lines between words, and indent their continuations.

    A word is never split, so that names stay intact. A command in backticks stays on one line if it
    fits.
    """
    result: list[str] = []
    for line in lines:
        if width is None or text_width(line) <= width:
            result.append(line)
            continue
        words: list[str] = []
        for word in _WORD.findall(line):
            words += word.split() if text_width(_INDENT + word) > width else [word]
        margin = line[: len(line) - len(line.lstrip())]
        for index, word in enumerate(words):
            if not index:
                result.append(margin + word)
            elif text_width(f"{result[-1]} {word}") <= width:
                result[-1] += f" {word}"
            else:
                indent = margin + _INDENT
                result.append(indent * (text_width(indent + word) <= width) + word)
    return result


def format_table_to_fit(rows: Sequence[Sequence[str]], width: int | None) -> list[str]:
    """Format a table whose first row contains the headings. If the table is wider than `width`,
    remove columns from the right, and show their values on an extra line below each row.
    """
    columns = len(rows[0])
    while width is not None and columns > 1:
        if max(map(text_width, format_table([row[:columns] for row in rows]))) <= width:
            break
        columns -= 1
    heading, *lines = format_table([row[:columns] for row in rows])
    result = [heading]
    for line, row in zip(lines, rows[1:], strict=True):
        moved = zip(rows[0][columns:], row[columns:], strict=True)
        rest = "; ".join(f"{title}: {cell}" for title, cell in moved if cell not in ("", "-"))
        result += [line, *wrap_lines([_INDENT + rest] if rest else [], width)]
    return result


def format_time(time_us: int) -> str:
    """Format a timestamp in microseconds as the local time of day, with milliseconds."""
    seconds, milliseconds = divmod(time_us // 1_000, 1_000)
    return strftime("%H:%M:%S", localtime(seconds)) + f".{milliseconds:03d}"
