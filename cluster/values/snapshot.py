"""The value types that snapshots, metrics reports and ring changes contain."""

from __future__ import annotations

from typing import Final, Literal

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.values.members import NOBODY, Address, MemberRecord, NodeId
from cluster.values.rooms import Token

PORT_LABEL: Final = "PORT"
VERSION_LABEL: Final = "project version"
SHELL_LABEL: Final = "remote iex shell"
"""Labels of the details that say how to reach a node of a Mix project that masterless started."""


class KnownMember(Struct, frozen=True, array_like=True):
    """A node's record of one member, as it appears in a snapshot."""

    record: MemberRecord = msgspec.field(name="claim")
    since: int
    """Time at which the member entered its current state."""
    last_contact: int = msgspec.field(name="heard")
    """Time of the last packet received directly from the member, or 0 if there was none."""


class RepeatedRestarts(Struct, frozen=True, array_like=True, gc=False):
    """A member that keeps restarting, as one of its peers has observed."""

    name: NodeId
    restarts: int
    span_us: int
    """Time from the first of these restarts to the last one."""
    is_crash_loop: bool = False
    """Whether the member has yet to stay up for twice its longest recent run."""


MOVES_PREFIX: Final = "moves "
"""Starts the stored key of each row in a node's `extras` that describes a data migration."""


class RingTable(Struct, frozen=True, array_like=True):
    """The assignment of partitions to owners that a node is using."""

    digest: str
    members: tuple[NodeId, ...]
    partitions: int
    replicas: int
    owners: tuple[tuple[int, ...], ...]
    """The owners of each partition in order of preference, as indexes into `members`."""
    slots: int = 0
    """Total number of hash slots, for an external system whose slots are grouped into equal
    partitions. 0 if the system has no slots.
    """
    led: bool = False
    """Whether the first owner of each partition is its master, without which the replicas can't
    serve it.
    """

    @property
    def is_single_shard(self) -> bool:
        """Whether a single master owns all data, so that there is no ring to display."""
        return self.led and self.partitions == 1

    @property
    def range_noun(self) -> str:
        """The word for the unit of data that a master owns."""
        return "slot" if self.slots or self.is_single_shard else "partition"


class HintCount(Struct, frozen=True, array_like=True, gc=False):
    """The number of pending hints for one member, and the creation time of the oldest."""

    target: NodeId
    count: int
    oldest_at: int


class TreeComparison(Struct, frozen=True, array_like=True, gc=False):
    """The result of comparing a node's hash trees with those of another owner."""

    peer: NodeId
    at: int
    """Time of the last comparison, or 0 if there was none."""
    shared: int
    """Number of partitions that both nodes own."""
    differing: int = 0
    """Number of shared partitions that differ in a leaf without recent writes."""
    moving: int = 0
    """Number of shared partitions that differ only in leaves with recent writes."""
    unready: int = 0
    """Number of shared partitions that either node is still indexing or transferring."""
    unverified_us: int = 0
    """Length of the period before `at` whose writes might differ in the leaves that were skipped."""

    @property
    def is_in_sync(self) -> bool:
        """Whether all shared partitions matched in the last comparison, apart from recent writes."""
        return self.at > 0 and not self.differing and not self.unready


PathProblemKind = Literal["tcp-blocked", "udp-blocked", "mtu-too-small"]


class PathProblem(Struct, frozen=True, array_like=True, gc=False):
    """Evidence of a partial network failure between a node and one peer. Some of their traffic gets
    through, and some doesn't.
    """

    peer: NodeId
    kind: PathProblemKind
    duration_us: int
    """Time since the first failure."""
    failures: int
    """Consecutive failed connections, unanswered probes or stalled connections, depending on `kind`."""
    error: str = ""
    """For "tcp-blocked", how the last connection failed: "timeout", "refused", "closed", or
    "too-many-files" if this node has no free file descriptor."""
    segment_bytes: int = 0
    """For "mtu-too-small", the approximate size of the smallest TCP segment that did not arrive."""


DurationBuckets = dict[int, int]
"""A histogram of durations that maps each bucket to its count. Histograms from several nodes can be
added exactly.
"""
_PRECISION_BITS = 3


def duration_bucket_index(duration_us: int) -> int:
    """Return the histogram bucket for a duration in microseconds.

    As in HdrHistogram, each doubling has eight buckets, so a bucket's midpoint is within 6% of the
    duration. Each duration below 8 microseconds has its own bucket.
    """
    duration_us = max(0, duration_us)
    shift = duration_us.bit_length() - 1 - _PRECISION_BITS
    return duration_us if shift < 1 else (shift << _PRECISION_BITS) + (duration_us >> shift)


def bucket_midpoint_us(bucket: int) -> float:
    """Return the midpoint of a histogram bucket, in microseconds."""
    shift = (bucket >> _PRECISION_BITS) - 1
    if shift < 1:
        return float(bucket)
    low = (bucket - (shift << _PRECISION_BITS)) << shift
    return low + ((1 << shift) - 1) / 2


def bucket_end_us(bucket: int) -> int:
    """Return the longest duration in a histogram bucket, in microseconds."""
    shift = max(0, (bucket >> _PRECISION_BITS) - 1)
    return ((bucket + 1 - (shift << _PRECISION_BITS)) << shift) - 1


def percentile_bucket(histogram: DurationBuckets, percent: int) -> int:
    """Return the bucket that contains a percentile, or -1 if the histogram is empty."""
    rank = (sum(histogram.values()) * percent - 1) // 100
    for bucket in sorted(histogram):
        rank -= histogram[bucket]
        if rank < 0:
            return bucket
    return -1


def percentile_us(histogram: DurationBuckets, percent: int) -> float:
    """Return a percentile of a duration histogram in microseconds, or -1 if the histogram is empty."""
    return bucket_midpoint_us(percentile_bucket(histogram, percent))


class ValidRequests(Struct, frozen=True, array_like=True, gc=False):
    """Counts of the requests that weren't invalid (`cluster.values.request_errors`), including those
    that the node refused before it started an operation.
    """

    tried: int = 0
    failed: int = 0
    """Number of requests that the cluster failed to serve."""
    failed_lately: int = 0
    """The part of `failed` that is from the last five seconds."""


class ErrorCount(Struct, frozen=True, array_like=True, gc=False):
    """The requests that a node has recently answered with one error code."""

    service: str
    """A `RequestService`."""
    code: str
    is_invalid: bool
    count: int
    last_at: int
    """The time of the latest request, on the node's clock."""
    last_key: str
    """Its key, room or topic, shortened for display. Empty if it wasn't authenticated."""

    @property
    def reason(self) -> tuple[str, str, bool]:
        """The fields that must be equal in counts that are added up."""
        return self.service, self.code, self.is_invalid


class OperationRates(Struct, frozen=True, array_like=True, gc=False):
    """Counts and latencies of the client operations on one node in one metrics interval."""

    puts: int = 0
    gets: int = 0
    failed: int = 0
    """Number of operations that didn't reach their quorum."""
    put_p50_us: int = 0
    put_p99_us: int = 0
    get_p50_us: int = 0
    get_p99_us: int = 0
    """99th percentile of read latency, in microseconds. Each percentile is 0 if there were no
    operations.
    """
    speculated: int = 0
    """Number of reads that queried an additional replica because one was slow."""
    put_times: DurationBuckets = {}
    """Histogram of write latencies. Unlike percentiles, histograms can be combined across nodes."""
    get_times: DurationBuckets = {}
    """Histogram of read latencies."""
    valid: ValidRequests | None = None
    """The valid reads and writes. None for external systems and earlier releases."""
    errors: tuple[tuple[str, str, int], ...] = ()
    """The error responses of all services, as (`RequestService`, `ErrorClass`, count)."""
    as_replica: int | None = None
    """Number of reads and writes of the node's own records, for any coordinator. None for external
    systems and earlier releases.
    """

    @property
    def key_requests(self) -> ValidRequests:
        """The valid reads and writes, or all of them if the node doesn't classify its errors."""
        return self.valid or ValidRequests(self.puts + self.gets, self.failed, self.failed)


RECENT_US: Final = 10_000_000
"""Time span that `RecentOperations` covers, in microseconds."""


class RecentOperations(Struct, frozen=True, array_like=True, gc=False):
    """The client requests and the delays of one node in the last ten seconds."""

    tried: int = 0
    failed: int = 0
    """Number of operations that didn't reach their quorum."""
    failed_lately: int = 0
    """Number of operations that failed in the last five seconds."""
    valid: ValidRequests | None = None
    """The valid reads and writes. None for external systems and earlier releases."""
    room_calls: ValidRequests = ValidRequests()
    errors: tuple[ErrorCount, ...] = ()
    """The most frequent codes of failures, and those of invalid requests."""
    median_lag_us: int | None = None
    """Median of each interval's longest timer delay, or None if too few were measured."""
    longest_lag_us: int = 0
    median_commit_us: int | None = None
    """Median duration of a sample of disk commits, or None if too few were measured."""
    latest_commit_us: int | None = None
    """Duration of the running or latest commit, without any stall of the process. It is 0 if the
    disk is idle, and None if it is unknown.
    """
    shortest_round_trip_us: int | None = None
    """Duration of the fastest recent ping to any peer, or None if too few were measured."""
    write_failed_at: int = 0
    """Time at which a valid write last failed, on the node's clock. 0 for earlier releases."""
    write_saved_at: int = 0
    """End of the last interval in which a write succeeded. 0 for earlier releases."""

    def later_by(self, shift_us: int) -> RecentOperations:
        """Return the counts with `shift_us` added to their times, except to 0, which means "never"."""
        if not shift_us:
            return self
        return replace(
            self,
            errors=tuple(replace(each, last_at=each.last_at + shift_us) for each in self.errors),
            write_failed_at=self.write_failed_at and self.write_failed_at + shift_us,
            write_saved_at=self.write_saved_at and self.write_saved_at + shift_us,
        )

    @property
    def key_requests(self) -> ValidRequests:
        """The valid reads and writes, or all of them if the node doesn't classify its errors."""
        return self.valid or ValidRequests(self.tried, self.failed, self.failed_lately)


NO_OPERATIONS: Final = RecentOperations()


class DiskUsage(Struct, frozen=True, array_like=True, gc=False):
    """The size of a node's data file, and the space on its disk that the node may still use."""

    data_bytes: int
    free_bytes: int
    reusable_bytes: int = 0
    """The part of `data_bytes` that new values can use, because the file doesn't shrink."""
    volume_bytes: int = 0
    """The size of the file system that has the data, or 0 if it is unknown."""

    @property
    def available_bytes(self) -> int:
        """The space for new values, on the disk and in the data file."""
        return self.free_bytes + self.reusable_bytes

    @property
    def is_mostly_other_files(self) -> bool:
        """Whether other files take most of the volume, so that they should go before any key does."""
        return 2 * (self.data_bytes + self.free_bytes) < self.volume_bytes


TransferState = Literal["queued", "running", "waiting", "cancelled"]


class TransferRow(Struct, frozen=True, array_like=True):
    """The state of one partition's transfer to a new owner."""

    partition: int
    state: TransferState
    source: NodeId
    """The node that is currently sending data, or an empty string if there is none."""
    merged: tuple[NodeId, ...]
    """Sources with a complete copy whose data has been fully merged."""
    needed: int
    """Number of complete sources that must be merged to finish the transfer."""
    keys: int
    """Number of keys fetched from all sources since the node started."""
    size: int
    """Number of bytes fetched from all sources since the node started."""
    rate: int
    """Transfer rate from the current source, in bytes per second."""
    eta_us: int | None
    """Estimated time until the current source finishes, in microseconds, or None if unknown."""
    waiting_on: str
    """The node or slot that the transfer is waiting for, or an empty string if it is running."""
    has_full_copy: bool = False
    """Whether the node has merged a complete replica, and only waits for absent members. It then
    serves the partition's stored keys, but can't confirm that a key is missing.
    """
    awaited: tuple[NodeId, ...] = ()
    """The absent owners, if the transfer waits for nothing else. A read then counts the node's
    response like that of a fallback node.
    """


LossState = Literal["unreachable", "returning", "lost"]
"""The prospects of missing data.

- `unreachable`: the data returns if nodes that are down return with their data directories.
- `returning`: enough of those nodes are back, and their data is being copied to the owners.
- `lost`: too many of the data directories were replaced, or their nodes were forgotten.
"""


class LostPartitions(Struct, frozen=True, array_like=True):
    """Partitions that might lack writes, because disks that had them were unavailable."""

    partitions: tuple[int, ...]
    state: LossState
    holders: tuple[NodeId, ...]
    """The nodes that had the replicas."""
    awaited: tuple[NodeId, ...] = ()
    """The holders that are down, and that can still return with their data directories."""
    started_empty: bool | None = None
    """Whether the owners have none of the earlier data, or None if that is unknown."""

    @property
    def is_certain(self) -> bool:
        """Whether the partitions started empty, and every disk that had their data is gone."""
        return bool(self.started_empty) and self.state == "lost" and not self.awaited

    @property
    def might_be_empty(self) -> bool:
        """Whether the owners can lack all earlier writes, and not only those that missed a replica."""
        return self.started_empty is not False


OtherClusterRelation = Literal["member", "seed", "history"]
"""The reason why a node of another cluster is reported.

- `member`: one of the two nodes lists the other one's name and address as a member.
- `seed`: one of the two nodes has the other one's address as a seed.
- `history`: the nodes are members of one `majority` cluster, which was founded twice.
"""


class OtherClusterNode(Struct, frozen=True, array_like=True):
    """A node that stays separate from the reporting node, because their clusters differ."""

    name: NodeId
    gossip: Address
    http_address: Address
    cluster: str
    """Name and identity of the node's cluster, formatted as in error messages."""
    relation: OtherClusterRelation
    has_former_address: bool = False
    """Whether the reporting node knows `gossip` as the address of a member that has left."""

    @property
    def has_same_members(self) -> bool:
        """Whether the two clusters claim the same nodes, so that each lacks the other's writes."""
        return self.relation != "seed"


class DrainRow(Struct, frozen=True, array_like=True):
    """The progress of a node that is moving its partitions to other nodes."""

    leaving: bool
    """Whether the node leaves the cluster after the drain, instead of staying without partitions.
    """
    done: bool
    partitions: int
    """Number of the node's partitions that aren't readable on other nodes yet."""
    hints: int
    """Number of hints that the node still stores for other members."""
    waiting_on: str
    awaited: tuple[NodeId, ...] = ()
    """The absent owners without which some partitions can't be handed over."""


ReportedFigure = Literal[
    "ring",
    "keys",
    "copies",
    "messages",
    "operations",
    "latencies",
    "hints",
    "heard",
    "rooms",
    "lag",
    "memory",
    "network",
    "disk",
    "uptime",
    "round trips",
]
"""An optional metric that a cluster can report. masterless nodes report all of them.

`copies` is each node's version of a key, `heard` is the time of the last direct contact with a
member, and `lag` is event loop delay.
"""


class SystemTraits(Struct, frozen=True, array_like=True):
    """The behaviour that an adapter declares for its system, in `EngineInfo.traits`."""

    fixed_owners: bool = False
    """Whether no other node takes over the ranges of a failed node."""
    complete_findings: bool = False
    """Whether each finding states its nodes' condition, and its short step stands alone."""
    checks_quorum: bool = False
    """Whether the adapter reports unavailable ranges, so that the shared check is skipped."""
    crc16_slots: bool = False
    """Whether a key's slot in a `RingTable` is the CRC16 of its hash tag, as in Redis Cluster."""
    document_ids: bool = False
    """Whether keys must be valid CouchDB document ids."""
    stage_titles: tuple[tuple[str, str], ...] = ()
    """The system's own names for recovery stages, as (stage, title) pairs."""
    internal_prefixes: tuple[str, ...] = ()
    """Prefixes of the names of the rings that hold the system's own data."""
    empty_subcodes: tuple[str, ...] = ()
    """Subcodes of the findings that explain why the cluster has no ring yet."""
    client_only_subcodes: tuple[str, ...] = ()
    """Subcodes of the findings about nodes that reject clients, but still serve as replicas."""
    recovering_subcodes: tuple[str, ...] = ()
    """Subcodes of the alarms that the system resolves automatically."""
    split_subcodes: tuple[str, ...] = ()
    """Subcodes of the alarms that mean a network split, although their code isn't `split`."""
    polls_cause_traffic: bool = False
    """Whether polling makes the nodes send to each other. If so, the adapter subtracts the most
    that it can have caused, and the reported traffic is a lower bound.
    """
    traffic_includes_polls: bool = False
    """Whether the reported traffic includes messages that polling causes, in an unknown amount."""
    needs_addresses: bool = False
    """Whether members don't announce where they can be polled, so that the user must list them."""
    launched: bool = False
    """Whether masterless runs the nodes and injects their faults, as `mix` does. Such a cluster has
    no address for other commands.
    """
    term_name: str = "term"
    """The system's own word for the number that each election increases."""
    state_names: tuple[tuple[str, str], ...] = ()
    """The system's own names for the states in its member lists, as (state, name) pairs."""
    cut_off_subcodes: tuple[str, ...] = ()
    """Subcodes of the alarms whose nodes are running, but can't reach enough of their peers."""
    refusing_subcodes: tuple[str, ...] = ()
    """Subcodes of the alarms whose nodes have run out of a resource, and refuse requests."""


class EngineInfo(Struct, frozen=True, array_like=True):
    """A description of an external system: how it is polled and which metrics it reports."""

    engine: str
    """Display name of the system, such as "Serf"."""
    every_us: int
    """Polling interval in microseconds, which limits the precision of polled timestamps."""
    metrics: tuple[ReportedFigure, ...] = msgspec.field(name="tells", default=())
    """The metrics that the system reports, such as "keys" and "memory"."""
    estimates: tuple[ReportedFigure, ...] = ()
    """Metrics that are estimated instead of measured. The dashboard marks them as estimates."""
    suspects: bool = True
    """Whether the system marks a member as suspect before declaring it dead."""
    recovery_notes: tuple[tuple[str, str], ...] = msgspec.field(name="mends", default=())
    """Descriptions of how the system recovers from a network split, as (when, what) pairs."""
    message_unit: str = "messages"
    """Plural noun for what `PeerTraffic.messages_sent` counts, such as "packets"."""
    hint_unit: str = "hints"
    """Plural noun for what the counts of pending hints count, such as "hint files"."""
    hint_delay_us: int = 0
    """Microseconds after a node's return during which its peers might not list its hints yet."""
    traits: SystemTraits | None = None
    """How the system behaves, or None if that is unknown."""


class ProcessRow(Struct, frozen=True, array_like=True, gc=False):
    """One process inside a node of an external system, such as an Erlang process."""

    process: str
    """The process ID, such as `<0.120.0>`."""
    name: str
    """The registered name, or an empty string if the process has none."""
    initial_call: str = msgspec.field(name="begun")
    """The function with which the process was started."""
    now: str
    """The function that the process is currently executing."""
    queue: int
    """Number of messages in the process's mailbox."""
    memory: int
    """Memory used by the process, in bytes."""
    reductions: int
    """Reductions per second. A reduction is Erlang's unit of work, roughly one function call."""
    queue_not_shrinking: bool = msgspec.field(name="grows", default=False)
    """Whether the mailbox has failed to shrink."""
    queue_grew: bool = msgspec.field(name="longer", default=False)
    """Whether the mailbox grew during the observation."""
    consumed_nothing: bool = msgspec.field(name="takes_none", default=False)
    """Whether the process consumed no messages during the observation."""
    consumed_per_s: float = msgspec.field(name="taken", default=-1.0)
    """Approximate number of messages consumed per second, or a negative value if unknown."""


class SupervisedProcess(Struct, frozen=True, array_like=True, gc=False):
    """One process in an Erlang supervision tree. The tree is stored as a flat list, in which a
    process is followed by its children.
    """

    depth: int
    """Depth in the supervision tree, where 0 is the application's top process."""
    process: str
    """The process ID, such as `<0.120.0>`."""
    name: str
    """The registered name, or an empty string if the process has none."""
    module: str
    """The process's callback module, or otherwise the function with which it was started."""
    supervises: bool
    children: int
    """Number of children, which may exceed the number listed. Negative if the supervisor didn't
    respond.
    """
    queue: int
    """Number of messages in the process's mailbox."""
    restarts: int = 0
    """Number of observed restarts, counted each time that a new process had this name."""


class RunningApplication(Struct, frozen=True, array_like=True, gc=False):
    """An application on an Erlang node, with the processes of its supervision tree."""

    name: str
    version: str
    processes: tuple[SupervisedProcess, ...] = ()
    """The processes of the supervision tree. Empty for a library application."""


class FollowedMaster(Struct, frozen=True, array_like=True):
    """The master that a node currently follows. It is empty in a cluster without masters."""

    master: NodeId = NOBODY
    term: int = 0
    leads: bool = False
    """Whether the reporting node itself acts as master."""


NO_MASTER = FollowedMaster()

VoterRole = Literal["voter", "empty", "restored", "damaged", "non-voter"]
"""A node's voting status. Only a "voter" counts in elections. An "empty", "restored" or "damaged"
founder must first copy a master.
"""


class VotingState(Struct, frozen=True, array_like=True):
    """A node's role in the elections of the `majority` architecture."""

    founders: tuple[NodeId, ...]
    role: VoterRole
    established: bool
    """Whether the node knows that the cluster has served."""
    required: tuple[NodeId, ...] = ()
    """The founders that must run before a new cluster serves. Empty once the cluster is established."""
    conflicts: tuple[NodeId, ...] = ()
    """Nodes that were recently rejected because their founders differ."""
    corrupt_records: int = 0
    """Number of keys whose record this node has lost. The node still votes for all other keys."""
    blocked_keys: int = 0
    """On a master, the number of keys that it doesn't serve, because too few voters have an intact
    record of them.
    """

    @property
    def can_vote(self) -> bool:
        return self.role == "voter"


RoomState = Literal["starting", "serving", "moving", "failed"]


class RoomRow(Struct, frozen=True, array_like=True):
    """The state of one room, as reported by the node that runs it."""

    room: str
    behaviour: str
    token: Token
    state: RoomState
    bytes: int
    """Size of the room's state at its last checkpoint, in bytes."""
    queue: int
    """Number of messages that are waiting to be processed or persisted."""
    since: int
    """Time at which the room entered its current state."""
    to: NodeId = NOBODY
    """The node that the room is moving to, if any."""
    keep: str = ""
    """The room's durability mode (`cluster.values.rooms.Durability`), or an empty string if unknown.
    """
    blocked: bool = False
    """Whether the room can't acknowledge changes because too few replicas are reachable."""
    error: str = ""
    """The code with which calls are rejected: `given up`, `diverged`, `unknown behaviour`, `no worker` or empty."""
    detail: str = ""
    """Human-readable explanation of `error`."""


class RoomCode(Struct, frozen=True, array_like=True, gc=False):
    """The application code that a node has loaded for its rooms (named, stateful processes). It
    also reports the rooms that are assigned to the node but that the node can't run.
    """

    digest: str = ""
    """The first 16 hexadecimal digits of the SHA-256 of the `--rooms` file. Empty without one."""
    kinds: tuple[str, ...] = ()
    """The kinds of rooms that the node can run, including the built-in kinds."""
    missing_kinds: tuple[str, ...] = ()
    """The kinds of the unrunnable rooms."""
    unrunnable: tuple[str, ...] = ()
    """The first few rooms that do not run because the node lacks their kind."""
    unrunnable_count: int = 0
    quarantined: tuple[str, ...] = ()
    """The first few quarantined rooms."""
    quarantined_count: int = 0
    worker_error: str = ""
    """Reason that the node can't start a worker for user-defined rooms, or an empty string if it
    can.
    """
    diverged: tuple[str, ...] = ()
    """The first few rooms that are stopped with states that can't be merged."""
    diverged_count: int = 0
    exclusive_kinds: tuple[str, ...] = ()
    """The kinds without `merge`, whose rooms need a majority of their replicas."""
    blocked: tuple[str, ...] = ()
    """The first few rooms that lack that majority."""
    blocked_count: int = 0
    moving_count: int = 0
    """Number of running rooms that still have to move, or to store their state on new replicas."""
    awaited: tuple[NodeId, ...] | None = None
    """The absent replicas that the blocked rooms wait for. It is empty if a recorded loss blocks them,
    and None for earlier releases.
    """


class RoomCounts(Struct, frozen=True, array_like=True, gc=False):
    """A node's current number of rooms in each state, and their activity in the last metrics
    interval.
    """

    serving: int = 0
    starting: int = 0
    moving: int = 0
    failed: int = 0
    queued: int = 0
    """Total number of messages in all mailboxes."""
    longest: int = 0
    """Number of messages in the fullest mailbox."""
    answered: int = 0
    """Number of calls that this node's rooms responded to."""
    refused: int = 0
    """Number of messages that were rejected because a mailbox was full."""
    checkpoints: int = 0


NO_ROOMS = RoomCounts()


class TopicCounts(Struct, frozen=True, array_like=True, gc=False):
    """A node's current topics and subscribers, and their activity in the last metrics interval."""

    topics: int = 0
    """Number of topics with subscribers on this node."""
    subscribers: int = 0
    published: int = 0
    """Number of messages that this node published, whether broadcast or scattered."""
    missed: int = 0
    """Number of messages that were dropped because a listener on this node was too slow."""


NO_TOPICS = TopicCounts()
DroppedMessageCount = int
