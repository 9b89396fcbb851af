"""Inputs: the events that a driver passes to `Node.handle`."""

from __future__ import annotations

from typing import Literal, NewType

from msgspec import Struct

from cluster.config import HeldTimer
from cluster.facts.node import DropReason
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    Packet,
    PutRequest,
    RoomRequest,
    UpdateRequest,
)
from cluster.values.faults import Direction, FaultKind
from cluster.values.members import Address, NodeId
from cluster.values.pipelines import FlowSpec
from cluster.values.protection import ProtectionState
from cluster.values.request_errors import RequestService
from cluster.values.room_jobs import WorkerReport
from cluster.values.snapshot import DiskUsage, PathProblem

RequestId = NewType("RequestId", int)
"""Identifier of a request. The driver chooses it, and it is unique among the pending requests."""

TimerKey = tuple[str, ...]
"""Identifier of a timer. The first element names the component, and the rest distinguish its
timers.
"""


class Booted(Struct, frozen=True):
    """The first input of every node. The driver has bound its sockets and opened the storage."""

    seeds: tuple[Address, ...]
    pid: int
    random_hex: str = "0"
    """Random hex digits that make the identity of a cluster unique if this node founds one."""
    last_epoch: int = 0
    """Epoch of the previous boot with this data directory, or 0 if the directory is new."""
    joins: bool = False
    """Whether a seed is a host name, which can later resolve to other nodes than `seeds` (see
    `DnsChanged`).
    """
    commits: int = 0
    """Number of commits to the data directory so far, or 0 if the driver doesn't count them."""
    restored: bool = False
    """Whether the disk is a file copy, or the operator declared that it was restored."""
    is_address_indirect: bool = False
    """Whether the node advertises another gossip address than the one that it has bound."""
    unresolved_seeds: tuple[str, ...] = ()
    """The seeds whose host names have no address, such as those of stopped containers."""
    is_original: bool = False
    """Whether the disk is known not to be a file copy. A snapshot of a volume looks like an original."""
    restarts: int | None = None
    """Number of earlier starts with this data directory, or None if the driver doesn't count them."""

    def has_other_seeds(self, own_address: Address) -> bool:
        """Return whether the seeds might include another node than the one at this address."""
        return self.joins or any(seed != own_address for seed in self.seeds)


class DnsChanged(Struct, frozen=True):
    """Host names in the node's configuration now resolve to different addresses."""

    seeds: tuple[Address, ...]
    """Current addresses of the seed nodes."""
    gossip: Address
    """Address at which peers reach this node."""
    http_address: Address
    """Address of this node's HTTP API."""
    unresolved_seeds: tuple[str, ...] = ()


class PacketReceived(Struct, frozen=True, gc=False):
    """A well-formed packet arrived. Responses to a datagram go to the address `source`."""

    packet: Packet
    source: Address
    size: int


class PacketRejected(Struct, frozen=True):
    """A notice that the network layer dropped incoming data. The data was malformed or too large,
    or an injected fault blocked it.
    """

    reason: DropReason
    peer: str
    detail: str
    code: str = ""
    """A stable code that refines `reason`; see `cluster.facts.node.MessageDropped.code`."""


class LinkClosed(Struct, frozen=True):
    """A connection to a peer closed or couldn't be established.

    This is evidence of a failure, but never enough to declare the peer dead. The reason `refused`
    means that no process is listening at the address.
    """

    address: Address
    reason: Literal["closed", "refused", "timeout"]


class TimerFired(Struct, frozen=True, gc=False):
    """A timer expired. `due` is the time for which it was scheduled, so `now - due` shows how late
    it fired.
    """

    timer: TimerKey
    due: int


class Persisted(Struct, frozen=True, gc=False):
    """Confirmation that all writes up to and including `token` are durable."""

    token: int
    disk_error: str = ""
    """Reason that the next write may still fail, such as a full disk, or an empty string."""
    commits: int = 0
    """The disk's commit count after this write, or 0 if the driver doesn't count."""
    disk_full: bool = False
    """Whether `disk_error` reports a full disk."""
    disk_cause: str = ""
    """The short cause of `disk_error`, without advice."""


CorruptionKind = Literal["record", "hint", "memory"]


class CorruptionFound(Struct, frozen=True):
    """The driver read corrupt data from disk and treated it as absent.

    Each corrupt entry is reported once. `partition` is -1 if it can't be determined.
    """

    kind: CorruptionKind
    partition: int
    count: int
    positions: tuple[bytes, ...] = ()
    """The scan positions of the corrupt records. Empty if the affected keys are unknown."""


class PersistRefused(Struct, frozen=True):
    """The writes with this token failed. They are rolled back and no longer visible through
    `Records`.
    """

    token: int
    reason: str
    disk_full: bool = False
    """Whether `reason` reports a full disk."""
    disk_cause: str = ""
    """The short cause of `reason`, without advice."""


class JoinCommand(Struct, frozen=True):
    """A request to join the cluster of the node at `address`."""

    address: Address


class LeaveCommand(Struct, frozen=True):
    """An operator's request to leave the cluster permanently.

    The node first drains, however long that takes. It responds after announcing its departure.
    """


class StopCommand(Struct, frozen=True):
    """A request to stop the process after a signal. The node remains a member."""


class DrainCommand(Struct, frozen=True):
    """A request to move all of this node's partitions to other nodes. If `on` is false, the drain
    is undone and the node owns partitions again.

    The node keeps running and responds immediately. `SnapshotTaken.drain` reports the progress.
    """

    on: bool


class ForgetCommand(Struct, frozen=True):
    """A request to declare members permanently lost.

    The node rejects the request if any of the members is known to be alive. Otherwise it responds
    once the change is persisted, and gossip informs the other nodes.
    """

    names: tuple[NodeId, ...]


class AcceptLossCommand(Struct, frozen=True):
    """A request to stop reporting missing data, and to serve what remains.

    The node responds once the change is persisted.
    """

    partitions: tuple[int, ...] | None = None
    """The partitions whose recorded losses to accept, or None for all. Other kinds of loss, such as
    discarded writes, are always accepted.
    """


class TransferCommand(Struct, frozen=True):
    """A request to cancel or resume the transfer of one partition.

    After a cancellation, this node serves no reads for the partition, even after a restart. The
    node responds once the change is persisted.
    """

    partition: int
    act: Literal["cancel", "resume"]


class HoldCommand(Struct, frozen=True):
    """A request to hold exactly these timers for one lease (see `cluster.protocol.holds`)."""

    timers: tuple[HeldTimer, ...]


class SnapshotQuery(Struct, frozen=True):
    """A request for the node's state. The response is a `Fact` that contains a `SnapshotTaken`."""


class KeyPageQuery(Struct, frozen=True):
    """A request for the `KeyPage` that starts after the key `after` of a partition."""

    prefix: bytes
    partition: int
    after: bytes


class KeyCoverageQuery(Struct, frozen=True):
    """A request for the node's `KeyCoverage`."""


class PublishCommand(Struct, frozen=True):
    """A request to broadcast a message to every node.

    The response is the resulting `BroadcastItem` or a `Refusal`.

    If `direct_copies` is set, it gives the number of subscribers on each node. The node then sends a
    separate copy for each subscriber, doesn't retain the message, and responds once the copies are
    sent.
    """

    topic: str
    payload: bytes
    direct_copies: dict[NodeId, int] = {}


class PublishPerSubscriberCommand(Struct, frozen=True):
    """A request to send a separate copy of a message to every subscriber in the cluster.

    This naive method exists for comparison with the broadcast tree. The node first queries every
    member for its subscriber count, and doesn't retain the message. The response is a
    `PerSubscriberPublishResult` once all copies are sent, or a `Refusal`.
    """

    topic: str
    payload: bytes


class SubscribeCommand(Struct, frozen=True):
    """A request to set the number of simulated subscribers to a topic on this node.

    These subscribers are counted in addition to real listeners (`SetListenerCountCommand`), but receive no
    data. The node responds immediately.
    """

    topic: str
    subscribers: int


class SetListenerCountCommand(Struct, frozen=True):
    """A request to set how many real clients listen to a topic on this node.

    While the number is above 0, the node emits `DeliverToListeners` for each message on the topic.
    The node responds immediately.
    """

    topic: str
    listeners: int


class TopicQuery(Struct, frozen=True):
    """A request for the latest messages of a topic. The response is a `TopicHistory`."""

    topic: str


class SetBroadcastPeersCommand(Struct, frozen=True):
    """A request to forward broadcasts to the peers in `links` instead of along the usual broadcast
    tree. An empty list restores the tree.
    """

    links: tuple[NodeId, ...]


class RoomsQuery(Struct, frozen=True):
    """A request to list the rooms on all live members. The response is a `ClusterRooms`."""


class StartPipelineCommand(Struct, frozen=True):
    """A request to start a pipeline. Every node learns of it and runs the stages assigned to that
    node.

    The node responds immediately. If two nodes concurrently declare the same name, the later
    declaration wins.
    """

    spec: FlowSpec


class StopPipelineCommand(Struct, frozen=True):
    """A request to stop a pipeline on all nodes and discard its queued items. The response is
    immediate.
    """

    name: str


class PipelinesQuery(Struct, frozen=True):
    """A request for the known pipelines and their local stages. The response is a `KnownPipelines`."""


FlowRequest = StartPipelineCommand | StopPipelineCommand | PipelinesQuery
BroadcastRequest = (
    PublishCommand
    | PublishPerSubscriberCommand
    | SubscribeCommand
    | SetListenerCountCommand
    | TopicQuery
    | SetBroadcastPeersCommand
)
Request = (
    PutRequest
    | DeleteRequest
    | GetRequest
    | UpdateRequest
    | JoinCommand
    | LeaveCommand
    | StopCommand
    | DrainCommand
    | ForgetCommand
    | AcceptLossCommand
    | TransferCommand
    | HoldCommand
    | SnapshotQuery
    | KeyPageQuery
    | KeyCoverageQuery
    | BroadcastRequest
    | RoomRequest
    | RoomsQuery
    | WorkerReport
    | FlowRequest
)


class RequestReceived(Struct, frozen=True, gc=False):
    """A request from a client or an operator. The node emits exactly one `Reply` with the same ID."""

    id: RequestId
    request: Request


class RequestAbandoned(Struct, frozen=True):
    """The client of a pending request disconnected, so the node may omit the reply."""

    id: RequestId


class FaultChanged(Struct, frozen=True):
    """A fault in the driver's transport was injected or removed. The node only reports the change."""

    kind: FaultKind
    peers: tuple[NodeId, ...]
    detail: str
    healed: bool
    active_faults: tuple[str, ...]
    """Descriptions of all faults that are now active."""
    amounts: tuple[tuple[NodeId, int], ...] = ()
    """The active loss or delay rules, as in `FaultInjected.amounts`."""
    direction: Direction = "both"


class HostFaultsChanged(Struct, frozen=True):
    """A fault of this node's disk or clock was injected or repaired. The launcher reports it."""

    clock_offset_us: int
    """The error to add to the timestamps of writes. Timers and facts keep the true time."""
    active_faults: tuple[str, ...]
    """Descriptions of all faults that are now active."""


class RequestRefused(Struct, frozen=True):
    """The HTTP server or a client's connection has refused a request without submitting it."""

    service: RequestService
    code: str
    key: bytes
    """The key, room or topic. It is empty unless the request was authenticated."""


class ProcessMeasured(Struct, frozen=True):
    """Measurements of the node's process, such as event loop lag and memory use. The runtime
    supplies them before each metrics report.
    """

    lag_us: int
    resident_bytes: int
    bytes_out: int = 0
    """Bytes sent over both channels since the previous measurement."""
    missed: int = 0
    """Number of messages dropped for slow listeners since the previous measurement."""
    bytes_by_kind: dict[str, int] = {}
    """Breakdown of `bytes_out` by message kind. Empty on a simulated network."""
    disk_bytes: int = 0
    """Bytes of keys and values written to disk since the previous measurement."""
    disk_error: str = ""
    """Reason that the next disk write may fail, as in `Persisted`. It can change without any write.
    """
    commits: int = 0
    """Number of commits to the data directory so far, or 0 if the driver doesn't count them."""
    path_problems: tuple[PathProblem, ...] = ()
    """Peers for which only some of this node's traffic gets through."""
    blocked_ports: tuple[PathProblem, ...] = ()
    """The value of `Availability.blocked_ports`."""
    disk_full: bool = False
    """Whether `disk_error` reports a full disk."""
    disk_cause: str = ""
    """The short cause of `disk_error`, without advice."""
    commit_us: int = 0
    """Duration of the latest disk commit, or 0 if the disk was idle since the previous measurement."""
    disk_usage: DiskUsage | None = None
    """The latest measurement of the disk, or None if the driver has none."""
    clock_step_us: int = 0
    """Microseconds by which the system time has been set forward since the process started."""
    protection: ProtectionState | None = None
    """The protections that the process enforces, or None if the driver has none to offer."""


Input = (
    Booted
    | DnsChanged
    | PacketReceived
    | PacketRejected
    | LinkClosed
    | TimerFired
    | Persisted
    | PersistRefused
    | CorruptionFound
    | RequestReceived
    | RequestAbandoned
    | RequestRefused
    | FaultChanged
    | HostFaultsChanged
    | ProcessMeasured
)
