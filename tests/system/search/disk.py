"""A simulated disk with a capacity, whose records a check can read without side effects."""

from __future__ import annotations

from collections.abc import Callable

from cluster.protocol.effects import DiskWrite, DropHint, DropRecord, Persist, PutHint, PutRecord
from cluster.protocol.records.versions import EMPTY, Versions, has_value
from cluster.sim.disk import Disk, DiskTables
from cluster.sim.simulator import NO_SPACE


def count_values(tables: DiskTables) -> int:
    """Count the records that aren't tombstones."""
    return sum(has_value(r.versions) for rows in tables.records.values() for r in rows.values())


class SmallDisk(Disk):
    """A disk that rejects a commit which adds values beyond its capacity, like the real store.

    It still stores votes and deletes. With a capacity of 0, it also rejects a value that replaces
    another one.
    """

    def __init__(self) -> None:
        super().__init__()
        self.capacity: int | None = None
        self.has_rejected = False
        """Whether the disk has ever rejected a commit."""
        self.hides_corrupt_keys = False
        """Whether corruption is reported without its keys, as for a corrupt database page."""
        self.on_durable: Callable[[tuple[DiskWrite, ...]], None] = lambda _writes: None
        self.announced: dict[tuple[int, bytes], Versions] = {}
        """The records that the current input has written so far, which aren't queued yet."""
        self.announced_hint_drops: set[tuple[str, bytes]] = set()
        """The target and the key of each hint that the current input has dropped so far."""
        self._lacks_space = False

    def finish_commit(self) -> tuple[int, list[int]]:
        rejects_everything, exceeds_capacity = self.full, self._exceeds_capacity()
        self._lacks_space |= exceeds_capacity
        self.full |= exceeds_capacity
        self.has_rejected |= self.full
        result = super().finish_commit()
        self.full = rejects_everything
        return result

    def would_reject(self) -> bool:
        return self.full or self._exceeds_capacity()

    def _exceeds_capacity(self) -> bool:
        if self.capacity is None:
            return False
        writes = tuple(write for persist in self._committing for write in persist.writes)
        if self.capacity == 0:
            return any(type(w) is PutRecord and has_value(w.record.versions) for w in writes)
        after = self.durable.copy()
        after.apply(writes)
        return count_values(after) > max(self.capacity, count_values(self.durable))

    def simulate_crash(self, *, commit_completes: bool) -> None:
        super().simulate_crash(commit_completes=commit_completes and not self._exceeds_capacity())

    def _make_durable(self, persist: Persist) -> None:
        super()._make_durable(persist)
        self.on_durable(persist.writes)

    def backup(self) -> SmallDisk:
        copy = SmallDisk()
        vars(copy).update(vars(super().backup()))
        return copy

    def error(self) -> str:
        """Return the error that the store reports from a rejected commit until it has space again."""
        if self._lacks_space:
            self._lacks_space = (
                self.capacity is not None and count_values(self.durable) >= self.capacity
            )
        return NO_SPACE if self.full or self._lacks_space else ""

    def committed(self, partition: int, key: bytes) -> Versions:
        """Return the durable versions of a key, even if its record is corrupt."""
        return _versions_in(self.durable, partition, key)

    def latest(self, partition: int, key: bytes) -> Versions:
        """Return the versions of a key with all pending writes, even if its record is corrupt."""
        announced = self.announced.get((partition, key))
        return _versions_in(self._visible, partition, key) if announced is None else announced

    def announce(self, write: DiskWrite) -> None:
        if type(write) is PutRecord:
            self.announced[write.partition, write.key] = write.record.versions
        elif type(write) is DropRecord:
            self.announced[write.partition, write.key] = EMPTY
        elif type(write) is DropHint:
            self.announced_hint_drops.add((write.target, write.key))
        elif type(write) is PutHint:
            self.announced_hint_drops.discard((write.target, write.key))

    def has_hint(self, key: bytes) -> bool:
        """Return whether a key has a hint for any node, with all pending writes."""
        targets = (target for target, _, hint_key, _ in self.hints() if hint_key == key)
        return any((target, key) not in self.announced_hint_drops for target in targets)

    def has_corrupt_records(self) -> bool:
        return bool(self._corrupt)

    def is_corrupt(self, partition: int, key: bytes) -> bool:
        return (partition, key) in self._corrupt


def _versions_in(tables: DiskTables, partition: int, key: bytes) -> Versions:
    record = tables.records.get(partition, {}).get(key)
    return EMPTY if record is None else record.versions
