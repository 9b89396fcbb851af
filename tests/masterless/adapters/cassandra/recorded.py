"""Recorded tables of real nodes, and small servers that return them over the native protocol.

The servers don't use the driver, so they check its messages independently. `test_real` rewrites the
recordings if the environment variable `RECORD_CASSANDRA` is set.
"""

from __future__ import annotations

import asyncio
import gzip
import json
import re
import ssl
import struct
from collections import defaultdict
from functools import partial
from pathlib import Path
from socket import inet_aton
from typing import Any

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from masterless.adapters.cassandra.adapter import CassandraAdapter, open_engine
from masterless.cli.text.status_report import build_status
from tests.masterless.adapters.scenario import Observation, reschedule
from tests.support.loopback import TcpServer, free_port

CASES = Path(__file__).with_name("cases")
HEADER = struct.Struct(">BBhBI")
ERROR, STARTUP, READY, AUTHENTICATE, QUERY, RESULT = 0, 1, 2, 3, 7, 8
REGISTER, EVENT, AUTH_RESPONSE, AUTH_SUCCESS = 11, 12, 15, 16
PASSWORD = "secret"
GOSSIP = "system_views.gossip_info"
INBOUND = "system_views.internode_inbound"
THREAD_POOLS = "system_views.thread_pools"
"""The table that counts expired messages. Recorded test data may omit it if the count is 0."""


def read_case(name: str) -> dict[str, Any]:
    return json.loads(gzip.decompress((CASES / f"{name}.json.gz").read_bytes()))


def write_case(name: str, case: dict[str, Any]) -> None:
    (CASES / f"{name}.json.gz").write_bytes(gzip.compress(json.dumps(case).encode(), mtime=0))


def _string(text: str) -> bytes:
    return len(text.encode()).to_bytes(2) + text.encode()


def frame(stream: int, opcode: int, body: bytes) -> bytes:
    return HEADER.pack(0x84, 0, stream, opcode, len(body)) + body


def result_body(texts: list[bytes]) -> bytes:
    """Encode a result that has one text column."""
    column = _string("keyspace") + _string("table") + _string("[json]") + (0x0D).to_bytes(2)
    values = b"".join(len(text).to_bytes(4) + text for text in texts)
    return struct.pack(">iii", 2, 1, 1) + column + len(texts).to_bytes(4) + values


class Recorded:
    """A mock cluster that replays recorded responses. The adapter polls it with a fake clock."""

    def __init__(self, patch: pytest.MonkeyPatch, case: str) -> None:
        self.nodes: dict[str, dict[str, Any]] = {}
        """The rows of each table of each running node. The key "beating" lists the members whose
        heartbeats advance.
        """
        self.unanswered: set[str] = set()
        """The tables whose queries get no response."""
        self.announced: dict[str, str] = {}
        """The members that announce the client address of another member."""
        self.disallowed_levels: set[int] = set()
        self.listed: list[str] = []
        """Additional seed nodes to pass to the adapter, besides the first node."""
        self.errors: dict[str, tuple[int, str]] = {}
        """The error code and message with which queries fail, by table. The key "login" makes the
        login fail.
        """
        self.requests: list[tuple[int, bytes]] = []
        """The opcode and body of every request."""
        self.tls: ssl.SSLContext | None = None
        self.options = ""
        self.observations: list[Observation] = []
        self.view = ClusterView()
        self.at = self._began = 0
        self.load(case)
        self._ports = defaultdict[str, int](free_port)
        self._servers: dict[str, TcpServer] = {}
        self._clients: dict[asyncio.StreamWriter, str] = {}
        self._differ = PollDiffer(1)
        self._adapter: CassandraAdapter | None = None
        patch.setattr(clock, "now", lambda: self.at)
        patch.setattr(CassandraAdapter, "wait", lambda _: self._pass_second())
        patch.setenv("CASSANDRA_PASSWORD", PASSWORD)
        # A long wait for slow nodes makes the results independent of the machine's load.
        reschedule(patch, CassandraAdapter, retry_s=0, patience_s=10, overdue_s=10, timeout_s=10)

    async def _pass_second(self) -> None:
        self.at += 1_000_000

    def load(self, name: str) -> None:
        recording = read_case(name)
        self.nodes, self.at = recording["nodes"], max(self.at, recording["at"])
        self._began = self.at

    def stop_heartbeat(self, member: str, *nodes: str) -> None:
        """Make the given nodes report that the gossip heartbeat of `member` has stopped
        advancing.
        """
        for node in nodes:
            tables = self.nodes[node]
            for row in (row for row in tables[GOSSIP] if row["address"] == member):
                row["heartbeat"] = self._gossip_row(node, row)["heartbeat"]
            tables["beating"] = [name for name in tables["beating"] if name != member]

    def port(self, node: str) -> int:
        return self._ports[node]

    def push(self, change: str, member: str, *nodes: str) -> None:
        """Send a STATUS_CHANGE event about `member` from `nodes` (default: all nodes)."""
        address = b"\4" + inet_aton("127.0.0.1") + self.port(member).to_bytes(4)
        for writer, node in self._clients.items():
            if not nodes or node in nodes:
                writer.write(frame(-1, EVENT, _string("STATUS_CHANGE") + _string(change) + address))

    async def _serve(
        self, node: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._clients[writer] = node
        try:
            while True:
                _, _, stream, opcode, length = HEADER.unpack(await reader.readexactly(HEADER.size))
                body = await reader.readexactly(length)
                self.requests.append((opcode, body))
                if not any(table.encode() in body for table in self.unanswered):
                    writer.write(frame(stream, *self._respond(node, opcode, body)))
        finally:
            del self._clients[writer]

    def _respond(self, node: str, opcode: int, body: bytes) -> tuple[int, bytes]:
        if opcode == STARTUP:
            return AUTHENTICATE, _string("org.apache.cassandra.auth.PasswordAuthenticator")
        if opcode == REGISTER:
            return READY, b""
        table = (
            "login" if opcode == AUTH_RESPONSE else re.findall(rb"FROM ([\w.]+)", body)[0].decode()
        )
        error = self.errors.get(table)
        if table == "login" and not body.endswith(f"\0{PASSWORD}".encode()):
            error = 0x0100, "Provided username monitor and/or password are incorrect"
        level = int.from_bytes(body[4 + int.from_bytes(body[:4]) :][:2])
        if opcode == QUERY and level in self.disallowed_levels:
            error = 0x2200, "Guardrail read_consistency_levels violated"
        if error:
            return ERROR, error[0].to_bytes(4) + _string(error[1])
        if table == "login":
            return AUTH_SUCCESS, (-1).to_bytes(4, signed=True)
        is_optional = table in (INBOUND, THREAD_POOLS)
        rows = self.nodes[node].get(table, []) if is_optional else self.nodes[node][table]
        if table == GOSSIP:
            rows = [self._gossip_row(node, row) for row in rows]
        return RESULT, result_body([json.dumps(row).encode() for row in rows])

    def _gossip_row(self, node: str, row: dict[str, Any]) -> dict[str, Any]:
        member = row["address"]
        beats = (self.at - self._began) // 1_000_000 if member in self.nodes[node]["beating"] else 0
        address = f"127.0.0.1:{self.port(self.announced.get(member, member))}"
        return row | {"heartbeat": row["heartbeat"] + beats, "native_address_and_port": address}

    async def update_servers(self) -> None:
        for node in self.nodes.keys() - self._servers.keys():
            self._servers[node] = await TcpServer(
                partial(self._serve, node), port=self.port(node), ssl=self.tls
            ).start()
        for node in self._servers.keys() - self.nodes.keys():
            await self._servers.pop(node).stop()

    async def look(self, seconds: int = 1) -> Observation:
        """Poll once per second of virtual time, and return the last state."""
        await self.update_servers()
        if self._adapter is None:
            listed = ",".join(f"127.0.0.1:{self.port(n)}" for n in (min(self.nodes), *self.listed))
            rest = f"monitor@{listed}{self.options}"
            self._adapter = open_engine("cassandras" if self.tls else "cassandra", rest, None)
        for _ in range(seconds):
            self.at += 1_000_000
            poll = await self._adapter.look(1_000_000)
            self.view = fold(self.view, self._differ.diff(poll))
        result = build_status(self.view, self.at)
        self.observations.append(Observation(result, self.view, poll, self._adapter.failure))
        return self.observations[-1]

    async def close(self) -> None:
        if self._adapter is not None:
            await self._adapter.close()
        self.nodes = {}
        await self.update_servers()
