"""Converts the replies of a Redis node to the row that the dashboard displays.

A row has neither the requests nor the slot numbers of an atomic migration.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.poll import DetailRow, PolledNode, PolledState
from cluster.util.grammar import counted
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.snapshot import MOVES_PREFIX, FollowedMaster, RingTable
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.elections import is_link_up
from masterless.adapters.redis.health.replicas import is_link_down, is_receiving_snapshot
from masterless.adapters.redis.reachability import announced_addresses
from masterless.adapters.redis.replies import (
    BACKLOG,
    InfoFields,
    NodeEntry,
    NodeNameAssigner,
    ReplicationOffset,
    build_ring_table,
    bus_queue_rows,
    int_or_zero,
    replicated_partitions,
    replication_rows,
    total_keys,
)
from masterless.adapters.redis.slots import NodeReplies, ranges_of, slots_text

TABLES_MAX: Final = 8
"""Number of different slot tables that are cached."""


def product_name(info: InfoFields) -> str:
    """Return "redis" or "valkey"."""
    return "valkey" if "valkey_version" in info else "redis"


class PolledNodeBuilder:
    """A builder that creates the `PolledNode` report of each Redis node.

    It keeps the names and the history of the cluster's members.
    """

    def __init__(self) -> None:
        self.names = NodeNameAssigner()
        self.last_masters: dict[str, str] = {}
        """Each node's master from when it was last seen as a replica, by node ID."""
        self.removed: dict[NodeId, PolledState] = {}
        """Nodes that were removed from the cluster during the inspection."""
        self._servers: dict[str, RedisServer] = {}
        self._tables: dict[object, RingTable] = {}
        self._views: dict[RedisServer, tuple[dict[NodeId, PolledState], RingTable]] = {}
        """The member states and the slot table of each node, since the last change."""

    def update_members(self, servers: Collection[RedisServer], member_ids: Collection[str]) -> None:
        """Update the stored names and history after the working nodes' views of the cluster have
        changed.

        `member_ids` contains the IDs of the nodes that are currently listed as members.
        """
        self._servers = {server.id: server for server in servers}
        self._views.clear()
        lines = [line for server in servers for line in server.lines]
        # A node doesn't know its own address until a peer has contacted it.
        lines += [_with_polled_address(s) for s in servers if len(s.lines) == 1 < len(servers)]
        # The last entry names a node. Its own entry keeps the old address after a move.
        self.names.assign_names(sorted(lines, key=lambda line: "myself" not in line.flags))
        self.last_masters.update((line.id, line.master) for line in lines if line.master)
        removed = (n for id_, n in self.names.by_id.items() if member_ids and id_ not in member_ids)
        self.removed = dict.fromkeys(removed, PolledState(MemberState.LEFT))

    def build(self, server: RedisServer, unresponsive_ids: Collection[str]) -> PolledNode:
        """Build the `PolledNode` report of one node.

        `unresponsive_ids` contains the IDs of the nodes that don't serve clients.
        """
        names, info, own = self.names.by_id, server.info, server.own_entry
        if server not in self._views:
            self._views[server] = self._member_states(server), self._ring_table(server)
        states, table = self._views[server]
        product, name = product_name(info), names[server.id]
        version = info.get(f"{product}_version", "")
        reports = server.failure_reports.items()
        return PolledNode(
            name=name,
            opinions=states,
            polled_address=server.address,
            engine=f"{product} {version}".strip(),
            version=version,
            started_at=server.started_at,
            ring=table,
            syncing_partitions=replicated_partitions(table, name)
            if _is_replica_behind(server, own, unresponsive_ids)
            else (),
            keys=total_keys(info),
            operations_per_s=server.rates.get("commands" if own.slots else "lookups", 0.0),
            extras=tuple(self._detail_rows(server, own, unresponsive_ids)),
            resident_bytes=int_or_zero(info.get("used_memory_rss", "")),
            last_contact={
                names[line.id]: line.last_pong_us for line in server.lines if line.last_pong_us
            },
            leadership=FollowedMaster(
                names.get(own.master or own.id, NOBODY), own.epoch, leads=bool(own.slots)
            ),
            confirmations={names[id_]: count for id_, count in reports if count and id_ in names},
        )

    def _member_states(self, server: RedisServer) -> dict[NodeId, PolledState]:
        states = dict(self.removed)
        for line in server.lines:
            is_own = line.id == server.id
            address = (
                server.address if is_own else announced_addresses(line, prefer_hostname=True)[0]
            )
            states[self.names.by_id[line.id]] = PolledState(line.state, address)
        return states

    def _ring_table(self, server: RedisServer) -> RingTable:
        # Each node lists the members in a different order.
        key = frozenset(
            (line.id, line.master, line.slots, line.state is MemberState.DEAD)
            for line in server.lines
        )
        if key not in self._tables:
            if len(self._tables) >= TABLES_MAX:
                self._tables.clear()
            self._tables[key] = build_ring_table(server.lines, self.names.by_id, self.last_masters)
        return self._tables[key]

    def _detail_rows(
        self, server: RedisServer, own: NodeEntry, unresponsive_ids: Collection[str]
    ) -> list[DetailRow]:
        """Return the Redis-specific rows of a node's details."""
        names, info, rates = self.names.by_id, server.info, server.rates
        slot_count = sum(last - first + 1 for first, last in own.slots)
        is_copying = is_receiving_snapshot(info) and own.master not in unresponsive_ids
        role = "copying from" if is_copying else "replica of"
        master = names.get(own.master, own.master[:8])
        details = [(role, master) if own.master else ("master of", counted(slot_count, "slot"))]
        for direction, peer, _ in own.moving:
            slots = ranges_of(
                slot for slot, to, other in own.open if (to, other) == (direction, peer)
            )
            key = f"{MOVES_PREFIX}{direction} {names.get(peer, peer[:8])}"
            details.append((key, slots_text(slots)))
        if info.get("cluster_state", "ok") != "ok":
            details.append(("cluster", info["cluster_state"]))
        if own.master and info.get("master_link_status", "up") != "up":
            details.append(("its master's link", info["master_link_status"]))
        backlog = int_or_zero(info.get("repl_backlog_size", "")) or BACKLOG
        shard = [line for line in server.lines if line.master == own.id]
        # The offset of a replica that is silent or hasn't synchronized doesn't show its lag.
        shard = [
            line
            for line in shard
            if line.id not in unresponsive_ids and not self._is_syncing(line.id)
        ]
        ids = (own.id, own.master, *(line.id for line in shard))
        offsets = {id_: self._replication_offset_of(id_, server) for id_ in ids}
        lag_rows = replication_rows(own, shard, offsets, names, backlog)
        if own.master and not is_link_up(info):
            lag_rows = []  # Without a link, equal offsets don't show that the replica has the data.
        if "commands" in rates:
            details.append(("commands", f"{rates['commands']:,.0f}/s"))
        # `status` shows only the first rows. For a master, the rows about lag are warnings.
        details = details + lag_rows if own.master else lag_rows + details
        if "used_memory_overhead" in info:
            # The difference is `used_memory_dataset`, which is unsigned and can therefore wrap.
            overhead_bytes = int_or_zero(info["used_memory_overhead"])
            data_bytes = max(int_or_zero(info.get("used_memory", "")) - overhead_bytes, 0)
            details.append(("data", f"{data_bytes / 1e6:,.1f} MB"))
        if info.get("availability_zone"):  # Only Valkey reports this.
            details.append(("zone", info["availability_zone"]))
        if "messages" in rates:
            details.append(("bus messages", f"{rates['messages']:,.0f}/s"))
        return details + bus_queue_rows(server.bus_queues, names)

    def _is_syncing(self, node_id: str) -> bool:
        return node_id in self._servers and self._servers[node_id].syncing

    def _replication_offset_of(
        self, node_id: str, observer: RedisServer
    ) -> ReplicationOffset | None:
        """Return the replication offset of a node.

        The node's own report is used if it comes from the same survey as the report of `observer`.
        Otherwise, the value comes from `observer`.
        """
        server = self._servers.get(node_id)
        own = server.offsets.get(node_id) if server and server.survey == observer.survey else None
        return own or observer.offsets.get(node_id)


def _with_polled_address(server: RedisServer) -> NodeEntry:
    host = server.own_entry.host or server.address.rpartition(":")[0].strip("[]")
    return replace(server.own_entry, host=host)


def _is_replica_behind(
    server: RedisServer, replica: NodeEntry, unresponsive: Collection[str]
) -> bool:
    """Return whether a replica is missing data that its running master has. This is the case while
    the replica is syncing or disconnected.
    """
    master = next((line for line in server.lines if line.id == replica.master), None)
    if master is None or master.state is not MemberState.ALIVE or master.id in unresponsive:
        return server.syncing
    replies = NodeReplies(server.id, server.lines, server.info)
    return server.syncing or is_link_down(replies) is True
