"""Helpers that run a tunnel on the test's event loop, with scripted programs and no connections."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from cluster.observe.tunnels.programs import Subprocess
from cluster.observe.tunnels.tunnel import Tunnel

AnyTunnel = TypeVar("AnyTunnel", bound=Tunnel)


@asynccontextmanager
async def running(tunnel: AnyTunnel) -> AsyncIterator[AnyTunnel]:
    """Let the test await the methods that normally run on the tunnel's own thread."""
    tunnel.close()
    tunnel._loop = asyncio.get_running_loop()
    try:
        async with asyncio.timeout(10):
            yield tunnel
    finally:
        while tunnel._tasks:
            for task in tunnel._tasks:
                task.cancel()
            await asyncio.wait(tunnel._tasks, timeout=0.01)


async def until(condition: Callable[[], object]) -> None:
    """Poll a condition. `running` supplies the deadline."""
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.001)


def print_error(program: Subprocess, line: str) -> None:
    program.pipe_data_received(2, f"{line}\n".encode())


def finish(program: Subprocess, status: int = 0) -> None:
    program.status = status
    program.exited.set()


class ScriptedPrograms:
    """A replacement for `run_program`. A subclass plays each program in `on_start`."""

    def __init__(self) -> None:
        self.commands: list[list[str]] = []
        self.interactive: list[bool] = []
        self.running: list[Subprocess] = []

    def on_start(self, command: list[str], program: Subprocess) -> None:
        raise NotImplementedError

    @asynccontextmanager
    async def __call__(
        self, command, on_line, *, interactive=False, variables=None
    ) -> AsyncIterator[Subprocess]:
        program = Subprocess(on_line)
        self.commands.append(command)
        self.interactive.append(interactive)
        self.running.append(program)
        try:
            self.on_start(command, program)
            yield program
        finally:
            self.running.remove(program)
