"""An encrypted test cluster on the loopback interface, with fault injection: TCP resets, killed
nodes and network partitions.

Each node advertises the port of a relay in this process, so all traffic of peers and clients passes through
the relays. A relay resets established connections, and new connections during their handshake. Partitions
use the nodes' own `POST /fault`. Nothing here needs root.
"""

from __future__ import annotations

import asyncio
import os
import socket
import struct
import subprocess
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path
from random import Random
from secrets import token_hex
from typing import Final, cast

from cluster.runtime.encryption import Keyring
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError
from cluster.sim.faults import TimedFault
from cluster.values.members import Address
from tests.bench.supervised_cluster import SupervisedCluster

GOSSIP_PORT: Final = 17_000
RELAY_PORT: Final = 18_000
HTTP_PORT: Final = 19_000
"""Ports of the first node. They are below the ephemeral range, so no outgoing connection takes the port of a killed node."""
RESET_GAP_S: Final = 0.5
"""Mean time in seconds between two resets of established connections."""
EARLY_RESET_SHARE: Final = 0.25
"""Share of new connections that are reset during or just after their handshake."""
EARLY_RESET_S: Final = 0.003
"""Maximum delay in seconds between accepting a connection and resetting it, for resets that target
the handshake.
"""
RECONCILE_S: Final = 0.2
"""Seconds between two attempts to apply the current network partition to the nodes."""


class _Connection:
    """One relayed TCP connection."""

    def __init__(self, accepted: asyncio.StreamWriter) -> None:
        self.writers = [accepted]

    def reset(self) -> bool:
        """Send a TCP reset to both ends. Return whether the connection was still open."""
        writers = [writer for writer in self.writers if not writer.is_closing()]
        for writer in writers:
            with suppress(OSError):
                linger = struct.pack("ii", 1, 0)
                writer.get_extra_info("socket").setsockopt(
                    socket.SOL_SOCKET, socket.SO_LINGER, linger
                )
            writer.transport.abort()
        return bool(writers)


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while (data := await reader.read(65_536)) and not writer.is_closing():
            writer.write(data)
            await writer.drain()
    writer.close()


class _DatagramRelay(asyncio.DatagramProtocol):
    """A UDP proxy for one node. It forwards each datagram from the sender's own proxy port, so that
    replies also pass through a proxy.
    """

    def __init__(
        self, target: tuple[str, int], senders: dict[int, asyncio.DatagramTransport]
    ) -> None:
        self._target = target
        self._senders = senders
        """A map from each node's gossip port to the socket of that node's UDP proxy."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._senders[self._target[1]] = cast("asyncio.DatagramTransport", transport)

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        if (sender := self._senders.get(addr[1])) is not None and not sender.is_closing():
            sender.sendto(data, self._target)


class LoopbackCluster(SupervisedCluster):
    """A cluster on a loopback address that is derived from the process ID, so that concurrent runs
    don't collide.
    """

    def __init__(self, nodes: int, data: Path, profile: str, rng: Random) -> None:
        self._host = socket.inet_ntoa((127 << 24 | 1 << 23 | os.getpid()).to_bytes(4, "big"))
        super().__init__([Address(f"{self._host}:{HTTP_PORT + at}") for at in range(nodes)])
        self._data, self._profile, self._rng = data, profile, rng
        self._secret_file = data / "secret"
        self._secret_file.touch(0o600)
        self._secret_file.write_text(token_hex(32))
        self.keyring = Keyring(self._secret_file)
        self.resetting = False
        """Whether the TCP proxies in front of the nodes currently inject connection resets."""
        self._resets = self._early_resets = self._cuts = 0
        self._connections: list[_Connection] = []
        self._minority: frozenset[str] = frozenset()
        self._applied: dict[str, frozenset[str]] = {}
        """The network partition that is currently configured on each running node, given as the
        names of the nodes on the minority side.
        """

    def log(self, name: str) -> Path:
        return self._data / f"{name}.log"

    def address(self, name: str) -> Address:
        return Address(f"{self._host}:{RELAY_PORT + self.names.index(name)}")

    def boot(self, name: str) -> None:
        at = self.names.index(name)
        command = (
            *(sys.executable, "-m", "cluster", "--name", name, "--data", str(self._data / name)),
            *("--profile", self._profile, "--secret-file", str(self._secret_file)),
            *("--gossip", f"{self._host}:{GOSSIP_PORT + at}", "--advertise", self.address(name)),
            *("--http", self.windows[at], "--allow-faults", "--exit-on-eof"),
            *("--join", *(self.address(other) for other in self.names if other != name)),
        )
        with self.log(name).open("ab") as log:
            self._running[name] = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=log, stderr=log
            )
        self._applied[name] = frozenset()

    def begin(self, fault: TimedFault) -> None:
        if fault.kind == "kill":
            self.stop(fault.subject)
        else:
            self._minority = frozenset((fault.subject, *fault.peers))

    def end(self, fault: TimedFault) -> None:
        if fault.kind == "kill":
            self.boot(fault.subject)
        else:
            self._minority = frozenset()

    def figures(self) -> dict[str, int]:
        return {"resets": self._resets, "early_resets": self._early_resets, "cuts": self._cuts}

    async def supervise(self) -> None:
        """Run the nodes' proxies, keep the injected network partition in place, and restart nodes
        that exit, until this task is cancelled.
        """
        loop = asyncio.get_running_loop()
        senders: dict[int, asyncio.DatagramTransport] = {}
        try:
            async with asyncio.TaskGroup() as tasks:
                for at, (name, client) in enumerate(zip(self.names, self.clients, strict=True)):
                    relay, target = (self._host, RELAY_PORT + at), (self._host, GOSSIP_PORT + at)
                    await loop.create_datagram_endpoint(
                        partial(_DatagramRelay, target, senders), relay
                    )
                    server = await asyncio.start_server(partial(self._relay, target), *relay)  # noqa: TID251
                    tasks.create_task(server.serve_forever())
                    tasks.create_task(self._apply_partitions(name, client))
                tasks.create_task(self._reset_connections())
                await super().supervise()
        finally:
            for sender in senders.values():
                sender.close()

    async def _relay(
        self, target: tuple[str, int], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        connection = _Connection(writer)
        self._connections.append(connection)
        if self.resetting and self._rng.random() < EARLY_RESET_SHARE:
            delay_s = EARLY_RESET_S * self._rng.random() ** 2
            asyncio.get_running_loop().call_later(delay_s, self._reset_early, connection)
        try:
            node_reader, node_writer = await asyncio.open_connection(*target)
            connection.writers.append(node_writer)
            await asyncio.gather(_copy(reader, node_writer), _copy(node_reader, writer))
        except (OSError, asyncio.CancelledError):
            connection.reset()  # The node is down, or the run is over.
        finally:
            self._connections.remove(connection)

    def _reset_early(self, connection: _Connection) -> None:
        self._early_resets += connection.reset()

    async def _reset_connections(self) -> None:
        try:
            while True:
                await asyncio.sleep(self._rng.expovariate(1 / RESET_GAP_S))
                if self.resetting and self._connections:
                    self._resets += self._rng.choice(self._connections).reset()
        finally:
            for connection in self._connections:
                connection.reset()

    async def _apply_partitions(self, name: str, client: HttpApiClient) -> None:
        """Keep a node cut off from the other side of the current partition, across its restarts."""
        while True:
            await asyncio.sleep(RECONCILE_S)
            minority, process = self._minority, self._running.get(name)
            if process is None or self._applied.get(name) == minority:
                continue
            # Record the partition only after both requests have succeeded.
            self._applied.pop(name, None)
            others = [peer for peer in self.names if (peer in minority) != (name in minority)]
            with suppress(HttpApiError):
                await client.inject_fault("heal")
                if others:
                    await client.inject_fault("cut", peers=[*others, *map(self.address, others)])
                    self._cuts += 1
                if self._running.get(name) is process:
                    self._applied[name] = minority
