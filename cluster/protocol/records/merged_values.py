"""Describes the merge of a record's typed siblings, so that no observer has to merge CRDTs."""

from __future__ import annotations

from typing import Final

from cluster.protocol.records.crdt import (
    AddWinsSet,
    Counter,
    CrdtState,
    Dot,
    FieldMap,
    Lww,
    to_json_value,
    type_name,
)
from cluster.protocol.records.typed_records import decode_crdt_state, merged_crdt_state
from cluster.protocol.records.versions import Versions, node_of_actor
from cluster.values.members import natural_sort_key
from cluster.values.replicas import Context, MergedValue
from cluster.values.typed_text import typed_text

SHOWN_BYTES_MAX: Final = 256
"""Maximum length of each value that `?here=1` returns. The response also includes the full length."""


def reported_text(state: CrdtState) -> str:
    """Return the start of a typed value as text."""
    return str(to_json_value(state))[:SHOWN_BYTES_MAX]


def merged_value(versions: Versions) -> MergedValue | None:
    """Return what a read of these versions returns, or None unless they all have one CRDT type."""
    state = merged_crdt_state(versions)
    if state is None:
        return None
    subtotals = _subtotals(state) if isinstance(state, Counter) else {}
    return MergedValue(type_name(state), reported_text(state), subtotals)


def readable_values(versions: Versions) -> tuple[bytes, ...]:
    """Return the words for a typed value, or else the value of each sibling, even if some are equal."""
    if (state := merged_crdt_state(versions)) is not None:
        return (_words_for(state),)
    values: list[bytes] = []
    for sibling in versions.siblings:
        if (state := decode_crdt_state(sibling)) is not None:
            values.append(_words_for(state))
        elif sibling.value is not None:
            values.append(sibling.value)
    return tuple(values)


def _words_for(state: CrdtState) -> bytes:
    return typed_text(type_name(state), reported_text(state)).encode()


def _subtotals(counter: Counter) -> dict[str, int]:
    """Add up the totals of each node's actors. A node is a new actor after each restart."""
    totals: dict[str, int] = {}
    for (actor, _), amount in counter.entries.items():
        node = node_of_actor(actor)
        totals[node] = totals.get(node, 0) + amount
    return {node: totals[node] for node in sorted(totals, key=natural_sort_key)}


def seen_despite_delete(versions: Versions) -> Context:
    """Return the versions that a typed value was built on, if it is the sibling of a tombstone. An
    update stores the whole value, so it restores those versions even if the delete removed them.
    """
    if all(sibling.value is not None for sibling in versions.siblings):
        return {}
    state = merged_crdt_state(versions)
    return state.seen.upto if isinstance(state, Counter | AddWinsSet | FieldMap) else {}


def discarded_dots(versions: Versions) -> tuple[Dot, ...]:
    """Return the siblings whose values no read returns, because they lose under last-write-wins.

    A write that follows another one replaces its sibling, so only concurrent writes are listed.
    """
    winner = merged_crdt_state(versions) if len(versions.siblings) > 1 else None
    if not isinstance(winner, Lww):
        return ()
    dots: list[Dot] = []
    for sibling in versions.siblings:
        state = decode_crdt_state(sibling)
        if isinstance(state, Lww) and state.value != winner.value:
            dots.append((sibling.actor, sibling.counter))
    return tuple(dots)
