"""A simulated disk with group commit, crashes, exhausted space, slow commits and corruption.

As in the real store (`cluster.runtime.storage.store`), a write is visible immediately and becomes durable
with the next commit. One commit runs at a time. A crash keeps all finished commits, and either
keeps or loses the whole commit in progress. A full disk rejects and rolls back the commit and all
writes queued behind it. A corrupt record reads as absent until it is rewritten. The simulator calls
`begin` and `end` for each commit.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Final

from cluster.protocol.effects import (
    DiskWrite,
    DropAll,
    DropHint,
    DropRecord,
    Persist,
    PutHint,
    PutMeta,
    PutRecord,
)
from cluster.protocol.records import versions
from cluster.protocol.records.versions import Record, merkle_leaf_range
from cluster.protocol.store.merkle import ROW_BYTES
from cluster.values.members import NodeId

SYNC_US: Final = (200, 2_000)
"""Minimum and maximum duration of a commit, typical of a disk with a battery-backed cache."""

position = lru_cache(maxsize=65_536)(versions.scan_position)
"""Cached version of `versions.position`, because binary searches call it repeatedly."""


class DiskTables:
    """The contents of a disk: its records, hints and metadata."""

    def __init__(self) -> None:
        self.records: dict[int, dict[bytes, Record]] = {}
        self.hints: dict[tuple[NodeId, int, bytes], int] = {}
        self.metas: dict[str, bytes] = {}
        self._order: dict[int, list[bytes]] = {}

    def copy(self) -> DiskTables:
        """Return an independent copy of the tables."""
        copy = DiskTables()
        copy.records = {p: dict(partition_records) for p, partition_records in self.records.items()}
        copy.hints = dict(self.hints)
        copy.metas = dict(self.metas)
        return copy

    def apply(self, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            match write:
                case PutRecord():
                    partition_records = self.records.setdefault(write.partition, {})
                    if write.key not in partition_records and write.partition in self._order:
                        insort(self._order[write.partition], write.key, key=position)
                    partition_records[write.key] = write.record
                case DropRecord(partition, key):
                    if self.records.get(partition, {}).pop(key, None) is not None:
                        self._order.pop(partition, None)
                case PutHint(target, partition, key, at):
                    self.hints[target, partition, key] = at
                case DropHint(target, partition, key):
                    self.hints.pop((target, partition, key), None)
                case PutMeta(name, blob):
                    self.metas[name] = blob
                case DropAll():
                    self.records.clear()
                    self.hints.clear()
                    self._order.clear()

    def keys_in_hash_order(self, partition: int) -> list[bytes]:
        """Return a partition's keys in hash order. The caller must not modify the list."""
        order = self._order.get(partition)
        if order is None:
            order = self._order[partition] = sorted(self.records.get(partition, ()), key=position)
        return order


class Disk:
    """The disk of one simulated machine. It implements `cluster.protocol.effects.Records`."""

    def __init__(self) -> None:
        self.epoch = 0
        """Epoch of the last boot that used this disk, or 0 for a new disk."""
        self.starts = 0
        """Number of boots that have used this disk."""
        self.commits = 0
        """Number of write batches that have become durable, without those of processes that no peer
        has admitted. Peers compare copies by this count.
        """
        self._uncounted_commits = 0
        """Number of the running process's batches that count only after its admission."""
        self.is_original = True
        """Whether the disk passes for an original. A file copy does only after its first commit."""
        self.full = False
        self.names_cause = False
        """Whether a full disk reports a lack of space. Otherwise, it stands for any failing disk."""
        self.sync_us: tuple[int, int] = SYNC_US
        self.durable = DiskTables()
        self._visible = self.durable
        """The state that the running node reads, which includes uncommitted writes."""
        self._queued: list[Persist] = []
        self._committing: list[Persist] = []
        self._corrupt: set[tuple[int, bytes]] = set()
        self.found: list[int] = []
        """Partitions in which a corrupt record was read. The simulator reports them to the node."""
        self.found_positions: list[bytes] = []
        """The scan position of each record in `found`."""
        self._reported: set[tuple[int, bytes]] = set()
        self.corrupt_counts: dict[int, int] = {}

    # --- crashes and faults --------------------------------------------------------------------

    def open(self) -> None:
        self._queued, self._committing = [], []
        self._uncounted_commits = 0
        self._visible = self.durable.copy()
        self.found.clear()
        self.found_positions.clear()
        self._reported.clear()
        self.corrupt_counts.clear()

    def simulate_crash(self, *, commit_completes: bool) -> None:
        """Discard the writes that are not yet durable, as a crash would. If `commit_completes` is true,
        the commit that was in progress completes first.
        """
        if commit_completes and not self.full:
            for persist in self._committing:
                self._make_durable(persist)
        self._queued, self._committing = [], []
        self._visible = self.durable

    def wipe(self) -> None:
        """Erase all data on the disk, and reset the counter that identifies the node's latest start
        (its epoch).
        """
        self.epoch = self.starts = self.commits = 0
        self.durable = self._visible = DiskTables()
        self._corrupt.clear()

    def backup(self) -> Disk:
        """Return a copy of the durable state, as `cp` would make it. To imitate a snapshot of a volume,
        set the copy's `is_original`.
        """
        copy = Disk()
        copy.is_original = False
        copy.epoch, copy.starts, copy.commits = self.epoch, self.starts, self.commits
        copy.durable = copy._visible = self.durable.copy()
        copy._corrupt = set(self._corrupt)
        return copy

    def try_corrupt_record(self, partition: int, key: bytes) -> bool:
        """Corrupt one durable record. Return False if the record doesn't exist."""
        if key not in self.durable.records.get(partition, {}):
            return False
        self._corrupt.add((partition, key))
        self._reported.discard((partition, key))
        return True

    def partition_key_pairs(self) -> list[tuple[int, bytes]]:
        """Return the (partition, key) of every durable record, in storage order."""
        return [
            (p, k) for p in sorted(self.durable.records) for k in self.durable.keys_in_hash_order(p)
        ]

    def corrupt_partition_key_pairs(self) -> list[tuple[int, bytes]]:
        """Return the (partition, key) of every corrupt record, sorted."""
        return sorted(self._corrupt)

    def has_corrupt_record(self, partition: int, key: bytes) -> bool:
        return (partition, key) in self._corrupt

    def record(self, partition: int, key: bytes) -> Record | None:
        """Return the durable record of a key, or None if it is missing or corrupt."""
        if (partition, key) in self._corrupt:
            return None
        return self.durable.records.get(partition, {}).get(key)

    # --- commits -------------------------------------------------------------------------------

    def enqueue_and_check_idle(self, persist: Persist) -> bool:
        """Queue writes for the next commit. Reads see the writes immediately. Return True if the
        disk was idle, in which case the caller must start a commit.
        """
        self._visible.apply(persist.writes)
        self._queued.append(persist)
        return not self._committing and len(self._queued) == 1

    def try_begin_commit(self) -> bool:
        """Start a commit of all queued writes. Return False if there are none."""
        self._committing, self._queued = self._queued, []
        return bool(self._committing)

    def finish_commit(self) -> tuple[int, list[int]]:
        """Finish the commit that is in progress. Each batch of writes is identified by a number.
        Return the highest number that is now durable, and the numbers of the rejected batches.
        """
        batch, self._committing = self._committing, []
        if not self.full:
            for persist in batch:
                self._make_durable(persist)
            return batch[-1].token, []
        lost = [persist.token for persist in (*batch, *self._queued)]
        self._queued = []
        self._visible = self.durable.copy()
        return 0, lost

    @property
    def has_queued_writes(self) -> bool:
        """Whether any writes are waiting for the next commit."""
        return bool(self._queued)

    def has_pending_write(self, keys: list[bytes]) -> bool:
        """Return whether a commit is outstanding for one of these keys, or for a caller that only
        waits for earlier writes.
        """
        return any(
            not persist.writes or any(getattr(w, "key", None) in keys for w in persist.writes)
            for persist in (*self._committing, *self._queued)
        )

    def _make_durable(self, persist: Persist) -> None:
        self._uncounted_commits += bool(persist.writes)
        self.is_original |= bool(persist.writes)
        if persist.is_counted:
            self.commits += self._uncounted_commits
            self._uncounted_commits = 0
        self.durable.apply(persist.writes)
        if self._corrupt:
            for write in persist.writes:
                if isinstance(write, PutRecord | DropRecord):
                    self._corrupt.discard((write.partition, write.key))

    # --- reading (`cluster.protocol.effects.Records`) -----------------------------------------------------

    def load(self, partition: int, key: bytes) -> Record | None:
        """Return the record of a key, or None if it is missing or corrupt."""
        partition_records = self._visible.records.get(partition)
        if partition_records is None or (self._corrupt and self._is_corrupt(partition, key)):
            return None
        return partition_records.get(key)

    @contextmanager
    def without_reporting_corruption(self) -> Generator[None]:
        """Let an observer read records, without the node learning that some of them are corrupt."""
        reported, self._reported = self._reported, set(self._corrupt)
        try:
            yield
        finally:
            self._reported = reported

    def _is_corrupt(self, partition: int, key: bytes) -> bool:
        """Return whether a record is corrupt and has not been rewritten since."""
        if (partition, key) not in self._corrupt:
            return False
        visible_record = self._visible.records.get(partition, {}).get(key)
        damaged = visible_record is self.durable.records.get(partition, {}).get(key)
        if damaged and (partition, key) not in self._reported:
            self._reported.add((partition, key))
            self.corrupt_counts[partition] = self.corrupt_counts.get(partition, 0) + 1
            self.found.append(partition)
            self.found_positions.append(position(key))
        return damaged

    def scan(self, partition: int, after: bytes, bytes_max: int) -> list[tuple[bytes, Record]]:
        """Return the next page of a partition's records in hash order. The page starts after the
        key `after` and has about `bytes_max` bytes.
        """
        return self.leaf(partition, 0, 1, after, bytes_max)

    def leaf(
        self, partition: int, leaf: int, leaves: int, after: bytes, bytes_max: int
    ) -> list[tuple[bytes, Record]]:
        """Return the next page of the records in one Merkle tree leaf. The page starts after the
        key `after` and has about `bytes_max` bytes.
        """
        page: list[tuple[bytes, Record]] = []
        size = 0
        order = self._visible.keys_in_hash_order(partition)
        first, end = merkle_leaf_range(leaf, leaves)
        begin = max(first, position(after)) if after else first
        start = bisect_right(order, begin, key=position) if begin else 0
        for index in range(start, len(order)):
            key = order[index]
            if size >= bytes_max or (leaves > 1 and position(key) >= end):
                break
            record = self.load(partition, key)
            if record is not None and key:  # The real store also skips an empty key.
                page.append((key, record))
                values = sum(len(s.value or b"") for s in record.versions.siblings)
                size += len(key) + values + ROW_BYTES
        return page

    def keys(self, partition: int) -> int:
        """Return the number of keys in a partition."""
        partition_records = self._visible.records.get(partition)
        return len(partition_records) if partition_records else 0

    def hints(self) -> Iterator[tuple[NodeId, int, bytes, int]]:
        """Yield every hint as (target, partition, key, creation time)."""
        for (target, partition, key), at in list(self._visible.hints.items()):
            yield target, partition, key, at

    def meta(self, name: str) -> bytes | None:
        """Return a value stored with `PutMeta`, or None if it is missing."""
        return self._visible.metas.get(name)
