"""The holders without which a transfer has finished, although they might have all replicas of a write.

A transfer that merges at most N-W complete replicas can miss a write that W unread holders have. That
is no loss while those disks exist, because two crashed nodes must not fail requests. It becomes a loss
as soon as one of the disks is known to be erased, which can be long after the transfer. By then the
partition has other holders (`cluster.protocol.membership.holders`), so the new owner keeps the `Loss` that it
would record. It stores that record, but neither acts on it nor sends it.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.membership.membership import Membership
from cluster.protocol.store.losses import Losses
from cluster.values.losses import LOSSES_MAX, DiskId, DiskIds, Loss


class UnreadHolders:
    """Keeps each pending loss until enough of its holders are back, or one of them is erased."""

    def __init__(self, members: Membership, losses: Losses) -> None:
        self._members = members
        self._losses = losses
        self._pending: dict[tuple[int, DiskIds], Loss] = {}

    def to_saved(self) -> tuple[Loss, ...]:
        return tuple(self._pending.values())

    def restore(self, saved: tuple[Loss, ...]) -> None:
        self._pending = {(loss.partition, loss.holders): loss for loss in saved}
        self.review()

    def clear(self) -> None:
        """Discard all knowledge, because the cluster has continued without this node."""
        self._pending.clear()

    def add(self, loss: Loss) -> None:
        """Keep a loss, or record it at once if one of its holders is already erased."""
        if len(self._pending) >= LOSSES_MAX:
            del self._pending[next(iter(self._pending))]
        self._pending[loss.partition, loss.holders] = loss
        self._decide(loss)

    def mark_returned(self, holder: DiskId) -> None:
        """Record that a disk is in use again, and that its node has finished its transfers."""
        for key, loss in list(self._pending.items()):
            if holder in loss.outstanding:
                returned = tuple(sorted((*loss.returned, holder)))
                self._pending[key] = replace(loss, returned=returned)
                self._decide(self._pending[key])

    def review(self) -> None:
        """Decide all pending losses again, because a member has changed."""
        for loss in self.to_saved():
            self._decide(loss)

    def _without_replacements(self, loss: Loss) -> Loss:
        """Count a member once if its disks have turned out to replace each other."""
        holders = tuple(sorted(self._losses.without_replacements(set(loss.holders))))
        if holders == loss.holders:
            return loss
        del self._pending[loss.partition, loss.holders]
        returned = tuple(disk for disk in loss.returned if disk in holders)
        needed = loss.needed - (len(loss.holders) - len(holders))
        loss = replace(loss, holders=holders, returned=returned, needed=needed)
        self._pending[loss.partition, holders] = loss
        return loss

    def _decide(self, loss: Loss) -> None:
        loss = self._without_replacements(loss)
        unread = [disk for disk in loss.outstanding if not self._is_settled(disk)]
        needed = loss.needed - (len(loss.holders) - len(unread))
        if needed < 1:
            del self._pending[loss.partition, loss.holders]
            return
        erased = [disk for disk in unread if self._losses.is_erased(disk)]
        running = [
            disk for disk in unread if disk not in erased and self._members.is_alive(disk[0])
        ]
        if erased and len(running) < needed:
            del self._pending[loss.partition, loss.holders]
            self._losses.record(loss)

    def _is_settled(self, holder: DiskId) -> bool:
        """Return whether a disk's data was handed over, or an operator has given it up."""
        name, disk = holder
        member_record = self._members.records.get(name)
        if member_record is None or member_record.is_forcibly_removed:
            return True
        return member_record.has_left_drained and member_record.disk == disk
