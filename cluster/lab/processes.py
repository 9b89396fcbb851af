"""Node processes of the lab: started, signalled, watched; and their names, disks and ports.

A started process has said its ready line. Its standard input is a pipe that we hold open
(--stdin-guard): when we end, however we end, it closes. It runs in a session of its own, so that
Ctrl-C in our terminal reaches only us and we decide what becomes of it.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import signal
import subprocess
import sys
from asyncio.subprocess import PIPE
from collections import deque
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final, TypeVar

import msgspec
from msgspec import Struct

from cluster.api.http_client import HttpApiError
from cluster.config import ArchitectureConfig, RingConfig
from cluster.lab.fork_server import ForkServer, can_fork
from cluster.lab.lab_facts import LabError
from cluster.membership.members import Address, NodeId, natural_order
from cluster.runtime.process import (
    READY_WITHIN_S,
    Child,
    NodeFailure,
    Ready,
    end_child,
    send_signal,
)
from cluster.undecodable import UNDECODABLE

T = TypeVar("T")
GUARD_ENDS_WITHIN_S = 2.0
IGNORED = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class CleanupProcess:
    """The lab's end of `cleanup.py`. Closing it, or dying, makes it clean up what is registered.

    Telling is a write to a pipe and never waits: if the lab dies in the next instruction, the cleanup
    process still reads what was written.
    """

    def __init__(self) -> None:
        self._directories: list[Path] = []
        program = Path(__file__).with_name("cleanup.py")
        # Blocked signals stay blocked in the child, so there is no moment in which one hits it
        # before it can ignore them.
        before = signal.pthread_sigmask(signal.SIG_BLOCK, IGNORED)
        try:
            self._process = subprocess.Popen(
                [sys.executable, "-I", "-S", str(program)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
                cwd="/",
                bufsize=0,
            )
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)

    @property
    def pid(self) -> int:
        return self._process.pid

    def directory(self, path: Path) -> None:
        """Register a directory, before it is made."""
        self._directories.append(path)
        self._tell(b"d" + os.fsencode(path))

    def register(self, pid: int) -> None:
        self._tell(b"+%d" % pid)

    def forget(self, pid: int) -> None:
        """It has ended; its number may now belong to a stranger."""
        self._tell(b"-%d" % pid)

    def close(self) -> None:
        """Let it clean up and wait for its end (blocking, bounded)."""
        if self._process.stdin is not None:
            self._process.stdin.close()
        try:
            self._process.wait(GUARD_ENDS_WITHIN_S)
        except subprocess.TimeoutExpired:
            return  # it is still removing a large directory, and ends by itself
        if self._process.returncode:  # somebody killed it
            for path in self._directories:
                shutil.rmtree(path, ignore_errors=True)

    def _tell(self, line: bytes) -> None:
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(line + b"\n")
        except (BrokenPipeError, ValueError):
            pass  # the guard was killed by someone; nodes still run with --stdin-guard


ENDS_WITHIN_S = 5.0
LINES_KEPT = 8
LINE_BYTES_MAX = 65_536


class NodeStart(Struct, frozen=True):
    name: NodeId
    data: str
    cluster: str
    profile: str
    gossip: Address
    window: Address
    join: tuple[Address, ...] = ()
    allow_faults: bool = True
    seed: int | None = None
    architecture: ArchitectureConfig = ArchitectureConfig()
    replicas: int = RingConfig().replicas
    """Copies of each key, the same at every node of a cluster."""
    log: str = ""
    """The file of its `--log`."""
    rooms: str = ""
    """The file of its `--rooms`."""

    def command(self) -> list[str]:
        """The process's arguments. `-P`: a folder named cluster where we stand is not ours."""
        command = [sys.executable, "-P", "-m", "cluster", "--stdin-guard"]
        command += ["--name", self.name, "--data", self.data, "--cluster", self.cluster]
        command += ["--gossip", self.gossip, "--window", self.window, "--profile", self.profile]
        for address in self.join:
            command += ["--join", address]
        if self.allow_faults:
            command.append("--allow-faults")
        if self.seed is not None:
            command += ["--seed", str(self.seed)]
        if self.replicas != RingConfig().replicas:
            command += ["--replicas", str(self.replicas)]
        if self.log:
            command += ["--log", self.log]
        if self.rooms:
            command += ["--rooms", self.rooms]
        if self.architecture.kind != "masterless":
            command += ["--architecture", self.architecture.kind]
            command += ["--founders", ",".join(self.architecture.founders)]
        return command


class NodeProcess:
    """A running (or paused, or ended) process that has been ready once."""

    def __init__(
        self,
        process: Child,
        ready: Ready,
        errors: asyncio.Task[deque[str]],
        output: asyncio.StreamReader | None = None,
    ) -> None:
        self._output = output
        self.failure: NodeFailure | None = None
        """The fatal error that the node reported, if any. `wait` sets it."""
        self._process = process
        self._errors = errors
        self.ready = ready
        self.paused = False

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def ended(self) -> bool:
        """Whether its end has been seen."""
        return self._process.returncode is not None

    def kill(self) -> None:
        """SIGKILL: no farewell, no flush."""
        self._signal(signal.SIGKILL)

    def pause(self) -> None:
        """SIGSTOP: alive and silent."""
        self._signal(signal.SIGSTOP)
        self.paused = True

    def resume(self) -> None:
        self._signal(signal.SIGCONT)
        self.paused = False

    def terminate(self) -> None:
        """SIGTERM: leave gracefully."""
        self._signal(signal.SIGTERM)

    async def wait(self) -> str:
        """Wait for its end; return its fatal error, or else its last line on standard error."""
        await self._process.wait()
        lines = await self._errors
        code = self._process.returncode or 0
        said = f"signal {signal.Signals(-code).name}" if code < 0 else f"exit code {code}"
        if code == 1 and self._output is not None and self.failure is None:
            self.failure = _decode_failure(await self._output.readline())
        if self.failure is not None:
            return self.failure.detail
        return lines[-1].removeprefix("masterless: ") if lines else said

    def _signal(self, number: int) -> None:
        send_signal(self._process, number)


def node_environment() -> dict[str, str]:
    """Ours, with this program's own code in front, wherever it was started from."""
    root = str(Path(__file__).resolve().parents[2])
    path = os.environ.get("PYTHONPATH", "")
    # A secret in our own environment is another cluster's: these are reached from this machine only.
    ours = {name: value for name, value in os.environ.items() if not name.startswith("MASTERLESS_")}
    return {**ours, "PYTHONPATH": f"{root}{os.pathsep}{path}" if path else root}


def new_fork_server() -> ForkServer | None:
    """None where nodes are started without one."""
    return ForkServer(node_environment()) if can_fork() else None


async def _keep_tail(stream: asyncio.StreamReader) -> deque[str]:
    lines: deque[str] = deque(maxlen=LINES_KEPT)
    while True:
        try:
            line = await stream.readline()
        except ValueError:
            continue  # longer than our buffer: dropped, the next line will do
        if not line:
            return lines
        if text := line.decode("utf-8", "replace").strip():
            lines.append(text)


async def start_node(
    start: NodeStart, register: Callable[[int], None], server: ForkServer | None = None
) -> NodeProcess:
    """Start a node and wait for its ready line. Whatever goes wrong, no process is left.

    `register` is told the process's number before anything can interrupt us. With a `server` it takes
    much less time.
    """
    command = [*start.command(), "--json-errors"]
    process = await server.start(command, LINE_BYTES_MAX) if server is not None else None
    if process is None:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=PIPE,
            stdout=PIPE,
            stderr=PIPE,
            start_new_session=True,
            env=node_environment(),
            limit=LINE_BYTES_MAX,
        )
    register(process.pid)
    assert process.stdout is not None
    assert process.stderr is not None
    errors = asyncio.get_running_loop().create_task(_keep_tail(process.stderr))
    line = b""
    try:
        async with asyncio.timeout(READY_WITHIN_S):
            line = await process.stdout.readline()
        ready = msgspec.json.decode(line, type=Ready) if line else None
    except (TimeoutError, ValueError, *UNDECODABLE):
        ready = None
    except BaseException:
        # Also when cancelled: nobody else knows of this process yet.
        send_signal(process, signal.SIGKILL)
        errors.cancel()
        raise
    if ready is None:
        await end_child(process)
        lines = await errors
        if failure := _decode_failure(line):
            raise LabError(_why(start, failure.detail), kind=failure.error)
        last = lines[-1] if lines else ""
        if missing := re.match(r"ModuleNotFoundError: No module named '([\w.]+)'", last):
            raise ModuleNotFoundError(missing[0], name=missing[1])  # the command knows what to do
        raise LabError(_why(start, last.removeprefix("masterless: ")), kind="not-started")
    return NodeProcess(process, ready, errors, process.stdout)


def _decode_failure(line: bytes) -> NodeFailure | None:
    try:
        return msgspec.json.decode(line, type=NodeFailure)
    except UNDECODABLE:
        return None


def _why(start: NodeStart, last: str) -> str:
    if last:
        return f"{start.name} did not start: {last}"
    return f"{start.name} did not start within {READY_WITHIN_S:.0f} s; is this machine overloaded?"


ANY_PORT: Final = Address("127.0.0.1:0")
NODES_MAX: Final = 30
SEEDS: Final = 3
"""How many running nodes a starting one is told of."""


async def answer_of(window: Address, request: Awaitable[T]) -> T:
    """A node's answer. Raises LabError, which names the node, if it refuses or is silent."""
    try:
        return await request
    except HttpApiError as error:
        if not error.status:
            sentence = f"The node at {window} does not answer; is it paused?"
            raise LabError(sentence, kind="no-answer") from None
        raise LabError(f"The node at {window} refused: {error}", kind="node-refused") from None


class NodeAddresses(Struct, frozen=True):
    """The addresses where clients reach one node. It may be dead: clients are not told."""

    name: NodeId
    gossip: Address
    window: Address


class LabNode:
    """A node's name, disk and ports, through all its lives. `process` is None between two."""

    def __init__(self, name: NodeId, data: Path) -> None:
        self.name = name
        self.data = data
        self.gossip = ANY_PORT
        self.window = ANY_PORT
        self.process: NodeProcess | None = None
        self.starting = False
        self.gone = asyncio.Event()
        self.left = False
        self.wiped = False
        """Its disk was taken away and it has not been started since."""
        self.last_words = ""
        """The last line the last life wrote to its standard error."""
        self.failure: NodeFailure | None = None
        """The fatal error that its last process reported, if any."""
        self.told: frozenset[NodeId] = frozenset()
        """From whom its present life knows itself cut off."""
        self.loses = 0.0
        """Which part of its packets its present life was told to lose."""
        self.late_ms = 0
        """How much later its present life was told to send everything."""


class LabNodes:
    def __init__(self, root: Path) -> None:
        self.root = root
        self._by_name: dict[NodeId, LabNode] = {}
        self._given = 0

    def new(self) -> LabNode:
        """Under a name never used here before."""
        if len(self.present()) >= NODES_MAX:
            raise LabError(
                f"{NODES_MAX} nodes are as many as this lab runs.", kind="too-many-nodes"
            )
        self._given += 1
        name = NodeId(f"n{self._given}")
        node = self._by_name[name] = LabNode(name, self.root / name)
        return node

    def drop(self, node: LabNode) -> None:
        """It never came up."""
        self._by_name.pop(node.name, None)

    def present(self) -> list[LabNode]:
        """The nodes that have not left, alive or not, in natural order."""
        nodes = (node for node in self._by_name.values() if not node.left)
        return sorted(nodes, key=lambda node: natural_order(node.name))

    def names(self) -> tuple[NodeId, ...]:
        return tuple(node.name for node in self.present())

    def running(self) -> list[LabNode]:
        """The nodes with a process that is not paused."""
        return [s for s in self.present() if s.process is not None and not s.process.paused]

    def all(self) -> list[LabNode]:
        """Also those that left."""
        return list(self._by_name.values())

    def get(self, name: NodeId) -> LabNode:
        """LabError, which lists the names there are, if it is not one of them."""
        node = self._by_name.get(name)
        if node is None:
            raise LabError(
                f"There is no node {name} here, only {', '.join(self.names())}.",
                kind="unknown-node",
            )
        return node

    def process(self, name: NodeId) -> NodeProcess:
        """LabError if it is not running."""
        process = self.get(name).process
        if process is None:
            raise LabError(f"{name} is not running; start it again first.", kind="not-running")
        return process

    def seeds(self, name: NodeId) -> tuple[Address, ...]:
        """A few running nodes for `name` to join through."""
        return tuple(node.gossip for node in self.running() if node.name != name)[:SEEDS]
