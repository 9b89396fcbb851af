"""The stored count of the keys for which a `failover` or `majority` node has discarded writes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from cluster.protocol.effects import DiskWrite, PutMeta, Records

_DISCARDED_KEY: Final = "discarded"
"""Metadata key of the number of keys with discarded writes."""


class DiscardedKeys:
    """The number of keys whose writes a node has discarded since an operator last accepted a loss.

    The number is stored on disk, so a failed commit undoes a count together with its records.
    """

    def __init__(self, records: Records) -> None:
        self._records = records
        self.committed = self.count
        """The durable number. `count` includes queued writes, which a full disk rejects."""

    @property
    def reported(self) -> int:
        return min(self.count, self.committed)

    def on_committed(self, writes: Iterable[DiskWrite]) -> None:
        for write in writes:
            if isinstance(write, PutMeta) and write.name == _DISCARDED_KEY:
                self.committed = int(write.blob or 0)

    @property
    def count(self) -> int:
        blob = self._records.meta(_DISCARDED_KEY)
        return int(blob) if blob and blob.isdigit() else 0

    def increase(self, keys: int) -> PutMeta:
        """Return the disk write that counts further keys."""
        return PutMeta(_DISCARDED_KEY, b"%d" % (self.count + keys))

    def reset(self) -> PutMeta:
        """Return the disk write that sets the number to 0."""
        return PutMeta(_DISCARDED_KEY, b"0")
