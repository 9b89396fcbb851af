"""Runs a program on a pseudo-terminal, directly or as a job of an interactive shell."""

from __future__ import annotations

import os
import re
import select
import shutil
import signal
import subprocess
import sys
import termios
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.terminal_screen import ENTER_SCREEN, Screen

ROOT = Path(__file__).parents[3]
CTRL_Z = b"\x1a"
ROWS, COLUMNS = 30, 100
TIMEOUT_S = 50.0
LOG_IN = "import os, sys; os.login_tty(0); os.execvp(sys.argv[1], sys.argv[1:])"


class Terminal:
    def __init__(self, command: tuple[str, ...], *, job_control: bool) -> None:
        """Start a program. Without `job_control`, closing the terminal sends no SIGHUP."""
        controller, device = os.openpty()
        termios.tcsetwinsize(device, (ROWS, COLUMNS))
        self.controller = os.fdopen(controller, "r+b", buffering=0)
        self._screen = Screen()
        self._passed = ""
        """The output that has been drawn since `see` last returned."""
        self.process = subprocess.Popen(
            (sys.executable, "-S", "-c", LOG_IN, *command) if job_control else command,
            stdin=device,
            stdout=device,
            stderr=device,
            cwd=ROOT,
            env=os.environ | {"TERM": "xterm-256color", "HISTFILE": os.devnull, "LANGUAGE": "C"},
            start_new_session=not job_control,
        )
        os.close(device)

    def type(self, keys: bytes) -> None:
        self.controller.write(keys)

    def read_until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            assert time.monotonic() < deadline, self._screen.text() + self._screen.pending[-2_000:]
            try:
                if select.select([self.controller], [], [], 0.02)[0]:
                    self._screen.receive(self.controller.read(65_536))
            except (OSError, ValueError):  # One side of the terminal is closed.
                time.sleep(0.02)

    def has_shown(self, text: str) -> bool:
        """Draw the output that has been read, until a text appears. Return whether it did.

        On the alternate screen, the text must be visible. Otherwise, as for a shell's message or an
        escape sequence, it must have been written since `see` last returned.
        """
        screen = self._screen
        if screen.is_alternate and text in screen.text():
            return True
        for piece in screen.draw():
            self._passed += piece
            if text in self._passed[-len(piece) - len(text) :]:
                return True
            if screen.is_alternate and text in screen.cursor_row():
                return True
        return False

    def see(self, text: str) -> str:
        """Wait for a text, and return the output since the previous text."""
        self.read_until(lambda: self.has_shown(text))
        passed, self._passed = self._passed, ""
        return passed

    def see_whole_screen(self) -> None:
        """Wait until the program enters the alternate screen and writes every cell."""

        def count_whole_rows() -> int:
            plain = re.sub(r"\x1b\[[\d;]*m", "", self._screen.pending)
            return sum(len(run) >= COLUMNS for run in re.split(r"\x1b\[[\d;]*H|\n", plain))

        self.see(ENTER_SCREEN)
        self.read_until(lambda: count_whole_rows() >= ROWS)

    def exit_status(self) -> int:
        self.read_until(lambda: self.process.poll() is not None)
        return self.process.returncode

    def echoes(self) -> bool:
        return bool(termios.tcgetattr(self.controller)[3] & termios.ECHO)


@contextmanager
def open_terminal(*command: str, job_control: bool = False) -> Generator[Terminal]:
    terminal = Terminal(command, job_control=job_control)
    try:
        yield terminal
    finally:
        terminal.controller.close()
        terminal.process.send_signal(signal.SIGCONT)
        with suppress(subprocess.TimeoutExpired):
            terminal.process.wait(15)
        terminal.process.kill()
        terminal.process.wait()


@contextmanager
def open_shell(command_line: str) -> Generator[Terminal]:
    if shutil.which("bash") is None:
        pytest.skip("bash is not installed")
    with open_terminal("bash", "--norc", "--noediting", "-b", job_control=True) as terminal:
        terminal.type(f"{command_line}\n".encode())
        yield terminal
