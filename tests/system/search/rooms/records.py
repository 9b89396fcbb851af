"""What the disks have stored about the rooms. It judges the nodes without using their logic."""

from __future__ import annotations

import json
from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from cluster.protocol.effects import DiskWrite, DropRecord, PutHint, PutRecord
from cluster.protocol.records.room_records import decode_checkpoint
from cluster.protocol.records.versions import Sibling
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.values.replicas import Context
from cluster.values.rooms import room_key, room_name_from_key
from tests.system.search.rooms.ledger import entries_of, openings_in
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.rooms.history import RoomHistory

Dot = tuple[str, int]


class Tombstone(NamedTuple):
    """A delete of a room's record."""

    dot: Dot
    at: int
    openings: frozenset[str]
    """The openings of the checkpoints that the delete has replaced."""
    holders: dict[str, int]
    """The time at which each node first had the delete on disk."""


def _covers(context: Context, dot: Dot) -> bool:
    return context.get(dot[0], 0) >= dot[1]


class StoredRooms:
    def __init__(self, history: RoomHistory) -> None:
        self._history = history
        self._checkpoints: dict[str, dict[Dot, frozenset[str]]] = defaultdict(dict)
        """The entries of every checkpoint of each room."""
        self._contexts: dict[tuple[Disk, str], Context] = {}
        """The context of each durable record."""
        self.tombstones: dict[str, list[Tombstone]] = defaultdict(list)
        self.holders: dict[str, set[str]] = defaultdict(set)
        """The nodes that have had each entry on disk."""
        self.unaware_holders: dict[str, set[str]] = defaultdict(set)
        """The holders that stored the entry before they stored a close of the entry's room."""
        self.hinted_keys: set[bytes] = set()
        """The keys for which a node has stored a write in place of an owner."""
        history.world.on_effect[PutHint].append(lambda _step, hint: self.hinted_keys.add(hint.key))
        history.world.on_effect[PutRecord].append(self._on_write)
        history.world.on_durable.append(self._on_durable)

    def _on_write(self, step: Step, write: PutRecord) -> None:
        """Register the versions that a node has just created."""
        room, versions = room_name_from_key(write.key), write.record.versions
        if step.host.disk.is_corrupt(write.partition, write.key):
            self._contexts.pop(
                (step.host.disk, room), None
            )  # The node can't read an earlier close.
        live = {(sibling.actor, sibling.counter) for sibling in versions.siblings}
        for sibling in versions.siblings:
            dot = sibling.actor, sibling.counter
            if sibling.value is not None:
                if dot not in self._checkpoints[room]:
                    self._checkpoints[room][dot] = _read_checkpoint(sibling)
            elif all(known.dot != dot for known in self.tombstones[room]):
                openings = self._openings_replaced(room, versions.context, live)
                self.tombstones[room].append(Tombstone(dot, self._history.world.now, openings, {}))

    def _openings_replaced(self, room: str, context: Context, live: set[Dot]) -> frozenset[str]:
        openings: set[str] = set()
        for dot, entries in self._checkpoints[room].items():
            if _covers(context, dot) and dot not in live:
                openings |= openings_in(entries)
        return frozenset(openings)

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if type(write) is DropRecord:
                self._contexts.pop((host.disk, room_name_from_key(write.key)), None)
            elif type(write) is PutRecord:
                self._on_durable_record(host, write)

    def _on_durable_record(self, host: Host, write: PutRecord) -> None:
        room, versions = room_name_from_key(write.key), write.record.versions
        closed = self.closed_on_disk(host, room, self._history.world.now)
        for sibling in versions.siblings:
            entries = self._checkpoints[room].get((sibling.actor, sibling.counter), ())
            for entry in entries:
                self.holders[entry].add(host.name)
                if closed.isdisjoint(entries):
                    self.unaware_holders[entry].add(host.name)
        self._contexts[host.disk, room] = versions.context
        for tombstone in self.tombstones[room]:
            if _covers(versions.context, tombstone.dot):
                tombstone.holders.setdefault(host.name, self._history.world.now)

    def may_read_stale_tombstone(self, room: str) -> bool:
        """Return whether a sloppy quorum can miss the reopening of a room, and find its earlier close."""
        return bool(self.tombstones[room]) and room_key(room) in self.hinted_keys

    def closed_on_disk(self, host: Host, room: str, since: int) -> set[str]:
        """Return the openings whose close has been part of a node's durable record since a time."""
        context = self._contexts.get((host.disk, room), {})
        deletes = (
            each
            for each in self.tombstones[room]
            if _covers(context, each.dot) and each.holders[host.name] <= since
        )
        return set().union(*(each.openings for each in deletes))

    def closed_on_quorum(self, room: str) -> set[str]:
        """Return the openings whose close has been on a write quorum of disks."""
        quorum = self._history.write_quorum
        deletes = (each for each in self.tombstones[room] if len(each.holders) >= quorum)
        return set().union(*(each.openings for each in deletes))


def _read_checkpoint(sibling: Sibling) -> frozenset[str]:
    checkpoint = decode_checkpoint(sibling)
    states = checkpoint.states or (checkpoint,)
    openings = {json.loads(each.argument)["name"] for each in states}
    return frozenset(openings).union(*(entries_of(each.state) for each in states))
