"""The disks that might hold each partition's data.

The ring names only the current owners, which might not have received the data yet. Every node
therefore remembers the *holders* of every partition: the disks that have owned the partition since
it was last fully replicated. Ceph keeps its past intervals for the same reason.

A member reports in its probe responses that it has finished all transfers for its ring. When all
owners of a partition have done so, they are its only holders. `cluster.protocol.store.losses` uses the
holders to distinguish a partition that has lost its data from one that never had any.
"""

from __future__ import annotations

from cluster.protocol.membership.membership import Membership
from cluster.values.losses import DiskId, DiskIds
from cluster.values.members import MemberRecord, NodeId

Owners = tuple[tuple[NodeId, ...], ...]
"""The owners of each partition."""
SavedHolders = tuple[tuple[DiskId, tuple[int, ...]], ...]
"""Each holder with its partitions."""


class PartitionHolders:
    """One node's knowledge of the holders of all partitions."""

    def __init__(self, members: Membership) -> None:
        self._members = members
        self._held: dict[DiskId, set[int]] = {}
        self._owners: Owners = ()
        self._owned: dict[NodeId, list[int]] = {}
        self._filled: set[NodeId] = set()
        """The owners that have finished all transfers for the current ring."""

    def of(self, partition: int) -> DiskIds:
        """Return the sorted holders of a partition."""
        return tuple(sorted(disk for disk, held in self._held.items() if partition in held))

    def to_saved(self) -> SavedHolders:
        return tuple((disk, tuple(sorted(held))) for disk, held in self._held.items())

    def restore(self, saved: SavedHolders) -> None:
        self._held = {disk: set(partitions) for disk, partitions in saved}

    def clear(self) -> None:
        """Discard all knowledge, because the cluster has continued without this node."""
        self._held.clear()
        self._filled.clear()

    def add_members_as_holders(self, partitions: int) -> None:
        """Add every other member that might store keys as a holder of all partitions.

        A node that has left knows only who remained. Those members might have passed its data on
        among themselves, so the ring at the time of its leave doesn't show where the data is now.
        """
        for name in self._members.roster.possible_holders():
            self._add(name, list(range(partitions)))

    def set_owners(self, owners: Owners) -> None:
        """Add the owners of a new ring as holders, except for dead ones, which receive no data."""
        self._owners = owners
        self._owned = {}
        self._filled.clear()
        for partition, names in enumerate(owners):
            for name in names:
                self._owned.setdefault(name, []).append(partition)
        for name, partitions in self._owned.items():
            if self._members.is_alive_or_suspect(name):
                self._add(name, partitions)

    def on_member_updated(self, record: MemberRecord) -> None:
        self._filled.discard(record.name)
        if record.has_left_drained:
            for partition in self._held.pop((record.name, record.disk), ()):
                for owner in self._owners[partition]:
                    if owner != record.name:
                        self._add(owner, [partition])
        elif record.name in self._owned and self._members.is_alive(record.name):
            self._add(record.name, self._owned[record.name])

    def mark_filled(self, name: NodeId) -> None:
        """Record that a member has finished all transfers for the current ring."""
        if name in self._filled or name not in self._owned:
            return
        self._filled.add(name)
        replicated = {p for p in self._owned[name] if self._filled.issuperset(self._owners[p])}
        if not replicated:
            return
        for disk, held in list(self._held.items()):
            held -= replicated
            if not held:
                del self._held[disk]
        for partition in sorted(replicated):
            for owner in self._owners[partition]:
                self._add(owner, [partition])

    def _add(self, name: NodeId, partitions: list[int]) -> None:
        record = self._members.records.get(name)
        if record is not None and not record.is_forcibly_removed:
            self._held.setdefault((name, record.disk), set()).update(partitions)
