"""The steps that the tests perform on real nodes. Each fault is repaired by following the adapter's
advice.
"""

from __future__ import annotations

import asyncio
import os
import re
import signal
import subprocess
from pathlib import Path
from typing import Any

from cluster.observe.rings.murmur3 import cassandra_token
from cluster.observe.rings.ring_ranges import owners_of, ownership_fractions, range_index_at
from cluster.observe.sources.polled import open_adapter, read_cluster
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.cassandra.connection import QueryError
from tests.masterless.adapters.cassandra.cql import ALL, APP, ONE, QUORUM, execute, read_tables
from tests.masterless.adapters.cassandra.recorded import write_case
from tests.masterless.adapters.cassandra.servers import Servers, host
from tests.masterless.adapters.watcher import Watcher, watching

UNAVAILABLE = 0x1000
TIMEOUTS = (0x1100, 0x1200)
WITHIN_S = 180

KEYS = [f"{'größe-' * (number % 7)}{number}é" for number in range(1_000)]
"""Partition keys of many lengths. They contain non-ASCII bytes, which Cassandra hashes differently
from standard Murmur3.
"""


class Drill:
    """A test driver that injects faults into a real cluster. It records the acknowledged writes to
    the keyspace `shop`, so that it can detect data loss.
    """

    def __init__(self, servers: Servers) -> None:
        self.servers = servers
        self.written: set[str] = set()
        password = servers.directory / "password"
        password.write_text("secret\n")
        self.address = f"cassandra://monitor@{host(1)}:{servers.port}?password-file={password}"

    async def record(self, name: str, *numbers: int) -> None:
        if os.environ.get("RECORD_CASSANDRA"):
            write_case(name, await read_tables(self.servers, numbers or self.servers.processes))

    async def write(self, prefix: str) -> None:
        """Write some keys at QUORUM. The inserts are idempotent, so a timeout is retried."""
        keys = [f"{prefix}-{number}" for number in range(20)]
        inserts = [f"INSERT INTO shop.orders (id) VALUES ('{key}')" for key in keys]
        await self._execute(1, *inserts, level=QUORUM)
        self.written.update(keys)

    async def _execute(self, number: int, *statements: str, level: int) -> list[Any]:
        for _ in range(5):
            try:
                return await execute(self.servers, number, *statements, level=level, access=APP)
            except QueryError as error:
                if error.code not in TIMEOUTS:
                    raise
        return await execute(self.servers, number, *statements, level=level, access=APP)

    async def verify(self, watcher: Watcher, number: int = 1, level: int = ALL) -> None:
        """Wait until the cluster is healthy, and check that no acknowledged write is lost."""
        size = len(self.servers.processes)
        await watcher.until("healthy", lambda: watcher.is_healthy(size), WITHIN_S)
        rows = await self._execute(number, "SELECT id FROM shop.orders", level=level)
        assert self.written <= {key for (key,) in rows}

    async def check_access(self) -> None:
        """Check that the adapter connects over TLS, and that it reports a wrong password and a
        missing user.
        """
        secure = self.address.replace("cassandra:", "cassandras:", 1)
        async with watching(f"{secure}&cacert={self.servers.certificate}") as watcher:
            await self.verify(watcher)
        for address, kind in (
            (secure, "tls"),
            (self.address.replace("monitor@", "cassandra@"), "auth"),
            (f"cassandra://{host(1)}:{self.servers.port}", "auth"),
        ):
            failure = (await read_cluster(address)).failure
            assert failure is not None
            assert failure.kind == kind

    async def check_closed_client_port(self) -> None:
        async with watching(self.address) as watcher:
            await self.verify(watcher)
            await asyncio.to_thread(self.servers.nodetool, 2, "disablebinary")
            await _expect(watcher, "client-port-closed", 2)
            await asyncio.to_thread(self.servers.nodetool, 2, "enablebinary")
            await self.verify(watcher)

    async def check_typed_keys(self) -> None:
        """Compare the token of a composite key with the one that the server computes."""
        uuid = "123e4567-e89b-12d3-a456-426614174000"
        rows = await execute(
            self.servers, 1,
            f"INSERT INTO shop.typed (a, b, c) VALUES ('köln', -42, {uuid})",
            "SELECT token(a, b, c) FROM shop.typed", level=QUORUM,
        )  # fmt: skip
        assert rows == [(cassandra_token(f"(text)köln,(int)-42,(uuid){uuid}".encode()),)]

    async def compare_with_nodetool(self, keyspace: str, table: str = "orders") -> None:
        adapter = open_adapter(self.address, lambda _: None)
        try:
            layout = (await adapter.look(0)).rows[NodeId(host(1))].rings[keyspace]
        finally:
            await adapter.close()
        report = await asyncio.to_thread(self.servers.nodetool, 1, "status", keyspace)
        owned = dict(re.findall(r"^[UD]N +(\S+) .* (\d+\.\d)% ", report, re.MULTILINE))
        assert owned == {
            name: f"{100 * share:.1f}" for name, share in ownership_fractions(layout).items()
        }
        ours = [
            {*owners_of(layout, range_index_at(layout, cassandra_token(k.encode())))} for k in KEYS
        ]
        program = str(Path(__file__).with_name("Endpoints.java"))
        command = self.servers.tool(1, program, keyspace, table, *KEYS)
        output = await asyncio.to_thread(
            subprocess.check_output, command, text=True, env=os.environ | {"LC_ALL": "C.UTF-8"}
        )
        assert [{*line.split()} for line in output.splitlines()] == ours

    async def kill_and_pause(self) -> None:
        """Kill one node, and then pause another one, so that some ranges have no quorum."""
        servers = self.servers
        async with watching(self.address) as watcher:
            await self.verify(watcher)
            await self.record("healthy")
            servers.kill(4)
            finding = await _expect(watcher, "dead-owner", 4)
            assert finding.first_step == f"start {host(4)}"
            await watcher.until(
                "down", lambda: watcher.agreed(host(4)) is MemberState.DEAD, WITHIN_S
            )
            await self.write("killed")
            await self.record("killed")
            # A new connection missed the STATUS_CHANGE events, but must still find node 4 down.
            once = await read_cluster(self.address)
            assert [f.nodes for f in once.view.adapter_findings if f.alarm] == [(host(4),)]
            servers.processes[3].send_signal(signal.SIGSTOP)
            finding = await _expect(watcher, "no-quorum", 3, 4)
            await watcher.until(
                "down", lambda: watcher.agreed(host(3)) is MemberState.DEAD, WITHIN_S
            )
            await self.record("two-down", 1, 2)
            await self._compare_unavailable(watcher, {host(3), host(4)})
            assert finding.first_step.endswith(f"resume or restart {host(3)}, and start {host(4)}")
            servers.processes[3].send_signal(signal.SIGCONT)
            servers.start(4)
            await asyncio.to_thread(servers.wait_for_clients, 4)
            await self.verify(watcher)

    async def _compare_unavailable(self, watcher: Watcher, down: set[str]) -> None:
        """Check that QUORUM queries fail for exactly those keys that have too few live replicas
        according to the adapter's token ring.
        """
        layout = next(r.layout for r in watcher.view.observed.rings if "shop" in r.names)
        for key in KEYS[:20]:
            owners = {*owners_of(layout, range_index_at(layout, cassandra_token(key.encode())))}
            try:
                await self._execute(
                    1, f"SELECT id FROM shop.orders WHERE id = '{key}'", level=QUORUM
                )
            except QueryError as error:
                failure = error.code
            else:
                failure = None
            assert failure == (UNAVAILABLE if len(owners - down) < 2 else None)

    async def isolate(self) -> None:
        """Partition one node from the cluster, and change the schema on the other nodes."""
        async with watching(self.address) as watcher:
            await self.verify(watcher)
            self.servers.relay.isolated.add(host(2))
            await _expect(watcher, "up-down-differ", 1, 2, 3, 4)
            finding = await _expect(watcher, "no-quorum", 1, 3, 4)
            assert finding.next_step.startswith("check the connection")
            # A schema change waits for all nodes that the coordinator considers up.
            await watcher.until("down", lambda: _marks_down(watcher, 2, 1, 3, 4), WITHIN_S)
            await execute(self.servers, 1, "CREATE TABLE shop.carts (id int PRIMARY KEY)")
            await _expect(watcher, "schema-differs", 2)
            await self.write("isolated")
            await self.record("isolated")
            self.servers.relay.isolated.clear()
            await self.verify(watcher)

    async def replace(self) -> None:
        """Kill a node and replace it with a new node, while another node has hinted handoff
        disabled.
        """
        servers = self.servers
        async with watching(self.address) as watcher:
            await self.verify(watcher)
            servers.kill(4)
            finding = await _expect(watcher, "dead-owner", 4)
            (option,) = re.findall(r"-D[\w.=]+", finding.next_step)
            assert "nodetool repair --full" in finding.next_step
            await watcher.until(
                "down", lambda: watcher.agreed(host(4)) is MemberState.DEAD, WITHIN_S
            )
            await self.write("lost")
            # The new node must receive a heartbeat of every live node within this delay.
            delay = "-Dcassandra.ring_delay_ms=12000"
            servers.add(5, "r2", "dc1", option, delay, auto_bootstrap=True, initial_token=None)
            await watcher.until(
                "a warning about the new node",
                lambda: any(host(5) in f.next_step for f in watcher.view.adapter_findings),
                WITHIN_S,
            )
            await _expect(watcher, "joining", 5)
            await self.record("replacing", 1, 2, 3)
            await asyncio.to_thread(servers.wait_for_clients, 5)
            await watcher.until("healthy", lambda: watcher.is_healthy(4), WITHIN_S)
            await _expect(watcher, "repair-due", 5)
            await asyncio.to_thread(servers.nodetool, 5, "repair", "--full", "shop")
            await self.verify(watcher, 5, ONE)
            await self.record("replaced")


def _marks_down(watcher: Watcher, subject: int, *observers: int) -> bool:
    """Return whether the nodes in `observers` have marked the node `subject` as down."""
    nodes = (watcher.view.nodes[NodeId(host(number))] for number in observers)
    return all(node.beliefs[NodeId(host(subject))].state is MemberState.DEAD for node in nodes)


async def _expect(watcher: Watcher, subcode: str, *numbers: int) -> Finding:
    """Wait until the adapter reports the problem `subcode` for exactly these nodes, and return the
    report.
    """
    wanted = subcode, tuple(map(host, numbers))

    def matches() -> list[Finding]:
        return [f for f in watcher.view.adapter_findings if (f.subcode, f.nodes) == wanted]

    await watcher.until(subcode, lambda: bool(matches()), WITHIN_S)
    return matches()[0]
