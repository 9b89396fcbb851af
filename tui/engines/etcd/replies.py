"""Parses the replies of an etcd member: the JSON of its gateway and its Prometheus metrics."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple, TypeVar

from msgspec import Struct, field
from msgspec.json import Decoder

_Answer = TypeVar("_Answer")


class Header(Struct):
    cluster_id: int = 0
    member_id: int = 0


class Status(Struct, rename="camel"):
    """Of one member. The gateway leaves out what is 0, and writes long numbers as text."""

    header: Header = field(default_factory=Header)
    version: str = ""
    leader: int = 0
    """0: it knows none, and so refuses every write and linearizable read."""
    raft_term: int = 0
    raft_index: int = 0
    """What it knows to be committed."""
    raft_applied_index: int = 0
    db_size: int = 0
    db_size_in_use: int = 0
    db_size_quota: int = 0
    """Since 3.6; before, only the metrics have it."""
    is_learner: bool = False
    errors: list[str] = []

    @property
    def alarms(self) -> dict[int, str]:
        """NOSPACE or CORRUPT, by the member that raised it."""
        found = (re.match(r"memberID:(\d{1,20})\s+alarm:(\w{1,20})", said) for said in self.errors)
        return {int(each[1]): each[2] for each in found if each}


class Member(Struct):
    """One member in the list that all hold."""

    id: int = field(default=0, name="ID")
    name: str = ""
    """Empty: it was added and has never started."""
    peers: list[str] = field(default_factory=list[str], name="peerURLs")
    clients: list[str] = field(default_factory=list[str], name="clientURLs")
    learner: bool = field(default=False, name="isLearner")


class MemberList(Struct):
    members: list[Member] = []


class Token(Struct):
    token: str = ""


class Refusal(Struct):
    """The body of an answer that is none."""

    error: str = ""
    message: str = ""


def read(raw: bytes, kind: type[_Answer]) -> _Answer:
    """Raises ValueError."""
    return Decoder(kind, strict=False).decode(raw)


class Measured(NamedTuple):
    """The figures read of a member's metrics; a member may serve none."""

    peers: frozenset[int] | None = None
    """With whom it is connected; None: not told."""
    figures: Mapping[str, float] = {}
    """By name; those with several labels together."""


READ: Final = (
    "etcd_debugging_mvcc_compact_revision",
    "etcd_debugging_mvcc_current_revision",
    "etcd_debugging_mvcc_keys_total",
    "etcd_disk_wal_fsync_duration_seconds_count",
    "etcd_disk_wal_fsync_duration_seconds_sum",
    "etcd_network_active_peers",
    "etcd_server_quota_backend_bytes",
    "grpc_server_handled_total",
    "process_resident_memory_bytes",
    "process_start_time_seconds",
)
(
    COMPACTED_FIGURE,
    REVISION_FIGURE,
    KEYS_FIGURE,
    SYNC_COUNT_FIGURE,
    SYNC_SECONDS_FIGURE,
    _PEERS,
    QUOTA_FIGURE,
    CALLS_FIGURE,
    MEMORY_FIGURE,
    STARTED_FIGURE,
) = READ


def is_read(line: str) -> bool:
    """Of thousands of lines: most count calls that nobody ever made."""
    return line.startswith(READ) and not line.endswith(" 0")


def measured_in(text: str) -> Measured:
    """Raises ValueError."""
    from prometheus_client.parser import text_string_to_metric_families

    lines = filter(is_read, text.splitlines())
    peers: set[int] = set()
    figures: dict[str, float] = {}
    for family in text_string_to_metric_families("\n".join(lines) + "\n"):
        for sample in family.samples:
            if sample.name == _PEERS and sample.value > 0:
                peers.add(int(sample.labels.get("Remote", ""), 16))
            if (
                sample.name != CALLS_FIGURE
                or sample.labels.get("grpc_service") == "etcdserverpb.KV"
            ):
                figures[sample.name] = figures.get(sample.name, 0.0) + sample.value
    return Measured(frozenset(peers), figures) if figures else Measured()
