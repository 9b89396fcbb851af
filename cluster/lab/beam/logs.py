"""The log files of BEAM nodes, to which the nodes write their output directly."""

from __future__ import annotations

import asyncio
import os
import re
from asyncio.subprocess import Process
from collections import deque
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Final

LOG_BYTES_MAX: Final = 16 * 2**20
TAIL_BYTES: Final = 64 * 2**10
ERROR_LINES_MAX: Final = 14
ERROR_LINE_CHARS_MAX: Final = 400
_ESCAPE: Final = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\a\x1b\n]*(?:\a|\x1b\\)|[\x00-\x08\x0e-\x1f\x7f-\x9f]"
)
_ENTRY_START: Final = re.compile(
    r"\[(debug|info|notice|warn|warning|error|critical|alert|emergency)\] |^=[A-Z ]+ REPORT="
)
_ERROR_START: Final = re.compile(
    r"\[(error|critical|alert|emergency)\] |^=(ERROR|CRASH|SUPERVISOR) REPORT=|\*\* \([\w.]+[ )]"
    r"|Application \w+ exited: (?!:?stopped)"
)
_WITHOUT_VALUES: Final = re.compile(
    r"\[(error|critical|alert|emergency)\]( (GenServer|Task|Process) [\w.:#<>]+ (terminating$)?)?"
    r"|^=[A-Z]+ REPORT=|Application \w+ exited|^ *\*\* \([A-Za-z][\w.]*\)"
    r"|^ +(\(\w+ [\w.+-]+\) )?[\w/.-]+\.(exs?|erl):\d+(: (anonymous fn/\d+ in )?[\w.:?!]+(/\d+)?)?"
)
"""The parts of a logged error that name its level, its process, its exception or a stack frame."""


def _plain_lines(output: bytes) -> list[str]:
    return _ESCAPE.sub("", output.decode(errors="replace")).splitlines()


def read_tail(path: Path, start_offset: int = 0) -> list[str]:
    """Return the last lines of a log after the offset `start_offset`, without terminal escapes."""
    try:
        with path.open("rb") as file:
            file.seek(max(start_offset, file.seek(0, os.SEEK_END) - TAIL_BYTES))
            return _plain_lines(file.read(TAIL_BYTES))
    except OSError:
        return []


def read_errors(path: Path, start_offset: int = 0) -> list[str]:
    """Return the beginning of each error that Logger or OTP logged after an offset, as plain text."""
    try:
        with path.open("rb") as file:
            was_truncated = start_offset > file.seek(0, os.SEEK_END)
            file.seek(0 if was_truncated else start_offset)
            lines = _plain_lines(file.read(LOG_BYTES_MAX))
    except OSError:
        return []
    errors: list[list[str]] = []
    is_in_error = False
    for previous, line in pairwise(["", *lines]):
        starts_paragraph = not previous and line[:1].strip()
        if starts_paragraph or _ENTRY_START.search(line):
            is_in_error = False
        if not is_in_error and _ERROR_START.search(line):
            is_in_error = True
            errors.append([])
        if is_in_error and line:
            errors[-1].append(line[:ERROR_LINE_CHARS_MAX])
            is_in_error = len(errors[-1]) < ERROR_LINES_MAX
    return ["\n".join(error) for error in errors]


def outline_error(error: str) -> str:
    """Return a logged error without its free text, which can contain the application's values."""
    matches = map(_WITHOUT_VALUES.search, error.splitlines())
    return "\n".join(match[0].rstrip() for match in matches if match)


def _truncate_if_too_large(path: Path) -> None:
    with suppress(OSError):
        if path.stat().st_size > LOG_BYTES_MAX:
            path.write_text("\n".join([*read_tail(path), ""]))


async def cap_size_and_get_last_line(path: Path, process: Process) -> deque[str]:
    """Cut a log down to its tail whenever it is too large. Return its last line after the exit."""
    while process.returncode is None:
        _truncate_if_too_large(path)
        with suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), 1)
    return deque(filter(None, read_tail(path)), maxlen=1)
