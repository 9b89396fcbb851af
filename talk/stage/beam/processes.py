"""Starts and stops the real BEAM nodes, and exchanges lines of text with their controller."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import Callable, Iterable
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

from cluster.lab.processes import CleanupProcess
from cluster.runtime.process import send_signal

PROJECT: Final = Path(__file__).resolve().parents[2] / "elixir"
LINE_MAX: Final = 65_536
ENDED: Final = "ended"
"""Synthetic output line that signals the exit of the controller process."""


def is_elixir_installed() -> bool:
    """Return whether Elixir and Erlang are installed."""
    return all(shutil.which(program) is not None for program in ("mix", "erl", "epmd"))


class BeamNodes:
    """Manages the subprocess that controls three Erlang (BEAM) nodes.

    The nodes exit when that subprocess or the current process exits.
    """

    def __init__(self, on_output: Callable[[str], None]) -> None:
        self._on_line = on_output
        self._process: Process | None = None
        self._cleanup: CleanupProcess | None = None
        self._pids: list[int] = []
        self._reader_task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        self._cleanup = cleanup = CleanupProcess()
        home = Path(mkdtemp(prefix="beam-"))
        cleanup.register_directory(home)
        self._process = await asyncio.create_subprocess_exec(
            *("mix", "run", "--no-start", "demo/stage.exs"),
            cwd=PROJECT,
            env={
                **os.environ,
                "HOME": str(home),
                "MIX_BUILD_PATH": str(home / "build"),
                "ERL_CRASH_DUMP": "/dev/null",
            },
            stdin=PIPE,
            stdout=PIPE,
            stderr=DEVNULL,
            limit=LINE_MAX,
            start_new_session=True,  # Only the stage handles Ctrl-C.
        )
        cleanup.register(self._process.pid)
        self._reader_task = asyncio.create_task(self._read(self._process))

    async def _read(self, process: Process) -> None:
        assert process.stdout is not None
        assert self._cleanup is not None
        async for raw in process.stdout:
            line = raw.decode(errors="replace").strip()
            keyword, _, rest = line.partition(" ")
            if keyword == "pid":
                self._pids.append(int(rest))
                self._cleanup.register(int(rest))
            elif keyword == "gone":  # The system can now reuse this process ID.
                self._pids.remove(int(rest))
                self._cleanup.unregister(int(rest))
            elif line:
                self._on_line(line)
        self._on_line(ENDED)

    def send_command(self, command: Iterable[str]) -> None:
        assert self._process is not None
        assert self._process.stdin is not None
        self._process.stdin.write((" ".join(command) + "\n").encode())

    async def end(self) -> None:
        """Kill the controller and its nodes by process ID, and remove their temporary files."""
        process, self._process = self._process, None
        cleanup, self._cleanup = self._cleanup, None
        if process is not None:
            if process.returncode is None:
                self._kill_nodes()
                send_signal(process, signal.SIGKILL)
            await process.wait()
        if self._reader_task is not None:
            self._reader_task.cancel()
            await asyncio.gather(self._reader_task, return_exceptions=True)
        if cleanup is not None:
            await asyncio.to_thread(cleanup.close)  # This removes any leftover processes and files.

    def _kill_nodes(self) -> None:
        """Kill the nodes. The controller must still be running, which guarantees that their process
        IDs haven't been reused.
        """
        for pid in self._pids:
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                continue
