"""Extraction of code excerpts from source files.

An excerpt is selected by the start of its first line, such as `def one_of(` or `class Ring`, and
extends to the end of that block. Blocks are detected by indentation, so any language works. Common
indentation is removed. This module does no I/O.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from difflib import get_close_matches
from typing import Final

_CONTINUATION: Final = re.compile(
    r"[)\]}{|.]|(end|else|elsif|elif|except|finally|rescue|catch|after|ensure|fi|done|esac)\b"
)
"""Pattern for a line that continues a block even though it has the same indentation as the block's
first line.
"""
_DECORATOR_PREFIXES: Final = ("@", "#[")
"""Prefixes of decorators and attributes, which belong to the line below them."""
QUOTED_CHARS_MAX: Final = 60
_HINT_LINES_MAX: Final = 2_000
"""Maximum number of lines to search when suggesting a similar prefix."""


class ExcerptError(Exception):
    """Raised if a requested excerpt of a source file doesn't exist or is ambiguous.

    The caller puts the file name before the message, as in "app.py has 10 lines, ...".
    """


def extract_block(text: str, first_line: str) -> tuple[str, ...]:
    """Return the block of source code whose first line starts with the text `first_line`.

    Raise `ExcerptError` if no line or more than one line matches.
    """
    lines = text.expandtabs(4).splitlines()
    prefix = _normalize_spaces(first_line)
    matches = [
        index for index, line in enumerate(lines) if _normalize_spaces(line).startswith(prefix)
    ]
    if len(matches) != 1:
        raise ExcerptError(_no_unique_match_message(lines, first_line.strip(), matches))
    first = matches[0]
    last = _last_line_index_of_block(lines, first)
    return _dedent(lines[first : last + 1])


def extract_lines(text: str, first: int, last: int) -> tuple[str, ...]:
    """Return the lines from `first` to `last`, counted from 1. A `last` of 0 means the end of the
    text.

    Raise `ExcerptError` if the range is invalid.
    """
    lines = text.expandtabs(4).splitlines()
    last = last or len(lines)
    if not 1 <= first <= last <= len(lines):
        raise ExcerptError(f"has {len(lines)} lines, so the range {first} to {last} is invalid")
    return _dedent(lines[first - 1 : last])


def join_excerpts(parts: Sequence[tuple[str, ...]]) -> tuple[str, ...]:
    """Concatenate excerpts, with a blank line between them."""
    lines = (line for part in parts for line in ("", *part))
    return tuple(lines)[1:]


def _normalize_spaces(line: str) -> str:
    return " ".join(line.split())


def _last_line_index_of_block(lines: Sequence[str], start_index: int) -> int:
    """Return the index of the last line of the block that starts at index `start_index`."""
    indent = _indent_width(lines[start_index])
    last, after_decorator = start_index, _is_decorator(lines[start_index])
    for index in range(start_index + 1, len(lines)):
        line = lines[index]
        if not line.strip():
            continue
        continues = _indent_width(line) == indent and (
            after_decorator or _CONTINUATION.match(line.strip())
        )
        if not continues and _indent_width(line) <= indent:
            break
        last = index
        if _indent_width(line) == indent:
            after_decorator = _is_decorator(line)
    return last


def _is_decorator(line: str) -> bool:
    return line.lstrip().startswith(_DECORATOR_PREFIXES)


def _indent_width(line: str) -> int:
    return len(line) - len(line.lstrip())


def _dedent(lines: Sequence[str]) -> tuple[str, ...]:
    margin = min((_indent_width(line) for line in lines if line.strip()), default=0)
    return tuple(line[margin:].rstrip() for line in lines)


def _no_unique_match_message(
    lines: Sequence[str], first_line: str, match_indexes: Sequence[int]
) -> str:
    if match_indexes:
        line_numbers = ", ".join(str(index + 1) for index in match_indexes[:5])
        return (
            f"has {len(match_indexes)} lines that begin with “{_truncate(first_line)}” ({line_numbers}); use a "
            "longer prefix"
        )
    start = first_line[:QUOTED_CHARS_MAX]
    texts = (line.strip() for line in lines[:_HINT_LINES_MAX])
    lines_by_prefix = {text[: max(len(start), 8)]: text for text in texts if text}
    similar = get_close_matches(start, lines_by_prefix, n=1, cutoff=0.6)
    hint = f"; did you mean “{_truncate(lines_by_prefix[similar[0]])}”?" if similar else ""
    return f"has no line that begins with “{_truncate(first_line)}”{hint}"


def _truncate(text: str) -> str:
    return text if len(text) <= QUOTED_CHARS_MAX else text[: QUOTED_CHARS_MAX - 1] + "…"
