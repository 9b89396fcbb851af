"""Tests of the write IDs (receipts) that a record keeps to deduplicate retries, and of merges
between attempts of the same write.
"""

from __future__ import annotations

from functools import reduce
from hashlib import blake2b
from itertools import permutations
from random import Random

import msgspec
import pytest

from cluster.config import DEMO, RECEIPTS_MAX, REPEAT_RECEIPTS_MAX
from cluster.protocol.records.crdt import SetAdd, SetRemove
from cluster.protocol.records.receipts import (
    Receipt,
    ReceiptArchive,
    Receipts,
    WriteId,
    derive_write_id,
    issue_receipt,
    trim_receipts,
)
from cluster.protocol.records.typed_records import apply_crdt_update, type_and_value
from cluster.protocol.records.versions import (
    EMPTY,
    Versions,
    fingerprint,
    merge,
    put,
    same_versions,
    with_receipts,
)
from cluster.values.replicas import Context


def receipted(versions: Versions, actor: str, write_id: WriteId) -> Versions:
    dot = actor, versions.context[actor]
    return with_receipts(versions, (issue_receipt(versions.receipts, write_id, dot, 0),))


def write(held: Versions, actor: str, value: bytes, context: Context) -> Versions:
    return receipted(put(held, context, actor, value, "", 0), actor, derive_write_id(value))


def update(held: Versions, actor: str, change: SetAdd | SetRemove, name: str) -> Versions:
    result = apply_crdt_update(held, actor, change, 0, DEMO.data)
    assert isinstance(result, Versions)
    return receipted(result, actor, derive_write_id(name))


def numbered(count: int, *, repeated: bool = False) -> Receipts:
    return tuple(
        Receipt(n, "a", n, derive_write_id(n).write, n, repeated) for n in range(1, count + 1)
    )


@pytest.mark.parametrize("seed", range(60))
def test_merges_in_any_order_keep_exactly_the_writes_that_no_change_has_seen(seed: int) -> None:
    rng = Random(seed)
    replicas: dict[str, Versions] = dict.fromkeys("abc", EMPTY)
    contexts: dict[bytes, Context] = {}
    seen: set[bytes | None] = set()
    for number in range(RECEIPTS_MAX):
        name, other = rng.sample("abc", 2)
        roll = rng.random()
        if roll < 0.3:
            replicas[name] = merge(replicas[name], replicas[other])
            continue
        value = rng.choice(list(contexts)) if contexts and roll < 0.7 else b"%d" % number
        if value not in contexts:
            read = rng.choice([EMPTY, replicas[name], replicas[other]])
            contexts[value] = read.context
            seen.update(sibling.value for sibling in read.siblings)
        if all(r.write != derive_write_id(value).write for r in replicas[name].receipts):
            replicas[name] = write(replicas[name], name, value, contexts[value])
    first, *others = (reduce(merge, order) for order in permutations(replicas.values()))
    assert all(same_versions(first, merged) for merged in others)
    assert {sibling.value for sibling in first.siblings} == contexts.keys() - seen


def test_two_additions_that_replicas_apply_in_opposite_orders_keep_their_element() -> None:
    add = SetAdd(("e",))
    a = update(update(EMPTY, "a", add, "x"), "a", add, "y")
    b = update(update(EMPTY, "b", add, "y"), "b", add, "x")
    assert type_and_value(merge(a, b)) == ("set", ["e"])
    assert type_and_value(merge(a, update(b, "b", SetRemove(("e",)), "z"))) == ("set", [])


def test_late_addition_does_not_hide_a_concurrent_addition_from_a_delete() -> None:
    a = update(update(EMPTY, "a", SetAdd(("new",)), "y"), "a", SetAdd(("late",)), "x")
    b = update(EMPTY, "b", SetAdd(("late",)), "x")
    assert type_and_value(merge(a, put(b, b.context, "b", None, "", 0))) == ("set", ["new"])


def test_write_also_replaces_another_attempt_of_the_write_that_its_client_has_read() -> None:
    first, second = write(EMPTY, "n1", b"old", {}), write(EMPTY, "n2", b"old", {})
    after = put(merge(first, second), first.context, "n1", b"new", "", 0)
    assert [sibling.value for sibling in after.siblings] == [b"new"]
    assert put(first, first.context, "n1", b"new", "", 0).receipts == first.receipts


def test_fingerprint_is_that_of_a_release_without_receipts() -> None:
    versions = write(EMPTY, "a", b"v", {})
    old = msgspec.msgpack.encode([b"k", [{"a": 1}, [["a", 1, b"v", "", 0]]]])
    assert fingerprint(b"k", versions) == int.from_bytes(blake2b(old, digest_size=8).digest())


def test_record_keeps_a_bounded_number_of_receipts() -> None:
    plain, repeated = numbered(2_000), numbered(2_000, repeated=True)
    assert trim_receipts(plain) == plain[-RECEIPTS_MAX:]
    assert trim_receipts(plain, [("a", 1)]) == (plain[0], *plain[-RECEIPTS_MAX:])
    assert trim_receipts((repeated[0], *plain[1:])) == (repeated[0], *plain[-RECEIPTS_MAX:])
    assert trim_receipts(repeated) == repeated[-REPEAT_RECEIPTS_MAX:]


def test_full_archive_forgets_its_oldest_receipts() -> None:
    archive, receipts = ReceiptArchive(4), numbered(RECEIPTS_MAX + 10)
    kept = trim_receipts(receipts)
    archive.archive_dropped(b"k", receipts, kept)
    assert [n for n in range(1, 12) if archive.find(b"k", kept, derive_write_id(n))] == [
        7,
        8,
        9,
        10,
        11,
    ]
    assert archive.covers_writes_since(b"k", kept, since=8)
    assert not archive.covers_writes_since(b"k", kept, since=7)
