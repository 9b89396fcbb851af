"""Cuts parts out of a source file, each named by how its first line begins: `def one_of(`, `class Ring`. Pure.

A part ends with its block, which is read off the indentation, so that any language will do. Of nested code the
outer blanks are taken off.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from difflib import get_close_matches
from typing import Final

_GOES_ON: Final = re.compile(
    r"[)\]}{|.]|(end|else|elsif|elif|except|finally|rescue|catch|after|ensure|fi|done|esac)\b"
)
"""How a line at the indentation of the first one begins when it still belongs to it."""
_BELONGS: Final = ("@", "#[")
"""A line that begins so belongs to the one beneath: a decorator, an attribute."""
SAID_MAX: Final = 60
_HINT_LINES_MAX: Final = 2_000
"""Lines that are searched for a similar beginning."""


class CutError(Exception):
    """No such part, or more than one. One sentence, with what to write instead."""


def cut(text: str, begins: str) -> tuple[str, ...]:
    """The lines of one part. Raises CutError."""
    lines = text.expandtabs(4).splitlines()
    wanted = _plain(begins)
    found = [place for place, line in enumerate(lines) if _plain(line).startswith(wanted)]
    if len(found) != 1:
        raise CutError(_why(lines, begins.strip(), found))
    first = found[0]
    last = _last(lines, first)
    return _outdented(lines[first : last + 1])


def between(text: str, first: int, last: int) -> tuple[str, ...]:
    """Lines by their numbers, from 1; `last` 0: to the end. Raises CutError."""
    lines = text.expandtabs(4).splitlines()
    last = last or len(lines)
    if not 1 <= first <= last <= len(lines):
        raise CutError(f"has lines 1 to {len(lines)}, not {first} to {last}")
    return _outdented(lines[first - 1 : last])


def joined(parts: Sequence[tuple[str, ...]]) -> tuple[str, ...]:
    """One after another, a blank line between them."""
    apart = (line for part in parts for line in ("", *part))
    return tuple(apart)[1:]


def _plain(line: str) -> str:
    return " ".join(line.split())


def _last(lines: Sequence[str], first: int) -> int:
    """The last line of the block that begins there."""
    indent = _indent(lines[first])
    last, head = first, _heads(lines[first])
    for place in range(first + 1, len(lines)):
        line = lines[place]
        if not line.strip():
            continue
        ours = _indent(line) == indent and (head or _GOES_ON.match(line.strip()))
        if not ours and _indent(line) <= indent:
            break
        last = place
        if _indent(line) == indent:
            head = _heads(line)
    return last


def _heads(line: str) -> bool:
    return line.lstrip().startswith(_BELONGS)


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip())


def _outdented(lines: Sequence[str]) -> tuple[str, ...]:
    least = min((_indent(line) for line in lines if line.strip()), default=0)
    return tuple(line[least:].rstrip() for line in lines)


def _why(lines: Sequence[str], begins: str, found: Sequence[int]) -> str:
    if found:
        places = ", ".join(str(place + 1) for place in found[:5])
        return f"has {len(found)} lines that begin with “{_short(begins)}” ({places}): write more of it"
    start = begins[:SAID_MAX]
    texts = (line.strip() for line in lines[:_HINT_LINES_MAX])
    begun = {text[: max(len(start), 8)]: text for text in texts if text}
    near = get_close_matches(start, begun, n=1, cutoff=0.6)
    hint = f"; did you mean “{_short(begun[near[0]])}”?" if near else ""
    return f"has no line that begins with “{_short(begins)}”{hint}"


def _short(text: str) -> str:
    return text if len(text) <= SAID_MAX else text[: SAID_MAX - 1] + "…"
