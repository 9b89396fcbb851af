"""Tests of the conditions under which a replica can trust the absence of a receipt."""

from cluster.config import RECEIPT_GAPS_MAX, RECEIPTS_MAX
from cluster.protocol.records.receipt_history import ReceiptHistory
from cluster.protocol.records.receipts import ReceiptArchive, derive_write_id, issue_receipt
from cluster.protocol.records.versions import EMPTY, put, with_receipts


def written(count, actor="a"):
    versions = EMPTY
    for number in range(1, count + 1):
        versions = put(versions, versions.context, actor, b"", "", 0)
        receipt = issue_receipt(
            versions.receipts, derive_write_id(actor, number), (actor, number), 0
        )
        versions = with_receipts(versions, (receipt,))
    return versions


def test_merge_with_more_writes_than_receipts_leaves_a_gap():
    history = ReceiptHistory(ReceiptArchive())
    merged = history.merge(b"k", written(20), written(20 + RECEIPTS_MAX), now=100)
    assert history.is_complete(b"k", merged, since=50)
    merged = history.merge(b"k", merged, written(21 + 2 * RECEIPTS_MAX), now=200)
    assert not history.is_complete(b"k", merged, since=200)
    assert history.is_complete(b"k", merged, since=201)
    assert history.is_complete(b"other", merged, since=200)


def test_receipts_that_a_merge_drops_from_either_side_are_archived():
    quiet, busy = written(2, "quiet"), written(40)
    for stored, incoming in ((quiet, busy), (busy, quiet)):
        history = ReceiptHistory(ReceiptArchive())
        merged = history.merge(b"k", stored, incoming, now=100)
        assert history.find(b"k", merged, derive_write_id("quiet", 1))


def test_full_archive_leaves_a_gap():
    history = ReceiptHistory(ReceiptArchive(2))
    merged = history.merge(b"k", written(20), written(23), now=100)
    assert not history.is_complete(b"k", merged, since=100)


def test_gap_that_is_evicted_applies_to_all_keys():
    history, versions = ReceiptHistory(ReceiptArchive()), written(20)
    for number in range(RECEIPT_GAPS_MAX + 1):
        history.note_arrival(b"%d" % number, {}, versions, now=100 + number)
    assert not history.is_complete(b"0", versions, since=100)


def test_restart_leaves_no_gap_if_every_write_has_a_receipt():
    history = ReceiptHistory(ReceiptArchive())
    history.complete_since = 100
    assert history.is_complete(b"k", written(RECEIPTS_MAX), since=50)
    assert not history.is_complete(b"k", written(RECEIPTS_MAX + 1), since=50)
