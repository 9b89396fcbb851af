"""The errors that the nodes have logged, which the `:logger` handler in `errors.exs` writes to files."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.lab.beam.logs import plain_lines
from cluster.values.members import NodeId

CONSOLE_LINES_MAX: Final = 14
GAP_REASONS: Final = {
    "level": "Logger's level is above :error",
    "filter": "the application has a primary :logger filter",
    "otp-reports": "Logger's handle_otp_reports is false",
    "overflow": "a node logged more than 16 MiB of them",
}
"""The reasons why the handler can miss errors."""
_MISSED_TICKS: Final = re.compile(r"\*\* Node \S+ not responding \*\*")
"""OTP logs this error in every split and pause, so it says nothing about the application."""
_WITHOUT_VALUES: Final = re.compile(
    r"\[(error|critical|alert|emergency)\]( (GenServer|Task|Process) [\w.:#<>]+ (terminating$)?)?"
    r"|Application \w+ exited|^ *\*\* \([A-Za-z][\w.]*\)"
    r"|^ +(\(\w+ [\w.+-]+\) )?[\w/.-]+\.(exs?|erl):\d+(: (anonymous fn/\d+ in )?[\w.:?!]+(/\d+)?)?"
)
"""The parts of a logged error that name its level, its process, its exception or a stack frame."""
_STACK_FRAME: Final = re.compile(r" +(\(\w+ [\w.+-]+\) )?[\w/.-]+\.(exs?|erl):\d+: ")


class LoggedError(NamedTuple):
    at: TimeUs
    node: NodeId
    text: str
    caller: str = ""
    """Identifies the function that logged the error in every version, if that is known."""


class InitStop(NamedTuple):
    """A `{:stop, reason}` that `init/1` returned. OTP reports it as a crash, but it is deliberate."""

    at: TimeUs
    text: str
    """The module and the tag of the reason, without the application's values."""


class ErrorLog:
    def __init__(self) -> None:
        self.failed_starts: list[LoggedError] = []
        """The end of the console's output of each node that didn't start."""
        self._files: dict[NodeId, Path] = {}
        self._offsets: dict[NodeId, int] = {}
        self._errors: list[LoggedError] = []
        self._stops: list[InitStop] = []
        self._gaps: set[str] = set()

    def follow(self, node: NodeId, file: Path) -> None:
        self._files[node] = file

    def add_failed_start(self, node: NodeId, console: Sequence[str], now: TimeUs) -> None:
        """Keep the exception with which Elixir exited, or else the last lines of the console."""
        lines = [line for line in console if line]
        banners = [number for number, line in enumerate(lines) if line.startswith("** (")]
        lines = lines[banners[-1] :] if banners else lines[-CONSOLE_LINES_MAX:]
        if lines:
            self.failed_starts.append(LoggedError(now, node, "\n".join(lines[:CONSOLE_LINES_MAX])))

    def read(self) -> Sequence[LoggedError]:
        """Return all errors so far. A later result begins with the errors of this one."""
        for node, path in self._files.items():
            offset = self._offsets.get(node, 0)
            with suppress(FileNotFoundError), path.open("rb") as file:
                file.seek(offset)
                *records, _unfinished = file.read().split(b"\0")
                self._offsets[node] = offset + sum(len(record) + 1 for record in records)
                for record in records:
                    self._add(node, record)
        return self._errors

    def init_stops(self) -> Sequence[InitStop]:
        self.read()
        return self._stops

    def gaps(self) -> list[str]:
        """Return the reasons why errors might be missing."""
        self.read()
        return [reason for kind, reason in GAP_REASONS.items() if kind in self._gaps]

    def _add(self, node: NodeId, record: bytes) -> None:
        at, _, rest = record.partition(b" ")
        kind, _, message = rest.partition(b" ")
        kind, _, caller = kind.partition(b":")
        text = "\n".join(plain_lines(message))
        if kind == b"stop" and at.isdigit():
            self._stops.append(InitStop(int(at), text))
        elif kind != b"error":
            self._gaps.add(kind.decode(errors="replace"))
        elif at.isdigit() and not _MISSED_TICKS.search(text):
            self._errors.append(LoggedError(int(at), node, text, caller.decode(errors="replace")))


def outline_error(error: str) -> str:
    """Return a logged error without its free text, which can contain the application's values."""
    matches = map(_WITHOUT_VALUES.search, error.splitlines())
    return "\n".join(match[0].rstrip() for match in matches if match)


def error_excerpt(error: str, count: int) -> list[str]:
    """Return the first `count` lines of an error, and its innermost stack frame if it comes later."""
    lines = error.splitlines()
    for number, line in enumerate(lines):
        if _STACK_FRAME.match(line):
            return lines[:count] if number < count else [*lines[:count], line]
    return lines[:count]
