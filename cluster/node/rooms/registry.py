"""The home node of each room, and the registry of rooms whose records a node stores.

A room's home is the first usable node for the partition of its record. The owners are tried in
order, followed by the fallback nodes. A suspect node is still usable, so that a false alarm moves
no rooms, but a dead node isn't. Each node computes homes from its own view of the cluster, and so
reaches any room in one hop.

While views differ, two nodes can run the same room. The process on the home node then continues
with a token that is higher than both, and merges the other process's state. If the higher token won
instead, rooms would remain away from their homes after every network partition.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator

from msgspec import Struct

from cluster.config import Config
from cluster.protocol.effects import Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.records.room_records import Checkpoint, read_room_record
from cluster.protocol.records.versions import Record
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId
from cluster.values.rooms import NO_TOKEN, RoomName, Token, room_key, room_name_from_key


class RoomPlacement:
    """Computes and caches which node should run each room, based on the ring and the membership."""

    def __init__(self, config: Config, members: Membership, placement: Placement) -> None:
        self._partitions = config.ring.partitions
        self._members = members
        self._placement = placement
        self._cache: dict[int, NodeId | None] = {}
        self._cached_view = ("", -1)

    @property
    def cache_key(self) -> tuple[str, int]:
        """A value that changes whenever rooms might be assigned to different nodes. It consists of
        the ring digest and the membership version.
        """
        return (self._placement.ring.digest, self._members.version)

    def partition_of_room(self, room: str) -> int:
        return partition_of(room_key(room), self._partitions)

    def replica_count(self, room: str) -> int:
        """Return the number of nodes that own the room's record."""
        return len(self._placement.ring.owners[self.partition_of_room(room)])

    def assigned_node(self, room: str) -> NodeId | None:
        """Return the node that should run the room, or None if no node is available."""
        return self.assigned_node_of_partition(self.partition_of_room(room))

    def assigned_node_of_partition(self, partition: int) -> NodeId | None:
        if self._cached_view != self.cache_key:
            self._cached_view = self.cache_key
            self._cache.clear()
        if partition not in self._cache:
            self._cache[partition] = self._first_usable_node(partition)
        return self._cache[partition]

    def _first_usable_node(self, partition: int) -> NodeId | None:
        ring = self._placement.ring
        for name in ring.owners[partition]:
            if self._may_host(name):
                return name
        fallbacks = ring.preference_list(partition) if self._placement.uses_fallbacks else ()
        return next(filter(self._may_host, fallbacks), None)

    def _may_host(self, name: NodeId) -> bool:
        return not self._members.stopping if name == self._members.me else self.is_reachable(name)

    def is_reachable(self, name: NodeId) -> bool:
        """Return whether the named member is alive or only suspect."""
        return self._members.is_alive_or_suspect(name)

    def token_holder_may_be_running(self, token: Token) -> bool:
        """Return whether the room process that holds the fencing token `token` might still be
        running. That is possible if its node is reachable and hasn't restarted.
        """
        member_record = self._members.records.get(NodeId(token.node))
        return (
            member_record is not None
            and self._members.may_still_run(member_record)
            and member_record.epoch == token.epoch
        )


class KnownRoom(Struct):
    """A summary of a room record that is stored on this node."""

    partition: int
    token: Token
    failed: bool
    behaviour: str
    reason: str = ""
    """Reason that the room is quarantined or has diverged, or an empty string."""
    has_diverged: bool = False
    """Whether the room is stopped with several states. `failed` is then true too."""


class RoomRegistry:
    """An index of the rooms whose records are stored on this node."""

    def __init__(self, config: Config, records: Records) -> None:
        self._records = records
        self._partitions = config.ring.partitions
        self._page_bytes = config.rooms.boot_scan_bytes
        self.known: dict[str, KnownRoom] = {}
        self._recently_changed: deque[tuple[int, bytes]] = deque(maxlen=config.data.operations_max)
        """The partitions and keys of the records whose writes might not be committed yet."""
        self._scan_position = (0, b"")
        """Position of the startup scan of the disk: a partition, and the last key that was read
        from it.
        """

    def on_record_changed(
        self, partition: int, key: bytes, record: Record | None
    ) -> RoomName | None:
        """Update the index after a record has changed, or has been removed if `record` is None.
        Return the room's name, or None if the key isn't a room key.
        """
        room = room_name_from_key(key)
        if room is None:
            return None
        self._recently_changed.append((partition, key))
        self._index(room, partition, record)
        return room

    def reload_recent_changes(self) -> list[RoomName]:
        """Index the records again that a rejected commit might have restored, and return their rooms."""
        rooms: list[RoomName] = []
        for partition, key in dict.fromkeys(self._recently_changed):
            rooms.append(room_name_from_key(key) or "")
            self._index(rooms[-1], partition, self._records.load(partition, key))
        self._recently_changed.clear()
        return rooms

    def _index(self, room: RoomName, partition: int, record: Record | None) -> None:
        self.known.pop(room, None)
        if record is not None:
            stored = read_room_record(record.versions)
            # Obsolete checkpoints keep the room in the index, so that its home deletes them.
            newest = max(
                stored.checkpoints or stored.obsolete, key=Checkpoint.sort_key, default=None
            )
            if newest is not None:
                is_open = bool(stored.checkpoints)
                has_diverged = is_open and all(each.divergence for each in stored.checkpoints)
                self.known[room] = KnownRoom(
                    partition,
                    newest.token,
                    has_diverged or (is_open and newest.failed),
                    newest.behaviour,
                    newest.divergence or newest.reason,
                    has_diverged,
                )

    def stores_record(self, room: str) -> bool:
        """Return whether this node has a readable record of a room that it knows."""
        known = self.known.get(room)
        return known is not None and self._records.load(known.partition, room_key(room)) is not None

    def fencing_token(self, room: str) -> Token:
        known = self.known.get(room)
        return known.token if known is not None else NO_TOKEN

    def try_scan_next_page(self, on_found: Callable[[str], None]) -> bool:
        """Scan the next page of records on disk, and pass each new room to `on_found`. Return False if
        the scan is complete.
        """
        partition, after = self._scan_position
        while partition < self._partitions and not self._records.keys(partition):
            partition, after = partition + 1, b""
        if partition >= self._partitions:
            return False
        page = self._records.scan(partition, after, self._page_bytes)
        for key, record in page:
            room = room_name_from_key(key)
            if room is not None and room not in self.known:
                self._index(room, partition, record)
                on_found(room)
        self._scan_position = (partition, page[-1][0]) if page else (partition + 1, b"")
        return True

    def __iter__(self) -> Iterator[tuple[str, KnownRoom]]:
        return iter(self.known.items())
