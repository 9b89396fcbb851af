"""Writes to the terminal from a thread, and detects that the terminal has been closed."""

from __future__ import annotations

import errno
import os
import select
import termios
from threading import Condition, Thread
from typing import Final, TextIO

PENDING_WRITES_MAX: Final = 30
STALL_S: Final = 1.0
"""Seconds that a stopping app waits for the terminal before it discards its output."""


def is_hung_up(descriptor: int) -> bool:
    """Return whether a file descriptor refers to a terminal that has been closed."""
    try:
        termios.tcgetattr(descriptor)
    except termios.error as error:
        return error.args[0] in (errno.EIO, errno.ENXIO)
    return False


class TerminalOutput:
    """A bounded queue of text for the terminal. A slow terminal slows down the app."""

    def __init__(self, stream: TextIO) -> None:
        self.stopping = False
        """Whether the app must exit even if the terminal accepts no more output."""
        self._stream = stream
        self._descriptor = stream.fileno()
        self._was_terminal = stream.isatty()
        self._pending: list[bytes] = []
        self._changed = Condition()
        self._discarding = False
        self._write_failed = False
        Thread(target=self._write_pending, name="terminal-output", daemon=True).start()

    def is_terminal_closed(self) -> bool:
        if self._was_terminal:
            return self._write_failed or not os.isatty(self._descriptor)
        return is_hung_up(self._descriptor)

    def write(self, text: str) -> None:
        data = text.encode(self._stream.encoding, self._stream.errors or "replace")
        with self._changed:
            self._wait_until_pending(PENDING_WRITES_MAX)
            if not self._discarding:
                self._pending.append(data)
                self._changed.notify_all()

    def drain(self) -> None:
        """Wait until the terminal has accepted all output."""
        with self._changed:
            self._wait_until_pending(0)

    def close(self) -> None:
        """End the thread, and discard any further output."""
        with self._changed:
            self._discarding = True
            self._changed.notify_all()

    def _wait_until_pending(self, count: int) -> None:
        while len(self._pending) > count and not self._discarding:
            was_stopping = self.stopping
            if not self._changed.wait(STALL_S) and was_stopping:
                self._discarding = True

    def _write_pending(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._pending or self._discarding)
                if self._discarding:
                    return
                batch = self._pending.copy()
            try:
                self._write_all(b"".join(batch))
            except OSError:
                self._write_failed = True
            with self._changed:
                del self._pending[: len(batch)]
                self._changed.notify_all()

    def _write_all(self, data: bytes) -> None:
        # A blocked write to the stream itself would hold a lock that Python needs in order to exit.
        while data:
            try:
                data = data[os.write(self._descriptor, data) :]
            except BlockingIOError:  # Another program has made the terminal non-blocking.
                select.select([], [self._descriptor], [])
