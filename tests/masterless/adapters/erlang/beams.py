"""Starts, controls and stops real Erlang nodes that have a private port mapper and cookie."""

from __future__ import annotations

import asyncio
import os
import secrets
import shutil
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from time import monotonic
from typing import Final

from tests.support.loopback import free_port
from tests.support.setup_errors import setting_up

HOST: Final = "127.0.0.1"
ERLANG: Final = shutil.which("erl") is not None and shutil.which("epmd") is not None
WITHIN_S: Final = 60.0
SERVES: Final = """
Serve = fun(Serve) ->
    case io:parse_erl_exprs('') of
        {ok, Exprs, _} ->
            Said = try erl_eval:exprs(Exprs, []) of {value, Value, _} -> Value catch _:Why -> Why end,
            io:format("=> ~0p~n", [Said]),
            Serve(Serve);
        _ -> halt(0)
    end
end,
io:format("=> up~n"),
Serve(Serve).
"""
"""A script that evaluates its input line by line, and exits at the end of the input."""


GUARD: Final = 'read _; kill -9 "$@" 2>/dev/null'
"""A shell script that kills the given processes when its stdin closes. It cleans up the port
mappers (epmd), which would otherwise outlive the tests.
"""


class Beam:
    """A running Erlang node that evaluates the expressions that a test sends."""

    def __init__(self, name: str, process: Process) -> None:
        self.name = name
        self.process = process

    async def answer(self) -> str:
        """Return the node's next line of output."""
        assert self.process.stdout is not None
        async with asyncio.timeout(WITHIN_S):
            while line := await self.process.stdout.readline():
                found = line.decode().strip()
                if found.startswith("=> "):
                    return found.removeprefix("=> ")
        raise AssertionError(f"{self.name} has ended")

    async def evaluate(self, expression: str) -> str:
        """Evaluate an Erlang expression on the node."""
        assert self.process.stdin is not None
        self.process.stdin.write(f"{expression}.\n".encode())
        await self.process.stdin.drain()
        return await self.answer()

    async def until(self, expression: str, wanted: str, within_s: float = WITHIN_S) -> None:
        """Wait until an expression has the expected value."""
        deadline = monotonic() + within_s
        while (output := await self.evaluate(expression)) != wanted:
            assert monotonic() < deadline, f"{self.name}: {expression} is {output}, not {wanted}"
            await asyncio.sleep(0.05)


class Beams:
    """A group of real Erlang nodes that share a private port mapper (epmd)."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.cookie = secrets.token_hex(12)
        self.cookie_file = home / "cookie"
        self.cookie_file.write_text(f"{self.cookie}\n")
        self.epmd = free_port()
        self._processes: list[Process] = []

    def address(self, *names: str) -> str:
        """Return the cluster URL that selects these nodes on the masterless command line."""
        return f"erlang://{','.join(names)}?epmd={self.epmd}&cookie-file={self.cookie_file}"

    async def start_epmd(self) -> None:
        """Start the port mapper, and wait until it responds."""
        process = await self._run("epmd", "-port", str(self.epmd), "-address", HOST)
        await self._run("sh", "-c", GUARD, "guard", str(process.pid))
        deadline = monotonic() + WITHIN_S
        while True:
            try:
                _, writer = await asyncio.open_connection(HOST, self.epmd)
            except OSError:
                assert monotonic() < deadline
                assert process.returncode is None
                await asyncio.sleep(0.05)
            else:
                writer.close()
                return

    async def node(
        self,
        name: str,
        *options: str,
        cookie: str = "",
        long_name: bool = True,
        interface: str = "{127,0,0,1}",
        script_returns: bool = False,
    ) -> Beam:
        """Start an Erlang node, and wait until it is running. If `script_returns` is true, the
        node's startup script returns, so `init:get_status()` reports a finished boot.
        """
        script = " ".join(SERVES.split())
        script = f"spawn(fun() -> {script.removesuffix('.')} end)." if script_returns else script
        named = ("-name" if long_name else "-sname", name)
        process = await self._run(
            *("erl", "-noshell", *named, "-setcookie", cookie or self.cookie),
            *("-start_epmd", "false", "+S", "1:1", "+sbwt", "none", *options),
            *("-kernel", "inet_dist_use_interface", interface),
            *("-eval", script),
        )
        beam = Beam(name, process)
        with setting_up(f"the Erlang node {name}"):
            assert await beam.answer() == "up"
        return beam

    async def _run(self, *words: str) -> Process:
        environ = {
            **os.environ,
            "HOME": str(self.home),
            "ERL_EPMD_PORT": str(self.epmd),
            "ERL_EPMD_ADDRESS": HOST,
            "ERL_CRASH_DUMP": "/dev/null",
        }
        process = await asyncio.create_subprocess_exec(
            *words, stdin=PIPE, stdout=PIPE, stderr=DEVNULL, env=environ, start_new_session=True
        )
        self._processes.append(process)
        return process

    async def end(self) -> None:
        """Stop all started processes."""
        for process in reversed(self._processes):
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    process.kill()
            await process.wait()


@asynccontextmanager
async def beams(home: Path) -> AsyncGenerator[Beams]:
    """Start a port mapper, and stop it and all its nodes at the end of the context."""
    some = Beams(home)
    try:
        with setting_up("the port mapper"):
            await some.start_epmd()
        yield some
    finally:
        await some.end()
