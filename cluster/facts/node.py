"""The facts that a node reports about itself. The launcher and the simulator also report faults."""

from __future__ import annotations

from typing import Literal

import msgspec
from msgspec import Struct

from cluster.config import ArchitectureName
from cluster.values.faults import Direction, FaultKind
from cluster.values.figures import NO_FIGURES, ReportedFigures
from cluster.values.key_names import KeyName
from cluster.values.link_evidence import LinkEvidence
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from cluster.values.pipelines import StageRow, Way
from cluster.values.protection import ProtectionState
from cluster.values.rooms import Token
from cluster.values.snapshot import (
    NO_MASTER,
    NO_OPERATIONS,
    NO_ROOMS,
    NO_TOPICS,
    DiskUsage,
    DrainRow,
    EngineInfo,
    FollowedMaster,
    HintCount,
    KnownMember,
    LostPartitions,
    OperationRates,
    OtherClusterNode,
    PathProblem,
    ProcessRow,
    RecentOperations,
    RepeatedRestarts,
    RingTable,
    RoomCode,
    RoomCounts,
    RoomRow,
    RunningApplication,
    TopicCounts,
    TransferRow,
    TreeComparison,
    VotingState,
)

# --- node lifecycle and metrics ------------------------------------------------------------------


class NodeStarted(Struct, frozen=True, array_like=True, tag="node.start"):
    """A node started. The `epoch` field of the enclosing `Fact` identifies this run of the node."""

    profile: str
    pid: int
    restored_keys: int


class NodeStopped(Struct, frozen=True, array_like=True, tag="node.stop"):
    """A node stopped deliberately."""

    reason: str


class SnapshotTaken(Struct, frozen=True, array_like=True, tag="snapshot"):
    """A snapshot of a node's complete state. An observer starts from the snapshot and then applies
    the node's later events.
    """

    name: NodeId
    incarnation: int
    profile: str
    pid: int
    gossip: Address
    http_address: Address = msgspec.field(name="window")
    """Address of the node's HTTP API."""
    started_at: int
    write_quorum: int
    read_quorum: int
    members: tuple[KnownMember, ...]
    """All members that the node knows, including itself."""
    ring: RingTable
    keys: int
    """Number of keys that the node stores in the partitions that it owns."""
    receiving: tuple[int, ...] = msgspec.field(name="filling")
    """Partitions that the node owns but can't serve reads for until their transfer finishes."""
    hints: tuple[HintCount, ...]
    faults: tuple[str, ...]
    """Descriptions of the faults that are active in the node's transport."""
    faults_allowed: bool
    disk_error: str = msgspec.field(name="trouble", default="")
    """Error message of the last disk write, or an empty string if that write succeeded."""
    transfers: tuple[TransferRow, ...] = ()
    """State of each incoming transfer, for partitions in `receiving` and from draining members."""
    drain: DrainRow | None = None
    """Progress of the node's drain, or None if it hasn't been drained."""
    keys_by_partition: tuple[int, ...] = msgspec.field(name="stock", default=())
    """Number of stored keys in each partition, including partitions that the node doesn't own."""
    trees: tuple[TreeComparison, ...] = ()
    """Result of the latest hash tree comparison with each owner that shares partitions with the
    node.
    """
    architecture: ArchitectureName = "masterless"
    followed_master: FollowedMaster = msgspec.field(name="rule", default=NO_MASTER)
    """The master that the node follows, and whether the node itself acts as master."""
    rooms: tuple[RoomRow, ...] = ()
    """Rooms that the node is running, is starting or has stopped restarting."""
    engine_info: EngineInfo | None = msgspec.field(name="telling", default=None)
    """Capabilities of an external system, or None for a masterless node."""
    cluster: str = ""
    """Name and identity of the node's cluster, formatted as in error messages."""
    other_secrets: dict[str, int] = {}
    """Time at which each address last sent traffic with a different secret. The keys are member
    addresses and the source addresses of connections.
    """
    new_disks: tuple[NodeId, ...] = ()
    """Members that returned with a new data directory. They are listed until all of them have
    recovered their data.
    """
    unproven: int = 0
    """Number of transferred partitions that may be incomplete, because too many of their owners had
    new data directories.
    """
    recent: RecentOperations = NO_OPERATIONS
    voting: VotingState | None = None
    """The node's role in elections, or None unless the architecture is `majority`."""
    path_problems: tuple[PathProblem, ...] = ()
    """Peers for which only some of this node's traffic gets through."""
    room_code: RoomCode | None = None
    """The node's user-defined room code, or None for external systems and earlier releases."""
    disk_full: bool | None = None
    """Whether `disk_error` reports a full disk, or None if that is unknown."""
    disk_cause: str = ""
    """The short cause of `disk_error`, without advice."""
    lost_partitions: tuple[LostPartitions, ...] | None = None
    """The cluster's partitions that might lack earlier writes because of a recorded loss. None if the
    node's release or architecture doesn't track them.
    """
    other_clusters: tuple[OtherClusterNode, ...] = ()
    """Nodes of other clusters that list this node, or that this node lists, as a member or a seed."""
    discarded_writes: int = 0
    """Number of keys whose writes this `failover` node has discarded since an operator last
    accepted a loss.
    """
    link_faults: dict[FaultKind, int] = {}
    """Time at which an injected loss or delay began, if it affects the traffic to every peer."""
    repeated_restarts: tuple[RepeatedRestarts, ...] = ()
    """The peers that keep restarting (`cluster.protocol.membership.restarts`)."""
    is_joining: bool = False
    """Whether the node was started to join a cluster, and hasn't found another member yet."""
    returned_empty: bool = False
    """Whether this process started without the data directory that its peers remember."""
    founders: tuple[str, ...] = ()
    """The node's `--founders`. Empty for earlier releases, which forget no member under a master."""
    restored_keys: int | None = None
    """Number of keys that the process found on its disk at its start. None for earlier releases."""
    links: LinkEvidence | None = None
    """The probes that the node's peers have recently missed. None for earlier releases."""
    replicas: int = 0
    """The node's `--replicas`, which a ring with fewer members doesn't show. 0 for earlier releases."""
    disk_usage: DiskUsage | None = None
    """None for simulated nodes and earlier releases, and if the measurement failed."""
    options_differ: bool = False
    """Whether a running peer or the cluster's record has other ring options."""
    options_error: str = ""
    """The reason why the node's own options keep it out of service, or an empty string."""
    held_timers: tuple[str, ...] = ()
    """The timers that a demo is holding on the node."""
    hold_expired_at: int = 0
    """The time at which a hold last expired, or 0 if none has."""
    cluster_options: str = ""
    """The architecture and fixed master that prevail in the node's vote. Empty for earlier releases."""
    has_wrong_options: bool = False
    """Whether the node's own options differ from `cluster_options`."""
    awaited_members: tuple[NodeId, ...] = ()
    """The absent members that might have the only copies of keys, although the ring might not show it."""
    rejoin_wait: str = ""
    """If the node has left and no member has readmitted it, a description of its wait."""
    blocked_keys: int = 0
    """Number of keys that this `failover` master rejects, because their records are corrupt."""
    refused_nodes: tuple[NodeId, ...] = ()
    """The nodes that this node ignores, because their version is too old."""
    version: str = ""
    """The version of the node's software. Empty if it is unknown, as for versions before 0.16."""
    unseen_members: tuple[NodeId, ...] = ()
    """The unreachable members because of which this node can't report that a key doesn't exist."""
    clock_step_us: int = 0
    """Microseconds by which the system time has been set forward since the node started. The node's
    timestamps don't follow such a step. 0 for simulated nodes and earlier releases.
    """
    healed_faults: dict[FaultKind, int] = {}
    """Time at which each kind of injected link fault last ended. Empty for earlier releases."""
    damaged_partitions: int = 0
    """Number of partitions in which the node has found a corrupt record that is not repaired yet."""
    protection: ProtectionState | None = None
    """The node's tokens, secret and TLS. None for simulated nodes and earlier releases."""
    restarts: int | None = None
    """Number of earlier starts with this data directory. None for external systems and earlier releases."""
    figures: ReportedFigures = NO_FIGURES
    """The node's current figures. A new figure belongs in `ReportedFigures`, and not in this fact."""


class MetricsReported(Struct, frozen=True, array_like=True, gc=False, tag="pulse"):
    """A periodic metrics report, with exact totals for the last `interval_us` and current queue
    depths.
    """

    interval_us: int
    incarnation: int
    rates: OperationRates
    sent: dict[str, int]
    """Number of messages sent, by kind. `cluster.protocol.messages.KINDS` lists the kinds."""
    received: dict[str, int]
    dropped: dict[str, int]
    """Number of messages dropped, by reason."""
    bytes_out: int
    bytes_in: int
    untraced: int
    """Number of messages that were sent without a `MessageSent` fact."""
    keys: int
    receiving: int = msgspec.field(name="filling")
    hints: tuple[HintCount, ...]
    last_contact: dict[NodeId, int] = msgspec.field(name="heard")
    """Time of the last packet from each other member, on this node's clock."""
    view: str
    """Digest of the node's membership view. Nodes with equal digests have equal views."""
    ring: str
    lag_us: int
    """Longest timer delay in the interval, in microseconds. It measures event loop pauses."""
    resident_bytes: int
    health: int = 0
    """Lifeguard's local health score. 0 is healthy, and a higher score slows down failure
    detection.
    """
    trees: tuple[TreeComparison, ...] = ()
    """Latest hash tree comparisons, as in `SnapshotTaken.trees`."""
    corrupt_entries: int = msgspec.field(name="rotted", default=0)
    """Number of corrupt entries that were read from disk since the node started."""
    queue: int = 0
    """Number of requests that wait for the master, in architectures that queue requests."""
    delivered: int = 0
    """Number of messages delivered to topic subscribers on this node."""
    rooms: RoomCounts = NO_ROOMS
    topics: TopicCounts = NO_TOPICS
    bytes_by_kind: dict[str, int] = msgspec.field(name="weights", default={})
    """Bytes sent, by message kind. Empty on a simulated network, which doesn't measure sizes."""
    round_trips: dict[NodeId, int] = {}
    """Round-trip time of each member that responded directly to a probe in the interval, in
    microseconds.
    """
    disk_bytes: int = 0
    """Bytes of keys and values written to disk, excluding the storage engine's overhead."""
    extras: tuple[tuple[str, str], ...] = ()
    """System-specific metrics for display, as (label, value) pairs."""
    processes: tuple[ProcessRow, ...] = ()
    """The node's busiest internal processes, if its system has any. Empty if unchanged."""
    applications: tuple[RunningApplication, ...] = ()
    """The applications that run in the node, if its system has any. Empty if unchanged."""
    disk_error: str = msgspec.field(name="trouble", default="")
    """Reason that the next disk write may fail, or an empty string if the disk is healthy."""
    new_disks: tuple[NodeId, ...] = ()
    """Members that returned with a new data directory, as in `SnapshotTaken.new_disks`."""
    unproven: int = 0
    """Number of partitions that may be incomplete, as in `SnapshotTaken.unproven`."""
    recent: RecentOperations = NO_OPERATIONS
    voting: VotingState | None = None
    """The node's role in elections, or None unless the architecture is `majority`."""
    path_problems: tuple[PathProblem, ...] = ()
    """Peers for which only some of this node's traffic gets through."""
    room_code: RoomCode | None = None
    """The node's user-defined room code, or None for external systems and earlier releases."""
    disk_full: bool | None = None
    """Whether `disk_error` reports a full disk, or None if that is unknown."""
    disk_cause: str = ""
    """The short cause of `disk_error`, without advice."""
    lost_partitions: tuple[LostPartitions, ...] | None = None
    """The cluster's partitions that might lack earlier writes because of a recorded loss. None if the
    node's release or architecture doesn't track them.
    """
    other_clusters: tuple[OtherClusterNode, ...] = ()
    """Nodes of other clusters that list this node, or that this node lists, as a member or a seed."""
    discarded_writes: int = 0
    """Number of keys whose writes this `failover` node has discarded since an operator last
    accepted a loss.
    """
    repeated_restarts: tuple[RepeatedRestarts, ...] = ()
    """The peers that keep restarting, as in `SnapshotTaken.repeated_restarts`."""
    returned_empty: bool = False
    """Whether this process started without the data directory that its peers remember."""
    options_warning: str = ""
    """The warning for the log, if a peer has announced other ring options in this interval."""
    disk_usage: DiskUsage | None = None
    """The latest measurement of the disk, as in `SnapshotTaken.disk_usage`."""
    held_timers: tuple[str, ...] = ()
    """The timers that a demo is holding on the node."""
    hold_expired_at: int = 0
    """The time at which a hold last expired, or 0 if none has."""
    cluster_options: str = ""
    """The options that prevail, as in `SnapshotTaken.cluster_options`."""
    has_wrong_options: bool = False
    """Whether the node's own options differ from `cluster_options`."""
    awaited_members: tuple[NodeId, ...] = ()
    """The absent members that might have the only copies of keys, although the ring might not show it."""
    rejoin_wait: str = ""
    """If the node has left and no member has readmitted it, a description of its wait."""
    blocked_keys: int = 0
    """Number of keys that this `failover` master rejects, because their records are corrupt."""
    refused_nodes: tuple[NodeId, ...] = ()
    """The nodes that this node ignores, because their version is too old."""
    unseen_members: tuple[NodeId, ...] = ()
    """The unreachable members because of which this node can't report that a key doesn't exist."""
    damaged_partitions: int = 0
    """Number of partitions in which the node has found a corrupt record that is not repaired yet."""
    protection: ProtectionState | None = None
    """The node's protections, as in `SnapshotTaken.protection`."""
    figures: ReportedFigures = NO_FIGURES
    """The node's current figures, as in `SnapshotTaken.figures`."""


class StallNoticed(Struct, frozen=True, array_like=True, tag="node.stall"):
    """The node detected that its process was paused, swapped out or blocked by a slow callback."""

    late_us: int


class FactsLost(Struct, frozen=True, array_like=True, tag="facts.lost"):
    """An observer missed some of a node's events, because it read too slowly or the events had
    expired. The node sends a snapshot next.
    """

    count: int


class PersistFailed(Struct, frozen=True, array_like=True, tag="store.fail"):
    """A disk write failed, so the operation that depended on it wasn't acknowledged."""

    reason: str
    disk_full: bool | None = None
    """Whether `reason` reports a full disk, or None if that is unknown."""
    disk_cause: str = ""
    """The short cause of `reason`, without advice."""


# --- messages ------------------------------------------------------------------------------------

DropReason = Literal[
    "malformed", "oversized", "foreign", "cut", "loss", "overload", "unknown", "secret", "family"
]


class MessageSent(Struct, frozen=True, array_like=True, gc=False, tag="msg.send"):
    """A traced message was sent. The sender, its epoch and `number` identify the message."""

    number: int
    to: NodeId
    kind: str
    size: int
    """Size of the message in bytes, or 0 if it is unknown."""
    key: str = ""
    """The key that a data message refers to, truncated for display."""
    about: NodeId = NodeId("")
    """The member that an indirect probe or a membership update refers to."""
    key_name: KeyName | None = None


class MessageReceived(Struct, frozen=True, array_like=True, gc=False, tag="msg.recv"):
    """A traced message was received."""

    sender: NodeId
    sender_epoch: int
    number: int
    kind: str


class MessageDropped(Struct, frozen=True, array_like=True, tag="msg.drop"):
    """A message was dropped, for example because it was malformed or came from another cluster."""

    reason: DropReason
    peer: str
    """Name of the peer, or its address if the name is unknown."""
    detail: str
    code: str = ""
    """A stable code that refines `reason`, such as a `cluster.protocol.wire.SealErrorCode`. It may be empty."""

    @property
    def is_secret_mismatch(self) -> bool:
        """Whether the message was dropped because the two nodes have different secrets.

        The result is also true if only one node has a secret. It is false for corrupt and replayed
        messages.
        """
        return self.reason == "secret" and self.code not in ("damaged", "replayed")


# --- membership ----------------------------------------------------------------------------------

UpdateSource = Literal["probe", "gossip", "pushpull", "timer", "operator", "self", "boot"]
SuspicionEvidence = Literal["silent", "refused"]
HealthReason = Literal["answered", "failed", "unheard", "refuted", "late"]
"""The reason that a node's local health score changed.

- `answered`: A probe succeeded.
- `failed`: A probe failed, and no other member could verify the failure.
- `unheard`: A probe failed, and expected nacks from other members didn't arrive.
- `refuted`: The node had to refute a suspicion about itself.
- `late`: The node's event loop is running late.
"""


class ProbeMissed(Struct, frozen=True, array_like=True, tag="probe.miss"):
    """A direct ping timed out, and the node asked other members to probe the target."""

    target: NodeId
    waited_us: int
    asked: tuple[NodeId, ...]


class SuspicionRaised(Struct, frozen=True, array_like=True, tag="suspect.open"):
    """The node started to suspect `subject`, because of a failed probe or a report from a peer."""

    subject: NodeId
    subject_epoch: int
    incarnation: int
    accuser: NodeId
    evidence: SuspicionEvidence
    deadline: int
    """Time at which the node will declare the subject dead unless the suspicion is refuted."""


class SuspicionConfirmed(Struct, frozen=True, array_like=True, tag="suspect.confirm"):
    """Another member reported that it also suspects the node `subject` of having failed. Both
    suspicions refer to the same incarnation.
    """

    subject: NodeId
    accuser: NodeId
    confirmations: int
    deadline: int


class SuspicionRefuted(Struct, frozen=True, array_like=True, tag="suspect.refute"):
    """The node learned that a peer suspected it of having failed. It announced that it is alive,
    with a higher incarnation number.
    """

    incarnation: int
    was: MemberState
    accuser: NodeId


class MemberChanged(Struct, frozen=True, array_like=True, tag="member.state"):
    """The node updated its membership record for one member. `record` is the new record."""

    record: MemberRecord = msgspec.field(name="claim")
    old: MemberState | None
    via: UpdateSource
    reporter: NodeId = msgspec.field(name="teller")
    """The node that reported the change, which may be this node."""


class HealthChanged(Struct, frozen=True, array_like=True, tag="health.change"):
    """The node's local health score changed. The higher the score, the less the node trusts its own
    failure detection.
    """

    old: int
    new: int
    why: HealthReason


class MemberFlapped(Struct, frozen=True, array_like=True, tag="member.flap"):
    """A member is flapping: it repeatedly fails and recovers. It has recovered `flaps` times in the
    last `window_us` microseconds.
    """

    subject: NodeId
    flaps: int
    window_us: int


# --- ring changes and partition transfers --------------------------------------------------------


class RingChanged(Struct, frozen=True, array_like=True, tag="ring.change"):
    """The node switched to a new assignment of partitions to owners."""

    ring: RingTable
    gained: int
    """Number of partition replicas that this node gained and must fetch."""
    lost: int


class TransfersQueued(Struct, frozen=True, array_like=True, tag="xfer.queue"):
    """Partitions were queued for transfer to this node. Up to `slots` transfers run concurrently."""

    partitions: tuple[int, ...]
    slots: int


class TransferStarted(Struct, frozen=True, array_like=True, tag="xfer.start"):
    """A new owner started to fetch a partition from a node that stores it."""

    partition: int
    source: NodeId
    keys: int = 0
    """Number of keys already merged from this source, in an earlier attempt or before a restart."""


class TransferProgressed(Struct, frozen=True, array_like=True, tag="xfer.progress"):
    """A rate-limited progress report for a partition transfer."""

    partition: int
    source: NodeId
    keys: int
    size: int
    total: int
    """Number of keys that the source stores for the partition."""
    rate: int
    """Transfer rate in bytes per second."""
    eta_us: int | None


class TransferStalled(Struct, frozen=True, array_like=True, tag="xfer.stall"):
    """A transfer's source failed. The node tries another source and can resume this one later."""

    partition: int
    source: NodeId
    why: str


class TransferCancelled(Struct, frozen=True, array_like=True, tag="xfer.cancel"):
    """An operator cancelled a transfer, so this node can't serve reads for the partition."""

    partition: int


class TransferResumed(Struct, frozen=True, array_like=True, tag="xfer.resume"):
    """An operator resumed a cancelled transfer."""

    partition: int


class TransferWaited(Struct, frozen=True, array_like=True, tag="xfer.wait"):
    """A partition transfer is blocked. `waiting_on` describes the reason."""

    partition: int
    waiting_on: str
    has_full_copy: bool = False
    """The value of `TransferRow.has_full_copy`."""
    awaited: tuple[NodeId, ...] = ()
    """The value of `TransferRow.awaited`."""


class TransferFinished(Struct, frozen=True, array_like=True, tag="xfer.done"):
    """All of one source's records for a partition have been merged and persisted."""

    partition: int
    source: NodeId
    keys: int
    size: int
    took_us: int


class PartitionFilled(Struct, frozen=True, array_like=True, tag="owner.filled"):
    """This node can now serve reads for a partition that it recently gained. It has copied the data
    from enough of the previous owners.
    """

    partition: int
    remaining: int
    """Number of partitions that this node is still fetching."""
    lost_partitions: tuple[LostPartitions, ...] = ()
    """If the transfer found no complete replica, all partitions that now lack their earlier data."""


class DrainProgressed(Struct, frozen=True, array_like=True, tag="drain.progress"):
    """A progress report from a node that is moving its data to other nodes (draining). The node
    reports when the drain starts, and then at a limited rate.
    """

    row: DrainRow


class DrainEnded(Struct, frozen=True, array_like=True, tag="drain.end"):
    """A drain ended. `outcome` gives the result.

    - `drained`: All of the node's data is readable on other nodes.
    - `timeout`: The node is leaving before all of its data was transferred.
    - `alone`: No other node can take over the data.
    - `undone`: The drain was cancelled, and the node owns partitions again.
    """

    outcome: Literal["drained", "timeout", "alone", "undone"] = msgspec.field(name="how")
    row: DrainRow
    took_us: int


# --- key-value operations ------------------------------------------------------------------------

Outcome = Literal["ok", "absent", "not written", "maybe written", "failed"]
RefusalCode = Literal[
    "bad flow", "changed", "context too long", "crashed", "damaged", "diverged", "does not fit", "elsewhere",
    "empty key", "fenced", "flow runs", "given up", "key too long", "leaving", "mailbox full",
    "message too long", "no answer", "no home", "no master", "no quorum", "no rooms",
    "no such count", "no such flow", "no such member", "no such room", "no such state", "no such topic",
    "no such transfer", "nonsense", "not diverged", "not forgotten", "not known", "not started", "not stored",
    "not the master", "not understood", "nothing to drain",
    "other behaviour", "other keep", "overload", "quorum fixed",
    "quorum too large", "rejoining", "reserved key", "reserved type", "room full", "stopped",
    "too few members", "too many flows", "too many hints", "too many listeners", "too many rooms", "too many siblings",
    "too many subscribers", "too many topics", "undone", "unknown", "unknown behaviour", "unreachable",
    "value too long", "no worker", "wrong options",
]  # fmt: skip
"""Stable values of `cluster.protocol.messages.Refusal.error`. That field is a `str`, so that later releases
can add codes.
"""
ClientOperationKind = Literal["put", "get", "delete", "update"]


class OperationStarted(Struct, frozen=True, array_like=True, tag="op.start"):
    """A coordinator started a traced client operation."""

    number: int
    kind: ClientOperationKind
    key: str
    partition: int
    owners: tuple[NodeId, ...]
    from_client: bool = True
    """Whether a client sent the request to this node. Earlier releases don't report this."""
    is_sampled: bool = True
    """Whether sampling selected the operation. Otherwise, its client requested the trace."""
    key_name: KeyName | None = None


class OperationFinished(Struct, frozen=True, array_like=True, tag="op.end"):
    """A client operation finished. `replicas` lists the nodes that confirmed the result, in the order
    in which the coordinator counted them.
    """

    number: int
    kind: ClientOperationKind
    key: str
    outcome: Outcome
    replicas: tuple[NodeId, ...]
    primaries: int
    siblings: int
    took_us: int
    error: str = ""
    """The `RefusalCode` of a rejected operation."""
    reason: str = ""
    """The message that the client received with a failure or an unknown outcome."""
    key_name: KeyName | None = None


class CopyStored(Struct, frozen=True, array_like=True, tag="op.stored"):
    """The coordinator of a traced write has stored the write on its own disk."""

    number: int


class SiblingsKept(Struct, frozen=True, array_like=True, tag="sibling.create"):
    """A write conflicted with a concurrent write, and both values were kept as siblings."""

    key: str
    count: int
    key_name: KeyName | None = None


class HintStored(Struct, frozen=True, array_like=True, tag="hint.add"):
    """The node stored a hint, which is a reminder to deliver a write to an unreachable replica
    later.

    Only traced writes report this event. `depth` is the exact number of hints that are stored for
    that replica.
    """

    target: NodeId
    key: str
    depth: int
    key_name: KeyName | None = None


class HintsDelivered(Struct, frozen=True, array_like=True, tag="hint.send"):
    """A target acknowledged a batch of hints. `remaining` is 0 once all its hints are delivered."""

    target: NodeId
    delivered: int
    remaining: int


class HintsExpired(Struct, frozen=True, array_like=True, tag="hint.expire"):
    """Hints expired because their target was unreachable for too long. Their records are kept."""

    target: NodeId
    count: int
    oldest_at: int
    """Creation time of the oldest expired hint."""


class HintsHandedOver(Struct, frozen=True, array_like=True, tag="hint.over"):
    """This node is being drained, so it passed its undelivered writes (hints) for an unreachable
    member to other nodes.
    """

    target: NodeId
    count: int
    remaining: int


class ReadRepaired(Struct, frozen=True, array_like=True, tag="rr.repair"):
    """A read found outdated replicas and sent them the missing versions."""

    key: str
    replicas: tuple[NodeId, ...]
    key_name: KeyName | None = None


class TreeCompared(Struct, frozen=True, array_like=True, tag="aae.exchange"):
    """An anti-entropy round found differences, or found that the replicas match again.

    Rounds in which the replicas still match aren't reported. `MetricsReported` contains the time of
    the latest round.
    """

    peer: NodeId
    partitions: int
    """Number of partitions that were compared."""
    leaves_differ: int
    keys_repaired: int
    """Number of keys that were repaired and persisted on either node."""
    took_us: int
    left: int
    """Number of partitions that may still differ, or 0 if all replicas match."""


class TreeRebuilt(Struct, frozen=True, array_like=True, tag="aae.rebuild"):
    """Hash trees were rebuilt from disk. `corrected_leaves` is the number of leaves whose hash was corrected."""

    partitions: int
    keys: int
    corrected_leaves: int = msgspec.field(name="mended")


class CopiesDropped(Struct, frozen=True, array_like=True, tag="aae.drop"):
    """The node deleted its leftover copy of a partition that it doesn't own. Every owner had first
    confirmed that the data is on its disk.
    """

    partition: int
    keys: int


class RecordCorrupted(Struct, frozen=True, array_like=True, tag="store.corrupt"):
    """The node read corrupt data from disk. The data reads as absent until anti-entropy restores
    it.
    """

    what: str
    """Kind of the corrupt data: `record`, `hint` or `memory`."""
    partition: int
    """The affected partition, or -1 if it can't be determined."""
    count: int


class TombstonesReaped(Struct, frozen=True, array_like=True, tag="tombstone.reap"):
    """Tombstones were removed after every member confirmed that it has no older version of the
    keys.
    """

    partition: int
    count: int


class ReapingWaited(Struct, frozen=True, array_like=True, tag="tombstone.wait"):
    """Some tombstones are old enough to be removed, but their removal is blocked. The node reports
    this event whenever the reason changes.
    """

    partition: int
    count: int
    """Number of tombstones in the blocked batch."""
    waiting_on: str


# --- masters (never reported by the masterless architecture) -------------------------------------


class MasterChosen(Struct, frozen=True, array_like=True, tag="master.chosen"):
    """The node now regards `master` as the master in `term`.

    `master` is empty if there is no master. `term` is 0 in architectures without terms.
    """

    master: NodeId
    term: int
    why: str
    voters: tuple[NodeId, ...] = ()
    """The nodes whose votes have just elected this node. Earlier releases don't report them."""


class TermBegan(Struct, frozen=True, array_like=True, tag="reign.begin"):
    """The node became master and now accepts writes."""

    term: int


class TermEnded(Struct, frozen=True, array_like=True, tag="reign.end"):
    """The node stopped acting as master."""

    term: int
    why: str


class WritesDiscarded(Struct, frozen=True, array_like=True, tag="reign.discard"):
    """A former master replaced its data with a copy from the new master. This discarded writes that
    it had already acknowledged to clients.
    """

    count: int
    """Number of keys. A key counts once, however many of its writes were discarded."""
    master: NodeId


class TermRefused(Struct, frozen=True, array_like=True, tag="term.refused"):
    """The node rejected a write from a master whose term has ended."""

    master: NodeId
    term: int
    promised: int


# --- rooms (reported by the node that runs or ran the room) --------------------------------------

StartReason = Literal["opened", "crashed", "died", "moved", "merged", "escalated"]
"""The reason that a room started or restarted.

- `opened`: A client opened the room.
- `crashed`: The room crashed on this node.
- `died`: The node that ran the room failed.
- `moved`: Another node handed the room over.
- `merged`: Two instances of the room were merged.
- `escalated`: The room's supervisor restarted with all its children.
"""
ExitReason = Literal["closed", "crashed", "moved", "lost", "escalated", "failed"]


class NameRegistered(Struct, frozen=True, array_like=True, tag="name.claim"):
    """This node registered itself as the owner of a room (a named, stateful process).

    It did so by storing the fencing token `token` on a write quorum. `previous_token` is the highest earlier
    token.
    """

    room: str
    token: Token
    previous_token: Token = msgspec.field(name="over")


class NameWon(Struct, frozen=True, array_like=True, tag="name.win"):
    """The same room (a named, stateful process) was running on two nodes, and this node won the
    conflict. Its instance continues with the merged state of both.
    """

    room: str
    token: Token
    loser: Token


class NameLost(Struct, frozen=True, array_like=True, tag="name.lose"):
    """The same room (a named, stateful process) was running on two nodes, and this node lost the
    conflict. Its instance stopped after the node `winner` had saved the state.
    """

    room: str
    token: Token
    winner: NodeId


class NameFenced(Struct, frozen=True, array_like=True, tag="name.fence"):
    """An outdated instance of a room was prevented from writing or responding. A newer instance
    exists, and has the fencing token `by`.
    """

    room: str
    token: Token
    by: Token


class RoomStarted(Struct, frozen=True, array_like=True, tag="proc.start"):
    """A room started serving on this node. `took_us` is the time that the start took."""

    room: str
    behaviour: str
    token: Token
    why: StartReason
    bytes: int
    """Size of the room's initial state, in bytes."""
    took_us: int


class RoomExited(Struct, frozen=True, array_like=True, tag="proc.exit"):
    """A room's process exited on this node."""

    room: str
    token: Token
    why: ExitReason
    detail: str = ""


class RoomCheckpointed(Struct, frozen=True, array_like=True, tag="proc.checkpoint"):
    """A room saved its state on a write quorum, and then responded to the callers that were waiting
    for the save.

    `answers` is the number of those callers. Only traced checkpoints report this event.
    """

    room: str
    token: Token
    bytes: int
    answers: int


class RoomMoveBegan(Struct, frozen=True, array_like=True, tag="proc.handoff"):
    """A room stopped serving on this node in order to move to the node `to` with its state."""

    room: str
    token: Token
    to: NodeId
    bytes: int


class RoomMoved(Struct, frozen=True, array_like=True, tag="proc.moved"):
    """A room finished moving to another node. `lost_us` is its downtime, on this node's clock."""

    room: str
    token: Token
    to: NodeId
    bytes: int
    lost_us: int
    waited: int
    """Number of messages that arrived during the move and were forwarded."""


class RoomMoveFailed(Struct, frozen=True, array_like=True, tag="proc.stay"):
    """A room failed to move and continues to run on this node."""

    room: str
    token: Token
    to: NodeId
    why: str


class SupervisorEscalated(Struct, frozen=True, array_like=True, tag="sup.escalate"):
    """A supervisor exceeded its restart limit and stopped all its children.

    At `level` 1, the parent supervisor restarts it with its children. At level 2, `room` is no
    longer restarted.
    """

    level: int
    room: str
    """Name of the room whose crash exceeded the limit."""
    children: int
    restarts: int
    window_us: int


# --- broadcasts ----------------------------------------------------------------------------------


# Either all nodes report a broadcast or none does. The origin decides, within its tracing budget,
# and marks the message. (origin, epoch, number) identifies a broadcast on every node. Control
# characters are removed from topic names.


class TopicPublished(Struct, frozen=True, array_like=True, tag="topic.publish"):
    """A traced message was published on this node and delivered to its local subscribers.

    The message normally follows the broadcast tree, with one copy per node. If `number` is 0, a
    separate copy was sent for each subscriber, and `direct_copies` gives the count for each other node.
    """

    topic: str
    number: int
    bytes: int
    subscribers: int
    direct_copies: dict[NodeId, int] = msgspec.field(name="apart", default={})


class TopicDelivered(Struct, frozen=True, array_like=True, tag="topic.deliver"):
    """A traced message reached this node for the first time and was delivered to its subscribers."""

    topic: str
    origin: NodeId
    epoch: int
    """Boot epoch of the origin node."""
    number: int
    came_from: NodeId
    """The node that forwarded the message to this node."""
    hops: int
    """Number of links that the message crossed since its origin."""
    subscribers: int
    took_us: int
    """Time since publication, in microseconds. It is exact only if both nodes share a clock."""
    recovered: bool = msgspec.field(name="mended", default=False)
    """Whether the message was recovered by a digest exchange instead of arriving through the tree.
    """


class MessagesMissed(Struct, frozen=True, array_like=True, tag="topic.miss"):
    """Broadcast messages from `origin` never reached this node and can no longer be recovered.

    The topics of the lost messages are unknown.
    """

    origin: NodeId
    count: int


# --- pipelines -----------------------------------------------------------------------------------


class PipelineStarted(Struct, frozen=True, array_like=True, tag="flow.start"):
    """This node started running stages of a pipeline."""

    flow: str
    way: Way
    stages: tuple[str, ...]
    """Names of the stages that run on this node."""
    by: NodeId
    """The node on which the pipeline was declared."""


class PipelineStopped(Struct, frozen=True, array_like=True, tag="flow.stop"):
    """This node stopped a pipeline's stages and discarded their queued items. `rows` has the final
    totals.
    """

    flow: str
    rows: tuple[StageRow, ...]
    by: NodeId


class PipelineMeasured(Struct, frozen=True, array_like=True, tag="flow.depths"):
    """The current metrics of a pipeline's stages on this node, sent with each metrics report."""

    flow: str
    way: Way
    interval_us: int
    """Time since the previous measurement, in microseconds."""
    rows: tuple[StageRow, ...]


class PipelineOverflowed(Struct, frozen=True, array_like=True, tag="flow.refuse"):
    """A stage rejected an item for the first time because its queue was full."""

    flow: str
    stage: str
    limit: int


class PipelineLost(Struct, frozen=True, array_like=True, tag="flow.lose"):
    """Items were lost between a pipeline stage on this node and the next stage.

    A negative count corrects an earlier report. That happens if the next stage was wrongly
    considered dead.
    """

    flow: str
    stage: str
    to: NodeId
    count: int


# --- faults --------------------------------------------------------------------------------------


class FaultInjected(Struct, frozen=True, array_like=True, tag="fault.inject"):
    """A fault was injected, either into a process by the launcher or into a node's transport."""

    kind: FaultKind
    subject: NodeId
    peers: tuple[NodeId, ...] = ()
    detail: str = ""
    amounts: tuple[tuple[NodeId, int], ...] = ()
    """The node's active rules of this kind, as (peer, amount) pairs. An empty peer means all peers.
    The amount is a loss in percent, or a delay or a clock offset in milliseconds. Empty for other
    kinds of fault.
    """
    direction: Direction = "both"
    """The traffic between the subject and its peers that a cut drops."""
    key: str = ""
    """The key whose record was corrupted."""
    active_faults: tuple[str, ...] | None = None
    """Descriptions of all faults that are now active on the reporting node. None in the facts of a
    launcher, and of nodes before release 0.17.
    """


class FaultHealed(Struct, frozen=True, array_like=True, tag="fault.heal"):
    """An injected fault was removed."""

    kind: FaultKind
    subject: NodeId
    peers: tuple[NodeId, ...] = ()
    active_faults: tuple[str, ...] | None = None
    """As in `FaultInjected`."""
