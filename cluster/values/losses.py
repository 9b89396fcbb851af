"""The record of a possible loss of writes, as nodes store and exchange it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from cluster.values.members import Count, Name, NodeId

LOSSES_MAX: Final = 65_536
"""Maximum number of loss records in a message or on a node."""

DiskId = tuple[Name, Count]
"""One data directory: the name of its node and its `MemberRecord.disk`."""
DiskIds = Annotated[tuple[DiskId, ...], Meta(max_length=65_536)]


class Loss(Struct, frozen=True, array_like=True):
    """The record that a partition might lack writes, because disks that had them were unavailable."""

    partition: Annotated[int, Meta(ge=0, le=65_535)]
    holders: DiskIds
    """The unavailable disks that might have the partition's data, sorted."""
    serial: Count
    """A number that grows each time that the partition loses the same holders."""
    needed: Count
    """Number of holders that must return their data."""
    returned: DiskIds = ()
    """The holders whose data has reached the partition's owners, sorted."""
    accepted: bool = False
    """Whether an operator has accepted the loss."""
    started_empty: bool | None = None
    """Whether the holders had every replica, so that the loss is certain once they are all gone. It is
    None if that is unknown, as in a record that version 0.16 has created or passed on.
    """

    @property
    def is_open(self) -> bool:
        """Whether the data is still missing, and no operator has accepted that."""
        return not self.accepted and len(self.returned) < self.needed

    @property
    def outstanding(self) -> list[DiskId]:
        """The holders that haven't returned their data."""
        return [disk for disk in self.holders if disk not in self.returned]


LossRecords = Annotated[tuple[Loss, ...], Meta(max_length=LOSSES_MAX)]


def awaited_members(losses: Iterable[Loss]) -> set[NodeId]:
    """Return the members whose current or earlier disk might have the data of an open loss."""
    return {name for loss in losses if loss.is_open for name, _ in loss.outstanding}


def merge_losses(first: Loss, second: Loss) -> Loss:
    """Merge two records of the same partition and holders. The merge is commutative, associative
    and idempotent.
    """
    if first.serial != second.serial:
        return max(first, second, key=lambda loss: loss.serial)
    known = [loss.started_empty for loss in (first, second) if loss.started_empty is not None]
    return replace(
        first,
        needed=max(first.needed, second.needed),
        returned=tuple(sorted({*first.returned, *second.returned})),
        accepted=first.accepted or second.accepted,
        started_empty=max(known, default=None),
    )
