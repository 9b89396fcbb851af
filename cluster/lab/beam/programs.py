"""Starts the programs of a BEAM cluster, so that none of them outlives the cluster."""

from __future__ import annotations

import asyncio
import os
import secrets
from asyncio.subprocess import DEVNULL, STDOUT, Process
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import IO, Final, NamedTuple

from cluster.lab.cleanup import mark_process_for_cleanup
from cluster.lab.processes import CleanupProcess
from cluster.runtime.child_start import start_child
from cluster.runtime.process import kill_child

RUN_VARIABLE: Final = "MASTERLESS_DIRECTORY"
POLL_S: Final = 0.05
Variables = Mapping[str, str | None]
"""Changes to the user's environment. None removes a variable."""


class Finished(NamedTuple):
    status: int
    output: str


class Programs:
    def __init__(self, root: Path, cleanup: CleanupProcess) -> None:
        """`root` is the cluster's temporary directory."""
        self._root = root
        self._cleanup = cleanup
        self._mark = 2**61 + secrets.randbits(61)
        cleanup.register_processes_by_env(f"{RUN_VARIABLE}={root}")
        cleanup.register_processes_by_marker(self._mark)

    async def start(
        self,
        command: Sequence[str],
        directory: Path,
        variables: Variables,
        *,
        stdin: int,
        stdout: int | IO[bytes],
        stderr: int = STDOUT,
    ) -> Process:
        """Start a program in a directory."""
        environment = {**os.environ, **variables, RUN_VARIABLE: str(self._root)}
        process = await start_child(
            *command,
            cwd=directory,
            env={name: value for name, value in environment.items() if value is not None},
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            start_new_session=True,  # Only the launcher handles Ctrl-C.
            preexec_fn=partial(mark_process_for_cleanup, self._mark),
        )
        self._cleanup.register(process.pid)
        return process

    async def stop(self, process: Process) -> None:
        """Kill a program unless it has exited, and stop tracking it."""
        await kill_child(process)
        self._cleanup.unregister(process.pid)

    async def run(
        self,
        command: Sequence[str],
        directory: Path,
        variables: Variables,
        on_output: Callable[[bytes], object] = len,
    ) -> Finished:
        """Run a program to its end, and pass its output and its errors to `on_output`."""
        # Waiting on a pipe would also wait for every program that inherits the pipe.
        log = self._root / f"output-{secrets.token_hex(4)}"
        with log.open("ab") as output, log.open("rb") as printed:
            process = await self.start(command, directory, variables, stdin=DEVNULL, stdout=output)
            exiting = asyncio.create_task(process.wait())
            try:
                while not exiting.done():
                    await asyncio.wait([exiting], timeout=POLL_S)
                    on_output(printed.read())
            finally:
                await self.stop(process)
            printed.seek(0)
            return Finished(await exiting, os.fsdecode(printed.read()))
