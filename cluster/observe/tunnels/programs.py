"""Runs `ssh` and `kubectl` so that they can't outlive this process, even after `kill -9`.

A shell starts a watchdog and then replaces itself with the program. The watchdog reads from a pipe
that only this process can write to. When the pipe closes, the watchdog kills the program and its
descendants, such as the `ssh` for a jump host. The shell never interprets the program's arguments.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import sys
import termios
from collections.abc import AsyncGenerator, Callable, Generator, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from typing import BinaryIO, Final

from cluster.observe.tunnels.tunnel import RouteError

_WATCHDOG: Final = """
trap '' INT
tree() {
    kill -STOP "$1" && echo "$1"
    for child in $(cat /proc/"$1"/task/*/children || pgrep -P "$1"); do tree "$child"; done
}
exec 3<&0 <"$1"
shift
( (trap '' HUP TERM QUIT TSTP; read -r _ <&3 || kill -KILL $(tree $$)) >/dev/null 2>&1 & )
exec "$@" 3<&-
"""
TERMINAL: Final = "/dev/tty"
UNATTENDED_LOGIN_S: Final = 30.0
"""Timeout of the first login, in seconds, if there is no terminal on which a user could be typing."""
OUTPUT_BYTES_MAX: Final = 64 * 1_048_576
LINE_CHARS_MAX: Final = 2_000
LAST_OUTPUT_S: Final = 0.2
"""Seconds to wait for a program's output after it has exited. A descendant can keep the pipe open."""
RELAY_AFTER_S: Final = 0.5


class Subprocess(asyncio.SubprocessProtocol):
    """A running program. It passes each line of standard error to `on_line`."""

    def __init__(self, on_line: Callable[[str], None]) -> None:
        self.output = bytearray()
        """The end of the standard output, which is all of it unless it exceeds the limit."""
        self.has_output = asyncio.Event()
        self.exited = asyncio.Event()
        self.status: int | None = None
        self._on_line = on_line
        self._line = b""

    def pipe_data_received(self, fd: int, data: bytes | str) -> None:
        assert isinstance(data, bytes)
        if fd == 1:
            self.output += data
            del self.output[:-OUTPUT_BYTES_MAX]
            self.has_output.set()
            return
        *lines, self._line = (self._line[:LINE_CHARS_MAX] + data).split(b"\n")
        for line in lines:
            text = line[:LINE_CHARS_MAX].decode(errors="replace")
            self._on_line("".join(filter(str.isprintable, text)))

    def process_exited(self) -> None:
        asyncio.get_running_loop().call_later(LAST_OUTPUT_S, self.exited.set)

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self.exited.set()

    async def try_wait_while_running(self, event: asyncio.Event) -> bool:
        """Wait until the event is set or the program exits, and return whether it still runs."""
        waits = [asyncio.create_task(each.wait()) for each in (event, self.exited)]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()
        return not self.exited.is_set()


@asynccontextmanager
async def run_program(
    arguments: Sequence[str],
    on_line: Callable[[str], None],
    *,
    interactive: bool = False,
    variables: Mapping[str, str] | None = None,
) -> AsyncGenerator[Subprocess]:
    """Run a program until the block ends. Only with `interactive` can it use the terminal. Raises
    RouteError if the program can't be started. `variables` extends its environment.
    """
    path = shutil.which(arguments[0])
    if path is None:
        raise RouteError(f"{arguments[0]} is not on the PATH; install it", retryable=False)
    stdin = TERMINAL if interactive and _has_terminal() else os.devnull
    environment = {**os.environ, **(variables or {})}
    if not interactive and not variables:
        environment["SSH_ASKPASS_REQUIRE"] = "never"
    read_end, write_end = os.pipe()
    with open(read_end, "rb") as watched, open(write_end, "wb", buffering=0) as lifeline:  # noqa: ASYNC230
        starting = asyncio.create_task(
            asyncio.get_running_loop().subprocess_exec(
                lambda: Subprocess(on_line),
                *("/bin/sh", "-c", _WATCHDOG, "sh", stdin, os.path.abspath(path), *arguments[1:]),  # noqa: ASYNC240
                stdin=watched,
                start_new_session=not interactive,
                env=environment,
            )
        )
        try:
            # A cancelled `subprocess_exec` would leave its pipes open and the descendants running.
            await asyncio.wait([starting])
            try:
                _, program = starting.result()
            except OSError as error:
                raise RouteError(f"cannot run {arguments[0]}: {error.strerror}") from None
            yield program
        finally:
            if not starting.done():
                await asyncio.wait([starting])
            if starting.exception() is None:
                await _stop_program(*starting.result(), lifeline)


async def _stop_program(
    transport: asyncio.SubprocessTransport, program: Subprocess, lifeline: BinaryIO
) -> None:
    if transport.get_returncode() is not None:
        lifeline.write(b"\n")  # The process ID might be reused, so release the watchdog.
    lifeline.close()
    try:
        with suppress(TimeoutError):
            await asyncio.wait_for(program.exited.wait(), 2)
    finally:
        program.status = transport.get_returncode()
        transport.close()


@contextmanager
def login_printer_and_timeout() -> Generator[tuple[Callable[[str], None], float | None]]:
    """Yield a function that shows a program's message to the user, and the timeout of the login.

    A message, such as a URL to visit, is shown only if the login is still waiting a moment later.
    The terminal's settings are restored at the end, because a prompt might have turned off the echo.
    """
    with ExitStack() as cleanup:

        def relay(line: str) -> None:
            later = asyncio.get_running_loop().call_later
            cleanup.callback(later(RELAY_AFTER_S, sys.stderr.write, f"{line}\n").cancel)

        if not _has_terminal():
            yield relay, UNATTENDED_LOGIN_S
            return
        terminal = cleanup.enter_context(open(TERMINAL, "rb", buffering=0))
        settings = termios.tcgetattr(terminal)
        try:
            yield relay, None
        finally:
            with suppress(termios.error, OSError):
                if _has_terminal() and termios.tcgetattr(terminal) != settings:
                    termios.tcsetattr(terminal, termios.TCSANOW, settings)


def _has_terminal() -> bool:
    """Return whether this process is in the foreground of a terminal."""
    try:
        with open(TERMINAL, "rb", buffering=0) as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:
        return False
