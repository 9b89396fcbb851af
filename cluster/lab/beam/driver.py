"""Calls functions on the application's nodes, through a hidden node that runs `driver.exs`."""

from __future__ import annotations

import asyncio
from asyncio.subprocess import Process
from base64 import b64decode, b64encode
from collections import defaultdict
from itertools import count
from pathlib import Path
from typing import Final, Literal

from msgspec import Struct, convert

from cluster.lab.beam.cluster import BeamLab
from cluster.lab.lab_facts import LabError
from cluster.lab.processes import NodeProcess
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import NodeId

CALL_TIMEOUT_S: Final = 5
"""The time limit of a call, which is also the default of `GenServer.call`."""
SETUP_TIMEOUT_S: Final = 60
_SCRIPT: Final = Path(__file__).with_name("driver.exs")

Command = Literal[
    "install", "load", "write", "read", "invariant", "peers", "watch", "events", "children"
]
Status = Literal["ok", "absent", "error", "unknown"]
"""The outcome of a call. It is unknown after a timeout, an exit or a lost connection."""


class Reply(Struct, frozen=True):
    status: Status
    text: str = ""
    timed_out: bool = False
    """Whether the outcome is unknown because the application didn't respond in time."""


class Driver:
    """The hidden node. Network faults don't affect its connections."""

    def __init__(self, lab: BeamLab) -> None:
        self.lab = lab
        self._process: Process | None = None
        self._reading: asyncio.Task[None] | None = None
        self._tags = count()
        self._pending: dict[int, asyncio.Future[Reply]] = {}
        self._setup: dict[Command, tuple[str, ...]] = {"install": ()}
        self._setup_replies: dict[NodeId, tuple[NodeProcess | None, dict[Command, Reply]]] = {}
        """Each node's latest process, with its replies to the setup steps that succeeded."""
        self._setup_locks: dict[NodeId, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def start(self) -> None:
        """Start the hidden node, unless it has been started. It exits when the lab stops."""
        if self._process is None:
            self._process = await self.lab.start_helper(_SCRIPT)
            self._reading = asyncio.create_task(self._read_replies(self._process))

    async def stop(self) -> None:
        await cancel_and_wait(self._reading)

    def check_running(self) -> None:
        """Raise `LabError` if the hidden node has exited."""
        if self._reading is None or self._reading.done():
            raise _exit_error()

    def running_nodes(self) -> list[NodeId]:
        return [node.name for node in self.lab.nodes.running()]

    def add_setup_step(self, command: Command, *arguments: str) -> None:
        """Run a command in each node's next `set_up`, and again after each restart."""
        self._setup[command] = arguments
        for _, replies in self._setup_replies.values():
            replies.pop(command, None)

    async def set_up(self, node: NodeId) -> Reply:
        """Run the setup steps that a node still needs. Return the first failure or the last reply."""
        async with self._setup_locks[node]:
            process = self.lab.nodes.get(node).process
            if node not in self._setup_replies or self._setup_replies[node][0] is not process:
                self._setup_replies[node] = (process, {})
            _, replies = self._setup_replies[node]
            steps = list(self._setup)
            for command in steps:
                if command not in replies:
                    reply = await self._request(
                        node, command, self._setup[command], SETUP_TIMEOUT_S
                    )
                    if reply.status != "ok":
                        return reply
                    replies[command] = reply
            return replies[steps[-1]]

    async def call(self, node: NodeId, command: Command, *arguments: str) -> Reply:
        """Run a command on a node that has been set up. Raise `LabError` if the driver has exited."""
        return await self._request(node, command, arguments, CALL_TIMEOUT_S)

    async def _request(
        self, node: NodeId, command: Command, arguments: tuple[str, ...], timeout_s: int
    ) -> Reply:
        assert self._process is not None
        assert self._process.stdin is not None
        self.check_running()
        tag = next(self._tags)
        words = [str(tag), str(timeout_s * 1_000), node, command]
        words += [b64encode(each.encode(errors="replace")).decode() for each in arguments]
        reply = self._pending[tag] = asyncio.get_running_loop().create_future()
        self._process.stdin.write(f"{' '.join(words)}\n".encode())
        try:
            # The driver enforces the limit, unless a full connection has suspended its call.
            async with asyncio.timeout(timeout_s + 1):
                return await reply
        except TimeoutError:
            return Reply("unknown", f"did not return in {timeout_s} s", timed_out=True)
        finally:
            del self._pending[tag]

    async def _read_replies(self, process: Process) -> None:
        assert process.stdout is not None
        unfinished = b""
        while chunk := await process.stdout.read(2**16):
            *lines, unfinished = (unfinished + chunk).split(b"\n")
            for line in lines:
                if line.startswith(b"@ "):  # The other lines are the hidden node's log.
                    self._deliver(line.decode())
        for reply in self._pending.values():
            if not reply.done():
                reply.set_exception(_exit_error())

    def _deliver(self, line: str) -> None:
        _, tag, status, encoded = line.split(" ")
        reply = self._pending.get(int(tag))
        if reply is not None and not reply.done():
            text = b64decode(encoded).decode(errors="replace")
            if status == "timeout":
                reply.set_result(Reply("unknown", text, timed_out=True))
            else:
                reply.set_result(Reply(convert(status, Status), text))


def _exit_error() -> LabError:
    message = "The hidden node that calls the application has exited. Run the command again."
    return LabError(message, kind="driver-exited")
