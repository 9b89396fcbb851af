"""The followed key, and what each node was last seen to store for it.

`cluster.observe.details.key_copies` compares these observations for display.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.node import OperationFinished
from cluster.values.members import NodeId
from cluster.values.replicas import Context, ReplicaJson, SiblingJson

PURGING_ARCHITECTURES: Final = ("masterless", "primary")
"""The architectures whose nodes remove tombstones."""


class ObservedCopy(Struct, frozen=True, gc=False):
    """The latest observation of one node's storage."""

    held: ReplicaJson | None = None
    """The node's record of the key, or None if the node has never responded."""
    changed_at: int = 0
    """The time at which the node was first seen with these versions."""
    responds: bool = True
    """False if the latest query failed, so that `held` is only the last known record."""
    wiped: bool = False
    """Whether the node's disk was erased, and the node hasn't received the key since."""
    caught_up_at: int = 0
    """The time at which the node received these versions, if other nodes had them well before."""
    history: Context = {}
    """The writes that led to the record, as a version vector. This is the record's own context,
    except that a master's records name only their last write, so the earlier ones are remembered.
    """
    dropped: ReplicaJson | None = None
    """The node's previous record, if a master replaced it with one that doesn't descend from it."""
    stayed_outdated: bool = False
    """Whether the node was seen with these versions again, after another node had a further one."""
    is_emptied: bool = False
    """Whether the node has removed its record while it was a replica."""


class TracedWrite(Struct, frozen=True, gc=False):
    """A client's write of the followed key, as the node that received it reported it."""

    node: NodeId
    number: int
    """The number of the operation on that node."""
    began: int
    result: OperationFinished | None = None
    """The response to the client, or None if there has been none."""
    is_requested: bool = False
    """Whether the client requested the trace, as the dashboard does. A workload's traces are sampled."""


class SeenRecord(Struct, frozen=True, gc=False):
    """A state of the followed key that some node was seen to store."""

    at: int
    """The time at which the state was first seen."""
    context: Context
    siblings: tuple[SiblingJson, ...]


class Fork(Struct, frozen=True, gc=False):
    """Concurrent versions of the followed key. A record that wasn't observed is None."""

    branches: tuple[SeenRecord, ...]
    """For each concurrent version, a record that has only that version."""
    ancestor: SeenRecord | None = None
    """The record that has exactly the writes that all branches share."""
    merged: SeenRecord | None = None
    """The record that has all branches as siblings."""
    successor: SeenRecord | None = None
    """The first record in which one later version has replaced all branches."""

    @property
    def records(self) -> tuple[SeenRecord, ...]:
        return tuple(filter(None, (self.ancestor, *self.branches, self.merged, self.successor)))


class EarlierKey(Struct, frozen=True, gc=False):
    """The demo's own writes of the previously followed key, which identify its saved values if it is
    followed again. A user's values are never kept in this way.
    """

    key: str = ""
    writes: tuple[TracedWrite, ...] = ()
    versions: tuple[SiblingJson, ...] = ()


class ClockPeriod(Struct, frozen=True, gc=False):
    """A period in which an injected fault offset the timestamps of a node's writes."""

    node: NodeId
    offset_us: int
    began: int
    ended: int = 0


class WrongStamp(Struct, frozen=True, gc=False):
    """The timestamp that a version has on disk, and the time at which it was really written."""

    stamp: int
    written_at: int
    is_estimate: bool = False
    """Whether `written_at` is only the time at which the version was first seen, because a `failover`
    master derived the timestamp from that of the previous version.
    """
    writer: str = ""
    """The node that wrote the version, if another master has derived the same timestamp for its own."""


class WrongClocks(Struct, frozen=True, gc=False):
    """The injected clock offsets, and the versions of any key that they have affected."""

    periods: tuple[ClockPeriod, ...] = ()
    stamps: tuple[WrongStamp, ...] = ()

    def corrected(self, record: ReplicaJson) -> ReplicaJson:
        """Return a record from a node's disk, with the real times of its writes."""
        times = {(each.stamp, each.writer): each.written_at for each in self.stamps}

        def real_time(version: SiblingJson) -> int:
            stamp = version.written_at
            return times.get((stamp, version.replica)) or times.get((stamp, ""), stamp)

        siblings = tuple(replace(each, written_at=real_time(each)) for each in record.siblings)
        return replace(record, siblings=siblings)

    def offset_us_of(self, version: SiblingJson) -> int:
        """Return the offset of the clock that stamped a corrected version."""
        for each in self.stamps:
            if each.written_at == version.written_at and not each.is_estimate:
                return each.stamp - each.written_at
        return 0


class FollowedKey(Struct, frozen=True, gc=False):
    """The one key whose stored values are observed. `FollowedKey()` means that there is none."""

    key: str = ""
    copies: dict[NodeId, ObservedCopy] = {}
    since: int = 0
    """The time at which the observation of this key began."""
    replaces: str = ""
    """The earlier key, if the demo switched because a fault missed all replicas of that key."""
    was_stored: bool = False
    """Whether a value was among the newest versions when a node was last seen with a version."""
    written_at: int = 0
    """The start of the latest traced write of the key, or 0 if there was none."""
    writes: tuple[TracedWrite, ...] = ()
    """The latest traced writes, oldest first."""
    versions: tuple[SiblingJson, ...] = ()
    """The latest versions that any node was seen to store, in the order of their appearance."""
    records: tuple[SeenRecord, ...] = ()
    """The latest distinct records of a masterless cluster, oldest first."""
    fork: Fork | None = None
    """The latest conflict, if each of its versions was observed with its own vector."""
    earlier: EarlierKey | None = None
    clocks: WrongClocks = WrongClocks()
    """The corrections that have been applied to every `written_at` of these versions."""
    read_at: int = 0
    """The start of the latest traced read of the key, or 0 if there was none."""
    purged_at: int = 0
    """The time at which a replica was first seen to have removed the tombstone. It is 0 again once
    a node has a value or a new tombstone.
    """


def includes(history: Context, other: Context) -> bool:
    """Return whether one version vector contains every write of another."""
    return all(history.get(actor, 0) >= count for actor, count in other.items())


def has_value(record: ReplicaJson) -> bool:
    return any(sibling.kind != "deleted" for sibling in record.siblings)


def has_only_tombstones(record: ReplicaJson) -> bool:
    return bool(record.siblings) and not has_value(record)


def lacks_write(record: ReplicaJson, others: Iterable[ReplicaJson]) -> bool:
    """Return whether another record has a write that this one lacks. The nodes remove a tombstone
    one after another, so an empty record lacks nothing that has been deleted.
    """
    for other in others:
        if (has_value(other) or record.siblings) and not includes(record.context, other.context):
            return True
    return False


def shared_writes(contexts: Sequence[Context]) -> Context:
    """Return the largest version vector that each of the given vectors contains."""
    lowest = {actor: min(each.get(actor, 0) for each in contexts) for actor in contexts[0]}
    return {actor: count for actor, count in lowest.items() if count}


def key_switch_text(key: str, replaces: str) -> str:
    """Explain why the demo follows `key` instead of its earlier key."""
    return f"Now following {key}, because this fault doesn't affect {replaces}."
