"""Version vectors, and the form in which a node shows its replica of a key to clients and observers."""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

Actor = Annotated[str, Meta(min_length=1, max_length=128)]
Counter = Annotated[int, Meta(ge=1, le=2**53)]

Context = Annotated[dict[Actor, Counter], Meta(max_length=65_536)]
"""A version vector, which maps each actor to the highest counter seen from that actor. The limit
allows for the merge of 64 replicas that have each reached `DataConfig.context_entries_max`.
"""


TypeName = Literal["counter", "set", "map", "register", "lww"]
"""Name of a CRDT type in `cluster.protocol.records.crdt`."""
Kind = Literal["value", "deleted", TypeName, "room"]
TOMBSTONE: Final = "tombstone"
"""The text that every screen shows for a sibling of the kind `deleted`."""


class RoomRecordJson(Struct, frozen=True):
    """A summary of a room's stored record, for display."""

    behaviour: str
    token: int
    node: str
    """Name of the node that has registered the room."""
    bytes: int
    """Size of the checkpoint in bytes, or -1 if only the registration is stored."""
    failed: bool


class SiblingJson(Struct, frozen=True):
    """One sibling of a key, in the form that the HTTP API returns."""

    actor: str
    counter: int
    replica: str
    """Name of the replica that accepted the write."""
    written_at: int
    """Time of the write in microseconds since the Unix epoch, by that replica's clock."""
    kind: Kind
    content_type: str
    size: int
    value: str
    """The value in base64, or a typed value as text. `?here=1` returns only its start."""
    room: RoomRecordJson | None = None


ArrivalKind = Literal[
    "write", "hint", "transfer", "anti-entropy", "read repair", "own read", "tombstone"
]
"""How versions reached a node. `own read` is the read repair of the node that coordinated the read.
`tombstone` is a missed delete that either a read repair or the removal of tombstones has sent,
because both use the same message.
"""


class Arrival(Struct, frozen=True, gc=False):
    """A message that changed a node's versions of a key."""

    kind: ArrivalKind
    sender: str
    """Empty if the node created the version, or merged the replies of several nodes."""
    at: int
    """Time of the arrival in microseconds since the Unix epoch, by the receiver's clock."""
    before: tuple[tuple[str, int], ...]
    """The actor and the counter of each sibling before the change."""
    after: tuple[tuple[str, int], ...]


class MergedValue(Struct, frozen=True):
    """The typed value that a read of one replica returns, which is the merge of its siblings."""

    kind: TypeName
    value: str
    """The start of the value as text, in the form that a typed sibling has."""
    subtotals: dict[str, int] = {}
    """For a counter, the sum of the increments that each node has coordinated."""


class ReplicaJson(Struct, frozen=True):
    """One node's replica of a key, as `GET /kv/KEY?here=1` returns it."""

    node: str
    owner: bool
    """Whether the node owns the key in its current ring."""
    context: Context
    siblings: tuple[SiblingJson, ...]
    hints_for: tuple[str, ...] = ()
    """The nodes to which this node still has to deliver the key. Earlier releases omit it."""
    arrivals: tuple[Arrival, ...] | None = None
    """The latest changes that the node remembers, oldest first. None under `failover` and
    `majority`, and from earlier releases.
    """
    corrupt: bool = False
    """Whether the node has a record whose checksum is wrong. Such a record has no siblings."""
    merged: MergedValue | None = None
    """None for plain values, for values that an observer withholds, and from earlier releases."""
    discarded: tuple[tuple[str, int], ...] = ()
    """The actor and the counter of each sibling that loses under last-write-wins."""
    updates_seen: Context = {}
    """If a counter, a set or a map is concurrent with a tombstone, the versions that its updates saw."""

    @property
    def version_ids(self) -> tuple[tuple[str, int], ...]:
        """The actor and the counter of each sibling."""
        return tuple((each.actor, each.counter) for each in self.siblings)

    @property
    def latest_arrival(self) -> Arrival | None:
        """The message that brought the present siblings, or None if the node doesn't report it."""
        if self.arrivals and self.arrivals[-1].after == self.version_ids:
            return self.arrivals[-1]
        return None
