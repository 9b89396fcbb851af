"""What the nodes of a `failover` or `majority` cluster remember about earlier masters."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final

from msgspec import Meta, Struct

from cluster.values.members import Count, Name, NodeId

TERMS_MAX: Final = 16
"""Number of terms that a history lists, and of master disks that a node remembers."""
WHOLE_TERM: Final = 2**53
"""A sequence number that no write exceeds."""


class WriteHistory(Struct, frozen=True, array_like=True):
    """The writes from which a node's data might descend, like a timeline history in PostgreSQL.

    A history is an upper bound. A write outside it has provably had no effect on the data.
    """

    untracked_term: Count = 0
    """The history covers every write up to this term, because it has no details about them."""
    ends: Annotated[tuple[tuple[Count, Name, Count], ...], Meta(max_length=TERMS_MAX)] = ()
    """Each later term with its master and its highest sequence number, sorted."""

    def covers(self, term: int, seq: int, master: NodeId) -> bool:
        """Return whether the data might descend from this write."""
        if term <= self.untracked_term:
            return True
        return any(end[:2] == (term, master) and seq <= end[2] for end in self.ends)

    def with_write(self, term: int, seq: int, master: NodeId) -> WriteHistory:
        """Return a history that also covers the writes of a term up to `seq`."""
        if self.ends and term > self.untracked_term:
            latest_term, latest_master, latest_seq = self.ends[-1]
            if (term, master) == (latest_term, latest_master) and seq > latest_seq:
                # A `failover` follower takes this path for every write, so it avoids the sorting.
                return WriteHistory(self.untracked_term, (*self.ends[:-1], (term, master, seq)))
        return self.joined(WriteHistory(ends=((term, master, seq),)))

    def joined(self, other: WriteHistory) -> WriteHistory:
        """Return a history that covers the writes of both histories."""
        highest = {(term, master): seq for term, master, seq in sorted(self.ends + other.ends)}
        ends = [(term, master, seq) for (term, master), seq in highest.items()]
        dropped = [term for term, _, _ in ends[:-TERMS_MAX]]
        untracked = max(self.untracked_term, other.untracked_term, *dropped)
        return WriteHistory(untracked, tuple(end for end in ends if end[0] > untracked))


class MasterDiskState(IntEnum):
    """The fate of the writes that a `failover` master has acknowledged. A higher value prevails."""

    UNCOMPARED = 0
    """The disk might have the only copy of a write."""
    COMPARED = 1
    """The disk has since copied another master, and has counted the writes that it discarded."""
    LOST = 2
    """The disk was replaced before any comparison, and the possible loss has been recorded."""


class MasterDisk(Struct, frozen=True, array_like=True):
    """A data directory whose node has been a `failover` master."""

    name: Name
    directory_epoch: Count
    term: Count
    """The latest term in which the node was master."""
    state: MasterDiskState = MasterDiskState.UNCOMPARED


MasterDiskRecords = Annotated[tuple[MasterDisk, ...], Meta(max_length=TERMS_MAX)]
