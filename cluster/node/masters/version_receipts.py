"""Receipts that a master issues for itself, to remember something about a record's history.

Followers accept only records of one fixed shape, but they store and copy any receipts. These
receipts therefore survive a change of master, even through nodes of earlier releases. Their
identifiers are derived from what they state, so they never match a client's write.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.protocol.records.receipts import Receipts, WriteId, derive_write_id, issue_receipt
from cluster.protocol.records.versions import Sibling, Versions, with_receipts


def with_own_receipt(versions: Versions, identity: WriteId, write: Sibling, at: TimeUs) -> Versions:
    """Return a record with a further receipt, which has `identity` and the version of `write`."""
    receipt = issue_receipt(versions.receipts, identity, (write.actor, write.counter), at)
    return with_receipts(versions, (receipt,))


def receipts_with_creation(stored: Versions) -> Receipts:
    """Return a record's receipts. If an existing record has none, return a receipt for its write,
    so that the serial 1 always belongs to a write that found no record.
    """
    if stored.receipts or not stored.siblings:
        return stored.receipts
    write = stored.siblings[0]
    identity = derive_write_id("existing", write.actor, write.counter)
    return with_own_receipt(stored, identity, write, write.written_at).receipts


def link_to_original_version(rewritten: Versions, previous: Versions, now: TimeUs) -> Versions:
    """Return a record that a recovery has written again, with a receipt for the version that
    clients know. `previous` is the record before the recovery.
    """
    original = with_original_version(previous).siblings[0]
    return with_own_receipt(rewritten, _link_identity(rewritten.siblings[0]), original, now)


def with_original_version(stored: Versions) -> Versions:
    """Return a record as clients see it, with the version that its write first had.

    A recovery gives some records a new version. If clients saw that version, a condition would fail
    although no client has written the key.
    """
    if not stored.receipts:
        return stored
    write, link = stored.siblings[0], stored.receipts[-1]
    if link.actor == write.actor or link.write != _link_identity(write).write:
        return stored
    original = replace(write, actor=link.actor, counter=link.counter)
    return Versions({link.actor: link.counter}, (original,), stored.receipts)


def _link_identity(rewritten: Sibling) -> WriteId:
    return derive_write_id("recovered", rewritten.actor, rewritten.counter)
