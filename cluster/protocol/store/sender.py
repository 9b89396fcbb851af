"""The sending side of partition transfers. `cluster.protocol.store.transfer` is the receiving side.

A corrupt record reads as absent, and a repair from one stale replica would hide that it had a later write.
Its partition is therefore *damaged*, and counts as incomplete until this node has fetched it again.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from cluster.config import DataConfig
from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.membership.holders import PartitionHolders
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Fetch, FetchPage
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import Record
from cluster.protocol.store.corrupt_copies import CorruptCopies
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.ring import Ring
from cluster.util.undecodable import decode_or_none
from cluster.values.losses import Loss
from cluster.values.members import NodeId

DAMAGED_KEY: Final = "damaged"
"""Metadata key of the damaged partitions."""


class TransferSource:
    """The sending side of transfers, which tracks the complete partitions on this node and serves
    their pages.

    A new owner must merge from N-W+1 complete replicas. A current owner is complete when its own
    transfer has finished. A *former* owner is complete only for its successors, which are the nodes
    that have been owners ever since it lost the partition. A node that became an owner later also
    needs the writes from the rings in between, which the former owner never received (see
    tests/cluster/protocol/store/test_ring_changes.py).

    A source serves a page only if both nodes use the same ring. From then on, the source stores a
    hint for the new owners whenever a late write from an older ring arrives, so no write is missed.
    A transfer never deletes data at the source.
    """

    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        placement: Placement,
        records: Records,
        corrupt_copies: CorruptCopies,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._records = records
        self._corrupt_copies = corrupt_copies
        self.complete: set[int] = set(range(placement.ring.partitions))
        """Partitions that this node owns and has completely."""
        self.damaged: set[int] = set()
        """Partitions that this node owns, and that are incomplete because of a corrupt record."""
        self._successors: dict[int, set[NodeId]] = {}
        """For each partition that was complete when this node lost it, the nodes that have owned it
        ever since.
        """
        self.holders = PartitionHolders(members)
        self.losses_of: Callable[[int], tuple[Loss, ...]] = lambda _partition: ()
        """Callback that returns the records of a partition's losses."""

    def restore_complete_partitions(self, partitions: tuple[int, ...]) -> None:
        """Restore the set of complete partitions that was saved before a restart."""
        self.damaged = self._load_damaged()
        self.complete = (set(partitions) - self.damaged) & set(self._placement.owned_partitions())

    def _load_damaged(self) -> set[int]:
        return set(decode_or_none(self._records.meta(DAMAGED_KEY), tuple[int, ...]) or ())

    def damage_disk_writes(self) -> tuple[PutMeta, ...]:
        """Return the disk write that saves `damaged`, if it has changed."""
        if self.damaged == self._load_damaged():
            return ()
        return (PutMeta(DAMAGED_KEY, msgspec.msgpack.encode(sorted(self.damaged))),)

    def might_lack_corrupt_write(self, partition: int) -> bool:
        """Return whether a corrupt record on this node might have had a write that no transfer has
        restored. That remains so after the partition has moved to other owners.
        """
        return partition in self.damaged or partition in self._corrupt_copies.relied_on

    def mark_all_incomplete(self) -> None:
        """Mark every partition as incomplete, because this node might have missed writes."""
        self.complete.clear()
        self._successors.clear()

    def on_ring_changed(self, old: Ring, new: Ring) -> None:
        me = self._out.name
        for partition, owners in enumerate(new.owners):
            if me in owners:
                self._successors.pop(partition, None)
                if me not in old.owners[partition]:
                    self.complete.discard(partition)
            elif partition in self.complete:
                self.complete.discard(partition)
                self._successors[partition] = set(owners)
            elif partition in self._successors:
                self._successors[partition] &= set(owners)

    def on_copy_dropped(self, partition: int) -> None:
        """Record that this node is deleting its copy of a partition that it used to own. The copy
        is no longer offered to other nodes as complete.
        """
        self._successors.pop(partition, None)

    def on_disk_replaced(self, name: NodeId) -> None:
        """Stop treating a member as a successor. It has lost the writes that it received after this
        node gave up the partitions.
        """
        for successors in self._successors.values():
            successors.discard(name)

    def on_requester_seen(self, name: NodeId, epoch: int) -> None:
        """Assume that a requester has a new disk if gossip hasn't described its process yet."""
        member_record = self._members.records.get(name)
        if member_record is not None and member_record.epoch < epoch:
            self.on_disk_replaced(name)

    def has_full_partition_for(self, partition: int, requester: NodeId) -> bool:
        """Return whether this node has all of the data that `requester` needs for a partition."""
        return partition in self.complete or requester in self._successors.get(partition, ())

    def send_page(self, fetch: Fetch, requester: NodeId) -> None:
        """Send one page of a partition to the node that requested it."""
        ring = self._placement.ring
        if requester not in self._members.records:
            return
        partition = fetch.partition
        refused = ""
        is_wanted = not fetch.only_if_complete or self.has_full_partition_for(partition, requester)
        rows: list[tuple[bytes, Record]] = []
        last, total = True, 0
        if fetch.digest != ring.digest:
            refused = f"{self._out.name} to use the same ring"
        elif partition < ring.partitions and is_wanted:
            total = self._records.keys(partition)
            if total:
                limit = self._config.transfer_page_bytes
                rows = self._records.scan(partition, fetch.after, limit)
            # Most partitions fit in one page, which needs no second scan to detect the end.
            if rows and (fetch.after or len(rows) < total):
                last = not self._records.scan(partition, rows[-1][0], 1)
        records = tuple((key, record.versions) for key, record in rows)
        # The scan can have found a corrupt record.
        is_complete = self.has_full_partition_for(partition, requester)
        page = FetchPage(
            fetch.number,
            partition,
            records,
            last,
            is_complete,
            refused,
            total,
            disk=self._members.own_record.disk,
            holders=() if refused else self.holders.of(partition),
            losses=self.losses_of(partition),
            is_damaged=self.might_lack_corrupt_write(partition),
        )
        self._members.send(requester, page)
