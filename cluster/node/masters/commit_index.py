"""The stored commit index of a `majority` node, which proves that its master lacks a committed write.

A follower routinely discards writes that no majority has stored. It discards a committed write only if
the safety argument's conditions were violated, as when a voter has started from an undetected copy.
The two cases look alike on one disk, so each node stores how far the writes were committed.

Storing the index before each acknowledgement would double the commits. A node therefore stores it
with each heartbeat period, and a master also stores it right after a write that ends a quiet period.
The index lags, so it never proves a loss that hasn't happened.
"""

from __future__ import annotations

from typing import Final

import msgspec

from cluster.node.masters.replication import write_stamp_of
from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import Versions
from cluster.util.undecodable import decode_or_none
from cluster.values.master_history import WriteHistory

_INDEX_KEY: Final = "commit-index"
"""Metadata key of the encoded term and sequence number."""


class CommitIndex:
    """The term and the sequence number up to which all records on this node's disk are committed."""

    def __init__(self, out: Outbox, records: Records) -> None:
        self._out = out
        self._index = decode_or_none(records.meta(_INDEX_KEY), tuple[int, int]) or (0, 0)
        self._saved = self._index
        self._saved_at = 0

    def advance(self, term: int, seq: int) -> None:
        """Record a committed write. The disk must have a complete copy of that term's data."""
        if (term, seq) > self._index:
            self._index = (term, seq)

    def reset(self) -> None:
        """Forget the index, because an operator has deliberately gone back to a backup."""
        self._index = (0, 0)
        self.save()

    def save(self) -> None:
        """Store the index if it has changed. A full disk needs its commits for deletes."""
        if self._index != self._saved and not self._out.has_disk_error:
            self._saved, self._saved_at = self._index, self._out.now
            self._out.persist((PutMeta(_INDEX_KEY, msgspec.msgpack.encode(self._index)),))

    def save_after_quiet_period(self) -> None:
        if self._out.now - self._saved_at > self._out.config.architecture.herald_period_us:
            self.save()

    def proves_loss(self, local: Versions, master: Versions | None, history: WriteHistory) -> bool:
        """Return whether the local record is committed, and the master's record doesn't build on it.
        `history` is that of the master.
        """
        stamp = write_stamp_of(local)
        if (stamp.term, stamp.seq) > self._index:
            return False
        return master is None or write_stamp_of(master) < stamp or not history.covers(*stamp)
