"""The stored `WriteHistory` of a `failover` or `majority` node.

A record doesn't name the writes that preceded it. A follower that finds a later record at its master
therefore needs the master's history to determine whether that record builds on its own write.

A history only grows, and reaches the disk no later than the records that it describes. A master
sends the history with which its term began in every heartbeat, and its followers inherit it.
"""

from __future__ import annotations

from typing import Final

import msgspec

from cluster.node.masters.replication import WriteStamp
from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.messages import Heartbeat
from cluster.protocol.outbox import Outbox
from cluster.util.undecodable import decode_or_none
from cluster.values.master_history import WriteHistory

_HISTORY_KEY: Final = "write-history"
"""Metadata key of the encoded `WriteHistory`."""


class StoredHistory:
    """The history of this node's data, and that of its master's data."""

    def __init__(self, out: Outbox, records: Records) -> None:
        self._out = out
        self.own = decode_or_none(records.meta(_HISTORY_KEY), WriteHistory) or WriteHistory()
        self.of_master = WriteHistory()
        """The history with which the term of the master began. This node can be that master."""

    def inherit(self, heartbeat: Heartbeat) -> None:
        """Adopt the history of the master. A master of release 0.16 sends none."""
        self.of_master = heartbeat.history or WriteHistory(max(heartbeat.term - 1, 0))
        self.extend(self.of_master)

    def extend(self, other: WriteHistory) -> None:
        """Add the writes of another history, and store the result ahead of any later record."""
        joined = self.own.joined(other)
        if joined != self.own:
            self.own = joined
            self._save()

    def add_write(self, stamp: WriteStamp) -> None:
        """Add the writes of a term up to `stamp`, and store the result ahead of any later record."""
        self.extend(WriteHistory().with_write(*stamp))

    def disk_write_with(self, stamp: WriteStamp) -> PutMeta:
        """Add the writes of a term up to `stamp`. Return the disk write to store with that record."""
        self.own = self.own.with_write(*stamp)
        return self._disk_write()

    def _disk_write(self) -> PutMeta:
        return PutMeta(_HISTORY_KEY, msgspec.msgpack.encode(self.own))

    def _save(self) -> None:
        self._out.persist_or_repeat((self._disk_write(),), self._save)
