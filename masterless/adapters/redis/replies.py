"""Parses the replies of Redis and Valkey nodes: `CLUSTER NODES`, `INFO`, `CLUSTER SHARDS` and
`CLUSTER LINKS`.

The parsers accept the replies of any version. They skip malformed parts, and never raise an
exception.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from hashlib import blake2b
from typing import Any, Final, NamedTuple, cast

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.polling.poll import DetailRow
from cluster.util.quantities import format_bytes
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable

# CLUSTER NODES and INFO. The 16,384 slots are drawn as 256 partitions of 64 slots. A partition
# belongs to the master of most of its slots, and has no owner if any of its slots is unassigned.

NODES_MAX: Final = 5_000
"""Maximum number of nodes that are read from one reply. Redis Cluster is specified for 1,000."""
SLOTS: Final = 16_384
PARTITIONS: Final = 256
HOUSEKEEPING: Final = frozenset(
    {"acl", "auth", "client", "cluster", "command", "config", "hello", "info", "ping", "psync"}
) | {"replconf", "select", "function|list"}
"""Commands of replication and monitoring, which don't count as client traffic."""
InfoFields = Mapping[str, str]
"""The fields of a reply to `INFO`, by name."""
SAVE_POINTS: Final = "save"
"""The setting that schedules snapshots. It is stored beside the fields of `INFO`."""
MODULES: Final = "loadmodule"
"""The field beside those of `INFO` that has the names of all loaded modules, separated by spaces."""
LIBRARY_COUNT: Final = "number_of_libraries"
LIBRARIES: Final = "library-names"
"""The field beside those of `INFO` that has the names of all function libraries, separated by spaces.
It is absent if the user may not list them.
"""
FULL_SYNCS: Final = "sync_full"
PARTIAL_SYNCS: Final = "sync_partial_ok"
LINKED_AT_UPTIME: Final = "linked-at-uptime"
"""The field beside those of `INFO` that has a master's uptime when its newest replica connected.
It is absent if that is unknown.
"""
SlotRange = tuple[int, int]
"""The first and the last slot of a range, inclusive."""
_SLOTS_PER_PARTITION: Final = SLOTS // PARTITIONS
_CACHED_LINE_CHARS_MAX: Final = 512
"""Maximum length of a cached line of `CLUSTER NODES`, which bounds the size of the cache."""
_DATABASE_FIELD: Final = re.compile(r"\n(db[0-9]+)(?=\n)")
_COMMAND_FIELD: Final = re.compile(r"\n(cmdstat_.*)")
_KNOWN_LINE: Final = re.compile(
    r"\S+ [^\s:]*:\S+ (?:,?(?:myself|master|slave|fail\??|handshake|noaddr|nofailover|noflags))+"
    r" \S+ \d+ \d+ \d+ (?:dis)?connected(?: (?:\d+(?:-\d+)?|\[\d+-[<>]-\w+\]))* ?"
)
_PENDING_PING: Final = re.compile(r"(?m)^(\S+) \S+ \S+ \S+ ([1-9]\d*) ")
_INVALID_NAME_CHARACTERS: Final = re.compile(r"[^A-Za-z0-9_.-]")


class SlotInMigration(NamedTuple):
    """A slot that is migrating to or from another master."""

    slot: int
    direction: str
    """Either "to" or "from"."""
    peer: str
    """The ID of the other master."""


class NodeEntry(Struct, frozen=True):
    """One line of `CLUSTER NODES`, which describes one node as the polled node sees it."""

    id: str
    host: str
    """The announced host name, or else the IP address. Empty if no address is known."""
    port: int
    flags: frozenset[str]
    master: str
    """The ID of the node's master, or an empty string if the node is a master."""
    last_pong_us: int
    """The time of the node's last pong, in microseconds since 1970."""
    epoch: int
    """The configuration epoch, which each promotion raises."""
    slots: tuple[tuple[int, int], ...]
    """The node's slots, as inclusive ranges."""
    moving: tuple[tuple[str, str, int], ...]
    """The number of migrating slots for each direction ("to" or "from") and peer."""
    open: tuple[SlotInMigration, ...] = ()
    """The individual migrating slots. A node reports only its own."""
    ip: str = ""
    """The IP address, or an empty string if it is unknown."""

    @property
    def state(self) -> MemberState:
        """The member state that the flags imply. A node without an address counts as dead."""
        if ("fail" in self.flags or "noaddr" in self.flags) and "myself" not in self.flags:
            return MemberState.DEAD
        return MemberState.SUSPECT if "fail?" in self.flags else MemberState.ALIVE


def parse_cluster_nodes(text: str) -> list[NodeEntry]:
    """Parse `CLUSTER NODES`, skipping invalid lines and nodes that are still in their handshake.

    The polled node's own address is empty if that node doesn't know it.
    """
    known: list[NodeEntry] = []
    left = SLOTS  # A valid reply lists each slot at most once.
    for line in text.splitlines()[:NODES_MAX]:
        fields = line.split(None, 8)
        if len(fields) < 8:
            continue
        last_pong_us = int_or_zero(fields[5]) * 1_000
        # The rest of the line is the same in most replies.
        stable = fields[0], fields[1], fields[2], fields[3], fields[6], "".join(fields[8:])
        is_cached = len(line) <= _CACHED_LINE_CHARS_MAX <= left
        node = _parse_short_line(*stable) if is_cached else _parse_line(*stable, left)
        if node is not None:
            left -= len(node.slots)
            known.append(replace(node, last_pong_us=last_pong_us))
    return known


def peers_with_unanswered_ping(text: str, sent_before_us: int) -> frozenset[str]:
    """Return the IDs of the nodes in `CLUSTER NODES` that haven't answered an old ping."""
    pings = _PENDING_PING.findall(text)
    return frozenset(id_ for id_, ms in pings if int_or_zero(ms) * 1_000 < sent_before_us)


def find_unparsable_line(text: str) -> str:
    """Return the start of the first line of `CLUSTER NODES` that has an unknown form, flag or link
    state. Return an empty string if all lines are understood.
    """
    lines = text.splitlines()
    if len(lines) > NODES_MAX:
        return f"more than {NODES_MAX:,} nodes"
    unknown = next((line for line in lines if line and not _KNOWN_LINE.fullmatch(line)), "")
    return " ".join(word[:40] for word in unknown.split()[1:3]) or unknown[:40]


def _parse_line(
    node_id: str, addresses: str, flag_list: str, master_id: str, epoch: str, slot_list: str,
    ranges_max: int = SLOTS,
) -> NodeEntry | None:  # fmt: skip
    """Parse one line of `CLUSTER NODES`, except for its timestamps.

    Return None if the node is still in its handshake or if the address field is malformed.
    """
    flags = frozenset(flag_list.split(","))
    if "handshake" in flags or ("@" not in addresses and ":" not in addresses):
        return None
    # Redis 7.0 adds a host name, and 7.2 adds more fields:
    # ip:port@busport,hostname,shard-id=...
    address, *more = addresses.split(",")
    host, _, port = address.partition("@")[0].rpartition(":")
    named = more[0] if more and "=" not in more[0] and more[0] != "?" else ""
    slots, open_ = _parse_slot_fields(slot_list.split()[:ranges_max])
    moving = Counter((direction, peer) for _, direction, peer in open_)
    return NodeEntry(
        id=node_id[:40],
        host="" if "noaddr" in flags else named or host.strip("?"),
        port=int_or_zero(port),
        flags=flags,
        master="" if master_id == "-" else master_id[:40],
        last_pong_us=0,
        epoch=int_or_zero(epoch),
        slots=slots,
        moving=tuple((*direction, n) for direction, n in sorted(moving.items())),
        open=open_,
        ip="" if "noaddr" in flags or host == "?" else host,
    )


_parse_short_line: Final = lru_cache(maxsize=2_048)(_parse_line)


def _parse_slot_fields(
    fields: list[str],
) -> tuple[tuple[SlotRange, ...], tuple[SlotInMigration, ...]]:
    """Parse slot ranges ("0-5460", "7"), importing slots ("[93-<-ID]") and migrating slots
    ("[77->-ID]").
    """
    ranges: list[tuple[int, int]] = []
    open_: list[SlotInMigration] = []
    for field in fields:
        if match := re.fullmatch(r"\[(\d{1,5})-([<>])-(\w{1,40})\]", field):
            if (slot := int(match[1])) < SLOTS:
                open_.append(SlotInMigration(slot, "from" if match[2] == "<" else "to", match[3]))
        elif match := re.fullmatch(r"(\d{1,5})(?:-(\d{1,5}))?", field):
            first, last = int(match[1]), int(match[2] or match[1])
            if first <= last < SLOTS:
                ranges.append((first, last))
    return tuple(merge_slot_ranges(ranges)), tuple(sorted(set(open_)))


def merge_slot_ranges(ranges: Sequence[SlotRange]) -> list[SlotRange]:
    """Sort ranges, and merge those that overlap or are adjacent."""
    result: list[SlotRange] = []
    for first, last in sorted(ranges):
        if result and first <= result[-1][1] + 1:
            result[-1] = result[-1][0], max(last, result[-1][1])
        else:
            result.append((first, last))
    return result


def parse_info(text: str) -> dict[str, str]:
    """Parse the `name:value` lines of `INFO` or `CLUSTER INFO`."""
    fields: dict[str, str] = {}
    for line in text.splitlines():
        name, colon, value = line.strip().partition(":")
        if colon:
            fields[name] = value
    return fields


def parse_module_names(info_text: str) -> str:
    """Return the value of `MODULES`. In `INFO`, the fields of all modules have the same name."""
    return " ".join(sorted(re.findall(r"\nmodule:name=([^,\s]{1,64})", info_text)))


def parse_library_names(reply: object) -> str:
    """Return the value of `LIBRARIES`, given the reply to `FUNCTION LIST`."""
    libraries = map(_flat_list_to_dict, _as_list(reply))
    return " ".join(sorted(str(each.get("library_name", ""))[:128] for each in libraries))


def parse_settings(reply: object) -> dict[str, str]:
    """Parse the reply to `CONFIG GET`."""
    return {name: str(value)[:64] for name, value in _flat_list_to_dict(reply).items()}


def _matching_fields(info: InfoFields, name_pattern: re.Pattern[str]) -> dict[str, str]:
    """Return the `INFO` fields whose names match the pattern `name_pattern`.

    `INFO` has hundreds of fields, so the names are joined and searched as a single string.
    """
    return {name: info[name] for name in name_pattern.findall("\n".join(("", *info, "")))}


def keyspace_lines(info: InfoFields) -> Iterable[str]:
    """Return the value of each database's field in `INFO keyspace`."""
    return _matching_fields(info, _DATABASE_FIELD).values()


def total_keys(info: InfoFields) -> int:
    return sum(int_or_zero(s.removeprefix("keys=").partition(",")[0]) for s in keyspace_lines(info))


def total_client_calls(info: InfoFields) -> int:
    """Return the number of commands that a node has executed, excluding those in `HOUSEKEEPING`."""
    return sum(
        parse_client_call_count(name, value)
        for name, value in _matching_fields(info, _COMMAND_FIELD).items()
    )


def int_or_zero(text: str) -> int:
    """Parse a non-negative integer, or return 0 if the text isn't one."""
    return int(text) if text.isascii() and text.isdigit() and len(text) < 19 else 0


def parse_client_call_count(field: str, stats: str) -> int:
    """Parse the number of calls from one field of `INFO commandstats`. Return 0 for housekeeping
    commands and for fields that don't describe a command.
    """
    name = field.removeprefix("cmdstat_")
    if name == field or _is_housekeeping(name):
        return 0
    return parse_call_count(stats)


def _is_housekeeping(command: str) -> bool:
    return command in HOUSEKEEPING or command.partition("|")[0] in HOUSEKEEPING


def parse_call_count(command_stats: str) -> int:
    return int_or_zero(command_stats.removeprefix("calls=").partition(",")[0])


def count_full_syncs(info: InfoFields) -> int:
    """Return a master's number of full syncs, without the backups of `redis-cli --rdb`.

    Such a backup sends only `SYNC`. Each sync of a replica starts with `PSYNC`, even if a second
    connection then sends `SYNC`, as in Valkey's dual-channel replication.
    """
    count = int_or_zero(info.get(FULL_SYNCS, ""))
    if "cmdstat_sync" not in info:
        return count
    stats = info.get("cmdstat_psync", "")
    failed = int_or_zero(stats.partition("failed_calls=")[2].partition(",")[0])
    partial = int_or_zero(info.get(PARTIAL_SYNCS, ""))
    return max(0, min(count, parse_call_count(stats) - failed - partial))


def count_denied_commands(info: InfoFields) -> int:
    """Return a lower bound on the client commands that were denied with NOPERM.

    Monitoring commands are denied too, and the per-command counters include other errors, so both
    are subtracted.
    """
    denied = int_or_zero(info.get("errorstat_NOPERM", "").removeprefix("count="))
    if not denied:
        return 0
    others = rejected = 0
    for name, value in info.items():
        if name.startswith("errorstat_") and name != "errorstat_NOPERM":
            others += int_or_zero(value.removeprefix("count="))
        elif name.startswith("cmdstat_") and not _is_housekeeping(name[8:]):
            rejected += int_or_zero(value.partition("rejected_calls=")[2].partition(",")[0])
    return max(0, min(denied, rejected - others))


def map_dead_masters_to_successors(
    nodes: Iterable[NodeEntry], former_masters: Mapping[str, str]
) -> dict[str, str]:
    """Map each dead master that has lost its slots to the node that replaced it.

    `former_masters` maps each node to the master that it was last seen replicating. Without that
    information, the replacement is guessed among the masters that have fewer replicas than their
    peers. A promotion takes the highest epoch, so the master that died last is paired with the
    highest epoch. The replacement might have died since.
    """
    lines = list(nodes)
    leading = [line for line in lines if line.slots]
    dead_masters = [
        line for line in lines
        if line.state is MemberState.DEAD and not line.master and not line.slots
    ]  # fmt: skip
    promoted = {former_masters[line.id]: line.id for line in leading if line.id in former_masters}
    successors = {old.id: promoted[old.id] for old in dead_masters if old.id in promoted}
    copies = Counter([*(line.master for line in lines if line.master), *successors.values()])
    largest = max((copies[line.id] for line in leading), default=0)
    free = [
        line for line in leading if copies[line.id] < largest and line.id not in successors.values()
    ]
    free.sort(key=lambda line: (-line.epoch, line.id))
    for old in sorted(
        (k for k in dead_masters if k.id not in successors), key=lambda k: (-k.last_pong_us, k.id)
    ):
        successor = next((line for line in free if line.epoch > old.epoch), None)
        if successor is not None:
            free.remove(successor)
            successors[old.id] = successor.id
    return successors


def build_ring_table(
    nodes: Iterable[NodeEntry],
    names: dict[str, NodeId],
    former_masters: Mapping[str, str] | None = None,
) -> RingTable:
    """Build a table of the master and the replicas of each partition, as one node sees them.

    A dead master is listed as a replica of the node that replaced it, because it will rejoin in
    that role.
    """
    masters = former_masters or {}
    # A node that has learned of a dead replica through gossip doesn't know that replica's master.
    lines = [
        replace(k, master=masters.get(k.id, "")) if "slave" in k.flags and not k.master else k
        for k in nodes
        if k.id in names
    ]
    successors = map_dead_masters_to_successors(lines, masters)
    copies: dict[str, list[NodeId]] = {}
    slot_counts: list[dict[NodeId, int]] = [{} for _ in range(PARTITIONS)]
    exact: list[tuple[NodeId, NodeId, tuple[tuple[int, int], ...]]] = []
    for line in lines:
        name = names[line.id]
        exact.append((name, names.get(line.master, NodeId("")), line.slots))
        if line.master:
            copies.setdefault(line.master, []).append(name)
        elif line.id in successors:
            copies.setdefault(successors[line.id], []).append(name)
        for first, last in line.slots:
            for place in range(first // _SLOTS_PER_PARTITION, last // _SLOTS_PER_PARTITION + 1):
                start = place * _SLOTS_PER_PARTITION
                count = min(last + 1, start + _SLOTS_PER_PARTITION) - max(first, start)
                slot_counts[place][name] = slot_counts[place].get(name, 0) + count
    replicas = {names[k.id]: sorted(copies.get(k.id, ())) for k in lines if k.slots}
    members = tuple(sorted(set(replicas).union(*replicas.values())))
    index = {name: place for place, name in enumerate(members)}
    owners: list[tuple[int, ...]] = []
    for shares in slot_counts:
        if sum(shares.values()) < _SLOTS_PER_PARTITION:
            owners.append(())
            continue
        first = min(shares, key=lambda name: (-shares[name], name))
        owners.append(tuple(index[name] for name in (first, *replicas[first])))
    digest = blake2b(repr(sorted(exact)).encode(), digest_size=4).hexdigest()
    largest = max(map(len, owners))
    return RingTable(digest, members, PARTITIONS, largest or 1, tuple(owners), SLOTS, led=True)


def replicated_partitions(table: RingTable, name: NodeId) -> tuple[int, ...]:
    """Return the partitions of which a node is a replica."""
    if name not in table.members:
        return ()
    index = table.members.index(name)
    return tuple(p for p, owners in enumerate(table.owners) if index in owners[1:])


class NodeNameAssigner:
    """Assigns each node a short, stable name, because node IDs are too long to read.

    The name is the port ("r7001") if all nodes share a host, the host if each node has its own, and
    both otherwise.
    """

    def __init__(self) -> None:
        self.by_id: dict[str, NodeId] = {}
        self._taken: set[NodeId] = set()
        self._scheme = ""
        self._host = ""

    def assign_names(self, nodes: Iterable[NodeEntry]) -> None:
        """Assign names to the nodes that don't have one yet."""
        new = {k.id: k for k in nodes if k.id not in self.by_id and (k.host or k.flags)}
        placed = [k for k in new.values() if k.host]
        if not self._scheme and placed:
            hosts = Counter(k.host for k in placed)
            one_per_host = max(hosts.values()) == 1
            one = len({k.ip or k.host for k in placed}) == 1 and len(placed) > 1
            named = one_per_host and (not one or len(hosts) > 1)
            self._scheme = "host" if named else "port" if one else "both"
            self._host = placed[0].ip or placed[0].host
        for line in sorted(new.values(), key=lambda k: (k.host, k.port, k.id)):
            self.by_id[line.id] = self._choose_node_name(line)
            self._taken.add(self.by_id[line.id])

    def _choose_node_name(self, node: NodeEntry) -> NodeId:
        both = f"{node.host}-{node.port}"
        name = both if node.host else node.id[:8]
        if self._scheme == "port" and (node.ip or node.host) == self._host:
            name = f"r{node.port}"
        elif self._scheme == "host" and node.host:
            name = node.host
        taken = self._taken
        for tried in (name, both, f"{name}.{node.id[:6]}"):
            clean = NodeId(_INVALID_NAME_CHARACTERS.sub("-", tried)[:64])
            if node.host and clean not in taken:
                return clean
        clean = _INVALID_NAME_CHARACTERS.sub("-", node.id)
        numbered = (f"{clean[:8]}.{number}" for number in range(2, len(taken) + 3))
        longer = (clean[:8], clean[:12], *numbered)
        return NodeId(next(name for name in longer if name and name not in taken))


# CLIENT LIST. Valkey 8.1 and later report paused clients in `INFO`, but Redis up to 8.8 doesn't.

CLIENTS_MAX: Final = 10_000
"""`CLIENT LIST` isn't requested from a server with more clients than this."""
WRITE_PAUSE: Final = {"paused_reason": "client_pause", "paused_actions": "write"}
"""The `INFO` fields with which Valkey reports `CLIENT PAUSE WRITE`."""
PAUSE_PROBE: Final = "pause-probe"
"""The field beside those of `INFO` that has the state of `WritePauseProbe`: "blocked" or "denied"."""
_BLOCKING_COMMANDS: Final = re.compile(r"b[lrz]\w+|xread\w*|wait\w*|shutdown|NULL|.*\..*")
"""Commands that can block for a reason other than a pause, including module commands."""


def may_be_write_paused(info: InfoFields, previous_info: InfoFields) -> bool:
    """Return whether writes might be paused on a master whose `INFO` doesn't report pauses.

    That requires an earlier CLIENT PAUSE, and no write or CLIENT UNPAUSE since the previous `INFO`.
    """
    same = ("rdb_changes_since_last_save", "cmdstat_client|unpause")
    return (
        "paused_actions" not in info
        and info.get("role") == "master"
        # Versions before 7 don't count subcommands separately.
        and ("cmdstat_client|pause" in info or "cmdstat_client" in info)
        and (not previous_info or all(previous_info.get(name) == info.get(name) for name in same))
    )


def pause_fields_from_client_list(client_list: str) -> dict[str, str]:
    """Check the output of `CLIENT LIST` for a blocked write. If there is one, return the `INFO`
    fields that Valkey would report for a write pause.
    """
    for line in client_list.splitlines():
        parts = (field.partition("=") for field in line.split())
        fields = {name: value for name, _, value in parts}
        is_blocked = "b" in fields.get("flags", "")
        if is_blocked and not _BLOCKING_COMMANDS.fullmatch(fields.get("cmd", "NULL")):
            return {**WRITE_PAUSE}
    return {}


def newest_replica_age_s(client_list: str, replica_count: int) -> int | None:
    """Return the age of the newest replica's connection, or None if a replica has none.

    `CLIENT LIST TYPE replica` also lists a backup in progress, so only the oldest connections count.
    """
    ages = sorted(map(int_or_zero, re.findall(r" age=(\d+) ", client_list)), reverse=True)
    return ages[replica_count - 1] if 0 < replica_count <= len(ages) else None


# CLUSTER SHARDS and CLUSTER LINKS, which exist since Redis 7. A node knows its own offset exactly,
# and those of its peers from the cluster bus, at least a second late. Redis calls a replica at
# offset 0 "loading", even if the cluster has never been written to.

BACKLOG: Final = 1_048_576
"""The default size of a master's replication backlog, in bytes."""
_OFFSET_MAX: Final = 2**63


class ReplicationOffset(Struct, frozen=True):
    """One node's replication offset, as the node itself or a peer reports it."""

    health: str
    """Either "online", "loading" or "fail"."""
    offset: int
    """Bytes of the replication stream that a replica has received, or that a master has sent."""
    endpoint: str | None = None
    """The host that the reporting node gives clients for this node, or None if it wasn't read."""

    @property
    def has_endpoint(self) -> bool:
        return self.endpoint != "?"


def _flat_list_to_dict(reply: object) -> dict[str, object]:
    """Convert a RESP2 map, which is a flat list of names and values, to a dictionary."""
    if not isinstance(reply, list):
        return {}
    flat = cast("list[Any]", reply)
    return dict(zip(map(str, flat[::2]), flat[1::2], strict=False))


def _as_list(reply: object) -> list[Any]:
    return cast("list[Any]", reply)[:NODES_MAX] if isinstance(reply, list) else []


def parse_shard_offsets(reply: object) -> dict[str, ReplicationOffset]:
    """Parse `CLUSTER SHARDS` into the replication offset of each node ID."""
    offsets: dict[str, ReplicationOffset] = {}
    for shard in _as_list(reply):
        for item in map(_flat_list_to_dict, _as_list(_flat_list_to_dict(shard).get("nodes"))):
            offset = item.get("replication-offset")
            if isinstance(offset, int) and 0 <= offset < _OFFSET_MAX:
                host = str(item["endpoint"] or "")[:256] if "endpoint" in item else None
                offsets[str(item.get("id", ""))[:40]] = ReplicationOffset(
                    str(item.get("health", ""))[:16], offset, host
                )
    return offsets


def acknowledged_offset(master_info: InfoFields, replica: NodeEntry) -> int | None:
    """Return the offset that a replica has confirmed to its master, or None if it isn't connected."""
    prefix = f"ip={replica.ip},port={replica.port},state=online,offset="
    for name, value in master_info.items():
        if name.startswith("slave") and value.startswith(prefix):
            return int_or_zero(value.removeprefix(prefix).partition(",")[0])
    return None


def parse_own_offset(info: InfoFields) -> ReplicationOffset:
    """Return the offset that `CLUSTER SHARDS` would report for a node itself, given its `INFO`."""
    if info.get("role") == "master":
        return ReplicationOffset("online", int_or_zero(info.get("master_repl_offset", "")))
    offset = int_or_zero(info.get("slave_repl_offset", ""))
    return ReplicationOffset("online" if offset else "loading", offset)


def parse_send_buffer_sizes(reply: object) -> dict[str, int]:
    """Parse `CLUSTER LINKS` into the send buffer size for each peer that has data pending.

    An empty buffer has a size too, so the link's write event shows whether data is pending.
    """
    kept: dict[str, int] = {}
    for link in map(_flat_list_to_dict, _as_list(reply)):
        size = link.get("send-buffer-allocated")
        if isinstance(size, int) and 0 < size < _OFFSET_MAX and "w" in str(link.get("events", "")):
            id_ = str(link.get("node", ""))[:40]
            kept[id_] = kept.get(id_, 0) + size
    return kept


def replication_lag_bytes(
    master: ReplicationOffset | None, replica: ReplicationOffset | None
) -> int | None:
    """Return how many bytes a replica is behind its master, or None if an offset is unknown."""
    if master is None or replica is None:
        return None
    return max(0, master.offset - replica.offset)


def replication_rows(
    node: NodeEntry,
    nodes: list[NodeEntry],
    offsets: dict[str, ReplicationOffset | None],
    names: dict[str, NodeId],
    backlog_bytes: int,
) -> list[DetailRow]:
    """Return the display rows that describe replication lag.

    For a replica, the rows show its own lag. For a master, they describe the replica with the
    highest offset, which requests votes first in a failover. That replica is shown only if it is
    loading or further behind than the backlog, because a failover would then lose data.
    """
    if node.master:
        lag_bytes = replication_lag_bytes(offsets.get(node.master), offsets.get(node.id))
        return [
            ("behind its master", "not reported" if lag_bytes is None else format_bytes(lag_bytes))
        ]
    candidates = [
        (lag_bytes, names.get(line.id, line.id[:8]), offset.health)
        for line in nodes
        if line.master == node.id and line.state is not MemberState.DEAD
        and (offset := offsets.get(line.id)) is not None
        and (lag_bytes := replication_lag_bytes(offsets.get(node.id), offset)) is not None
    ]  # fmt: skip
    if not node.slots or not candidates:
        return []
    lag_bytes, name, health = min(candidates)
    if lag_bytes <= backlog_bytes and not (lag_bytes and health == "loading"):
        return []
    loads = ", loading" if health == "loading" else ""
    return [("next master", f"{name}{loads}, {format_bytes(lag_bytes)} behind")]


def bus_queue_rows(queued_bytes: dict[str, int], names: dict[str, NodeId]) -> list[DetailRow]:
    """Return a display row with the bytes queued on the cluster bus, or no row if nothing is
    queued.
    """
    if not queued_bytes:
        return []
    largest = max(queued_bytes, key=lambda id_: (queued_bytes[id_], id_))
    peer = names.get(largest, largest[:8])
    return [("waits on its bus", f"{format_bytes(sum(queued_bytes.values()))}, most to {peer}")]
