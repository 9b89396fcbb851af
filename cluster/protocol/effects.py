"""Effects: the actions that a node requests from its driver.

The driver performs effects in order. `Persist` is asynchronous: its writes are visible through
`Records` immediately, and are durable once the node receives `Persisted(token)`. `Records` is the
node's read-only interface to its storage.

If you add an effect, the type checker reports every driver whose `match` doesn't handle it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, Protocol, final

from msgspec import Struct

from cluster.facts.envelope import Fact
from cluster.protocol.inputs import RequestId, TimerKey
from cluster.protocol.messages import (
    BroadcastItem,
    Packet,
    ReadResponse,
    Refusal,
    RoomResponse,
    WriteResponse,
)
from cluster.protocol.records.versions import Record
from cluster.values.key_pages import KeyCoverage, KeyPage
from cluster.values.members import Address, NodeId
from cluster.values.pipelines import FlowEntry, StageRow
from cluster.values.room_jobs import RoomJob, WorkerNotice
from cluster.values.snapshot import RoomRow

Channel = Literal["datagram", "stream"]


@final
class Send(Struct, frozen=True, gc=False):
    """An effect that sends a packet, without a guarantee of delivery.

    If a stream connection can't be established, the node receives `LinkClosed`.
    """

    to: NodeId
    """Name of the recipient, or an empty string if only its address is known."""
    address: Address
    channel: Channel
    packet: Packet


@final
class SetTimer(Struct, frozen=True, gc=False):
    """An effect that schedules a `TimerFired` input, replacing any timer with the same key."""

    timer: TimerKey
    due: int


class CancelTimer(Struct, frozen=True):
    """An effect that cancels a timer if it is still pending."""

    timer: TimerKey


@final
class PutRecord(Struct, frozen=True, gc=False):
    """A disk write that stores the record of a key."""

    partition: int
    key: bytes
    record: Record


class DropRecord(Struct, frozen=True):
    """A disk write that deletes the record of a key that this node no longer needs to store."""

    partition: int
    key: bytes


class PutHint(Struct, frozen=True):
    """A disk write that stores a hint, which records that the node `target` still needs this key.

    The hint has no value of its own. Delivery reads the key's record.
    """

    target: NodeId
    partition: int
    key: bytes
    at: int


class DropHint(Struct, frozen=True):
    """A disk write that deletes a hint."""

    target: NodeId
    partition: int
    key: bytes


class PutMeta(Struct, frozen=True):
    """A disk write that stores named node metadata, such as the list of known peers."""

    name: str
    blob: bytes


class DropAll(Struct, frozen=True):
    """A disk write that deletes all records and hints but keeps metadata. It is used only at
    startup.
    """


DiskWrite = PutRecord | DropRecord | PutHint | DropHint | PutMeta | DropAll


@final
class Persist(Struct, frozen=True, gc=False):
    """An effect that writes a group of changes to disk together.

    Tokens increase with each `Persist`, and the driver confirms them in order.
    """

    token: int
    writes: tuple[DiskWrite, ...]
    is_counted: bool = True
    """False until a peer has admitted this process. Such commits raise the disk's commit count only
    if a counted `Persist` of the same process follows (`cluster.protocol.membership.disks`).
    """


class TopicHistory(Struct, frozen=True):
    """The recent messages of one publish/subscribe topic that this node keeps, in order of arrival."""

    items: tuple[BroadcastItem, ...]


class PerSubscriberPublishResult(Struct, frozen=True):
    """The result of sending a separate copy of a message to every subscriber (`PublishPerSubscriberCommand`)."""

    subscribers: dict[NodeId, int]
    """Number of subscribers that the message was sent to, for each member that has subscribers."""
    silent: tuple[NodeId, ...]
    """Members that didn't report their subscriber count in time, and so weren't sent the message.
    """


class ClusterRooms(Struct, frozen=True):
    """A list of all rooms (named, stateful processes) in the cluster, with the node that runs each
    room.
    """

    rooms: tuple[tuple[NodeId, RoomRow], ...]
    """(node, room) pairs, sorted by room name. A room appears twice if two instances are running.
    """
    silent: tuple[NodeId, ...]
    """Members that didn't respond in time."""
    unasked: tuple[NodeId, ...] = ()
    """Members that weren't queried because they are marked as dead. They may still run rooms behind
    a network partition.
    """
    removed: tuple[NodeId, ...] = ()
    """Members that were removed from the ring without leaving gracefully."""
    heard: tuple[NodeId, ...] = ()
    """Members that responded, including this node and members without rooms."""


class UnreachableStages(Struct, frozen=True):
    """The response to the start or the stop of a pipeline, if a stage's node isn't known to be alive."""

    nodes: tuple[NodeId, ...]
    """The nodes that receive the change only when they are reachable again."""


class KnownPipelines(Struct, frozen=True):
    """The pipelines that a node knows about, and the state of the stages that it runs."""

    entries: tuple[FlowEntry, ...]
    """All pipelines, including stopped ones, sorted by name."""
    rows: tuple[tuple[str, StageRow], ...]
    """(pipeline name, stage state) pairs, sorted by pipeline name."""


Response = (
    WriteResponse
    | ReadResponse
    | RoomResponse
    | ClusterRooms
    | KeyPage
    | KeyCoverage
    | RoomJob
    | WorkerNotice
    | KnownPipelines
    | UnreachableStages
    | Refusal
    | Fact
    | BroadcastItem
    | TopicHistory
    | PerSubscriberPublishResult
    | None
)
"""The response to a request. None means that a command succeeded."""


@final
class Reply(Struct, frozen=True, gc=False):
    """An effect that sends the response to a request. Each request gets one reply."""

    id: RequestId
    response: Response


@final
class Emit(Struct, frozen=True, gc=False):
    """An instruction to publish an event to the node's observers, such as the dashboard."""

    fact: Fact


class DeliverToListeners(Struct, frozen=True):
    """An effect that delivers a message to the local listeners of its topic.

    The node requests this once for each message on a topic that was registered with
    `SetListenerCountCommand`. The driver may queue the message for a slow listener, up to its limits. The
    node never blocks on a listener.
    """

    item: BroadcastItem
    listener: int = 0
    """Number of the only listener to deliver to, counted from 1 in order of subscription, or 0 for
    all listeners.
    """
    is_history: bool = False
    """Whether the message is from before this node started, and so is only for the listeners that
    requested the history.
    """


class ReportMissed(Struct, frozen=True):
    """An effect that notifies local listeners of messages that were evicted before they reached this
    node. The topics of the messages are unknown, so it applies to every topic.
    """

    count: int
    is_history: bool
    """Whether all the messages are from before this node started."""


HaltKind = Literal[
    "other", "left", "partitions-differ", "name-taken", "forgotten", "newer-disk", "older-copy",
    "founders-differ", "other-history", "old-version", "stopped", "options-changed",
]  # fmt: skip


class Halt(Struct, frozen=True):
    """An instruction to stop the node. For example, a node stops when it has left the cluster, or
    when another process has taken its name.
    """

    reason: str
    failed: bool
    newer_epoch: int = 0
    """Boot epoch of the newer process with this node's name, or 0. The next boot must use a later
    epoch.
    """
    older_copy: bool = False
    """Whether the data directory is an outdated copy, which must not be reused by accident."""
    kind: HaltKind = "other"
    """Stable code for the cause. `reason` is for display only."""


Effect = (
    Send
    | SetTimer
    | CancelTimer
    | Persist
    | Reply
    | Emit
    | DeliverToListeners
    | ReportMissed
    | Halt
)
StoredHint = tuple[NodeId, int, bytes, int]
"""A hint on disk, as (target, partition, key, creation time)."""


class Records(Protocol):
    """Synchronous read access to the node's own storage.

    Reads are synchronous because the embedded store responds in microseconds, and asynchronous
    reads would split every operation in two. A read sees all requested writes, so it can return a
    value that isn't durable yet. Such a value never counts toward a write quorum.

    A corrupt record or hint reads as absent, and the driver then sends `CorruptionFound` to the
    node.
    """

    corrupt_counts: dict[int, int]
    """How many corrupt records the reads have found since the node started, by partition. It includes
    those whose `CorruptionFound` has yet to arrive. The storage changes this dictionary in place.
    """

    def load(self, partition: int, key: bytes) -> Record | None:
        """Return the record of a key, or None if the key isn't stored."""
        ...

    def scan(self, partition: int, after: bytes, bytes_max: int) -> list[tuple[bytes, Record]]:
        """Return about `bytes_max` bytes of a partition's records, starting after the key `after`.

        Records are sorted by `cluster.protocol.records.versions.scan_position`. The result contains at least one
        record if any remain.
        """
        ...

    def leaf(
        self, partition: int, leaf: int, leaves: int, after: bytes, bytes_max: int
    ) -> list[tuple[bytes, Record]]:
        """Return records like `scan`, but only those in one leaf of a hash tree with `leaves`
        leaves.
        """
        ...

    def keys(self, partition: int, /) -> int:
        """Return the number of keys that are stored for a partition."""
        ...

    def hints(self) -> Iterator[StoredHint]:
        """Yield all stored hints. Called once at startup."""
        ...

    def meta(self, name: str) -> bytes | None:
        """Return metadata that `PutMeta` stored, None if it doesn't exist, or `b""` if it is
        corrupt.
        """
        ...
