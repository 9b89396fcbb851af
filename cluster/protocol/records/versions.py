"""The versions of a key: siblings with dotted version vectors.

The design follows DVV sets (Almeida, Baquero, Goncalves, Preguica, Fonte, "Scalable and Accurate
Causality Tracking for Eventually Consistent Stores", 2014; Riak's dvvset.erl). Each sibling has the
dot of the write that created it, and the key has one causal context, {actor: highest counter}.

Such a context is correct only if the replica that assigned counter c had all of that actor's
earlier writes. An actor therefore identifies *one record of one key in one run of one replica*. A
replica that has no record of the key, or that has restarted, uses a new actor ID. This rule covers
a lost disk, a record that was handed off and deleted, and a write that was replicated but not
persisted before a crash. Riak fixed the same problem, known as kv679, with per-key actor epochs.

Two replicas can each apply an attempt of the same write, with different dots. The record's receipts
(`cluster.protocol.records.receipts`) link those dots, and a change that supersedes one of them supersedes both.
"""

from __future__ import annotations

from functools import lru_cache
from hashlib import blake2b
from operator import attrgetter
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from cluster.config import TimeUs
from cluster.protocol.records.receipts import (
    Receipts,
    has_one_new_receipt,
    merge_receipts,
    trim_receipts,
)
from cluster.values.replicas import Actor, Context, Counter

TYPED_PREFIX: Final = "application/vnd.masterless."
"""Prefix of the content types of typed values (`cluster.protocol.records.crdt`)."""
ClientContext = Annotated[
    dict[Actor, Annotated[int, Meta(ge=1, le=2**53 - 2**32)]], Meta(max_length=4_096)
]
"""A causal context that a client supplies. Its counters must stay well below the maximum, so that
later writes can still increment them.
"""
UNSEEN_COUNTER_MAX: Final = 2**52
"""Highest value to which a client's context raises a stored counter. No actor makes that many writes,
and later writes can't reach the limit of `ClientContext` from there.
"""
HEADER_CONTEXT_BYTES_MAX: Final = 1_200
"""Maximum encoded size of a context that a client receives. A response has the context twice, in
base64, and nginx by default accepts only 4 KiB of response headers.
"""
MESSAGE_CONTEXT_BYTES_MAX: Final = 12_288
"""Maximum encoded size of a context that a node reads for its own request. An entry has at least
3 bytes, so such a context is a valid `ClientContext`.
"""
_MAP_HEADER_BYTES: Final = 3


class Sibling(Struct, frozen=True, array_like=True, gc=False):
    """One version of a key that no other write has superseded. A `value` of None is a tombstone."""

    actor: Actor
    counter: Counter
    value: bytes | None
    content_type: Annotated[str, Meta(max_length=256)]
    written_at: Annotated[int, Meta(ge=0, le=2**62)]
    """Time of the write in microseconds, by the clock of the replica that accepted it. It is never
    used to order versions.
    """


class Versions(Struct, frozen=True, array_like=True, gc=False):
    """A replica's state for one key: the causal context and the concurrent siblings."""

    context: Context
    siblings: tuple[Sibling, ...]
    receipts: Receipts = ()
    """The receipts of the key's latest writes. Nodes of earlier releases drop them."""


EMPTY = Versions({}, ())
_dot_of: Final = attrgetter("actor", "counter")


def _context_covers(context: Context, sibling: Sibling) -> bool:
    return context.get(sibling.actor, 0) >= sibling.counter


def join_contexts(a: Context, b: Context) -> Context:
    """Return the smallest causal context that covers both contexts."""
    joined = dict(a)
    for actor, counter in b.items():
        if joined.get(actor, 0) < counter:
            joined[actor] = counter
    return joined


def bounded_context(
    context: Context, siblings: tuple[Sibling, ...], bytes_max: int = HEADER_CONTEXT_BYTES_MAX
) -> Context:
    """Return the entries of a context that fit in `bytes_max` encoded bytes.

    A write needs only the entries that cover the siblings, so those entries come first. The other
    entries cover versions that are already superseded, and the stored record keeps them. If the
    siblings' entries don't all fit, a write replaces some siblings, and the next write replaces more.
    """
    if len(_encode(context)) <= bytes_max:
        return context
    values_first = sorted(siblings, key=lambda sibling: sibling.value is None)
    actors = [sibling.actor for sibling in values_first if sibling.actor in context]
    bounded: Context = {}
    free_bytes = bytes_max - _MAP_HEADER_BYTES
    for actor in dict.fromkeys((*actors, *sorted(context))):
        free_bytes -= len(_encode(actor)) + len(_encode(context[actor]))
        if free_bytes < 0:
            break
        bounded[actor] = context[actor]
    return bounded


def without_invented_counters(context: Context, stored: Context) -> Context:
    """Return a client's context with each counter limited to `UNSEEN_COUNTER_MAX`, or to the stored
    counter if that is higher.
    """
    if max(context.values(), default=0) <= UNSEEN_COUNTER_MAX:
        return context
    return {
        actor: min(counter, max(stored.get(actor, 0), UNSEEN_COUNTER_MAX))
        for actor, counter in context.items()
    }


def _supersedes_all(new: Versions, old: Versions) -> bool:
    """Return whether `new` has exactly one value and that value supersedes every version in `old`.
    This is the common case in a merge.
    """
    if len(new.siblings) != 1:
        return False
    (written,), seen = new.siblings, new.context
    if old.context.get(written.actor, 0) >= written.counter:
        return False
    for actor, counter in old.context.items():
        if seen.get(actor, 0) < counter:
            return False
    for sibling in old.siblings:  # noqa: SIM110  # `all` makes a generator, in every write
        if seen.get(sibling.actor, 0) < sibling.counter:
            return False
    return True


def merge(a: Versions, b: Versions) -> Versions:
    """Merge the versions of two replicas. The operation is commutative, associative and idempotent.

    A sibling is kept if the other side also has it, or has never seen its dot, unless it repeats a
    write that has been superseded.
    """
    if a == b:
        return a
    if _supersedes_all(b, a):
        if not a.receipts or has_one_new_receipt(b.receipts, a.receipts):
            return b
        return with_receipts(b, a.receipts)
    dots_a, dots_b = set(map(_dot_of, a.siblings)), set(map(_dot_of, b.siblings))
    kept = [s for s in a.siblings if _dot_of(s) in dots_b or not _context_covers(b.context, s)]
    kept += [s for s in b.siblings if not (_dot_of(s) in dots_a or _context_covers(a.context, s))]
    if len(kept) > 1:
        kept.sort(key=_dot_of)
    merged = Versions(join_contexts(a.context, b.context), tuple(kept))
    if not a.receipts and not b.receipts:
        return merged
    receipts = merge_receipts(a.receipts, b.receipts)
    deleted = (
        *_crdt_siblings_deleted_by(a, b, receipts),
        *_crdt_siblings_deleted_by(b, a, receipts),
    )
    return _drop_duplicate_writes(merged, receipts, deleted)


def with_receipts(versions: Versions, receipts: Receipts) -> Versions:
    """Return the same versions with additional receipts."""
    live = [(s.actor, s.counter) for s in versions.siblings]
    joined = trim_receipts(merge_receipts(versions.receipts, receipts), live)
    return Versions(versions.context, versions.siblings, joined)


def _is_crdt(sibling: Sibling) -> bool:
    return sibling.content_type.startswith(TYPED_PREFIX)


def _drop_duplicate_writes(
    versions: Versions, receipts: Receipts, deleted: tuple[Sibling, ...]
) -> Versions:
    """Return `versions` with `receipts`, and without the siblings that repeat a superseded write.

    A typed sibling also contains earlier updates, so it is dropped only if it is in `deleted`.
    Otherwise, `cluster.protocol.records.typed_records` removes the repeated update from the value.
    """
    live = {(s.actor, s.counter) for s in versions.siblings}
    superseded = {r.write for r in receipts if (r.actor, r.counter) not in live}
    repeats = {(r.actor, r.counter) for r in receipts if r.write in superseded}
    kept = tuple(
        s
        for s in versions.siblings
        if (s not in deleted if _is_crdt(s) else (s.actor, s.counter) not in repeats)
    )
    live = {(s.actor, s.counter) for s in kept}
    return Versions(versions.context, kept, trim_receipts(receipts, live))


def _crdt_siblings_deleted_by(
    local: Versions, other: Versions, receipts: Receipts
) -> tuple[Sibling, ...]:
    """Return the typed siblings of `local` if `other` has deleted or overwritten all of their updates. This
    is the case if every write that `other` hasn't seen is another attempt of a write that it has seen.
    """
    typed = tuple(filter(_is_crdt, local.siblings))
    if not typed or any(map(_is_crdt, other.siblings)):
        return ()
    seen = {r.write for r in receipts if other.context.get(r.actor, 0) >= r.counter}
    repeats = {(r.actor, r.counter) for r in receipts if r.write in seen}
    has_nothing_new = all(
        (actor, counter) in repeats
        for actor, highest in local.context.items()
        for counter in range(other.context.get(actor, 0) + 1, highest + 1)
    )
    return typed if has_nothing_new else ()


def contains_or_supersedes(container: Versions, candidate: Versions) -> bool:
    """Return whether `container` already contains or supersedes every version in `candidate`."""
    merged = merge(container, candidate)
    return merged is container or same_versions(merged, container)


def same_versions(a: Versions, b: Versions) -> bool:
    """Return whether two replicas have the same context and siblings, whatever their receipts."""
    return a.context == b.context and a.siblings == b.siblings


def put(
    stored: Versions,
    context: Context,
    actor: str,
    value: bytes | None,
    content_type: str,
    written_at: TimeUs,
) -> Versions:
    """Return a key's versions after a client writes `value` with the causal context `context`.

    The write supersedes the siblings that the context covers, and keeps the other siblings. Actors
    and counters in `context` that this replica has never seen are preserved.
    """
    counter = max(stored.context.get(actor, 0), context.get(actor, 0)) + 1
    kept = [s for s in stored.siblings if not _context_covers(context, s)]
    kept.append(Sibling(actor, counter, value, content_type, written_at))
    if len(kept) > 1:
        kept.sort(key=_dot_of)
    joined = join_contexts(stored.context, context)
    joined[actor] = counter
    if len(kept) == 1 or not stored.receipts:
        return Versions(joined, tuple(kept), stored.receipts)
    deleted = _crdt_siblings_deleted_by(stored, Versions(context, ()), stored.receipts)
    return _drop_duplicate_writes(Versions(joined, tuple(kept)), stored.receipts, deleted)


def live_siblings(versions: Versions) -> tuple[Sibling, ...]:
    """Return the distinct live values among a key's siblings.

    Tombstones and duplicates are omitted. A key therefore has a single value after a concurrent
    delete and write, or after a put that was sent twice.
    """
    values = {
        (s.value, s.content_type): s for s in reversed(versions.siblings) if s.value is not None
    }
    return tuple(sorted(values.values(), key=_dot_of))


def count_equal_siblings(versions: Versions, sibling: Sibling) -> int:
    """Return the number of siblings for which one of the `live_siblings` stands."""
    content = sibling.value, sibling.content_type
    return sum((each.value, each.content_type) == content for each in versions.siblings)


def has_value(versions: Versions) -> bool:
    """Return whether any sibling is a live value instead of a tombstone."""
    for sibling in versions.siblings:  # noqa: SIM110  # `any` makes a generator, in every read
        if sibling.value is not None:
            return True
    return False


def was_ever_written(versions: Versions) -> bool:
    """Return whether a key has a value or once had one. Deleting a key that never existed doesn't
    count.
    """
    return has_value(versions) or sum(versions.context.values()) > len(versions.siblings)


def total_value_bytes(versions: Versions) -> int:
    """Return the total size of the sibling values in bytes."""
    return sum(len(s.value) for s in versions.siblings if s.value is not None)


class Record(Struct, frozen=True, array_like=True, gc=False):
    """The data that a replica stores for one key.

    `local_actor` is the actor ID that this replica uses for its writes to the record, and is empty until
    the first such write. The ID contains the node's epoch, so it is valid only until the node
    restarts.
    """

    versions: Versions
    local_actor: str = msgspec.field(name="mine", default="")


def actor_id_for_write(
    stored: Record | None,
    node: str,
    boot_epoch: int,
    next_serial: int,
    last_retired_serial: int = 0,
) -> str:
    """Return the writer ID (the actor in the version vector) for a new write to a record.

    The record's existing ID is reused only if the node created it since its last start. `next_serial`
    must be unique since that start. IDs with a serial up to `last_retired_serial` aren't reused, because a
    failed disk write might have rolled the record back to before a version that other replicas
    already have.
    """
    prefix = f"{node}.{boot_epoch:x}."
    own_actor = stored.local_actor if stored is not None else ""
    if own_actor.startswith(prefix) and (
        not last_retired_serial or int(own_actor[len(prefix) :], 16) > last_retired_serial
    ):
        return own_actor
    return f"{prefix}{next_serial:x}"


def node_of_actor(actor: str) -> str:
    return actor.rsplit(".", 2)[0]


POSITION_BYTES: Final = 16
LEAVES_MAX: Final = 65_536
"""Maximum number of leaves in a Merkle tree. The first two bytes of a key's position select its
leaf.
"""

# Replicas learn the actors of a context in different orders. Sorting makes their encodings
# identical.
_encode = msgspec.msgpack.Encoder(order="deterministic").encode


@lru_cache(maxsize=4_096)
def scan_position(key: bytes) -> bytes:
    """Return a key's position in scan order, which is the same on every node.

    Each leaf of a Merkle tree is a contiguous range of positions. The result is cached for the same
    reason as in `key_hash`.
    """
    return blake2b(key, digest_size=POSITION_BYTES).digest()


def merkle_leaf_index(key_position: bytes, leaf_count: int) -> int:
    """Return the index of the hash tree leaf that contains a key's position. `leaf_count` is the number
    of leaves, which is a power of two.
    """
    return int.from_bytes(key_position[:2], "big") * leaf_count >> 16


def merkle_leaf_range(leaf: int, leaf_count: int) -> tuple[bytes, bytes]:
    """Return the inclusive start and the exclusive end of the positions in a leaf.

    The bounds are two-byte prefixes, except that the end of the last leaf is longer than any
    position, because no two-byte prefix sorts after all positions.
    """
    width = LEAVES_MAX // leaf_count
    first, next_start = leaf * width, (leaf + 1) * width
    end = (
        next_start.to_bytes(2, "big") if next_start < LEAVES_MAX else b"\xff" * (POSITION_BYTES + 1)
    )
    return first.to_bytes(2, "big"), end


def fingerprint(key: bytes, versions: Versions) -> int:
    """Return a 64-bit hash of a key and its versions, for comparing replicas.

    The hash covers the context, dots and values, which must be equal on all replicas. It excludes
    `Record.local_actor`, which legitimately differs, and the receipts, which earlier releases don't store.
    """
    encoded = _encode((key, (versions.context, versions.siblings)))
    return int.from_bytes(blake2b(encoded, digest_size=8).digest(), "big")
