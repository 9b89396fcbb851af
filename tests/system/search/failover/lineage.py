"""The client writes from which each record of a `failover` cluster descends."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from cluster.node.masters.replication import WriteStamp, write_stamp_of
from cluster.protocol.effects import PutRecord
from cluster.protocol.messages import Accept, CopyPage
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import EMPTY, Sibling, Versions
from cluster.sim.hosts import Host
from tests.system.search.disk import SmallDisk
from tests.system.search.failover.clients import writes_in
from tests.system.search.steps import Step
from tests.system.search.world import SearchWorld


class AppliedWrite(NamedTuple):
    """A client's write, as one master has applied it."""

    key: bytes
    stamp: WriteStamp
    written_at: int
    """The time of the write, by the clock of its master."""
    is_deletion: bool = False

    def __str__(self) -> str:
        stamp = self.stamp
        return f"write {stamp.seq} of {stamp.master} in term {stamp.term} to {self.key.decode()}"


class Ancestry(NamedTuple):
    """The history of one record."""

    writes: frozenset[AppliedWrite] = frozenset()
    numbers: frozenset[int] = frozenset()
    """The clients' numbers of the writes whose repeats the record must recognize."""
    replaced_at: int = 0
    """The time of the latest write that replaced the whole value."""

    def lacks(self, writes: frozenset[AppliedWrite]) -> list[AppliedWrite]:
        """Return those of the writes that this record neither descends from nor supersedes."""
        return sorted(w for w in writes - self.writes if w.written_at >= self.replaced_at)


class NewRecord(NamedTuple):
    """A record that a master has created, and the records from which it was created."""

    step: Step
    key: bytes
    versions: Versions
    own: Versions
    """The master's previous record, which is empty if that record was corrupt."""
    merged: Versions | None
    """The follower's record in a merge, or None for a client's write."""


NO_ANCESTRY: Final = Ancestry()


def is_unreadable(disk: SmallDisk, partition: int, key: bytes) -> bool:
    """Return whether a record is corrupt, and no pending write replaces it."""
    is_corrupt = disk.is_corrupt(partition, key)
    return is_corrupt and disk.latest(partition, key) is disk.committed(partition, key)


def replaces_whole_value(versions: Versions) -> bool:
    typed = type_and_value(versions)
    return typed is None or typed[0] == "lww"


class Lineage:
    """Follows the creation of every record."""

    def __init__(self, world: SearchWorld) -> None:
        self._world = world
        self._ancestries: dict[tuple[bytes, Sibling], Ancestry] = {}
        self._received: dict[tuple[str, bytes], Versions] = {}
        """The latest record of each key that each node has received in a page."""
        self._by_stamp: dict[tuple[str, bytes, WriteStamp], AppliedWrite] = {}
        self.has_merged = False
        """Whether any master has merged the data of another origin."""
        self.restarted_keys: set[bytes] = set()
        """The keys that a master has written while its record was corrupt."""
        self.on_new_record: list[Callable[[NewRecord], None]] = []
        world.on_input[CopyPage].append(self._on_page)
        world.on_effect[PutRecord].append(self._on_record)

    def ancestry(self, key: bytes, versions: Versions) -> Ancestry:
        return self._ancestries[key, versions.siblings[0]] if versions.siblings else NO_ANCESTRY

    def find_write(self, host: Host, key: bytes, stamp: WriteStamp) -> AppliedWrite | None:
        """Return the write with this stamp that a node has stored most recently."""
        return self._by_stamp.get((host.name, key, stamp))

    def _on_page(self, step: Step, page: CopyPage) -> None:
        sender_disk = self._world.hosts[step.sender].disk
        has_data = bool(page.records or page.unreadable) or sender_disk.has_corrupt_records()
        self.has_merged |= step.host.node.policy.rule().leads and has_data
        for key, versions in page.records:
            self._received[step.name, key] = versions

    def _on_record(self, step: Step, write: PutRecord) -> None:
        key, versions = write.key, write.record.versions
        if (key, versions.siblings[0]) not in self._ancestries:
            assert type(step.cause) is not Accept
            self._add_record(step, write)
        for each in self.ancestry(key, versions).writes:
            self._by_stamp[step.name, key, each.stamp] = each

    def _add_record(self, step: Step, write: PutRecord) -> None:
        key, versions, disk = write.key, write.record.versions, step.host.disk
        own = disk.latest(write.partition, key)
        if is_unreadable(disk, write.partition, key):
            own = EMPTY
            self.restarted_keys.add(key)
        merged = self._received[step.name, key] if type(step.cause) is CopyPage else None
        parent, numbers = self.ancestry(key, own), frozenset(writes_in(versions))
        if merged is None:
            written_at = versions.siblings[0].written_at
            is_deletion = versions.siblings[0].value is None
            applied = AppliedWrite(key, write_stamp_of(versions), written_at, is_deletion)
            writes = parent.writes | {applied}
            replaced_at = written_at if replaces_whole_value(versions) else parent.replaced_at
            ancestry = Ancestry(writes, parent.numbers | numbers, replaced_at)
        else:
            other = self.ancestry(key, merged)
            replaced_at = max(parent.replaced_at, other.replaced_at)
            ancestry = Ancestry(parent.writes | other.writes, numbers, replaced_at)
        self._ancestries[key, versions.siblings[0]] = ancestry
        for callback in self.on_new_record:
            callback(NewRecord(step, key, versions, own, merged))
