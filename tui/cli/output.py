"""Writes to standard output and standard error, which their reader may close at any time."""

from __future__ import annotations

import os
import sys
from collections.abc import Generator
from contextlib import contextmanager
from typing import TextIO

from tui.cli.errors import FINE
from tui.terminal import harmless


def say(line: str) -> None:
    """A line of an answer. Whether anybody reads it changes nothing."""
    with even_unread():
        stream(line)


def stream(line: str) -> None:
    """A line of something that goes on until nobody reads it any more: then this ends the command."""
    print(line, flush=True)


def warn(line: str) -> None:
    if line:
        with even_unread(sys.stderr):
            print(harmless(line), file=sys.stderr, flush=True)


def show(lines: list[str] | str, *, more: bool = False) -> int:
    """Lines for people, or a document. Its reader may go early; `more`: that ends the command."""
    text = lines if isinstance(lines, str) else harmless("\n".join(lines))
    (stream if more else say)(text)
    return FINE


@contextmanager
def even_unread(stream: TextIO | None = None) -> Generator[None]:
    """Print to standard output, or `stream`, where the exit code is an answer too: a reader who has gone
    (`| head -1`) must not change it.
    """
    try:
        yield
    except BrokenPipeError:
        discard(stream or sys.stdout)


def discard(stream: TextIO) -> None:
    """Whatever is still printed there goes nowhere, also what Python flushes at the exit."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, stream.fileno())
    os.close(nowhere)
