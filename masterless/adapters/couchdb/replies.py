"""The parts of CouchDB's responses that the adapter uses. This module does no I/O."""

from __future__ import annotations

import re
from typing import Any, Final

from msgspec import Raw, Struct

from cluster.values.members import Address, NodeId
from cluster.values.observer.observed import PeerTraffic, SkippedCheck
from masterless.adapters.couchdb.shard_maps import ShardMaps
from masterless.adapters.trouble_counters import Trouble

MAINTENANCE: Final = "maintenance_mode"
"""The status of a node whose copies take no part in reads and writes."""
OUT_OF_SERVICE: Final = ("nolb", "seeding")
"""The statuses of a node whose copies are in use, but that load balancers should skip."""
BLOCK_BYTES: Final = 4_096


class WelcomeResponse(Struct, frozen=True):
    """The response to `GET /`."""

    couchdb: str
    version: str = ""


class NodeName(Struct, frozen=True):
    name: NodeId


class Membership(Struct, frozen=True):
    cluster_nodes: frozenset[NodeId]
    """The members, according to the node's `_nodes` database."""
    all_nodes: frozenset[NodeId]
    """The connected Erlang nodes. They include the node itself and any visible remote shell."""


class MemberRow(Struct, frozen=True):
    doc: dict[str, object]


class MemberDocuments(Struct, frozen=True):
    rows: list[MemberRow]

    def first_invalid_zone_rule(self, placement: str) -> str:
        """Return the first ZONE:COPIES rule of `cluster/placement` that is malformed or has no
        member in its zone, or an empty string. Decommissioned members get no new shards.
        """
        zones = [row.doc.get("zone") for row in self.rows if row.doc.get("decom") is not True]
        for rule in filter(None, placement.split(",")):
            match = re.fullmatch(r"([^:]+):[+-]?\d+", rule)
            if match is None or match[1] not in zones:
                return rule
        return ""


class UpStatus(Struct, frozen=True):
    status: str
    """One of "ok", "maintenance_mode", "nolb" and "seeding". It ignores the state of other nodes."""


class SocketCounters(Struct, frozen=True):
    """The counters of one connection between nodes. They are 0 if the node can't read them."""

    send_cnt: int = 0
    send_oct: int = 0
    send_pend: int = 0


class SystemStats(Struct, frozen=True):
    uptime: int = 0
    """Seconds since the node started."""
    memory: dict[str, int] = {}
    run_queue: int = 0
    process_count: int = 0
    distribution: dict[NodeId, SocketCounters] = {}

    @property
    def memory_bytes(self) -> int:
        """Number of bytes that the runtime has allocated.

        Counters that end in `_used` are excluded, because each of them is already included in
        another counter.
        """
        return sum(size for kind, size in self.memory.items() if not kind.endswith("_used"))


class CounterValue(Struct, frozen=True):
    """One counter in `_stats`. It starts at 0 when the node starts."""

    value: int


COUNTER_OR_NULL: Final[Any] = CounterValue | None
"""The type of a response from `_stats`, which is null until the node first collects its statistics."""


class FileSizes(Struct, frozen=True):
    file: int = 0
    active: int = 0
    """CouchDB's count of the live bytes in the file."""


class FileInfo(Struct, frozen=True):
    """The state of one database file on one node."""

    update_seq: int
    uuid: str
    doc_count: int
    doc_del_count: int
    sizes: FileSizes = FileSizes()

    @property
    def is_truncated(self) -> bool:
        """Whether the file ends in the middle of a write. Every commit ends with a short header at
        the start of a block, whereas a full disk stops a write at the end of a block.
        """
        return self.sizes.file > 0 and self.sizes.file % BLOCK_BYTES == 0


class ShardSplitJob(Struct, frozen=True):
    """A job that splits one copy of a shard. Each node stores its own jobs in `_dbs`."""

    id: str
    source: str
    """The name of the shard file, as shards/RANGE/DATABASE.SUFFIX."""
    job_state: str
    state_info: dict[str, object] = {}

    @property
    def database(self) -> str:
        return self.source.split("/", 2)[-1].rpartition(".")[0]


class SplitJobRow(Struct, frozen=True):
    doc: ShardSplitJob


class SplitJobs(Struct, frozen=True):
    rows: list[SplitJobRow]


class LoginSettings(Struct, frozen=True):
    """The settings of one node that determine which logins and sessions it accepts."""

    users_database: str
    admins: int
    """A hash of the server admins' stored passwords, whose salts are part of a session's key."""
    secret: int
    """A hash of the secret that signs sessions."""


class ChangeFeedEntry(Struct, frozen=True):
    seq: int
    id: str
    deleted: bool = False
    doc: Raw = Raw(b"null")


class ChangeFeed(Struct, frozen=True):
    results: list[ChangeFeedEntry]


class CheckpointEntry(Struct, frozen=True):
    """One run of internal replication from one copy of a shard to another."""

    source_uuid: str = ""
    source_seq: int = 0
    target_uuid: str = ""


class Checkpoint(Struct, frozen=True):
    history: dict[str, list[CheckpointEntry]] = {}


class CheckpointRow(Struct, frozen=True):
    doc: Checkpoint | None = None


class Checkpoints(Struct, frozen=True):
    rows: list[CheckpointRow]

    def received_seq_by_source(self, uuid: str) -> dict[str, int]:
        """Return the highest sequence number that the replica `uuid` has received from each other
        replica, keyed by the source's UUID.
        """
        received: dict[str, int] = {}
        for row in self.rows:
            for entries in row.doc.history.values() if row.doc else ():
                for entry in entries:
                    if entry.target_uuid == uuid:
                        known = received.get(entry.source_uuid, 0)
                        received[entry.source_uuid] = max(known, entry.source_seq)
        return received


class NodeReply(Struct, frozen=True):
    """The result of polling one node once."""

    name: NodeId
    address: Address
    version: str
    membership: Membership
    status: str
    """The value of `UpStatus.status`."""
    maps: ShardMaps
    stats: SystemStats
    stats_at: int
    """Time at which `stats` was read, in microseconds since the Unix epoch."""
    started_at: int
    """Start time of the node in microseconds since the Unix epoch, or 0 if it is unknown."""
    traffic: dict[NodeId, PeerTraffic] = {}
    """The traffic to each peer, without the part that polling can have caused."""
    splits: tuple[ShardSplitJob, ...] = ()
    logins: LoginSettings | None = None
    skipped: tuple[SkippedCheck, ...] = ()
    """The optional requests that failed."""
    bad_placement: str = ""
    """A rule of `cluster/placement` that keeps the node from creating databases."""
    equal_settings: dict[str, str] = {}
    """The settings that must be equal on all nodes, by their name in the form SECTION/KEY."""
    timeouts: Trouble = Trouble()
    """The history of the requests for which a copy didn't respond to this node in time."""
