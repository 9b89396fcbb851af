"""The disks of former `failover` masters, which might have the only copy of a write.

A master acknowledges a write before any follower has it. If the master returns with its disk, it
copies its successor and counts the writes that it discards (`cluster.node.masters.lost_writes`). If it
returns with another disk, no node can count them, so the current master records a possible loss.

Only a disk's own node lists the disk as a master's, or as compared. Heartbeats and their responses
spread those records, so the current master also learns of a master that it has never met. A disk is
listed from its first key, because a disk without keys gets a new identity at each start.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.util.undecodable import decode_or_none
from cluster.values.losses import DiskId
from cluster.values.master_history import (
    TERMS_MAX,
    MasterDisk,
    MasterDiskRecords,
    MasterDiskState,
)

_DISKS_KEY: Final = "master-disks"
"""Metadata key of the encoded `MasterDiskRecords`."""


class MasterDisks:
    """One node's stored records of the disks that masters have used."""

    def __init__(self, out: Outbox, members: Membership, records: Records) -> None:
        self._out = out
        self._members = members
        self.records: MasterDiskRecords = (
            decode_or_none(records.meta(_DISKS_KEY), tuple[MasterDisk, ...]) or ()
        )
        self._is_reporting = False
        """Whether a loss is waiting for its commit."""

    def merge(self, others: Iterable[MasterDisk]) -> None:
        """Add records, and keep the latest one of each disk."""
        ordered = sorted({*self.records, *others}, key=_precedence)
        latest = {_disk_id(disk): disk for disk in ordered}
        records = tuple(sorted(latest.values(), key=_precedence)[-TERMS_MAX:])
        if records != self.records:
            self.records = records
            self._save()

    def list_own_disk(self, term: int) -> None:
        """Record that this node is the master of a term, and has keys."""
        self.merge([MasterDisk(*self._own_disk_id(), term)])

    def lists_own_disk(self, term: int) -> bool:
        return MasterDisk(*self._own_disk_id(), term) in self.records

    def mark_own_disk_compared(self) -> None:
        """Record that this node has copied another master."""
        own = [disk for disk in self.records if _disk_id(disk) == self._own_disk_id()]
        self._mark(own, MasterDiskState.COMPARED)

    def mark_all_compared(self) -> None:
        """Give up the records, because release 0.16 doesn't report its comparisons."""
        self._mark(self.records, MasterDiskState.COMPARED)

    def lost(self) -> set[DiskId]:
        """Return the disks whose possible loss has been recorded."""
        return {_disk_id(disk) for disk in self.records if disk.state is MasterDiskState.LOST}

    def report_replaced(
        self, record_loss: Callable[[DiskId], None], lacks_loss: Callable[[DiskId], bool]
    ) -> None:
        """Pass each disk that was replaced before a comparison to `record_loss`, which stores it.

        The news that a loss was recorded travels apart from the record, which can be erased with the
        disk of its master. Such a disk is passed again if `lacks_loss` returns True for it.
        """
        replaced = [disk for disk in self.records if self._was_replaced_uncompared(disk)]
        replaced += [
            disk
            for disk in self.records
            if disk.state is MasterDiskState.LOST and lacks_loss(_disk_id(disk))
        ]
        if not replaced or self._is_reporting:
            return
        for disk in replaced:
            record_loss(_disk_id(disk))
        self._is_reporting = True
        self._out.persist((), partial(self._on_loss_stored, replaced))

    def _on_loss_stored(self, replaced: list[MasterDisk], error: str) -> None:
        self._is_reporting = False
        if not error:
            self._mark(replaced, MasterDiskState.LOST)

    def _was_replaced_uncompared(self, disk: MasterDisk) -> bool:
        record = self._members.records.get(disk.name)
        is_replaced = record is not None and record.directory_epoch > disk.directory_epoch
        return is_replaced and disk.state is MasterDiskState.UNCOMPARED

    def _mark(self, disks: Iterable[MasterDisk], state: MasterDiskState) -> None:
        self.merge([replace(disk, state=state) for disk in disks])

    def _own_disk_id(self) -> DiskId:
        name = self._out.name
        return name, self._members.records[name].directory_epoch

    def _save(self) -> None:
        write = PutMeta(_DISKS_KEY, msgspec.msgpack.encode(self.records))
        self._out.persist_or_repeat((write,), self._save)


def _disk_id(disk: MasterDisk) -> DiskId:
    return disk.name, disk.directory_epoch


def _precedence(disk: MasterDisk) -> tuple[int, int, DiskId]:
    return disk.term, disk.state, _disk_id(disk)
