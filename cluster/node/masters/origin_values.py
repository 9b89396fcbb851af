"""The merge of the two values that a key has in `failover` data of different origins.

Counters, sets, maps and registers are joined, so they keep the updates of both origins, and a
repeated join changes nothing. Between two `lww` values, or two writes without a type, the later
write remains, as if one master had received both, and no loss is reported.

A plain value or a deletion never replaces a typed value, because its client might not have seen that
value. The typed value remains, even if it is an `lww` value and the other write is later, and the loss
of the other write is reported. An earlier deletion in the older origin isn't reported, because it has
had its effect.

A join is correct only if a writer ID means the same writer in both values. A wiped master reuses its
terms, so the ID that it puts into typed values includes its boot epoch (`typed_value_writer_id`).
Releases before 0.6 used only the name and the term. Two origins can have different updates under
such a *reusable* ID, and a join would drop some of them silently. Those values *conflict*, as do
values of different types. The value of the older origin then remains, and the loss is reported.

A merge can be interrupted, and any node can repeat it. Its decisions are therefore stored in the
value, as *notes* among the seen dots, which every release preserves and no update uses:

- `WRITER/SOURCE` says which data the updates of a reusable ID came from. Without such a note, they
  belong to the origins of the node that stores the value.
- `discarded/SOURCE` has the time of the value of that data whose loss has been reported. An `lww`
  value has no seen dots, so its record gets a receipt instead.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.node.masters.replication import DELETION_NOTE, is_reusable_writer_id
from cluster.node.masters.version_receipts import with_own_receipt
from cluster.protocol.messages import Origins
from cluster.protocol.records.crdt import (
    AddWinsSet,
    Counter,
    FieldMap,
    Lww,
    Register,
    SeenDots,
    merge_seen_dots,
    merge_states,
)
from cluster.protocol.records.receipts import derive_write_id, find_receipts, interleave_receipts
from cluster.protocol.records.typed_records import decode_crdt_state, encode_crdt_state
from cluster.protocol.records.versions import Sibling, Versions, with_receipts
from cluster.values.replicas import Context

_Joinable = Counter | AddWinsSet | FieldMap | Register
_DISCARDED: Final = "discarded"
_COUNTER_MAX: Final = 2**53


class OriginRecord(NamedTuple):
    """A key's record, with the origins of the node that stores it."""

    versions: Versions
    origins: Origins

    @property
    def write(self) -> Sibling:
        return self.versions.siblings[0]

    @property
    def source(self) -> str:
        """The name that a note gives to this data. Only origins that started empty affect it."""
        started_empty = sorted((at_ms, name) for at_ms, name in self.origins if name or not at_ms)
        return blake2b(msgspec.msgpack.encode(started_empty), digest_size=8).hexdigest()


class MergedRecord(NamedTuple):
    """The result of a merge. It needs a new version if it differs from the master's record."""

    versions: Versions
    discards_writes: bool = False
    """Whether the merge discards writes whose loss hasn't been reported yet."""


def import_record(theirs: OriginRecord) -> MergedRecord:
    """Return the record for a key that only the follower has."""
    state = _attributed_state(theirs)
    return MergedRecord(theirs.versions if state is None else _with_state(theirs.versions, state))


def merge_records(own: OriginRecord, theirs: OriginRecord) -> MergedRecord:
    """Return the record for a key that both the master and the follower have."""
    if write_content(own.write) == write_content(theirs.write):
        return MergedRecord(own.versions)
    later = own if own.write.written_at >= theirs.write.written_at else theirs
    older, newer = sorted((own, theirs), key=lambda record: sorted(record.origins))
    older_state, newer_state = decode_crdt_state(older.write), decode_crdt_state(newer.write)
    if type(older_state) is not type(newer_state):
        if older_state is not None:
            return _discard_other_value(older, newer)
        if older.write.value is None and later is newer:  # The deletion has had its effect.
            return _keep_value_after_deletion(newer, older)
        return _discard_other_value(newer, older)
    a, b = _attributed_state(older), _attributed_state(newer)
    if a is None or b is None:
        return MergedRecord(later.versions)
    if _may_collide(a, b):
        return _discard_other_value(older, newer)
    receipts = interleave_receipts(own.versions.receipts, theirs.versions.receipts)
    joined = _with_state(replace(later.versions, receipts=()), merge_states(a, b))
    if write_content(joined.siblings[0]) == write_content(own.write):
        return MergedRecord(own.versions)
    return MergedRecord(with_receipts(joined, receipts))


def lacks_updates(master: Versions, follower: Versions) -> bool:
    """Return whether the master's typed value hasn't seen all updates of the follower's value."""
    kept, replaced = joinable_state(master.siblings[0]), joinable_state(follower.siblings[0])
    if kept is None or replaced is None:
        return False
    return merge_seen_dots(kept.seen, replaced.seen) != kept.seen


def replaces_typed_value(master: Versions, follower: Versions) -> bool:
    """Return whether the follower has a typed value, and the master has anything of another type."""
    replaced = decode_crdt_state(follower.siblings[0])
    kept = decode_crdt_state(master.siblings[0])
    return replaced is not None and type(kept) is not type(replaced)


def _keep_value_after_deletion(kept: OriginRecord, deletion: OriginRecord) -> MergedRecord:
    """Return the typed value of `kept`, with a note that it follows the other record's deletion."""
    state = _attributed_state(kept)
    if state is None:
        return MergedRecord(kept.versions)
    note = {DELETION_NOTE: min(max(deletion.write.written_at, 1), _COUNTER_MAX)}
    return MergedRecord(_with_state(kept.versions, _with_notes(state, note)))


def _discard_other_value(kept: OriginRecord, discarded: OriginRecord) -> MergedRecord:
    """Return the typed value of `kept`, with a note that the other write has been discarded."""
    note = f"{_DISCARDED}/{discarded.source}"
    written_at = min(max(discarded.write.written_at, 1), _COUNTER_MAX)
    state = _attributed_state(kept)
    if state is None:
        identity = derive_write_id(note, written_at)
        if find_receipts(kept.versions.receipts, identity):
            return MergedRecord(kept.versions)
        versions = with_own_receipt(kept.versions, identity, kept.write, kept.write.written_at)
        return MergedRecord(versions, discards_writes=True)
    is_reported = state.seen.covers((note, written_at))
    versions = _with_state(kept.versions, _with_notes(state, {note: written_at}))
    return MergedRecord(versions, discards_writes=not is_reported)


def _may_collide(a: _Joinable, b: _Joinable) -> bool:
    """Return whether two values have a reusable writer ID from different data."""
    sources_a, sources_b = _writer_sources(a), _writer_sources(b)
    return any(sources_b.get(writer, source) != source for writer, source in sources_a.items())


def _writer_sources(state: _Joinable) -> dict[str, str]:
    notes = (actor.partition("/") for actor in state.seen.upto)
    return {writer: source for writer, _, source in notes if source and writer != _DISCARDED}


def _attributed_state(record: OriginRecord) -> _Joinable | None:
    """Return the record's state with a note for each reusable writer ID, if it can be joined."""
    state = joinable_state(record.write)
    if state is None:
        return None
    writers = {*state.seen.upto, *(actor for actor, _ in state.seen.cloud)}
    unattributed = sorted(filter(is_reusable_writer_id, writers - _writer_sources(state).keys()))
    return _with_notes(state, {f"{writer}/{record.source}": 1 for writer in unattributed})


def joinable_state(write: Sibling) -> _Joinable | None:
    """Return the state of a counter, set, map or register, or None for any other write."""
    state = decode_crdt_state(write)
    return None if isinstance(state, Lww) else state


def _with_notes(state: _Joinable, notes: Context) -> _Joinable:
    return replace(state, seen=merge_seen_dots(state.seen, SeenDots(notes)))


def _with_state(versions: Versions, state: _Joinable | Lww) -> Versions:
    write = versions.siblings[0]
    if decode_crdt_state(write) == state:
        return versions
    return replace(versions, siblings=(replace(write, value=encode_crdt_state(state)),))


def write_content(write: Sibling) -> tuple[object, str, int]:
    """Return the parts of a write that a new version doesn't change."""
    return decode_crdt_state(write) or write.value, write.content_type, write.written_at
