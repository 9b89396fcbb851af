"""Pairs the traced writes of the followed key with the versions that they stored.

The nodes report the outcome of a write but never its value, and an observer reports values but not
their outcomes. A version has the time of its write, so it belongs to the write that was then running.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.config import SECOND, TimeUs
from cluster.facts.node import OperationFinished
from cluster.observe.details.key_detail import value_text
from cluster.observe.traces.message_wording import WRITE_OUTCOMES, WriteOutcome
from cluster.observe.view.followed_key import FollowedKey, TracedWrite, has_only_tombstones
from cluster.util.memo import cached
from cluster.util.printable import printable_text
from cluster.values.members import NodeId
from cluster.values.replicas import TOMBSTONE, ReplicaJson, SiblingJson
from cluster.values.typed_text import typed_text

VersionId = tuple[TimeUs, int]
"""The time and the size of a version. Neither changes if a master renumbers it or its value is hidden."""

_LATE_WRITE_US: Final = 5 * SECOND
"""Time after its start within which a write with an unknown outcome is expected to reach a disk."""


class KeyWrite(NamedTuple):
    """One write of the followed key, as its client saw it."""

    node: NodeId
    """The node that received the request."""
    began: TimeUs
    outcome: WriteOutcome
    result: OperationFinished | None
    value: str = ""
    """The value as printable text. Empty if no node was seen to store it."""
    version_id: VersionId | None = None


def version_id_of(version: SiblingJson) -> VersionId:
    return version.written_at, version.size


@cached(entries_max=64)
def unquoted_text(version: SiblingJson) -> str:
    """Return a version's value as printable text."""
    match version.kind:
        case "deleted":
            return TOMBSTONE
        case "counter" | "set" | "map" | "register" | "lww" if version.value:
            text = printable_text(typed_text(version.kind, version.value))
        case _:
            text = value_text(version, quote="") or '""'
    return _unlike_tombstone(text) if text.isprintable() else f"{version.size} bytes"


def _unlike_tombstone(text: str) -> str:
    return f'"{text}"' if text == TOMBSTONE else text


def shown_versions(held: ReplicaJson) -> tuple[SiblingJson, ...]:
    """Return the siblings of a record. Concurrent deletes don't conflict, so one stands for all."""
    if has_only_tombstones(held):
        return (max(held.siblings, key=version_id_of),)
    return held.siblings


@cached(entries_max=64)
def record_values(held: ReplicaJson | None) -> tuple[str, ...]:
    """Return the value of each sibling as printable text, or their merge if the node reports one."""
    if held is None:
        return ()
    if held.merged is not None:
        return (_unlike_tombstone(printable_text(typed_text(held.merged.kind, held.merged.value))),)
    return tuple(map(unquoted_text, shown_versions(held)))


def key_writes(followed: FollowedKey) -> tuple[KeyWrite, ...]:
    """Return the traced writes of the followed key, oldest first."""
    unclaimed = {version_id_of(version): version for version in followed.versions}
    estimates = {each.written_at for each in followed.clocks.stamps if each.is_estimate}
    writes: dict[TracedWrite, KeyWrite] = {}
    # A saved write certainly has a version, so it chooses before a write that might have none.
    for traced in sorted(followed.writes, key=lambda w: (_outcome_of(w) != "saved", -w.began)):
        write = KeyWrite(traced.node, traced.began, _outcome_of(traced), traced.result)
        candidates = [
            each
            for each in unclaimed
            if _could_store(write, written_at=each[0], is_estimate=each[0] in estimates)
        ]
        if candidates:
            version_id = min(candidates)
            value = unquoted_text(unclaimed.pop(version_id))
            write = write._replace(value=value, version_id=version_id)
        writes[traced] = write
    return tuple(writes[traced] for traced in followed.writes)


def _outcome_of(write: TracedWrite) -> WriteOutcome:
    return "pending" if write.result is None else WRITE_OUTCOMES[write.result.outcome]


def _could_store(write: KeyWrite, *, written_at: TimeUs, is_estimate: bool) -> bool:
    if write.outcome == "refused":
        return False
    took_us = write.result.took_us if write.result is not None else 0
    is_exact = write.outcome == "saved" and not is_estimate
    span_us = took_us if is_exact else max(took_us, _LATE_WRITE_US)
    return write.began <= written_at <= write.began + span_us
