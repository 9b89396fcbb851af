"""Output that can't block a process, even if its reader has stalled or its disk hangs.

The site imports this module through the lab, so it may use only the modules that Pyodide has.
"""

from __future__ import annotations

import io
import os
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final, TextIO

QUEUED_LINES_MAX: Final = 1_000
"""Maximum number of lines that wait for their destination. Further lines are dropped."""
FLUSH_S: Final = 1.0
"""Seconds after which a destination that hasn't accepted the waiting lines counts as stalled."""


class BackgroundWriter:
    """Passes lines to a blocking function in a daemon thread, which runs only while lines are waiting."""

    def __init__(self, write_line: Callable[[str], None]) -> None:
        self._write_line = write_line
        self._lines: deque[str] = deque()
        """The lines that haven't been written completely."""
        self._changed = threading.Condition()
        self._is_stalled = False

    def submit(self, line: str) -> None:
        """Queue a line, and return at once."""
        with self._changed:
            if len(self._lines) >= QUEUED_LINES_MAX:
                return
            self._lines.append(line)
            if len(self._lines) > 1:
                return
        try:
            threading.Thread(target=self._write_lines, name="log", daemon=True).start()
        except RuntimeError:
            self._write_lines()  # The line might be the report of this lack of threads.

    def flush(self) -> None:
        """Wait until the queued lines are written, unless the destination has stalled."""
        with self._changed:
            if not self._is_stalled:
                self._is_stalled = not self._changed.wait_for(lambda: not self._lines, FLUSH_S)

    def write(self, line: str) -> None:
        """Queue a line, and wait as `flush` does."""
        self.submit(line)
        self.flush()

    def _write_lines(self) -> None:
        while True:
            with suppress(OSError, ValueError):  # A closed stream raises ValueError.
                self._write_line(self._lines[0])
            with self._changed:
                self._lines.popleft()
                if not self._lines:
                    self._is_stalled = False
                    self._changed.notify_all()
                    return


def stream_writer(stream: TextIO) -> BackgroundWriter:
    """Return a writer for standard output or standard error."""
    return BackgroundWriter(partial(_write_unbuffered, stream))


def _write_unbuffered(stream: TextIO, line: str) -> None:
    """Write a line past the stream's buffer, whose lock Python needs when it exits."""
    try:
        descriptor = stream.fileno()
    except io.UnsupportedOperation:
        stream.write(f"{line}\n")
        return
    data = f"{line}\n".encode(stream.encoding, "backslashreplace")
    while data:
        data = data[os.write(descriptor, data) :]
