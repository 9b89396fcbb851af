"""The home node of each room, and the rooms that a node knows of.

A room's home is the first usable node for the partition of its record: the owners in their order, then the
fallbacks. A suspected node still counts, so that a false alarm moves nothing; a dead one does not. Every
node computes homes from its own view, so each finds a room in one hop. Where views differ for a moment, two
nodes may both run a room. The process at the home then goes on, with a new token above both, and gets the state of
the other. If the higher token won, rooms would stay away from home after every healed split.

A node knows the rooms whose records are on its disk.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from cluster.config import Config
from cluster.effects import Records
from cluster.membership.members import SUSPECT, NodeId
from cluster.membership.membership import Membership
from cluster.rooms.behaviour import (
    NO_TOKEN,
    Checkpoint,
    Token,
    decode_checkpoint,
    room_key,
    room_of,
)
from cluster.store.placement import Placement
from cluster.store.ring import partition_of
from cluster.store.versions import Record


class RoomHomes:
    def __init__(self, config: Config, members: Membership, placement: Placement) -> None:
        self._partitions = config.ring.partitions
        self._members = members
        self._placement = placement
        self._kept: dict[int, NodeId | None] = {}
        self._kept_for = ("", -1)

    @property
    def view(self) -> tuple[str, int]:
        """Two values that differ whenever a home may have changed."""
        return (self._placement.ring.digest, self._members.version)

    def partition(self, room: str) -> int:
        return partition_of(room_key(room), self._partitions)

    def owners(self, room: str) -> int:
        """The number of nodes that own the room's record."""
        return len(self._placement.ring.owners[self.partition(room)])

    def home(self, room: str) -> NodeId | None:
        """None: no usable node is left."""
        return self.of(self.partition(room))

    def of(self, partition: int) -> NodeId | None:
        if self._kept_for != self.view:
            self._kept_for = self.view
            self._kept.clear()
        if partition not in self._kept:
            self._kept[partition] = self._first(partition)
        return self._kept[partition]

    def _first(self, partition: int) -> NodeId | None:
        owners = self._placement.ring.owners[partition]
        for name in owners:
            if name == self._members.me or self.reachable(name):
                return name
        rest = self._placement.ring.ranking(partition) if self._placement.spares else ()
        for name in rest:
            if name == self._members.me or self.reachable(name):
                return name
        return None

    def reachable(self, name: NodeId) -> bool:
        """Whether it is alive or only suspected."""
        state = self._members.state(name)
        return state is not None and state <= SUSPECT

    def lives(self, token: Token) -> bool:
        """Whether the process that claimed this token may still run: its node has not restarted since."""
        claim = self._members.claims.get(NodeId(token.node))
        return claim is not None and self.reachable(claim.name) and claim.epoch == token.epoch


class KnownRoom(Struct):
    """A room as a record on this node's disk describes it."""

    partition: int
    token: Token
    failed: bool
    behaviour: str
    reason: str = ""
    """Why the room is quarantined."""


class RoomRegistry:
    """The rooms whose records are on this node's disk."""

    def __init__(self, config: Config, records: Records) -> None:
        self._records = records
        self._partitions = config.ring.partitions
        self._bytes = config.rooms.boot_scan_bytes
        self.known: dict[str, KnownRoom] = {}
        self._at = (0, b"")
        """How far the disk has been read: a partition, and the last key in it."""

    def changed(self, partition: int, key: bytes, record: Record | None) -> str | None:
        """A record has changed; None: it is gone. Returns the room that it belongs to, if any."""
        room = room_of(key)
        if room is None:
            return None
        self.known.pop(room, None)
        if record is not None:
            newest = max(
                (c for s in record.versions.siblings if (c := decode_checkpoint(s)) is not None),
                key=Checkpoint.rank,
                default=None,
            )
            if newest is not None:
                self.known[room] = KnownRoom(
                    partition, newest.token, newest.failed, newest.behaviour, newest.reason
                )
        return room

    def token(self, room: str) -> Token:
        known = self.known.get(room)
        return known.token if known is not None else NO_TOKEN

    def read_on(self) -> bool:
        """Read one more page of the disk; False when all of it was read."""
        partition, after = self._at
        while partition < self._partitions and not self._records.keys(partition):
            partition, after = partition + 1, b""
        if partition >= self._partitions:
            return False
        page = self._records.scan(partition, after, self._bytes)
        for key, record in page:
            room = room_of(key)
            if room is not None and room not in self.known:
                self.changed(partition, key, record)
        self._at = (partition, page[-1][0]) if page else (partition + 1, b"")
        return True

    def __iter__(self) -> Iterator[tuple[str, KnownRoom]]:
        return iter(self.known.items())
