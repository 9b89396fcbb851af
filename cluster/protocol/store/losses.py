"""The cluster's memory of partitions that might have lost writes.

A transfer that finds too few complete replicas finishes anyway, so that the partition serves requests.
That is normal in a new cluster. It is a *loss* if the partition's unread holders
(`cluster.protocol.membership.holders`) might have had every replica of a write, and one of these applies:

- W holders are unread, and at least one of them was erased, before or after the transfer
  (`cluster.protocol.store.unread_holders`).
- N holders are unread, and the partition starts empty. This loss is certain once they are all gone.
- A replica had a corrupt record, and forms a write quorum with the unread holders.
- W disks are unread, and one of them is a *keeper*, which is a member that is off the ring with its data
  (`cluster.protocol.membership.absences`). The record lists only the keepers.

Any W nodes can have stored a write of any partition as fallback nodes, and no other node need know of it.
A loss therefore covers every partition once W of the missing disks are erased, or a keeper is missing
beside an erased disk.

The new owner creates the `Loss`. Every node stores the record and sends it in each push/pull, so
the record doesn't depend on which nodes own the partition later. A loss is closed in these cases:

- So many holders have returned their data that the rest can't hide a write. Being alive isn't enough:
  the holder must have the same disk, and anti-entropy must have confirmed its data at the owners.
- An operator accepts the loss, or forgets the holders whose return could end it.

While a loss is open, no request can prove that a key of its partition doesn't exist
(`cluster.protocol.store.reads`). A closed record is kept, so that a node that was down can't reopen the loss.
A cluster that has never had a loss sends no additional messages.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from msgspec.structs import replace

from cluster.config import MS
from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.loss_index import LossIndex, sort_key
from cluster.protocol.store.placement import Placement
from cluster.values.losses import LOSSES_MAX, DiskId, DiskIds, Loss, merge_losses
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.snapshot import LossState, LostPartitions

CLOSED_PER_PARTITION_MAX: Final = 4
"""Number of closed records that a node keeps for each partition. Older ones are discarded, unless this
process has closed them, because its peers can still have them open.
"""


class Losses:
    """Creates, merges and closes the records of possible losses."""

    def __init__(self, out: Outbox, members: Membership, placement: Placement) -> None:
        self._out = out
        self._members = members
        self._placement = placement
        self._by_partition: dict[int, dict[DiskIds, Loss]] = {}
        self._index = LossIndex()
        self.records: tuple[Loss, ...] = ()
        """All open and closed records, in an order that is the same on every node."""
        self._closed_here: set[tuple[int, DiskIds]] = set()
        """The partition and the holders of each record that was open in this process."""
        self._opened_at = 0
        """Time at which this node last learned of a new loss, in microseconds."""
        self._must_save = False
        self._must_announce = False
        self._tick_scheduled = False
        self.save: Callable[[], None] = lambda: None
        """Callback that persists `records`."""
        self.announce: Callable[[], None] = lambda: None
        """Callback that sends `records` to the live members."""
        self.owner_has_data: Callable[[int, NodeId, int], bool] = lambda _p, _owner, _since: True
        """Callback that returns whether an owner has confirmed, since the given time, that it has
        this node's data for a partition.
        """

    # --- queries ------------------------------------------------------------------------------

    def of(self, partition: int) -> tuple[Loss, ...]:
        """Return the records of one partition."""
        return tuple(self._by_partition.get(partition, {}).values())

    def is_lost(self, partition: int) -> bool:
        """Return whether a partition has an open loss."""
        if partition not in self._by_partition:
            return False
        return any(loss.is_open for loss in self.of(partition))

    def awaits_data_of(self, name: NodeId) -> bool:
        """Return whether missing data might be on a current or an earlier disk of a member."""
        return any(member == name for member, _ in self._index.missing_disks())

    def is_erased(self, holder: DiskId) -> bool:
        """Return whether a disk's member has returned without it, and without handing it over."""
        name, disk = holder
        member_record = self._members.records.get(name)
        return member_record is not None and disk < member_record.directory_epoch

    def without_replacements(self, disks: set[DiskId]) -> set[DiskId]:
        """Omit the disks that have replaced an erased one of these. The replicas of a write are on
        different members, so the disks of one member count once, unless one replica is a quorum.
        """
        if self._out.config.data.write_quorum == 1:
            return disks
        oldest_erased: dict[NodeId, int] = {}
        for name, disk in sorted(filter(self.is_erased, disks)):
            oldest_erased.setdefault(name, disk)
        return {(name, disk) for name, disk in disks if disk <= oldest_erased.get(name, disk)}

    def with_successors(self, disks: set[DiskId]) -> set[DiskId]:
        """Replace the disks that were handed over in a leave, and so can't return, with every disk
        that might have received their data.
        """
        handed_over = set(filter(self._was_handed_over, disks))
        if not handed_over:
            return disks
        member_records = self._members.records
        successors = (
            (name, member_records[name].disk) for name in self._members.roster.possible_holders()
        )
        return (disks - handed_over).union(successors)

    def _was_handed_over(self, holder: DiskId) -> bool:
        """Return whether a member handed over the data of this disk, left, and has returned since."""
        name, disk = holder
        member_record = self._members.records.get(name)
        return (
            member_record is not None and member_record.directory_epoch <= disk < member_record.disk
        )

    def status_rows(self) -> tuple[LostPartitions, ...]:
        """Return the open losses, grouped by their holders and state."""
        rows: dict[LostPartitions, set[int]] = {}
        for first, group in self._index.open_groups():
            rows.setdefault(self._describe(first), set()).update(group)
        return tuple(replace(row, partitions=tuple(sorted(p))) for row, p in rows.items())

    def _describe(self, loss: Loss) -> LostPartitions:
        """Return the status row of a loss, without its partition."""
        present, forgotten = len(loss.returned), 0
        awaited: list[NodeId] = []
        for name, disk in loss.outstanding:
            member_record = self._members.records.get(name)
            if member_record is None or member_record.disk != disk:
                continue
            if self._members.is_alive(name):
                present += 1
            elif member_record.is_forcibly_removed:
                forgotten += 1
            else:
                awaited.append(name)
        state: LossState = "lost"
        if present >= loss.needed:
            state = "returning"
        elif awaited and present + forgotten + len(awaited) >= loss.needed:
            state = "unreachable"
        holders = _sorted_names(name for name, _ in loss.outstanding)
        started_empty = self._has_started_empty(loss)
        if started_empty and present and state != "returning":
            # Fewer than N missing holders can't have had every replica.
            is_refilled = len(loss.holders) - present < self._placement.ring.replicas
            started_empty = False if is_refilled else None
        return LostPartitions((), state, holders, _sorted_names(awaited), started_empty)

    def _has_started_empty(self, loss: Loss) -> bool | None:
        """Return `Loss.started_empty`. If an earlier release has stored the record, infer an empty start
        from a loss that lasts only while N holders are missing.
        """
        if loss.started_empty is not None or self._out.config.architecture.kind == "failover":
            return loss.started_empty
        fewest_missing = len(loss.holders) - loss.needed + 1
        return True if fewest_missing >= self._placement.replicas_before_evictions() else None

    # --- creating and merging records ---------------------------------------------------------

    def record_empty_start(self, partition: int, unavailable: set[DiskId]) -> None:
        """Record a loss if the unavailable holders might have had every replica of a write."""
        unavailable = {disk for disk in unavailable if not self._was_drained_earlier(disk)}
        unavailable = self.without_replacements(unavailable)
        needed = len(unavailable) - self._placement.ring.replicas + 1
        if needed >= 1:
            # The data of a disk that was handed over can have arrived from its successors.
            started_empty = not any(map(self._was_handed_over, unavailable))
            loss = self._new_loss(partition, unavailable, needed)
            self.record(replace(loss, started_empty=started_empty))

    def record_unread(self, partitions: Iterable[int], unread: set[DiskId], needed: int) -> None:
        """Record losses that last until `needed` of the unread disks have returned their data."""
        holders = tuple(sorted(unread))
        for partition in partitions:
            known = self._find(partition, holders)
            if known is None or not known.is_open or known.needed < needed:
                self.record(self._new_loss(partition, unread, needed))

    def record_empty_master(self, old_disk: DiskId) -> None:
        """Record the loss of every partition, because a master serves without its earlier data."""
        # The followers of a `failover` master might still have its data.
        started_empty = True if self._out.config.architecture.kind == "single" else None
        for partition in range(self._placement.ring.partitions):
            loss = self._new_loss(partition, {old_disk}, needed=1)
            self.record(replace(loss, started_empty=started_empty))

    def record_replaced_master(self, old_disk: DiskId) -> None:
        """Record and save the loss of every partition, because a former `failover` master might have
        had the only copy of any write.
        """
        self.record_unread(range(self._placement.ring.partitions), {old_disk}, needed=1)
        self.save()

    def lacks_replaced_master(self, old_disk: DiskId) -> bool:
        """Return whether this node lacks the record of `record_replaced_master`, and can't have
        discarded it as an old closed record. All partitions have that record, so one is checked.
        """
        closed = sum(not loss.is_open for loss in self.of(0))
        return self._find(0, (old_disk,)) is None and closed < CLOSED_PER_PARTITION_MAX

    def record_master_refilled(self, created_at_ms: int, former_masters: set[DiskId]) -> None:
        """Close the losses of an empty master, which has merged data from before its wipe.
        `created_at_ms` is the time at which the history of that data began. A merge can't restore
        the unreplicated writes on the disks in `former_masters`.
        """
        refilled: list[Loss] = []
        for loss in self.records:
            if not loss.is_open or not former_masters.isdisjoint(loss.holders):
                continue
            member_records = [self._members.records.get(name) for name, _ in loss.holders]
            if all(
                member_record is not None and created_at_ms < member_record.disk
                for member_record in member_records
            ):
                refilled.append(replace(loss, returned=loss.holders))
        self._publish(refilled)

    def pending_loss(self, partition: int, unread: set[DiskId], needed: int) -> Loss:
        """Return a loss to record later. It continues an open record of the same holders, so that
        accepting that record also accepts this loss.
        """
        loss = self._new_loss(partition, unread, needed)
        known = self._find(partition, loss.holders)
        return replace(loss, serial=known.serial) if known is not None and known.is_open else loss

    def _new_loss(self, partition: int, unread: set[DiskId], needed: int) -> Loss:
        holders = tuple(sorted(unread))
        serial = self._out.now // MS
        earlier = self._find(partition, holders)
        if earlier is not None:
            serial = max(serial, earlier.serial + 1)
        loss = Loss(partition, holders, serial, needed, started_empty=False)
        return replace(loss, accepted=self._is_given_up(loss))

    def record(self, loss: Loss) -> None:
        """Store and announce a loss. If its holders have a later record, the two are merged."""
        known = self._find(loss.partition, loss.holders)
        serial = loss.serial if known is None else max(loss.serial, known.serial)
        self._publish([replace(loss, serial=serial)])
        self._extend_to_fallback_writes()

    def _extend_to_fallback_writes(self) -> None:
        """Record a loss of every partition if W of the missing disks are erased. With W = 1, that
        would follow every replaced disk, so the loss then remains limited to the disk's partitions.
        """
        quorum = self._out.config.data.write_quorum
        if quorum == 1 or not self._placement.uses_fallbacks:
            return
        missing = self._index.missing_disks()
        erased = self.without_replacements(set(filter(self.is_erased, missing)))
        needed = len(erased) - quorum + 1
        if needed < 1:
            return
        holders = tuple(sorted(erased))
        if self._index.count_open_or_accepted(holders) == self._placement.ring.partitions:
            return
        losses: list[Loss] = []
        for partition in range(self._placement.ring.partitions):
            known = self._find(partition, holders)
            if known is None or not (known.is_open or known.accepted):
                losses.append(self._new_loss(partition, erased, needed))
        self._publish(losses)

    def _find(self, partition: int, holders: DiskIds) -> Loss | None:
        return self._by_partition.get(partition, {}).get(holders)

    def merge(self, losses: tuple[Loss, ...]) -> None:
        """Merge records from a peer or from this node's disk."""
        if not losses or losses == self.records:
            return
        for loss in losses:
            if loss.partition < self._placement.ring.partitions:
                self._merge_record(loss)
        for loss in self._index.ordered[LOSSES_MAX:]:
            self._discard(loss.partition, loss.holders)
        records = tuple(self._index.ordered)
        if records != self.records:
            self.records = records
            self._must_save = True
            self._schedule_tick()

    def _merge_record(self, loss: Loss) -> None:
        known = self._by_partition.setdefault(loss.partition, {})
        earlier = known.get(loss.holders)
        if loss == earlier:
            return
        if loss.is_open and (earlier is None or earlier.serial < loss.serial):
            self._opened_at = self._out.now
        merged = known[loss.holders] = merge_losses(earlier or loss, loss)
        if earlier is not None:
            self._index.remove(earlier)
        self._index.add(merged)
        if earlier is not None and earlier.is_open and not merged.is_open:
            self._closed_here.add((loss.partition, loss.holders))
        closed = sorted((each.serial, each.holders) for each in known.values() if not each.is_open)
        for _, holders in closed[:-CLOSED_PER_PARTITION_MAX]:
            if (loss.partition, holders) not in self._closed_here:
                self._discard(loss.partition, holders)

    def _discard(self, partition: int, holders: DiskIds) -> None:
        self._index.remove(self._by_partition[partition].pop(holders))
        self._closed_here.discard((partition, holders))

    def _publish(self, losses: list[Loss]) -> None:
        """Apply changes that this node has made, and send them to the other members soon."""
        if losses:
            self._must_announce = True
            self.merge(tuple(losses))

    # --- closing records ----------------------------------------------------------------------

    def accept(self, partitions: Iterable[int]) -> None:
        """Close the losses of these partitions at an operator's request. The caller announces that."""
        losses = [loss for partition in partitions for loss in self.of(partition) if loss.is_open]
        self.merge(tuple(replace(loss, accepted=True) for loss in losses))

    def tick(self) -> None:
        """Close the losses that have ended, and then save and announce all changes."""
        changes: list[Loss] = []
        for loss in self._losses_that_can_change():
            outstanding = loss.outstanding
            if returned := tuple(disk for disk in outstanding if self._has_returned(loss, disk)):
                changes.append(replace(loss, returned=returned))
            elif self._is_given_up(loss):
                changes.append(replace(loss, accepted=True))
        self._publish(changes)
        self._extend_to_fallback_writes()
        self._remember_awaited_disks()
        if self._must_save:
            self.save()
        if self._must_announce:
            self.announce()
        self._must_save = self._must_announce = self._tick_scheduled = False
        if self._index.open_groups():
            self._schedule_tick()

    def _losses_that_can_change(self) -> list[Loss]:
        """Return the open losses that `tick` has to check. Only the return of this node's own data
        depends on the partition, so one record otherwise decides for its whole group.
        """
        own_disk = self._out.name, self._members.own_record.disk
        losses: list[Loss] = []
        for first, group in self._index.open_groups():
            outstanding = first.outstanding
            if (
                own_disk in outstanding
                or any(self._has_returned(first, disk) for disk in outstanding)
                or self._is_given_up(first)
            ):
                losses += group.values()
        return sorted(losses, key=sort_key)

    def _remember_awaited_disks(self) -> None:
        """Keep the replaced disks of the open losses acceptable after a restart of all nodes."""
        for name, disk in sorted(self._index.missing_disks()):
            member_record = self._members.records.get(name)
            if member_record is not None and name != self._out.name:
                self._must_save |= self._members.replaced.remember_awaited_disk(member_record, disk)

    def _schedule_tick(self) -> None:
        if not self._tick_scheduled:
            self._tick_scheduled = True
            delay_us = self._out.config.data.transfer_retry_us
            self._out.set_timer(("losses",), self._out.now + delay_us)

    def _is_forgotten(self, name: NodeId) -> bool:
        member_record = self._members.records.get(name)
        return member_record is not None and member_record.is_forcibly_removed

    def _is_given_up(self, loss: Loss) -> bool:
        """Return whether an operator has forgotten the holders whose return would end a loss. They
        count as read once no other holder can return.
        """
        remaining = [disk for disk in loss.outstanding if not self._is_forgotten(disk[0])]
        is_enough = len(loss.holders) - len(remaining) >= loss.needed
        return is_enough and all(map(self.is_erased, remaining))

    def _has_returned(self, loss: Loss, holder: DiskId) -> bool:
        """Return whether this node knows that a holder's data has reached the owners."""
        name, disk = holder
        member_record = self._members.records.get(name)
        if member_record is None or member_record.disk != disk:
            return self._was_drained_earlier(holder)
        if name == self._out.name:
            return self._owners_have_own_data(loss)
        return member_record.has_left_drained

    def _was_drained_earlier(self, holder: DiskId) -> bool:
        """Return whether a disk that was handed over needs no place among the holders.

        With one replica, the member itself then reports the disks that might have received the data
        (`PartitionHolders.add_members_as_holders`). With more replicas it doesn't, so the disk has
        to stand for its unknown successor.
        """
        return self._out.config.ring.replicas == 1 and self._was_handed_over(holder)

    def _owners_have_own_data(self, loss: Loss) -> bool:
        # A node that has just returned still uses the ring from before its absence.
        ring_settled_at = self._opened_at + 2 * self._out.config.ring.settle_us
        if self._out.now < ring_settled_at:
            return False
        holders = {name for name, _ in loss.holders}
        owners = self._placement.ring.owners[loss.partition]
        recipients = [n for n in owners if self._members.is_alive(n) or n not in holders]
        return bool(recipients) and all(
            self.owner_has_data(loss.partition, owner, ring_settled_at) for owner in recipients
        )


def _sorted_names(names: Iterable[NodeId]) -> tuple[NodeId, ...]:
    return tuple(sorted(sorted(set(names)), key=natural_sort_key))
