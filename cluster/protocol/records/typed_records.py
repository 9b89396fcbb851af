"""Typed values (CRDTs) in stored records: decoding siblings and applying updates to them.

Two replicas can each apply an attempt of the same addition to a set. If the dot of one attempt is
gone, the other attempt is cancelled. An addition that can be cancelled in this way never replaces
an earlier dot, because its cancellation would then remove data that no client has removed.
"""

from __future__ import annotations

from functools import lru_cache, reduce
from typing import Final, Literal

import msgspec
from msgspec import Struct

from cluster.config import ELEMENT_DOTS_MAX, DataConfig, TimeUs
from cluster.protocol.records.crdt import (
    TYPE_OF,
    TYPES,
    AddWinsSet,
    CrdtJsonValue,
    CrdtState,
    Dot,
    FieldMap,
    Lww,
    MapRemove,
    MapUpdate,
    Scalar,
    SeenDots,
    SetAdd,
    SetRemove,
    Update,
    apply_update,
    merge_seen_dots,
    merge_states,
    type_name,
)
from cluster.protocol.records.receipts import Receipts
from cluster.protocol.records.versions import (
    TYPED_PREFIX,
    Sibling,
    Versions,
    has_value,
    live_siblings,
    put,
    total_value_bytes,
)
from cluster.util.errors import ErrorText
from cluster.util.undecodable import UNDECODABLE
from cluster.values.replicas import TypeName

PREFIX: Final = TYPED_PREFIX
"""Prefix of the content types that are reserved for typed values. Clients can't use them for plain
values.
"""
_DECODERS: Final[dict[str, msgspec.msgpack.Decoder[CrdtState]]] = {
    PREFIX + name: msgspec.msgpack.Decoder(type(kind.empty)) for name, kind in TYPES.items()
}
encode_crdt_state: Final = msgspec.msgpack.Encoder().encode


UpdateRejectionCode = Literal[
    "other", "wrong-type", "type-conflict", "wrong-field-type", "value-too-long", "limit-exceeded",
]  # fmt: skip
"""Reason code for a rejected update. "type-conflict" means that the siblings have no common type.
"""


class UpdateRejection(Struct, frozen=True):
    """The reason that an update can't be applied to a key's current value. Nothing was stored."""

    why: str
    code: UpdateRejectionCode = "other"


@lru_cache(maxsize=256)
def is_reserved_type(content_type: str) -> bool:
    """Return whether a content type is reserved for typed values. The result is cached, because
    every write checks it.
    """
    return content_type.strip().lower().startswith(PREFIX)


def has_typed_value(versions: Versions) -> bool:
    """Return whether any sibling of a key is a typed value."""
    return any(is_reserved_type(sibling.content_type) for sibling in versions.siblings)


def decode_crdt_state(sibling: Sibling) -> CrdtState | None:
    """Decode the CRDT state in a sibling. Return None if the sibling is a plain value or a
    tombstone.
    """
    decoder = _DECODERS.get(sibling.content_type)
    if decoder is None or sibling.value is None:
        return None
    try:
        return decoder.decode(sibling.value)
    except UNDECODABLE:
        return None  # Invalid data from a peer is treated as a plain value.


def merged_crdt_state(versions: Versions) -> CrdtState | None:
    """Merge a key's concurrent values into one CRDT state. Return None unless they all have the
    same CRDT type.

    Tombstones are ignored, because an update takes precedence over a concurrent delete.
    """
    states: list[CrdtState] = []
    for sibling in versions.siblings:
        if sibling.value is None:
            continue
        state = decode_crdt_state(sibling)
        if state is None:
            return None
        states.append(state)
    if not states or any(type(state) is not type(states[0]) for state in states):
        return None
    state = reduce(merge_states, states)
    if isinstance(state, AddWinsSet) and versions.receipts:
        return _drop_resurrected_additions(state, versions.receipts)
    return state


def _drop_resurrected_additions(state: AddWinsSet, receipts: Receipts) -> AddWinsSet:
    """Remove each addition of an element for which another attempt has already been removed."""
    attempts: dict[bytes, set[Dot]] = {}
    for receipt in receipts:
        attempts.setdefault(receipt.write, set()).add((receipt.actor, receipt.counter))
    twins = {dot: dots for dots in attempts.values() if len(dots) > 1 for dot in dots}
    if not twins:
        return state
    members = {
        element: kept
        for element, dots in state.members.items()
        if (kept := tuple(dot for dot in dots if dot not in twins or twins[dot].issubset(dots)))
    }
    return AddWinsSet(members, state.seen)


def _keep_earlier_dots(old: AddWinsSet, new: AddWinsSet, addition: SetAdd) -> AddWinsSet:
    """Restore the dots that an addition has replaced."""
    members = dict(new.members)
    for element in addition.elements:
        members[element] = tuple(sorted({*old.members.get(element, ()), *members[element]}))
    return AddWinsSet(members, new.seen)


def elements_to_compact(
    stored: Versions, addition: SetAdd, limits: DataConfig
) -> tuple[Scalar, ...]:
    """Return the elements of an addition that have no space for another dot in the stored set."""
    state = merged_crdt_state(stored)
    if not isinstance(state, AddWinsSet):
        return ()
    is_large = total_value_bytes(stored) > limits.value_bytes_max // 2
    dots_max = 1 if is_large else ELEMENT_DOTS_MAX
    return tuple(e for e in addition.elements if len(state.members.get(e, ())) >= dots_max)


def type_and_value(versions: Versions) -> tuple[TypeName, CrdtJsonValue] | None:
    """Return the type name and the JSON-compatible value of a key, or None if the value isn't
    typed.

    A counter becomes an integer, a set becomes a sorted list, and a map becomes a dictionary. A
    register becomes the list of its concurrent values, and a last-write-wins register becomes its
    single value.
    """
    state = merged_crdt_state(versions)
    return None if state is None else (type_name(state), state.json_value())


def apply_crdt_update(
    stored: Versions,
    actor: str,
    update: Update,
    at: TimeUs,
    limits: DataConfig,
    *,
    may_have_twin: bool = True,
) -> Versions | UpdateRejection:
    """Apply a CRDT update to a key's stored versions, and return the new versions. `actor` is the
    ID of the writer. If the update can't be applied, return an `UpdateRejection`.
    `may_have_twin` is whether another replica might apply an attempt of the same update.
    """
    update_type = TYPE_OF[type(update)]
    old_state = merged_crdt_state(stored) if has_value(stored) else TYPES[update_type].empty
    if old_state is None or type_name(old_state) != update_type:
        current_content = "a plain value" if old_state is None else f"a {type_name(old_state)}"
        is_conflict = old_state is None and len(live_siblings(stored)) > 1
        if is_conflict:
            current_content = "conflicting values"
        return UpdateRejection(
            f"the key contains {current_content}, not a {update_type}; use another key, or delete "
            "this key with the context of a read and repeat the update. The delete discards "
            f"everything that the key contains, so the {update_type} starts from scratch",
            "type-conflict" if is_conflict else "wrong-type",
        )
    field_error = _field_type_error(old_state, update)
    if field_error:
        return UpdateRejection(field_error, "wrong-field-type")
    next_counter = stored.context.get(actor, 0) + 1
    new_state = apply_update(
        _with_seen_dots(old_state, SeenDots(stored.context)), update, (actor, next_counter), at
    )
    if may_have_twin and isinstance(update, SetAdd):
        assert isinstance(old_state, AddWinsSet)
        assert isinstance(new_state, AddWinsSet)
        new_state = _keep_earlier_dots(old_state, new_state, update)
    blob = encode_crdt_state(new_state)
    if not isinstance(update, SetRemove | MapRemove):
        if len(blob) > limits.value_bytes_max:
            limit_text = f"the limit is {limits.value_bytes_max} bytes"
            return UpdateRejection(
                f"the value would have {len(blob)} bytes, but {limit_text}", "value-too-long"
            )
        if excess := new_state.size_limit_error(limits):
            return UpdateRejection(excess, "limit-exceeded")
    return put(stored, stored.context, actor, blob, PREFIX + update_type, at)


def _with_seen_dots(state: CrdtState, additional_dots: SeenDots) -> CrdtState:
    if isinstance(state, Lww):
        return state
    return msgspec.structs.replace(state, seen=merge_seen_dots(state.seen, additional_dots))


def _field_type_error(state: CrdtState, update: Update) -> ErrorText:
    if not isinstance(state, FieldMap) or not isinstance(update, MapUpdate):
        return ""
    update_type = TYPE_OF[type(update.update)]
    existing_types = state.field_types(update.field)
    if not existing_types or update_type in existing_types:
        return ""
    return f"the field {update.field[:40]!r} is a {existing_types[0]}, not a {update_type}; remove it first"
