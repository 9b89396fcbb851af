"""Parses the replies of an etcd member: the JSON of its gateway and its Prometheus metrics."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple, TypeVar

from msgspec import Struct, field
from msgspec.json import Decoder

from masterless.adapters.versions import Releases

_Answer = TypeVar("_Answer")


RELEASES: Final = Releases("etcd", oldest=(3, 4), newest=(3, 7))
MemberId = int


class Header(Struct):
    cluster_id: int = 0
    member_id: int = 0
    revision: int = 0


class Alarm(NamedTuple):
    """An active alarm."""

    member: int
    """The ID of the affected member, or 0 if etcd doesn't identify one."""
    kind: str
    """NOSPACE, CORRUPT, or the name or number of another type."""


_ALARM: Final = re.compile(r"\s*(?:memberID:\s*(\d{1,20}))?\s*(?:alarm:\s*(-?\w{1,40}))?\s*")
"""An alarm in the protobuf text format, which omits a member ID of 0 and the type NONE."""
NO_LEADER: Final = "etcdserver: no leader"


class Status(Struct, rename="camel"):
    """The status of one member. The gateway omits zero values, and encodes 64-bit integers as
    strings.
    """

    header: Header = field(default_factory=Header)
    version: str = ""
    leader: int = 0
    """The leader's ID, or 0 if the member knows none and so rejects all writes and linearizable
    reads.
    """
    raft_term: int = 0
    raft_index: int = 0
    """The member's commit index."""
    raft_applied_index: int = 0
    db_size: int = 0
    db_size_in_use: int = 0
    db_size_quota: int = 0
    """The storage quota. Before etcd 3.6, only the metrics contain it."""
    is_learner: bool = False
    errors: list[str] = []

    @property
    def alarms(self) -> set[Alarm]:
        """The active alarms of the whole cluster. A member can have several."""
        matches = map(_ALARM.fullmatch, self.errors)
        return {Alarm(int(match[1] or 0), match[2] or "NONE") for match in matches if match}

    @property
    def unrecognized_errors(self) -> list[str]:
        """The errors that are neither an alarm nor the absence of a leader."""
        return [e for e in self.errors if e != NO_LEADER and not _ALARM.fullmatch(e)]


class Member(Struct):
    """One entry of the cluster's member list."""

    id: int = field(default=0, name="ID")
    name: str = ""
    """The member's name. It is empty if the member was added but has never started."""
    peers: list[str] = field(default_factory=list[str], name="peerURLs")
    clients: list[str] = field(default_factory=list[str], name="clientURLs")
    learner: bool = field(default=False, name="isLearner")


class MemberList(Struct):
    members: list[Member] = []


class _PeerPortMember(Member):
    """An entry in the member list that a peer port returns.

    The peer port uses a different name for the ID field (`id`).
    """

    id: int = field(default=0, name="id")


class _DebugVariables(Struct):
    cmdline: list[str] = []


def parse_peer_members(raw: bytes) -> list[Member]:
    """Parse the response to `GET /members` on a peer port. Raises ValueError."""
    entries = decode_json(raw, list[_PeerPortMember])
    return [Member(e.id, e.name, e.peers, e.clients, e.learner) for e in entries]


def parse_peer_scheme_and_port(debug_vars: bytes) -> tuple[str, int] | None:
    """Parse the scheme and the port number of a member's peer URL from its `/debug/vars` response.

    The values come from the member's command line. Return None if the command line doesn't specify
    them.
    """
    try:
        command = " ".join(decode_json(debug_vars, _DebugVariables).cmdline)
    except ValueError:
        return None
    match = re.search(r" --?listen-peer-urls[ =](https?)://[^ ,]+:(\d{1,5})\b", command)
    return (match[1], int(match[2])) if match else None


class AuthToken(Struct):
    token: str = ""


class ErrorResponse(Struct):
    """The body of an error response."""

    error: str = ""
    message: str = ""


def decode_json(raw: bytes, response_type: type[_Answer]) -> _Answer:
    """Decode a JSON response as `response_type`. Raises ValueError."""
    return Decoder(response_type, strict=False).decode(raw)


class MemberMetrics(NamedTuple):
    """The metrics that were read from a member. They are empty if the member doesn't serve any."""

    peers: frozenset[int] | None = None
    """The IDs of the member's connected peers, or None if they aren't reported."""
    figures: Mapping[str, float] = {}
    """The value of each metric, summed over its labels. For a disk histogram, only the bucket in
    `SLOW_DISK_BOUNDS_S` counts.
    """
    member_id: int = 0
    version: str = ""


COMPACTED_FIGURE: Final = "etcd_debugging_mvcc_compact_revision"
REVISION_FIGURE: Final = "etcd_debugging_mvcc_current_revision"
KEYS_FIGURE: Final = "etcd_debugging_mvcc_keys_total"
SYNC_COUNT_FIGURE: Final = "etcd_disk_wal_fsync_duration_seconds_count"
SYNC_SECONDS_FIGURE: Final = "etcd_disk_wal_fsync_duration_seconds_sum"
_PEERS: Final = "etcd_network_active_peers"
QUOTA_FIGURE: Final = "etcd_server_quota_backend_bytes"
CALLS_FIGURE: Final = "grpc_server_handled_total"
MEMORY_FIGURE: Final = "process_resident_memory_bytes"
STARTED_FIGURE: Final = "process_start_time_seconds"
READ: Final = (
    *(COMPACTED_FIGURE, REVISION_FIGURE, KEYS_FIGURE, SYNC_COUNT_FIGURE, SYNC_SECONDS_FIGURE),
    *(_PEERS, QUOTA_FIGURE, CALLS_FIGURE, MEMORY_FIGURE, STARTED_FIGURE),
)
HAS_LEADER_FIGURE: Final = "etcd_server_has_leader"
IS_LEARNER_FIGURE: Final = "etcd_server_is_learner"
LEADER_CHANGES_FIGURE: Final = "etcd_server_leader_changes_seen_total"
WAL_FSYNC: Final = "etcd_disk_wal_fsync_duration_seconds"
BACKEND_COMMIT: Final = "etcd_disk_backend_commit_duration_seconds"
SLOW_DISK_BOUNDS_S: Final = {WAL_FSYNC: 0.128, BACKEND_COMMIT: 0.256}
"""For each histogram, the bucket boundary in seconds above which an operation is slow. etcd
recommends less than 10 ms for a WAL fsync, and less than 25 ms for a backend commit.
"""
_PREFIXES: Final = (
    *(*READ, HAS_LEADER_FIGURE, IS_LEARNER_FIGURE, "etcd_server_id", "etcd_server_version"),
    LEADER_CHANGES_FIGURE,
    *(f"{BACKEND_COMMIT}_count", f"{BACKEND_COMMIT}_sum"),
    *(f'{name}_bucket{{le="{bound}"}}' for name, bound in SLOW_DISK_BOUNDS_S.items()),
)


def is_wanted_metric(line: str) -> bool:
    """Return whether a line of Prometheus metrics is worth parsing. A member returns thousands of
    lines, and most are counters with the value zero.
    """
    return line.startswith(_PREFIXES) and not line.endswith(" 0")


def parse_metrics(text: str) -> MemberMetrics:
    """Parse metrics in the Prometheus text format. Raises ValueError."""
    from prometheus_client.parser import text_string_to_metric_families

    lines = filter(is_wanted_metric, text.splitlines())
    peers: set[int] = set()
    figures: dict[str, float] = {}
    member_id, version = 0, ""
    for family in text_string_to_metric_families("\n".join(lines) + "\n"):
        for sample in family.samples:
            if sample.name == _PEERS and sample.value > 0:
                peers.add(int(sample.labels.get("Remote", ""), 16))
            elif sample.name == "etcd_server_id":
                member_id = int(sample.labels.get("server_id", ""), 16)
            elif sample.name == "etcd_server_version":
                version = sample.labels.get("server_version", "")
            is_key_request = sample.labels.get("grpc_service") == "etcdserverpb.KV"
            if sample.name != CALLS_FIGURE or is_key_request:
                figures[sample.name] = figures.get(sample.name, 0.0) + sample.value
    if not figures:
        return MemberMetrics()
    return MemberMetrics(frozenset(peers), figures, member_id, version)
