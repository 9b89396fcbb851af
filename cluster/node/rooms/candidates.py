"""Collect the states of a room that an acquisition knows of: checkpoints, handoffs and a local process.

A history can have gaps, because it is bounded, and because version 0.15 stores none. The versions of
the room's record then supply some of the missing ancestry.
"""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from cluster.node.rooms.acquisition import RoomAcquisition
from cluster.node.rooms.process import RoomProcess
from cluster.protocol.messages import RoomHandoff
from cluster.protocol.records.room_history import Changes, History, legacy_history
from cluster.protocol.records.room_records import Checkpoint, RoomRecord, decode_checkpoint
from cluster.protocol.records.versions import join_contexts
from cluster.values.replicas import Context


class Candidate(Struct, frozen=True):
    """One state of a room."""

    checkpoint: Checkpoint
    """The description of the state. It has the state itself, whatever the room's `keep` setting."""
    source: RoomHandoff | RoomProcess | None = None
    """The instance that has the state in memory, or None for a stored state."""
    context: Context = {}
    """The stored versions that `source` has written or included."""
    saved: Changes = ()
    """The latest changes in those versions."""

    @property
    def state(self) -> bytes:
        return self.checkpoint.state or b""

    @property
    def history(self) -> History:
        return self.checkpoint.history

    @property
    def is_legacy(self) -> bool:
        """Whether the state is unchanged since version 0.15 has written or sent it."""
        return not any(change.count for change in self.history.latest)

    def includes(self, other: Candidate) -> bool:
        return self.history.covers(other.history.latest)


def find_candidates(
    acquisition: RoomAcquisition, record: RoomRecord, process: RoomProcess | None = None
) -> list[Candidate]:
    """Return the states that an acquisition knows of. The state of the running `process` is the first."""
    found = [] if process is None else [_from_process(process)]
    for checkpoint in record.checkpoints:
        is_own = process is not None and checkpoint.token == process.token
        if checkpoint.state is not None and not is_own:
            found.append(Candidate(_with_history(checkpoint)))
    for received in acquisition.handoffs:
        handoff = received.handoff
        sent = _with_history(received.checkpoint)
        found.append(Candidate(sent, handoff, handoff.context, handoff.saved))
    if acquisition.predecessor is not None:
        found.append(_from_process(acquisition.predecessor))
    if len(found) == 1 or not any(each.history.has_gap_since(0) for each in found):
        return found  # This is the common case.
    return [_bridge_gaps(candidate, found, record) for candidate in found]


def _from_process(process: RoomProcess) -> Candidate:
    blob = process.serialize_state()
    checkpoint = replace(process.make_checkpoint(blob), state=blob, history=process.history)
    return Candidate(checkpoint, process, process.context, process.saved_changes)


def _with_history(checkpoint: Checkpoint) -> Checkpoint:
    if checkpoint.history.latest:
        return checkpoint
    openings, state = checkpoint.known_lineage.openings, checkpoint.state or b""
    return replace(checkpoint, history=legacy_history(openings, checkpoint.token.opening, state))


def _bridge_gaps(new: Candidate, candidates: list[Candidate], record: RoomRecord) -> Candidate:
    """Return a candidate whose history also has the ancestors that follow from other evidence."""
    history = new.history
    for old in candidates:
        if old is new or new.includes(old) or old.includes(new):
            continue
        if _is_legacy_ancestor(old, new, record):
            history = history.with_ancestor(old.history.latest)
        elif history.has_gap_since(old.checkpoint.token.number) and _is_replaced(old, record):
            history = history.with_ancestor(old.saved)
    return replace(new, checkpoint=replace(new.checkpoint, history=history))


def _is_replaced(old: Candidate, record: RoomRecord) -> bool:
    """Return whether another instance has read an instance's last checkpoint, and has replaced it."""
    stored = record.versions.context
    is_seen = bool(old.saved) and join_contexts(stored, old.context) == stored
    return is_seen and all(each.token != old.checkpoint.token for each in record.checkpoints)


def _is_legacy_ancestor(old: Candidate, new: Candidate, record: RoomRecord) -> bool:
    """Return whether a state includes another, although one of them has no history."""
    old_token, new_token = old.checkpoint.token, new.checkpoint.token
    if old.state == new.state:
        return old.is_legacy and (not new.is_legacy or old_token < new_token)
    if not (old.is_legacy and new.is_legacy and old_token == new_token and old.source is None):
        return False
    return new.source is not None or _was_written_before(old, new, record)


def _was_written_before(old: Candidate, new: Candidate, record: RoomRecord) -> bool:
    """Return whether one actor has stored both checkpoints of an instance, in this order."""
    dots: dict[bytes | None, tuple[str, int]] = {}
    for sibling in record.versions.siblings:
        checkpoint = decode_checkpoint(sibling)
        if checkpoint is not None and checkpoint.token == old.checkpoint.token:
            dots[checkpoint.state] = sibling.actor, sibling.counter
    first, second = dots.get(old.state), dots.get(new.state)
    return first is not None and second is not None and first[0] == second[0] and first < second
