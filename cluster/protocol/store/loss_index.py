"""The loss records of one node, in their common order and in groups.

One failure can give every partition a record. A change of one record and a periodic check must not
visit all of them, because a node would stall just when the cluster is recovering.
"""

from __future__ import annotations

from bisect import bisect_left, insort

from msgspec.structs import replace

from cluster.values.losses import DiskId, DiskIds, Loss

LossGroup = dict[int, Loss]
"""The records that differ only in their partition and their serial number, by partition."""


class LossIndex:
    """A set of records, with at most one for each partition and set of holders."""

    def __init__(self) -> None:
        self.ordered: list[Loss] = []
        """The open records and then the closed ones, each sorted by partition and holders."""
        self._groups: dict[Loss, LossGroup] = {}

    def add(self, loss: Loss) -> None:
        insort(self.ordered, loss, key=sort_key)
        self._groups.setdefault(_common_part(loss), {})[loss.partition] = loss

    def remove(self, loss: Loss) -> None:
        del self.ordered[bisect_left(self.ordered, sort_key(loss), key=sort_key)]
        common = _common_part(loss)
        del self._groups[common][loss.partition]
        if not self._groups[common]:
            del self._groups[common]

    def open_groups(self) -> list[tuple[Loss, LossGroup]]:
        """Return the first record of each group of open records with that group, in `ordered`'s order."""
        groups = [group for common, group in self._groups.items() if common.is_open]
        firsts = [(group[min(group)], group) for group in groups]
        return sorted(firsts, key=lambda pair: sort_key(pair[0]))

    def missing_disks(self) -> set[DiskId]:
        """Return the disks whose data an open record awaits."""
        return {disk for common in self._groups if common.is_open for disk in common.outstanding}

    def count_open_or_accepted(self, holders: DiskIds) -> int:
        """Return the number of partitions that have an open or an accepted record of these holders."""
        return sum(
            len(group)
            for common, group in self._groups.items()
            if common.holders == holders and (common.is_open or common.accepted)
        )


def sort_key(loss: Loss) -> tuple[bool, int, DiskIds]:
    return not loss.is_open, loss.partition, loss.holders


def _common_part(loss: Loss) -> Loss:
    return replace(loss, partition=0, serial=0)
