"""The disks that might have the only other copies of a corrupt record.

A transfer knows only the holders of a partition, but any member can have stored a write as a fallback
node. A node that finds a corrupt record therefore *relies* on every other disk, whether or not it owns
the partition. It records a loss if one of those disks is erased, and W-1 of them are erased or absent.
The corruption and the erasure can become known in either order:

- The node relies on a disk until its member has finished its transfers while all owners are alive, so
  that the member could deliver its copy. This survives a restart.
- The node also relies on a disk that it already knows to be erased, unless W-1 owners have confirmed the
  node's own data since. After a restart, it learns of such a disk again from its saved member list.
"""

from __future__ import annotations

from typing import Final

import msgspec

from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.losses import Losses
from cluster.protocol.store.placement import Placement
from cluster.util.undecodable import decode_or_none
from cluster.values.losses import DiskId, DiskIds
from cluster.values.members import MemberRecord

_RELIED_ON_KEY: Final = "relied-on"
"""Metadata key of the disks that might have the intact copies."""


class CorruptCopies:
    """Records a loss when a corrupt record and erased disks add up to W replicas."""

    def __init__(
        self, out: Outbox, members: Membership, placement: Placement, losses: Losses
    ) -> None:
        self._out = out
        self._members = members
        self._placement = placement
        self._losses = losses
        self._other_copies = out.config.data.write_quorum - 1
        self.relied_on: dict[int, set[DiskId]] = {}
        """For each partition with a corrupt record, the disks that might have an undelivered copy."""
        self._erased_at: dict[DiskId, int] = {}
        """The erased disks that might have shared a write with this node, each with the time at which
        this node learned of the erasure, in microseconds.
        """

    def load(self, records: Records) -> None:
        saved = decode_or_none(records.meta(_RELIED_ON_KEY), dict[int, DiskIds]) or {}
        self.relied_on = {partition: set(disks) for partition, disks in saved.items()}

    def _save(self) -> None:
        saved = {partition: sorted(disks) for partition, disks in self.relied_on.items()}
        write = PutMeta(_RELIED_ON_KEY, msgspec.msgpack.encode(saved))
        self._out.persist_or_repeat((write,), self._save)

    def add(self, partition: int) -> None:
        """Handle a corrupt record that a read has just found."""
        if not self._other_copies:
            return
        member_records = self._members.records
        disks = {
            (name, member_records[name].disk) for name in self._members.roster.possible_holders()
        }
        self._update(partition, disks.union(self._erased_at, self.relied_on.get(partition, ())))

    def on_member_updated(self, member_record: MemberRecord, old: MemberRecord | None) -> None:
        if old is not None and old.might_have_unique_writes:
            old_disk = old.name, old.disk
            if (
                member_record.directory_epoch > (old.disk or old.epoch)
                and not member_record.is_forcibly_removed
            ):
                self._erased_at[old_disk] = self._out.now
        for partition, disks in list(self.relied_on.items()):
            self._update(partition, disks)

    def on_peer_filled(self, disk: DiskId) -> None:
        """Handle the report that a disk is in use, and that its node has finished its transfers."""
        for partition, disks in list(self.relied_on.items()):
            owners = self._placement.ring.owners[partition]
            if disk in disks and all(map(self._members.is_alive, owners)):
                self._update(partition, disks - {disk})
        for erased, since in list(self._erased_at.items()):
            partitions = range(self._placement.ring.partitions)
            if all(self._is_own_data_replicated(partition, since) for partition in partitions):
                del self._erased_at[erased]

    def _is_own_data_replicated(self, partition: int, since: int) -> bool:
        others = [name for name in self._placement.ring.owners[partition] if name != self._out.name]
        confirmed = sum(self._losses.owner_has_data(partition, name, since) for name in others)
        return confirmed >= min(self._other_copies, len(others))

    def _update(self, partition: int, disks: set[DiskId]) -> None:
        """Rely on these disks for a partition, or record its loss."""
        disks = self._losses.without_replacements(set(filter(self._might_have_copy, disks)))
        erased = set(filter(self._losses.is_erased, disks))
        unread = erased.union(disk for disk in disks if not self._members.is_alive(disk[0]))
        if erased and len(unread) >= self._other_copies:
            self._losses.record_unread((partition,), unread, len(unread) - self._other_copies + 1)
            self._losses.save()
            disks = set()
        if disks == self.relied_on.get(partition, set()):
            return
        if disks:
            self.relied_on[partition] = disks
        else:
            del self.relied_on[partition]
        self._save()

    def _might_have_copy(self, disk: DiskId) -> bool:
        """Return whether a disk's data was neither handed over nor given up by an operator."""
        member_record = self._members.records.get(disk[0])
        if member_record is None or member_record.is_forcibly_removed:
            return False
        is_current = member_record.disk == disk[1]
        return self._losses.is_erased(disk) or (
            is_current and member_record.might_have_unique_writes
        )
