"""The failure detection experiment of release 04459d9, on three plain Erlang nodes.

`talk.stage.beam.cluster.BeamCluster` can't run it, because that class needs Elixir and follows the cues of
a deck. The nodes listen on loopback, and have their own epmd and cookie.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import shutil
import signal
import socket
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import Callable
from pathlib import Path
from tempfile import mkdtemp
from time import monotonic
from typing import Final

from msgspec.structs import replace

from cluster.lab.processes import CleanupProcess
from cluster.runtime.child_start import start_child
from cluster.runtime.process import send_signal
from cluster.runtime.tasks import cancel_and_wait
from talk.pictures.beam import BeamStatus, DetectionDelay
from talk.stage.beam.cluster import UP_WITHIN_S, BeamError

NAMES: Final = ("b1", "b2", "b3")
LABEL, VALUE, CLOCK, BARS = 7, 18, 10, 9
"""The dimensions of the bar chart that displayed the experiment's result, in cells."""
HOST: Final = "127.0.0.1"
KILL_WITHIN_S: Final = 30.0
STOP_WITHIN_S: Final = 120.0
"""Timeout for detecting a paused node. By default, Erlang needs 45 to 75 seconds."""
POLL_INTERVAL_S: Final = 0.05
SCRIPT: Final = """
io:format("up ~s ~p~n", [erlang:system_info(otp_release), net_kernel:get_net_ticktime()]),
Say = fun(Say, Last) ->
    Now = lists:sort(nodes()),
    case Now of Last -> ok; _ -> io:format("nodes ~p~n", [Now]) end,
    timer:sleep(20),
    Say(Say, Now)
end,
Ping = fun(Ping) ->
    [net_adm:ping(list_to_atom(P)) || P <- string:tokens(os:getenv("BEAM_PEERS"), " ")],
    case length(nodes()) of 2 -> ok; _ -> timer:sleep(200), Ping(Ping) end
end,
spawn(fun() -> Ping(Ping) end),
spawn(fun() -> io:get_line(""), halt(0) end),
Say(Say, none).
"""
"""The program of each node. It prints the node's version, and its peers whenever they change."""


def is_erlang_installed() -> bool:
    return shutil.which("erl") is not None and shutil.which("epmd") is not None


class Beam:
    """Kills one node and pauses another. `course` reports when their peers detect the failures."""

    def __init__(self, tick_s: int | None = None) -> None:
        self.course = BeamStatus("waiting" if is_erlang_installed() else "absent")
        self._tick = () if tick_s is None else ("-kernel", "net_ticktime", str(tick_s))
        self._task: asyncio.Task[None] | None = None
        self._processes: dict[str, Process] = {}
        self._readers: list[asyncio.Task[None]] = []
        self._peers: dict[str, set[str]] = {name: set() for name in NAMES}

    def begin(self) -> None:
        """Start the experiment, unless it has already started or Erlang isn't installed."""
        if self._task is None and self.course.state != "absent":
            self._task = asyncio.create_task(self._run())

    async def ended(self) -> None:
        """Wait for the end of the experiment."""
        if self._task is not None:
            await self._task

    async def stop(self) -> None:
        """Cancel the experiment and stop its processes."""
        await cancel_and_wait(self._task)

    def _report(self, **fields: object) -> None:
        self.course = replace(self.course, **fields)

    async def _run(self) -> None:
        cleanup, home = CleanupProcess(), Path(mkdtemp(prefix="beam-"))
        cleanup.register_directory(home)
        self._report(state="starting")
        try:
            await self._start_nodes(home, cleanup)
            self._report(state="killed")
            await self._measure("kill", "b3", signal.SIGKILL, KILL_WITHIN_S)
            self._report(state="stopped")
            await self._measure("stop", "b2", signal.SIGSTOP, STOP_WITHIN_S)
            self._report(state="done")
        except (BeamError, OSError) as error:
            self._report(state="failed", error=str(error))
        finally:
            for process in self._processes.values():
                send_signal(process, signal.SIGKILL)
            for process in self._processes.values():
                await process.wait()
                cleanup.unregister(process.pid)
            await cancel_and_wait(*self._readers)
            await asyncio.to_thread(cleanup.close)

    async def _start_nodes(self, home: Path, cleanup: CleanupProcess) -> None:
        cookie = home / ".erlang.cookie"
        cookie.write_text(secrets.token_hex(16))
        cookie.chmod(0o400)
        with socket.socket() as probe:
            probe.bind((HOST, 0))
            port = str(probe.getsockname()[1])
        env = os.environ | {
            "HOME": str(home),
            "ERL_EPMD_PORT": port,
            "ERL_EPMD_ADDRESS": HOST,
            "ERL_CRASH_DUMP": os.devnull,
            "BEAM_PEERS": " ".join(f"{name}@{HOST}" for name in NAMES),
        }
        commands = {"epmd": ["epmd", "-port", port, "-address", HOST]}
        for name in NAMES:
            commands[name] = [
                *("erl", "-noshell", "-name", f"{name}@{HOST}", "-start_epmd", "false"),
                *("-kernel", "inet_dist_use_interface", "{127,0,0,1}", *self._tick),
                *("+S", "1:1", "-eval", " ".join(SCRIPT.split())),
            ]
        for name, command in commands.items():
            self._processes[name] = process = await start_child(
                *command, stdin=PIPE, stdout=PIPE, stderr=DEVNULL, env=env, start_new_session=True
            )
            cleanup.register(process.pid)
            self._readers.append(asyncio.create_task(self._read(name, process)))

        def connected() -> bool:
            return all(len(peers) == len(NAMES) - 1 for peers in self._peers.values())

        await _wait_until(connected, UP_WITHIN_S, "the BEAM nodes did not connect")

    async def _read(self, name: str, process: Process) -> None:
        assert process.stdout is not None
        async for line in process.stdout:
            keyword, _, rest = line.decode(errors="replace").strip().partition(" ")
            if keyword == "up":
                release, _, tick = rest.partition(" ")
                self._report(release=release, tick_s=int("".join(filter(str.isdigit, tick)) or 0))
            elif keyword == "nodes":
                self._peers[name] = {peer for peer in NAMES if f"'{peer}@" in rest}

    async def _measure(self, field: str, name: str, number: int, within_s: float) -> None:
        """Send a signal to a node, and time its removal by its peers in `field` of `course`."""
        survivors, start = NAMES[: NAMES.index(name)], monotonic()
        send_signal(self._processes[name], number)

        def detected() -> bool:
            known = not any(name in self._peers[survivor] for survivor in survivors)
            elapsed_s = round(monotonic() - start, 2)
            self._report(**{field: DetectionDelay(name, survivors, elapsed_s, known)})
            return known

        await _wait_until(detected, within_s, f"the peers of {name} did not remove it")


async def _wait_until(condition: Callable[[], bool], within_s: float, problem: str) -> None:
    deadline = monotonic() + within_s
    while not condition():
        if monotonic() >= deadline:
            raise BeamError(f"{problem} within {within_s:g} s")
        await asyncio.sleep(POLL_INTERVAL_S)


LINE_MAX: Final = 65_536
