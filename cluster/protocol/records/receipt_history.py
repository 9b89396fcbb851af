"""The receipts that a replica has seen, and the periods in which it might have missed some.

A missing receipt proves that a write wasn't applied only if the replica has seen the receipt of
every write that entered its record since the first attempt. That history has a *gap* after a
restart, after the archive overflows, and after a merge that brings more writes than receipts, as at
the end of a network partition. Gaps are timed by the replica's own clock, and a repeat carries its
age, so the test depends on another clock only if the repeat was delayed between two nodes.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable

from cluster.config import RECEIPT_GAPS_MAX, RECEIPTS_MAX, TimeUs
from cluster.protocol.records.receipts import (
    Receipt,
    ReceiptArchive,
    Receipts,
    WriteId,
    merge_receipts,
)
from cluster.protocol.records.versions import Versions, merge
from cluster.values.replicas import Context


class ReceiptHistory:
    """Keeps the receipts that a replica's records drop, and the time of each key's latest gap."""

    def __init__(self, archive: ReceiptArchive) -> None:
        self.archive = archive
        self.complete_since: TimeUs = 0
        """Time of the latest gap that can affect any key, such as the start of the node."""
        self._gaps: OrderedDict[bytes, TimeUs] = OrderedDict()

    def find(self, key: bytes, versions: Versions, write_id: WriteId) -> Receipts:
        """Return the receipts of a write that `versions` include."""
        return _included_in(versions, self.archive.find(key, versions.receipts, write_id))

    def merge(self, key: bytes, stored: Versions, incoming: Versions, now: TimeUs) -> Versions:
        """Merge another replica's versions of a key, and archive the receipts that the merge drops."""
        if not incoming.receipts and not stored.receipts:
            return merge(stored, incoming)
        self.note_arrival(key, stored.context, incoming, now)
        if recalled := self.archive.retried_write_receipts(key, incoming.receipts):
            receipts = merge_receipts(stored.receipts, _included_in(stored, recalled))
            stored = Versions(stored.context, stored.siblings, receipts)
        merged = merge(stored, incoming)
        self.archive.archive_dropped(key, stored.receipts, merged.receipts, now)
        if merged is not incoming:
            self.archive.archive_dropped(key, incoming.receipts, merged.receipts, now)
        return merged

    def note_arrival(self, key: bytes, known: Context, incoming: Versions, now: TimeUs) -> None:
        """Record a gap if `incoming` has dropped the receipt of a write that isn't in `known`."""
        if len(incoming.receipts) < RECEIPTS_MAX:
            return
        if _accounts_for_new_writes(reversed(incoming.receipts), known, incoming.context):
            return
        self._gaps[key] = now
        self._gaps.move_to_end(key)
        if len(self._gaps) > RECEIPT_GAPS_MAX:
            _, self.complete_since = self._gaps.popitem(last=False)

    def is_complete(self, key: bytes, versions: Versions, since: TimeUs) -> bool:
        """Return whether `find` knows every write that has entered `versions` since a time."""
        if len(versions.receipts) < RECEIPTS_MAX:
            return True
        if since > max(self.complete_since, self.archive.forgotten_at(key), self._gaps.get(key, 0)):
            return True
        receipts = merge_receipts(self.archive.receipts(key), versions.receipts)
        return _accounts_for_new_writes(_included_in(versions, receipts), {}, versions.context)


def _included_in(versions: Versions, receipts: Receipts) -> Receipts:
    """Return the receipts whose writes are in `versions`. The archive can also have receipts of
    writes that a record has since lost, for example to a failed disk write.
    """
    return tuple(r for r in receipts if versions.context.get(r.actor, 0) >= r.counter)


def _accounts_for_new_writes(receipts: Iterable[Receipt], old: Context, new: Context) -> bool:
    """Return whether there is a receipt for every write that is in `new` but not in `old`."""
    missing = 0
    for actor, counter in new.items():
        missing += max(counter - old.get(actor, 0), 0)
    for receipt in receipts:
        if not missing:
            break
        if receipt.counter > old.get(receipt.actor, 0):
            missing -= 1
    return not missing
