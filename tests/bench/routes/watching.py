"""Follows the output of a running `status --watch` or `inspect --plain`."""

from __future__ import annotations

import subprocess
from collections.abc import Generator
from contextlib import contextmanager
from threading import Thread
from time import monotonic, sleep


class Output:
    """The lines that a command has printed so far."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.lines: list[str] = []
        self._read = 0
        self.reader = Thread(target=lambda: [self.lines.append(n) for n in process.stdout or ()])
        self.reader.start()

    def wait_for(self, *texts: str, within_s: float = 60) -> list[str]:
        """Wait for a new line that contains all texts, and return the new lines up to that one."""
        start = self._read

        def has_arrived() -> bool:
            while self._read < len(self.lines):
                self._read += 1
                if all(text in self.lines[self._read - 1] for text in texts):
                    return True
            return False

        deadline = monotonic() + within_s
        while not has_arrived():
            last = "\n".join(line[:400] for line in self.lines[-8:])
            assert monotonic() < deadline, f"no line has {texts}:\n{last}"
            sleep(0.05)
        return self.lines[start : self._read]


@contextmanager
def watching(process: subprocess.Popen[str]) -> Generator[Output]:
    """Collect a command's output until the block ends, and then kill the command."""
    with process:
        output = Output(process)
        try:
            yield output
        finally:
            process.kill()
            output.reader.join()
