"""Runs CQL statements on real nodes, to prepare and verify the data of tests."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from cluster.observe.polling.errors import PollError
from cluster.runtime import clock
from cluster.values.members import Address
from masterless.adapters.cassandra.connection import Connection, Credentials, QueryError, protocol
from masterless.adapters.cassandra.replies import ALLOWED, TABLES, GossipRow
from tests.masterless.adapters.cassandra.servers import Servers, host

ONE, QUORUM, ALL = 1, 4, 5
SUPERUSER = Credentials("cassandra", "cassandra")
MONITOR = Credentials("monitor", "secret")
APP = Credentials("app", "app")
"""Credentials for the tests' reads and writes. The superuser isn't used, because it can't log in
while half of the nodes are down.
"""


async def execute(
    servers: Servers,
    number: int,
    *statements: str,
    level: int = ONE,
    access: Credentials = SUPERUSER,
) -> list[Any]:
    """Run statements on a node, and return the rows of all of them as tuples."""
    connection = Connection(
        Address(f"{host(number)}:{servers.port}"), lambda *_: None, lambda: None
    )
    rows: list[Any] = []
    try:
        async with asyncio.timeout(120):
            await connection.open(access)
            for statement in statements:
                result = await connection._request(protocol.QueryMessage(statement, level))
                rows += map(tuple, result.parsed_rows or ())
    finally:
        await connection.close()
    return rows


async def read_tables(servers: Servers, numbers: Iterable[int]) -> dict[str, Any]:
    """Read the system tables of some nodes, in the JSON format that the mock servers replay."""

    async def read(number: int) -> tuple[str, dict[str, Any]]:
        async def rows(row: type) -> list[Any]:
            return [
                json.loads(text)
                for (text,) in await execute(servers, number, ALLOWED[row], access=MONITOR)
            ]

        before = {row["address"]: row["heartbeat"] for row in await rows(GossipRow)}
        await asyncio.sleep(3)
        tables: dict[str, Any] = {table: await rows(row) for row, table in TABLES.items()}
        after = tables[TABLES[GossipRow]]
        tables["beating"] = [
            r["address"] for r in after if r["heartbeat"] != before.get(r["address"])
        ]
        return host(number), tables

    return {"nodes": dict(await asyncio.gather(*map(read, numbers))), "at": clock.now()}


async def create_schema(servers: Servers) -> None:
    """Create the Cassandra role that the adapter logs in with, and the test keyspace `shop`. The
    role has the permissions that the documentation lists.
    """
    topology = "{'class': 'NetworkTopologyStrategy', 'dc1': 3}"
    views = [table for table in TABLES.values() if table.startswith("system_views.")]
    await execute(
        servers, 1,
        "ALTER KEYSPACE system_auth WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 4}",
        f"CREATE KEYSPACE IF NOT EXISTS shop WITH replication = {topology}",
        "CREATE TABLE IF NOT EXISTS shop.orders (id text PRIMARY KEY, body text)",
        "CREATE TABLE IF NOT EXISTS shop.typed (a text, b int, c uuid, PRIMARY KEY ((a, b, c)))",
        f"CREATE ROLE IF NOT EXISTS monitor WITH LOGIN = true AND PASSWORD = '{MONITOR.password}'",
        "CREATE ROLE IF NOT EXISTS app WITH LOGIN = true AND PASSWORD = 'app'",
        "GRANT ALL ON KEYSPACE shop TO app",
        *(f"GRANT SELECT ON {view} TO monitor" for view in views),
        level=ALL,
    )  # fmt: skip


async def _schema_agrees(servers: Servers) -> bool:
    query = "SELECT schema_version FROM system.local"
    versions = {
        row for number in servers.processes for row in await execute(servers, number, query)
    }
    return len(versions) == 1


async def start_cluster(servers: Servers) -> None:
    """Start four nodes in two racks, and create the schema."""
    for number in range(1, 5):
        servers.add(number, f"r{2 - number % 2}")
    await asyncio.to_thread(servers.wait_for_clients, *servers.processes)
    async with asyncio.timeout(300):
        while True:
            # The nodes create the superuser some seconds after they have found each other.
            with suppress(PollError, QueryError):
                if len(await execute(servers, 1, "SELECT peer FROM system.peers_v2")) == 3:
                    await create_schema(servers)
                    if await _schema_agrees(servers):
                        return
            await asyncio.sleep(1)
