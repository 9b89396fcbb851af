"""Polls one Cassandra node. It can send only the statements in `replies.ALLOWED`."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterable
from functools import lru_cache
from ipaddress import ip_address
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.addresses import format_address
from cluster.observe.polling.errors import ErrorMessageTerms, PollError
from cluster.observe.polling.poller import Endpoint, SlowQueryError
from cluster.runtime import clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import Address, NodeId
from masterless.adapters.cassandra.connection import (
    CONNECT_TIMEOUT_S,
    INVALID_QUERY,
    MINIMUM,
    UNAUTHORIZED,
    Connection,
    Credentials,
    QueryError,
)
from masterless.adapters.cassandra.links import BrokenLinkTracker
from masterless.adapters.cassandra.liveness import CONFIRM_US, PeerLivenessTracker
from masterless.adapters.cassandra.overload import DroppedMessageTracker
from masterless.adapters.cassandra.placement import TokenOwner, parse_replication_factors
from masterless.adapters.cassandra.replies import (
    ALLOWED,
    DEPARTED,
    INTERNAL_KEYSPACES,
    RELEASES,
    TABLES,
    GossipRow,
    HintDispatcherRow,
    HintRow,
    InternodeInboundRow,
    InternodeOutboundRow,
    KeyspaceRow,
    Liveness,
    NodeReport,
    PeerRow,
    Row,
    SettingRow,
    StreamRow,
    SystemLocalRow,
    Topology,
    VersionRow,
    decode_rows,
    parse_duration_us,
    parse_name_list,
    parse_tokens,
    where_clauses_by_row_type,
)
from masterless.adapters.cassandra.settings import parse_equal_settings
from masterless.adapters.trouble_counters import TroubleCounter
from masterless.adapters.versions import parse_major_minor

TERMS: Final = ErrorMessageTerms("Cassandra node", "cassandra")
MURMUR3: Final = "Murmur3Partitioner"
TOPOLOGY_US: Final = 30_000_000
"""Microseconds between two reads of the tokens, keyspaces and settings while nothing changes."""
FOLLOW_UP_US: Final = 3_000_000
"""Microseconds after a change at which they are read again, because the tables lag behind gossip."""
GOSSIP_WAIT_S: Final = 4.0
"""Seconds to wait for `gossip_info` after the node has answered the other queries."""
OPTIONAL: Final = (
    SettingRow,
    InternodeOutboundRow,
    InternodeInboundRow,
    HintRow,
    HintDispatcherRow,
    StreamRow,
)


class NodeNames:
    """Names each member by its IP address, as nodetool does. The name includes the storage port if
    several members share the address. A probe lists no other members, so all clients share this.
    """

    def __init__(self) -> None:
        self._shared_hosts: set[str] = set()

    def record_shared_hosts(self, members: Iterable[GossipRow]) -> None:
        counts = Counter(_canonical_ip(row.address) for row in members)
        self._shared_hosts |= {host for host, count in counts.items() if count > 1}

    def name_of(self, host: str, port: int) -> NodeId:
        host = _canonical_ip(host)
        return NodeId(format_address(host, port) if host in self._shared_hosts else host)


class CassandraClient:
    """A client for one Cassandra node."""

    def __init__(
        self, endpoint: Endpoint[NodeReport], access: Credentials, names: NodeNames
    ) -> None:
        self._names = names
        self._address = endpoint.address
        self._access = access
        self._endpoint = endpoint
        self._on_change = endpoint.report_change
        self._connection: Connection | None = None
        self._conditions: dict[type, str] = {}
        """The conditions of a probe. They are empty for a primary endpoint."""
        self._gossip_query: asyncio.Task[tuple[GossipRow, ...]] | None = None
        self._liveness = PeerLivenessTracker()
        self._links = BrokenLinkTracker()
        self._drops = DroppedMessageTracker()
        self._drop_counter = TroubleCounter()
        self._topology: Topology | None = None
        self._topology_due = 0
        self._membership: object = None
        self._unread: dict[str, str] = {}

    async def fetch(self) -> NodeReport:
        if self._conditions and self._endpoint.primary:
            await self.close()
        is_new = self._connection is None
        connection = self._connection or Connection(
            self._address, self._on_server_event, self._on_change
        )
        self._connection = connection
        try:
            if is_new:
                self._liveness, self._topology = PeerLivenessTracker(), None
                await connection.open(self._access)
                await self._check_version(connection)
                self._conditions = {}
                if not self._endpoint.primary:
                    self._conditions = where_clauses_by_row_type(
                        *await self._read_table(connection, SystemLocalRow)
                    )
            return await self._read_node(connection)
        except QueryError as error:
            reason = (
                "cannot reach enough replicas of system_auth"
                if error.lacks_auth_replicas
                else f"returned an error: {error}"
            )
            raise PollError("not-ready", f"{self._address} {reason}") from None

    async def _check_version(self, connection: Connection) -> None:
        (row,) = await self._read_table(connection, VersionRow)
        if () < parse_major_minor(row.release_version) < RELEASES.oldest:
            detail = f"{self._address} reports version {row.release_version}; {MINIMUM}"
            raise PollError("wrong-protocol", detail)

    def _on_server_event(self, change_type: str, host: str, port: int) -> None:
        if change_type in ("UP", "DOWN"):
            address = format_address(_canonical_ip(host), port)
            self._liveness.record_status_change(address, change_type == "UP", clock.now())
        self._on_change()

    async def _read_table(self, connection: Connection, row_type: type[Row]) -> tuple[Row, ...]:
        """Read the rows of one table. If the table is optional, and it is missing or the user lacks
        permission to read it, return no rows.
        """
        table, statement = TABLES[row_type], ALLOWED[row_type] + self._conditions.get(row_type, "")
        if row_type in (PeerRow, InternodeInboundRow) and self._conditions:
            return ()
        try:
            rows = decode_rows(row_type, await connection.query(statement))
        except QueryError as error:
            if error.lacks_auth_replicas or error.code not in (UNAUTHORIZED, INVALID_QUERY):
                raise
            denied = error.code == UNAUTHORIZED
            if row_type in OPTIONAL:
                self._unread[table] = (
                    "permission denied" if denied else f"the node replied: {error}"
                )
                return ()
            if denied:
                step = f"GRANT SELECT ON {table} TO {self._access.user}"
                detail = f"the user lacks permission for {table} on {self._address}; run {step}"
                raise PollError("auth", detail, retry=True) from None
            detail = f"{self._address} rejected the query of {table}: {error}"
            raise PollError("wrong-protocol", detail) from None
        self._unread.pop(table, None)
        return rows

    async def _await_gossip(
        self, query: asyncio.Task[tuple[GossipRow, ...]]
    ) -> tuple[GossipRow, ...]:
        """Wait for the rows of `gossip_info`. The node looks up the name of each new member first,
        so a repeated query would only block another one of its threads.
        """
        if not query.done():
            self._endpoint.extend_timeout(GOSSIP_WAIT_S + CONNECT_TIMEOUT_S)
            await asyncio.wait([query], timeout=GOSSIP_WAIT_S)
        if not query.done():
            raise SlowQueryError(
                "not-ready",
                f"{self._address} answers other queries, but not that of {TABLES[GossipRow]}. The "
                "likely cause is a slow reverse DNS lookup; on the node, run getent hosts with the "
                "address of each member",
            )
        self._gossip_query = None
        return query.result()

    async def _read_node(self, connection: Connection) -> NodeReport:
        began_at = clock.now()
        query = self._gossip_query or asyncio.create_task(self._read_table(connection, GossipRow))
        self._gossip_query = query
        outbound_rows, inbound_rows, hint_rows, dispatchers, stream_rows = await asyncio.gather(
            self._read_table(connection, InternodeOutboundRow),
            self._read_table(connection, InternodeInboundRow),
            self._read_table(connection, HintRow),
            self._read_table(connection, HintDispatcherRow),
            self._read_table(connection, StreamRow),
        )
        delivers_hints: bool | None = any(row.active_tasks for row in dispatchers)
        # A role from an earlier release lacks this grant, and must still get a verified result.
        if self._unread.pop(TABLES[HintDispatcherRow], None):
            delivers_hints = None
        members = await self._await_gossip(query)
        self._names.record_shared_hosts(members)
        name_of = self._names.name_of
        gossip = {name_of(row.address, row.port): _normalize_client_address(row) for row in members}
        at, membership = clock.now(), {n: (row.status, row.schema) for n, row in gossip.items()}
        if self._topology is None or membership != self._membership or at >= self._topology_due:
            self._topology = await self._read_topology(connection)
            changed = membership != self._membership
            self._topology_due = at + (FOLLOW_UP_US if changed else TOPOLOGY_US)
            self._membership = membership
        outbound = {name_of(row.address, row.port): row for row in outbound_rows}
        hints = {name_of(r.address, r.port): r for r in hint_rows if r.address and r.port}
        self._liveness.drop_unlisted_members(gossip)
        if at - began_at > CONFIRM_US:
            self._liveness.reset_heartbeat_timers(at)
        owners = {node.name for node in self._topology.owners}
        verdicts = {
            name: self._liveness.liveness_of(name, row, hints.get(name), at)
            for name, row in gossip.items()
            if row.status not in DEPARTED and (row.status or name in owners)
        }
        verdicts[self._topology.name] = Liveness(True)
        streams = tuple(
            (tuple(sorted(name_of(*_parse_host_and_port(peer)) for peer in row.peers or ())), row)
            for row in stream_rows
        )
        own = gossip.get(self._topology.name)
        started_at = (own.generation or 0) * 1_000_000 if own else 0
        dropped = sum(row.expired_count for row in inbound_rows)
        return NodeReport(
            self._address,
            self._topology,
            gossip,
            verdicts,
            outbound,
            hints,
            streams,
            {**self._unread},
            self._links.update(outbound, at),
            at,
            bool(self._conditions),
            self._drops.update(inbound_rows, at),
            processed_bytes={
                name_of(row.address, row.port): row.processed_bytes
                for row in inbound_rows
                if row.address
            },
            requested_at=began_at,
            delivers_hints=delivers_hints,
            has_ever_dropped=dropped > 0,
            drop_history=self._drop_counter.update(dropped, started_at=started_at, now=at),
        )

    async def _read_topology(self, connection: Connection) -> Topology:
        name_of = self._names.name_of
        (local,), peers, keyspaces, setting_rows = await asyncio.gather(
            self._read_table(connection, SystemLocalRow),
            self._read_table(connection, PeerRow),
            self._read_table(connection, KeyspaceRow),
            self._read_table(connection, SettingRow),
        )
        partitioner = local.partitioner.rpartition(".")[2]
        own = PeerRow(
            local.broadcast_address,
            local.broadcast_port,
            local.data_center,
            local.rack,
            local.tokens,
        )
        owners = [
            TokenOwner(
                name_of(row.peer, row.peer_port), row.data_center or "", row.rack or "",
                parse_tokens(bytes(row.tokens)) if partitioner == MURMUR3 else (),
            )
            for row in (own, *peers)
            if bytes(row.tokens) not in (b"null", b"[]")
        ]  # fmt: skip
        ignored = {*INTERNAL_KEYSPACES, *(() if connection.authenticated else ("system_auth",))}
        shown = [row for row in keyspaces if row.keyspace_name not in ignored]
        shown = shown or [row for row in keyspaces if row.keyspace_name == "system_distributed"]
        factors = {row.keyspace_name: parse_replication_factors(row.replication) for row in shown}
        settings = {row.name: row.value or "" for row in setting_rows}
        return Topology(
            name_of(own.peer, own.peer_port),
            local.release_version,
            partitioner,
            _intern_token_map(tuple(sorted(owners, key=lambda node: node.name))),
            tuple((name, factors[name]) for name in sorted(factors)),
            settings.get("hinted_handoff_enabled") != "false",
            parse_duration_us(settings.get("max_hint_window", "")),
            parse_name_list(settings.get("hinted_handoff_disabled_datacenters", "")),
            settings.get("auth_read_consistency_level", "LOCAL_QUORUM").upper(),
            parse_equal_settings(settings),
        )

    async def close(self) -> None:
        connection, self._connection = self._connection, None
        query, self._gossip_query = self._gossip_query, None
        if connection is not None:
            await connection.close()
        await cancel_and_wait(query)


@lru_cache(maxsize=8)
def _intern_token_map(owners: tuple[TokenOwner, ...]) -> tuple[TokenOwner, ...]:
    """Return a shared instance of a token map, so that equal maps are stored only once and can be
    compared quickly.
    """
    return owners


@lru_cache(maxsize=4_096)
def _canonical_ip(host: str) -> str:
    """Return the short form of an IP address. Raises ValueError if the address is invalid."""
    return str(ip_address(host.strip("[]").partition("%")[0]))


def _parse_host_and_port(text: str) -> tuple[str, int]:
    """Split Java's form of a socket address, which is `[NAME/]IP:PORT`."""
    host, _, port = text.rpartition("/")[2].rpartition(":")
    return host, int(port)


@lru_cache(maxsize=4_096)
def _parse_client_address(text: str) -> Address:
    host, port = _parse_host_and_port(text)
    return format_address(_canonical_ip(host), port)


def _normalize_client_address(row: GossipRow) -> GossipRow:
    text = row.native_address_and_port
    if not text:
        return row
    address = _parse_client_address(text)
    return row if address == text else replace(row, native_address_and_port=address)
