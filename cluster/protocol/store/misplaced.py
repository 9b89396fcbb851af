"""The removal of replicas that a node stores but doesn't own."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from cluster.config import RepairConfig
from cluster.facts.node import CopiesDropped
from cluster.protocol.effects import DropRecord, Records
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.hints import Hints
from cluster.protocol.store.merkle import MerkleTrees
from cluster.protocol.store.placement import Placement
from cluster.values.members import NodeId


class _Deletion(Struct, frozen=True):
    """The progress of the deletion of one copy."""

    root_hash: int
    """The root hash of the remaining keys, all of which every owner has confirmed."""
    deleted: int = 0
    after: bytes = b""
    """The key after which the deletion continues."""


class MisplacedCopies:
    """Tracks the partitions that this node stores but doesn't own, and deletes them when that is
    safe.

    A ring change leaves copies on former owners, and a network partition leaves writes on the
    fallback nodes of the smaller side. The current owners might never have seen these writes. For
    example, after two overlapping network partitions, a new owner can merge from N-W+1 nodes that
    all missed an acknowledged write.

    Anti-entropy therefore compares a misplaced copy with each owner, and sends the owner any
    versions that it lacks. The copy stays until *every* owner in the current ring has confirmed
    that it persisted the copy's current content. The copy is then deleted page by page, except for
    keys with a pending hint. A further write stops the deletion. A copy is never deleted while the ring has fewer members than the
    write quorum.
    """

    def __init__(
        self,
        out: Outbox,
        config: RepairConfig,
        placement: Placement,
        records: Records,
        hints: Hints,
        trees: MerkleTrees,
    ) -> None:
        self._out = out
        self._config = config
        self._placement = placement
        self._records = records
        self._hints = hints
        self._trees = trees
        self.partitions: tuple[int, ...] = ()
        """Sorted partitions in which this node stores keys although it doesn't own them."""
        self._confirmations: dict[int, tuple[int, set[NodeId]]] = {}
        """For each partition, the root hash that was compared and the owners that confirmed it."""
        self._dropping: dict[int, _Deletion] = {}
        self._last_compared: dict[NodeId, int] = {}
        self.on_drop: Callable[[int], None] = lambda _partition: None
        """Callback that runs before keys of a partition are deleted, because the local copy is then
        incomplete.
        """

    def rescan_partitions(self) -> None:
        """Recompute the list of misplaced partitions. This runs periodically and after a ring
        change.
        """
        placement, keys = self._placement, self._records.keys
        owned = set(placement.owned_partitions())
        partitions = range(placement.ring.partitions)
        self.partitions = tuple(p for p in partitions if p not in owned and keys(p))
        self._dropping = {p: at for p, at in self._dropping.items() if p in self.partitions}

    def on_ring_changed(self) -> None:
        """Handle a change in partition ownership. Earlier confirmations that an owner has this
        node's data are discarded, because those nodes might no longer be owners.
        """
        self._confirmations.clear()
        self._last_compared.clear()
        self._dropping.clear()
        self.rescan_partitions()

    def partitions_to_compare_with(self, owner: NodeId) -> list[int]:
        """Return the partitions that still have to be compared with the node `owner`, in
        round-robin order.

        These partitions belong to `owner`, but this node has a leftover copy. `owner` hasn't yet
        confirmed that it has all of the data in that copy.
        """
        owners = self._placement.ring.owners
        partitions = [
            p for p in self.partitions if owner in owners[p] and not self._owner_has_data(p, owner)
        ]
        last_compared = self._last_compared.get(owner, -1)
        return sorted(partitions, key=lambda p: (p <= last_compared, p))

    def count_synced_owners(self, partition: int) -> int:
        """Count the owners of a partition that have confirmed that all of this node's data for the
        partition is on their disks.
        """
        owners = self._placement.ring.owners[partition]
        return sum(self._owner_has_data(partition, owner) for owner in owners)

    def current_owners(self) -> list[NodeId]:
        """Return the sorted names of the nodes that own this node's leftover partitions. A leftover
        partition is one that this node stores but doesn't own.
        """
        return sorted({o for p in self.partitions for o in self._placement.ring.owners[p]})

    def mark_compared(self, owner: NodeId, partition: int) -> None:
        """Record the last partition that was compared with `owner`, so that the next round starts
        after it.
        """
        self._last_compared[owner] = partition

    def has_nothing_for(self, partition: int, owner: NodeId) -> bool:
        """Return whether this node stores no data of a partition that `owner` might lack. Corrupt
        records don't count, because no owner can confirm them.
        """
        is_empty = not self._records.scan(partition, b"", 1)
        return is_empty or self._owner_has_data(partition, owner)

    def _is_deletion_confirmed(self, partition: int) -> bool:
        """Return whether a copy is being deleted, and hasn't received a write since that began."""
        deletion = self._dropping.get(partition)
        return deletion is not None and deletion.root_hash == self._trees.root_hash(partition)

    def _owner_has_data(self, partition: int, owner: NodeId) -> bool:
        if self._is_deletion_confirmed(partition):
            return True
        root, owners = self._confirmations.get(partition, (0, frozenset[NodeId]()))
        return owner in owners and root == self._trees.root_hash(partition)

    def mark_owner_synced(self, partition: int, owner: NodeId, root_hash: int) -> None:
        """Record that the node `owner` has stored all data from this node's copy of a partition.
        `root_hash` is the Merkle root hash of the copy that was confirmed.

        This node starts to delete its copy when every owner has confirmed the current root hash.
        """
        if partition not in self.partitions or self._trees.root_hash(partition) != root_hash:
            return
        previous_root, confirmed_owners = self._confirmations.get(
            partition, (root_hash, set[NodeId]())
        )
        owners = {owner} | (confirmed_owners if previous_root == root_hash else set[NodeId]())
        self._confirmations[partition] = (root_hash, owners)
        placement = self._placement
        if owners >= set(placement.ring.owners[partition]) and placement.has_quorum_of_members():
            self._confirmations.pop(partition)
            if not self._is_deletion_confirmed(partition):
                self._dropping[partition] = _Deletion(root_hash)
                self._out.set_timer(("misplaced",), self._out.now)

    def delete_next_page(self) -> None:
        """Delete the next page of records from a leftover copy of a partition. A copy is deleted
        only after every owner has confirmed that it has the data.
        """
        self._dropping = {p: d for p, d in self._dropping.items() if self._is_deletion_confirmed(p)}
        if not self._dropping:
            return
        partition = min(self._dropping)
        deletion = self._dropping[partition]
        self.on_drop(partition)
        rows = self._records.scan(partition, deletion.after, self._config.page_bytes)
        has_hint = self._hints.has_hint
        drops = [DropRecord(partition, key) for key, _ in rows if not has_hint(partition, key)]
        if drops:
            self._out.persist(tuple(drops))
        deleted = deletion.deleted + len(drops)
        if rows:
            self._dropping[partition] = _Deletion(
                self._trees.root_hash(partition), deleted, rows[-1][0]
            )
        else:
            del self._dropping[partition]
            self._out.emit(CopiesDropped(partition, deleted))
            self.rescan_partitions()
        if self._dropping:
            self._out.set_timer(("misplaced",), self._out.now + self._config.build_pause_us)
