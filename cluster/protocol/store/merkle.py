"""Merkle trees, one per partition, which summarize a node's data in a few kilobytes.

A leaf is the XOR of the fingerprints of its keys, and the root is the XOR of the leaves, as in
Riak's Tictac trees. A write removes the old fingerprint and adds the new one without reading from
disk.

The trees are built page by page from disk at startup, and are rebuilt periodically. If a rebuilt
leaf differs from the leaf in memory, the disk no longer contains what was written.
`TreeRebuilt.corrected_leaves` counts such leaves.
"""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Iterable
from functools import reduce
from operator import xor
from typing import Final

from msgspec import Struct

from cluster.config import RepairConfig
from cluster.facts.node import TreeRebuilt
from cluster.protocol.effects import Records
from cluster.protocol.messages import LeafKeys, LeafRecords
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import (
    Record,
    Versions,
    fingerprint,
    merkle_leaf_index,
    scan_position,
)

ScanCursor = bytes
BytesRead = int


class MerkleLeaves:
    """Reads and compares the records in the leaves of a node's Merkle trees.

    A page has at most `keys_per_message` keys and about `page_bytes` of records, so each step of a
    comparison is short regardless of the size of the leaf.
    """

    def __init__(self, config: RepairConfig, records: Records) -> None:
        self._config = config
        self._records = records

    def read_page(
        self, partition: int, leaf: int, after_key: bytes
    ) -> tuple[list[tuple[bytes, Versions]], ScanCursor]:
        """Return a page of a leaf's records after the key `after_key`, and the last key of that page.

        The returned key is empty if the page reaches the end of the leaf.
        """
        config = self._config
        leaves = config.tree_leaves
        rows = self._records.leaf(partition, leaf, leaves, after_key, config.page_bytes)
        del rows[config.keys_per_message :]
        has_more = bool(rows) and bool(self._records.leaf(partition, leaf, leaves, rows[-1][0], 1))
        upto = rows[-1][0] if has_more else b""
        return [(key, record.versions) for key, record in rows], upto

    def find_differences(self, peer_keys: LeafKeys) -> LeafRecords:
        """Compare a peer's page of keys with local data. Return the records that differ and the
        keys that this node lacks.
        """
        rows, end = self.read_page(peer_keys.partition, peer_keys.leaf, peer_keys.after)
        # The two pages can end at different keys, so the response covers only their overlap.
        upto = min((e for e in (end, peer_keys.upto) if e), key=scan_position, default=b"")
        last_position = scan_position(upto) if upto else None
        remote_fingerprints = dict(peer_keys.keys)
        records: list[tuple[bytes, Versions]] = []
        for key, versions in rows:
            if last_position is not None and scan_position(key) > last_position:
                break
            if remote_fingerprints.pop(key, None) != fingerprint(key, versions):
                records.append((key, versions))
        wanted = tuple(
            key
            for key in remote_fingerprints
            if last_position is None or scan_position(key) <= last_position
        )
        return LeafRecords(peer_keys.number, "", upto, tuple(records), wanted)


ROW_BYTES: Final = 64
"""Bytes that each row counts against the page size, in addition to its values."""
HOT_MAX: Final = 4_096
"""Number of recently changed leaves at which expired entries are pruned. After pruning, the
threshold is twice the number of remaining entries, if that is higher.
"""


FINGERPRINTS_MAX: Final = 16_384
"""Maximum number of cached fingerprints. The cache is cleared when it is full."""


class _TreeBuild(Struct):
    """A Merkle tree that is still being built from the records on disk. `leaves` covers the keys up
    to the scan position `at`.
    """

    partition: int
    leaves: array[int]
    after: bytes = b""
    at: bytes = b""
    """Position of the key `after` in scan order. It is empty before the first page."""


class _RebuildTotals(Struct):
    """Running totals for the current series of Merkle tree rebuilds. They start from zero whenever
    the build queue becomes empty.
    """

    partitions: int = 0
    keys: int = 0
    corrected_leaves: int = 0
    """Number of leaves whose rebuilt hash differed from the hash in memory."""


class MerkleTrees:
    """A node's Merkle trees. A partition without data has no stored tree, and its root hash is 0."""

    def __init__(
        self, out: Outbox, config: RepairConfig, records: Records, partition_count: int
    ) -> None:
        self._out = out
        self._config = config
        self._records = records
        self._partitions = partition_count
        self._empty: array[int] = array("Q", bytes(8 * config.tree_leaves))
        self._leaves: dict[int, array[int]] = {}
        self._roots: dict[int, int] = {}
        self._invalid: set[int] = set()
        """Partitions whose tree is invalid until it has been rebuilt."""
        self._queue: deque[int] = deque()
        self._build: _TreeBuild | None = None
        self._totals = _RebuildTotals()
        self._rebuild_at = 0
        self._changes: dict[tuple[int, int], tuple[int, int]] = {}
        """Time and XOR delta of the latest change to each (partition, leaf)."""
        self._prune_threshold = HOT_MAX
        self._fingerprints: dict[tuple[int, bytes], int] = {}
        """Cached fingerprints of recently written keys. The next write to a key needs its old
        fingerprint to update the leaf.
        """

    # --- queries ------------------------------------------------------------------------------

    def is_built(self, partition: int) -> bool:
        """Return whether the tree of a partition covers all of its data on disk."""
        return partition not in self._invalid

    def root_hash(self, partition: int) -> int:
        """Return the 64-bit root hash of a partition, which is 0 if the partition is empty."""
        return self._roots.get(partition, 0)

    def leaf_hashes(self, partition: int) -> tuple[int, ...]:
        return tuple(self._leaves.get(partition, self._empty))

    def recently_changed(self, partition: int, leaf: int) -> bool:
        """Return whether a leaf changed so recently that the write might not have reached the other
        replicas.
        """
        change = self._changes.get((partition, leaf))
        return change is not None and self._out.now - change[0] < self._config.quiet_us

    def had_hash_until(self, partition: int, leaf: int, leaf_hash: int) -> int:
        """Return the time of a leaf's latest change if that change replaced `leaf_hash`, or 0."""
        at, xor_delta = self._changes.get((partition, leaf), (0, 0))
        previous_hash = self._leaves.get(partition, self._empty)[leaf] ^ xor_delta
        return at if previous_hash == leaf_hash else 0

    # --- incremental updates ------------------------------------------------------------------

    def on_record_changed(
        self, partition: int, key: bytes, old: Record | None, new: Record | None
    ) -> None:
        """Update a partition's tree after a record was written or deleted."""
        fingerprints, cache_key = self._fingerprints, (partition, key)
        xor_delta = 0
        if old is not None:
            xor_delta = fingerprints.get(cache_key) or fingerprint(key, old.versions)
        if new is not None:
            if len(fingerprints) >= FINGERPRINTS_MAX:
                fingerprints.clear()
            fingerprints[cache_key] = fingerprint(key, new.versions)
            xor_delta ^= fingerprints[cache_key]
        if not xor_delta:
            return
        key_position = scan_position(key)
        leaf = merkle_leaf_index(key_position, self._config.tree_leaves)
        self._changes[partition, leaf] = self._out.now, xor_delta
        if len(self._changes) > self._prune_threshold:
            self._prune_leaf_change_times()
        if partition not in self._invalid:
            leaves = self._leaves.get(partition)
            if leaves is None:
                leaves = self._leaves[partition] = self._empty[:]
            leaves[leaf] ^= xor_delta
            self._roots[partition] = self._roots.get(partition, 0) ^ xor_delta
        build = self._build
        if build is not None and build.partition == partition and key_position <= build.at:
            build.leaves[leaf] ^= xor_delta

    def _prune_leaf_change_times(self) -> None:
        cutoff = self._out.now - self._config.quiet_us
        self._changes = {leaf: each for leaf, each in self._changes.items() if each[0] > cutoff}
        self._prune_threshold = max(HOT_MAX, 2 * len(self._changes))

    # --- building -----------------------------------------------------------------------------

    def boot(self) -> None:
        """Start building the trees from disk. A tree isn't ready until its whole partition has been
        read.
        """
        self._rebuild_at = self._out.now + self._config.rebuild_period_us
        self.invalidate(p for p in range(self._partitions) if self._records.keys(p))
        self._schedule_tick()

    def invalidate(self, partitions: Iterable[int]) -> None:
        """Mark the Merkle trees of these partitions as invalid, and rebuild them from disk. This is
        needed after a write was rolled back or a corrupt record was found.
        """
        self._fingerprints.clear()
        for partition in partitions:
            self._invalid.add(partition)
            if self._build is not None and self._build.partition == partition:
                self._build = None
            elif partition in self._queue:
                continue
            self._queue.append(partition)
        self._schedule_tick()

    def invalidate_all(self) -> None:
        """Invalidate and rebuild all trees. A failed write also rolls back later writes, so any
        tree might be wrong.
        """
        self.invalidate(range(self._partitions))

    def _schedule_tick(self) -> None:
        due = self._rebuild_at
        if self._queue or self._build is not None:
            due = min(due, self._out.now + self._config.build_pause_us)
        self._out.set_timer(("trees",), due)

    def tick(self) -> None:
        """Continue building Merkle trees by reading the next page of records from disk. Also start
        the periodic rebuild of all trees if it is due.
        """
        now = self._out.now
        if now >= self._rebuild_at:
            self._rebuild_at = now + self._config.rebuild_period_us
            nonempty_partitions = (
                p for p in range(self._partitions) if self._records.keys(p) or self.root_hash(p)
            )
            queued = set(self._queue)
            self._queue.extend(p for p in nonempty_partitions if p not in queued)
        byte_budget = self._config.page_bytes
        while byte_budget > 0 and (self._queue or self._build is not None):
            byte_budget -= self._hash_next_page(byte_budget)
        if self._totals.partitions and not self._queue and self._build is None:
            totals, self._totals = self._totals, _RebuildTotals()
            self._out.emit(TreeRebuilt(totals.partitions, totals.keys, totals.corrected_leaves))
        self._schedule_tick()

    def _hash_next_page(self, byte_budget: int) -> BytesRead:
        """Add the next page of records to the current build, and return the approximate number of
        bytes read.
        """
        build = self._build
        if build is None:
            build = self._build = _TreeBuild(self._queue.popleft(), self._empty[:])
        rows = self._records.scan(build.partition, build.after, byte_budget)
        cost = ROW_BYTES
        for key, record in rows:
            key_position = scan_position(key)
            leaf = merkle_leaf_index(key_position, self._config.tree_leaves)
            build.leaves[leaf] ^= fingerprint(key, record.versions)
            build.after, build.at = key, key_position
            cost += ROW_BYTES + sum(len(s.value or b"") for s in record.versions.siblings)
        self._totals.keys += len(rows)
        if not rows:
            self._finish_build(build)
        return cost

    def _finish_build(self, build: _TreeBuild) -> None:
        partition = build.partition
        self._build = None
        self._totals.partitions += 1
        if partition in self._invalid:
            self._invalid.discard(partition)
        else:
            old_leaves = self._leaves.get(partition, self._empty)
            self._totals.corrected_leaves += sum(
                a != b for a, b in zip(old_leaves, build.leaves, strict=True)
            )
        self._leaves[partition] = build.leaves
        self._roots[partition] = reduce(xor, build.leaves, 0)
