"""Writes to standard output and standard error, which their reader may close at any time."""

from __future__ import annotations

import os
import sys
from collections.abc import Generator
from contextlib import contextmanager
from typing import TextIO

from cluster.util.errors import ExitStatus
from masterless.cli.errors import EXIT_OK
from tui.terminal import replace_control_chars


def say(line: str) -> None:
    """Print a line, ignoring a closed pipe."""
    with ignore_broken_pipe():
        print_streaming_line(line)


def print_streaming_line(line: str) -> None:
    """Print a line of continuous output. A closed pipe raises `BrokenPipeError`, which stops the
    command.
    """
    print(line, flush=True)


def warn(line: str) -> None:
    if line:
        with ignore_broken_pipe(sys.stderr):
            print(replace_control_chars(line), file=sys.stderr, flush=True)


def print_result(lines: list[str] | str, *, streaming: bool = False) -> ExitStatus:
    """Print lines of text or a JSON document, and return 0. A closed pipe stops the command only if
    `streaming` is true.
    """
    text = lines if isinstance(lines, str) else replace_control_chars("\n".join(lines))
    (print_streaming_line if streaming else say)(text)
    return EXIT_OK


@contextmanager
def ignore_broken_pipe(stream: TextIO | None = None) -> Generator[None]:
    """Ignore a closed pipe on `stream` (standard output by default), so that `| head` can't change
    the exit status.
    """
    try:
        yield
    except BrokenPipeError:
        redirect_to_devnull(stream or sys.stdout)


def redirect_to_devnull(stream: TextIO) -> None:
    """Redirect a stream to the null device, including the output that Python flushes at exit."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, stream.fileno())
    os.close(nowhere)
