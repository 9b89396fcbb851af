"""A mock of a large Cassandra cluster. Node N listens on 127.0.9.N, which requires Linux."""

from __future__ import annotations

import asyncio
import json
import re
import ssl
from collections.abc import Iterator
from random import Random

from cluster.runtime import clock
from tests.masterless.adapters.cassandra.recorded import (
    HEADER,
    QUERY,
    READY,
    RESULT,
    frame,
    result_body,
)
from tests.support.loopback import TcpServer, free_port


class LargeCluster:
    """A mock of a healthy cluster with three racks. Its keyspace `shop` has a replication factor of
    3.
    """

    def __init__(self, size: int, token_count: int) -> None:
        self.port = self.announced_port = free_port()
        self.hosts = [f"127.0.9.{number}" for number in range(1, size + 1)]
        self.address = f"cassandra://{self.hosts[0]}:{self.port}"
        self.queries: list[tuple[str, str]] = []
        """The host and the statement of each query."""
        self._began = clock.now() // 1_000_000
        random = Random(1)
        self._tokens = {
            host: [str(random.randrange(-(2**63), 2**63)) for _ in range(token_count)]
            for host in self.hosts
        }
        self._racks = {host: f"r{number % 3}" for number, host in enumerate(self.hosts)}
        self._encoded: dict[tuple[str, int], dict[str, bytes]] = {}
        self._server: TcpServer | None = None

    async def start(self, *closed: str, tls: ssl.SSLContext | None = None) -> None:
        """Start listening for clients on every host that is not listed in `closed`."""
        hosts = [host for host in self.hosts if host not in closed]
        self._server = await TcpServer(self._serve, hosts, self.port, ssl=tls).start()

    async def close(self) -> None:
        if self._server is not None:
            await self._server.stop()

    def reply(self, host: str, statement: str) -> bytes:
        """Return the body of a node's reply."""
        table = _table(statement)
        heartbeat = clock.now() // 1_000_000 - self._began if table == "gossip_info" else 0
        query = statement.partition(" WHERE")[0]
        if (query, heartbeat) not in self._encoded:
            columns = re.findall(r'"(\w+)"', statement)
            self._encoded[query, heartbeat] = {
                key: json.dumps({column: row[column] for column in columns}).encode()
                for key, row in self._rows(table, heartbeat)
            }
        rows = self._encoded[query, heartbeat]
        if table == "local" or "WHERE address" in statement:
            return result_body([rows[host]])
        if "WHERE pending_bytes > 0" in statement:
            return result_body([])
        return result_body(
            [row for key, row in rows.items() if key != host or table == "gossip_info"]
        )

    def _rows(self, table: str, heartbeat: int) -> Iterator[tuple[str, dict[str, object]]]:
        if table == "keyspaces":
            replication = {"class": "NetworkTopologyStrategy", "dc1": "3"}
            yield "shop", {"keyspace_name": "shop", "replication": replication}
        if table not in ("local", "peers_v2", "gossip_info") and "internode" not in table:
            return
        for host in self.hosts:
            yield host, {
                **dict.fromkeys(("address", "peer", "broadcast_address"), host),
                **dict.fromkeys(("port", "peer_port", "broadcast_port"), 7000),
                "data_center": "dc1", "rack": self._racks[host], "tokens": self._tokens[host],
                "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner",
                "release_version": "5.0.5", "generation": self._began - 3_600,
                "heartbeat": 5_000 + heartbeat, "status_with_port": f"NORMAL,{self._tokens[host][0]}",
                "schema": "5d1f0c3e-0000-3000-8000-000000000000", "rpc_ready": "true", "load": "1000.0",
                "native_address_and_port": f"{host}:{self.announced_port}", "sent_count": 9, "sent_bytes": 900,
                "processed_bytes": 900, "expired_bytes": 0, "overload_bytes": 0, "error_bytes": 0,
                "pending_bytes": 0, "active_connections": 2, "expired_count": 0,
                "connection_attempts": 2, "successful_connection_attempts": 2,
            }  # fmt: skip

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        host = writer.get_extra_info("sockname")[0]
        while True:
            _, _, stream, opcode, length = HEADER.unpack(await reader.readexactly(HEADER.size))
            body = await reader.readexactly(length)
            if opcode != QUERY:
                writer.write(frame(stream, READY, b""))
                continue
            statement = body[4 : 4 + int.from_bytes(body[:4])].decode()
            self.queries.append((host, statement))
            writer.write(frame(stream, RESULT, self.reply(host, statement)))


def _table(statement: str) -> str:
    return re.findall(r"FROM \w+\.(\w+)", statement)[0]
