"""Commands over real nodes on this machine: the demonstration with its quiz and faults, and nodes alone.

The dashboard drives a `Demo` by node name and draws nothing from it but facts. Every act returns one
past-tense sentence for the status line, or raises `LabError` with one that says what to do next.
Everything runs on the caller's event loop; nothing here is called from another thread.

    show = Demo(DemoOptions(nodes=5), on_fact=source.take)
    await show.start()                 # returns when every node is up and has been told to join
    await show.kill(NodeId("n4"))
    await show.undo()                  # n4 comes back, same name, same disk, same ports
    await show.stop()                  # within a second; nothing is left behind

`masterless up` (`UpCommand`) prints where each node is and then only what went wrong. Ctrl-C, SIGTERM, a hangup,
or the end of standard input with --stdin-guard, stop all nodes. Their disks stay when --data named a place,
and the same command brings the same nodes back.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import threading
from collections.abc import Callable, Generator
from contextlib import contextmanager
from random import Random
from typing import Final, Literal

import msgspec
from msgspec import Struct

from cluster.config import ArchitectureName, ProfileName
from cluster.facts import Fact, ProcessObserved, RoomCounted
from cluster.faults import FaultOrder
from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.fork_server import ForkServer
from cluster.lab.lab_facts import LabError, LabFacts, OnFact
from cluster.lab.options import DemoOptions
from cluster.lab.processes import Ready
from cluster.lab.quiz_load import Audit, PeerLines, Workload, WorkloadOptions
from cluster.lab.room_load import RoomPlayers, RoomsOptions
from cluster.membership.members import Address, NodeId
from cluster.rooms.behaviour import Keep
from cluster.runtime.process import heeded

AUDIT_MAX = 3_000
"""Answers read back after something was mended; more would take longer than people look."""


class Demo:
    def __init__(
        self, options: DemoOptions, on_fact: OnFact, server: ForkServer | None = None
    ) -> None:
        """`server`: starts the nodes, and ends with us; without one we start our own."""
        self.options = options
        self._facts = LabFacts(on_fact)
        self.lab = Lab(
            LabOptions(
                nodes=options.nodes,
                profile=options.profile,
                data=options.data,
                architecture=options.architecture,
            ),
            self._facts,
            server,
        )
        self.workload = Workload(
            WorkloadOptions(answers_per_s=options.answers_per_s),
            self._facts,
            Random(options.seed),
            self.lab.addresses,
            PeerLines(self.lab.cluster),
        )
        roomy = options.architecture in ("masterless", "single")
        self.players = RoomPlayers(
            RoomsOptions(rooms=options.rooms if roomy else 0),
            Random(options.seed + 1),
            self.lab.addresses,
            self.lab.cluster,
        )
        self._opening: asyncio.Task[None] | None = None
        self._auditing: asyncio.Task[None] | None = None
        self._audits = 0
        self._quizzes: dict[str, tuple[Keep, int]] = {}
        """Rooms that were filled: how they keep their state, and answers they acknowledged."""

    async def start(self) -> None:
        """Start all nodes at once and join them. LabError when that cannot be done.

        Returns when they run; the quiz's first question comes when all of them serve.
        """
        await self.lab.start()
        self._opening = asyncio.create_task(self._open())

    async def _open(self) -> None:
        await self.lab.serving()
        self.workload.start()
        self.players.start()

    async def stop(self) -> None:
        """End everything within a second. May be called twice, and before `start` has returned."""
        beside = [task for task in (self._opening, self._auditing) if task is not None]
        for task in beside:
            task.cancel()
        await asyncio.gather(*beside, return_exceptions=True)
        await asyncio.gather(self.workload.stop(), self.players.stop())
        await self.lab.stop()

    # --- what there is ---------------------------------------------------------------------------

    def names(self) -> tuple[NodeId, ...]:
        """All nodes ever started and not sent away, in natural order, alive or not."""
        return self.lab.nodes.names()

    def windows(self) -> dict[NodeId, Address]:
        """The window of each node that has a process (a paused one too). Changes as nodes do.

        A `ProcessObserved` fact announces each change.
        """
        return self.lab.windows()

    def can_undo(self) -> str:
        """The next step of `undo`, e.g. "start n4 again"; empty when nothing can be undone."""
        return self.lab.can_undo()

    # --- acts: one past-tense sentence, or LabError ---------------------------------------------

    async def inject(self, order: FaultOrder, *nodes: NodeId) -> str:
        """Injects a fault by the word that people use (`cluster.faults`). `pause` and `isolate` done twice end.

        `lose` has no node but how many of a hundred packets, `slow` after its node by how many milliseconds.
        """
        on_a_node = {
            "kill": self.kill,
            "start": self.restart,
            "pause": self.pause,
            "resume": self.resume,
            "isolate": self.isolate,
            "wipe": self.lab.wipe,
            "leave": self.leave,
        }
        match order, nodes:
            case _, (name,) if order in on_a_node:
                return await on_a_node[order](name)
            case "cut", (a, b):
                return await self.cut(a, b)
            case "partition", side:
                return await self.partition(side)
            case "heal", _:
                return await self.heal()
            case "add", _:
                return await self.add()
            case "undo", _:
                return await self.undo()
            case "lose", (percent,) if percent.isdecimal():
                return await self.lab.links.lose(int(percent))
            case "slow", (name, late_ms) if late_ms.isdecimal():
                return await self.lab.links.slow(name, int(late_ms))
            case _:
                raise LabError(
                    f"A live cluster cannot {order} {' '.join(nodes)}.", kind="unsupported-order"
                )

    async def kill(self, name: NodeId) -> str:
        return await self.lab.kill(name)

    async def restart(self, name: NodeId) -> str:
        """Start a killed node again: same name, same data directory, same ports."""
        return self._mended(await self.lab.restart(name))

    async def pause(self, name: NodeId) -> str:
        """SIGSTOP; SIGCONT when it is paused already."""
        if self.lab.is_paused(name):
            return await self.resume(name)
        return await self.lab.pause(name)

    async def resume(self, name: NodeId) -> str:
        return self._mended(await self.lab.resume(name))

    async def isolate(self, name: NodeId) -> str:
        """Cut its links to all other nodes, both ways; mend them when they are cut already."""
        if self.lab.links.is_isolated(name):
            return self._mended(await self.lab.links.heal(name))
        return await self.lab.links.isolate(name)

    async def cut(self, a: NodeId, b: NodeId) -> str:
        return await self.lab.links.cut(a, b)

    async def partition(self, side: tuple[NodeId, ...]) -> str:
        """Cut every link between `side` and the rest."""
        return await self.lab.links.partition(side)

    async def heal(self) -> str:
        return self._mended(await self.lab.links.heal())

    async def add(self) -> str:
        return await self.lab.add()

    async def leave(self, name: NodeId) -> str:
        return await self.lab.leave(name)

    async def undo(self) -> str:
        return self._mended(await self.lab.undo())

    async def audit(self, sample: int = 0) -> Audit:
        """Read back acknowledged answers (all, or so many of them) and say which are unreadable."""
        return await self.workload.audit(sample)

    async def quiz(self, room: str, keep: Keep) -> str:
        """Open a room that keeps its state so, and fill it with answers."""
        if room in self._quizzes:
            raise LabError(f"{room} is open already: name another.", kind="room-already-open")
        given = await self.players.quiz(room, keep)
        self._quizzes[room] = (keep, given)
        await self.count(room)
        return f"{room} has acknowledged {given} answers (kept: {keep})."

    async def count(self, room: str) -> str:
        """Ask such a room how many of its answers it still has."""
        if room not in self._quizzes:
            raise LabError(
                f"Nobody knows what {room} had: `fill {room} heir` opens it.",
                kind="room-state-unknown",
            )
        keep, given = self._quizzes[room]
        held = await self.players.count(room)
        self._facts.emit(RoomCounted(room, keep, given, held))
        return f"{room} has {held} of the {given} answers it acknowledged."

    def _mended(self, said: str) -> str:
        """Something was made whole: soon ask whether anything was lost meanwhile."""
        if self._auditing is not None:
            self._auditing.cancel()
        self._auditing = asyncio.create_task(self._audit_when_whole())
        return said

    async def _audit_when_whole(self) -> None:
        # A write that fallbacks took is readable by all only when its hints are back.
        await self.lab.serving()
        await self.lab.hints_home()
        # One more answer each time: whoever folds the counts can tell a new audit from the last.
        self._audits += 1
        await self.workload.audit(AUDIT_MAX + self._audits)


# --- `masterless up`: nodes without a dashboard, until told to stop ------------------------------------

STOPPING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
STANDARD_INPUT = 0


class UpOptions(Struct, frozen=True):
    nodes: int
    profile: ProfileName = "demo"
    data: str = ""
    cluster: str = ""
    allow_faults: bool = False
    stdin_guard: bool = False
    json: bool = False
    seed: int | None = None
    architecture: ArchitectureName = "masterless"
    log: str = ""
    rooms: str = ""


class Stopping(asyncio.Event):
    """Set when it is time to stop."""

    interrupted = False
    """By Ctrl-C."""

    def by(self, number: signal.Signals) -> None:
        self.interrupted = number is signal.SIGINT
        self.set()


@contextmanager
def stop_requests(*, stdin_guard: bool = False) -> Generator[Stopping]:
    """Set by a signal, or by the end of standard input. Replaces Ctrl-C's traceback."""
    loop = asyncio.get_running_loop()
    stopping = Stopping()
    heard = heeded(STOPPING)
    for number in heard:
        loop.add_signal_handler(number, stopping.by, number)
    if stdin_guard:

        def wait_for_end() -> None:
            while os.read(STANDARD_INPUT, 4_096):
                pass
            loop.call_soon_threadsafe(stopping.set)

        threading.Thread(target=wait_for_end, daemon=True).start()
    try:
        yield stopping
    finally:
        for number in heard:
            loop.remove_signal_handler(number)


PATIENCE_S: Final = 1.0


class UpCommand:
    def __init__(
        self, options: UpOptions, say: Callable[[str], None], warn: Callable[[str], None]
    ) -> None:
        self._options = options
        self._say = say
        self._warn = warn
        self._lab = Lab(
            LabOptions(
                nodes=options.nodes,
                profile=options.profile,
                data=options.data,
                cluster=options.cluster or ("masterless" if options.data else ""),
                allow_faults=options.allow_faults,
                seed=options.seed,
                architecture=options.architecture,
                log=options.log,
                rooms=options.rooms,
            ),
            LabFacts(self._on_fact),
        )
        self._ready = False
        self._stopping: asyncio.Event | None = None
        self._all_gone = False

    async def run(self) -> int:
        """Start, say where they are, stay. Returns the exit code; may raise LabError.

        0, 1 when all nodes ended by themselves, 130 after Ctrl-C.
        """
        with stop_requests(stdin_guard=self._options.stdin_guard) as stopping:
            self._stopping = stopping
            starting = asyncio.ensure_future(self._lab.start())
            stopped = asyncio.ensure_future(stopping.wait())
            try:
                with self._told_if_long("the nodes are starting; still waiting"):
                    await asyncio.wait((starting, stopped), return_when=asyncio.FIRST_COMPLETED)
                if starting.done():
                    nodes = starting.result()
                    self._ready = True
                    await self._until_served(stopped)
                    for ready in () if stopping.is_set() else nodes:
                        self._say(_line(ready, json=self._options.json))
                    await stopped
            finally:
                stopping.set()
                with self._told_if_long("the nodes are told to end; still waiting"):
                    await self._lab.stop()
                await asyncio.gather(starting, stopped, return_exceptions=True)
        if stopping.interrupted:
            return 130
        return 1 if self._all_gone else 0

    async def _until_served(self, stopped: asyncio.Future[Literal[True]]) -> None:
        """Waits until the cluster takes writes: whoever reads an address may write there at once."""
        serving = asyncio.ensure_future(self._lab.serving(others_away=True))
        with self._told_if_long("the nodes run and find each other; still waiting"):
            await asyncio.wait((serving, stopped), return_when=asyncio.FIRST_COMPLETED)
        if not serving.done():
            serving.cancel()
        elif not serving.result():
            self._warn("the nodes run, but not all of them serve clients yet; `status` says why.")

    @contextmanager
    def _told_if_long(self, sentence: str) -> Generator[None]:
        """Tells a person at a terminal what is waited for, after `PATIENCE_S`."""
        if not sys.stderr.isatty():
            yield
            return
        later = asyncio.get_running_loop().call_later(PATIENCE_S, self._warn, sentence)
        try:
            yield
        finally:
            later.cancel()

    def _on_fact(self, fact: Fact) -> None:
        seen = fact.payload
        stopping = self._stopping
        if stopping is None or stopping.is_set() or not self._ready:
            return
        if isinstance(seen, ProcessObserved) and seen.state == "gone":
            words = self._lab.nodes.get(seen.subject).last_words
            self._warn(f"{seen.subject} (process {seen.pid}) ended: {words}")
            if not self._lab.windows():
                self._warn("no node is left; starting the same command again brings them back.")
                self._all_gone = True
                stopping.set()


def _line(ready: Ready, *, json: bool) -> str:
    if json:
        return msgspec.json.encode(ready).decode()
    addresses = f"window http://{ready.window}  gossip {ready.gossip}"  # verbatim
    return f"{ready.name}  {addresses}  pid {ready.pid}"  # verbatim
