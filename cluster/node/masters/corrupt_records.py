"""The corrupt records on the disk of a `failover` node.

A corrupt record reads as absent. A master therefore *blocks* its key: it rejects the requests that
depend on the old value, and lists the key as unreadable, so that followers keep their copies. The
key is served again once a client has replaced it, once the node has copied it from another master, or
once an operator has accepted the loss.

A record stays corrupt until it is written again, so a restarted node finds it again before it uses
the key. Only the accepted losses have to be stored.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from cluster.protocol.effects import DiskWrite, PutMeta, PutRecord, Records
from cluster.protocol.messages import CopyPage
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import scan_position
from cluster.protocol.store.policy import NO_KEYS, KeyPositions
from cluster.util.undecodable import decode_or_none

_ACCEPTED_KEY: Final = "accepted-corruption"
"""Metadata key of the encoded positions of the corrupt records that count as absent."""


class CorruptRecords:
    """The corrupt records that this process has found, and that haven't been written again."""

    def __init__(self, out: Outbox, records: Records) -> None:
        self._out = out
        self._records = records
        self._found: set[tuple[int, bytes]] = set()
        self._accepted = NO_KEYS
        self.has_unknown_keys = False
        """Whether a corrupt database page hides records, so that any absent key might exist."""

    def boot(self) -> None:
        self._accepted = _decode_positions(self._records.meta(_ACCEPTED_KEY))

    def add(self, keys: KeyPositions) -> None:
        """Record corruption. `keys` is empty if the affected keys are unknown."""
        self._found |= keys
        if not keys:
            self.has_unknown_keys = True

    @property
    def blocked(self) -> KeyPositions:
        """The known keys with a corrupt record whose loss hasn't been accepted."""
        return frozenset(self._found - self._accepted)

    def blocks(self, partition: int, key: bytes) -> bool:
        """Return whether a key that reads as absent might have a record."""
        position = partition, scan_position(key)
        return self.has_unknown_keys or (position in self._found and position not in self._accepted)

    def omitted_from(self, page: CopyPage, after: bytes) -> tuple[bytes, ...]:
        """Return the scan positions of the corrupt records, including the accepted ones, that belong
        in a page which follows the key `after`. A record that a pending write replaces is in the page.
        """
        positions = {position for partition, position in self._found if partition == page.partition}
        if not positions:
            return ()
        included = [scan_position(key) for key, _ in page.records]
        start = scan_position(after) if after else b""
        omitted = sorted(positions.difference(included))
        return tuple(
            each for each in omitted if each > start and (page.last or each < included[-1])
        )

    def accept(self, keys: KeyPositions) -> PutMeta:
        """Return the disk write after which the records of these keys count as absent."""
        return _accepted_write(self._accepted | keys)

    def on_committed(self, writes: Iterable[DiskWrite]) -> None:
        """Handle durable writes, which might replace corrupt records or accept their loss."""
        if not self._found and not self._accepted:
            return
        rewritten: set[tuple[int, bytes]] = set()
        for write in writes:
            if isinstance(write, PutRecord) and self._is_readable(write):
                rewritten.add((write.partition, scan_position(write.key)))
            elif isinstance(write, PutMeta) and write.name == _ACCEPTED_KEY:
                self._accepted = _decode_positions(write.blob)
        self._found -= rewritten
        if not self._accepted.isdisjoint(rewritten):
            self._accepted -= rewritten  # A later corruption of these keys is a new loss.
            self._save_accepted()

    def _is_readable(self, write: PutRecord) -> bool:
        """Return False if the new record is already corrupt too, which is reported only once."""
        return self._records.load(write.partition, write.key) is not None

    def _save_accepted(self) -> None:
        self._out.persist_or_repeat((_accepted_write(self._accepted),), self._save_accepted)


def _accepted_write(keys: KeyPositions) -> PutMeta:
    return PutMeta(_ACCEPTED_KEY, msgspec.msgpack.encode(sorted(keys)))


def _decode_positions(blob: bytes | None) -> KeyPositions:
    return frozenset(decode_or_none(blob, list[tuple[int, bytes]]) or ())
