"""Keep the states of a room that can't be merged, until a user chooses one of them.

The home node stores all of the states in one record, under a token that fences every instance. The room
then rejects calls. A `states` request returns the states, and a `resolve` request continues with one of
them. An `open` request tries the room's `merge` again, which might have been corrected.

States that are too large for one record stay where they are, and the acquisition stays open to hold those
that are in memory. The record then lists only their histories, so that no node continues with one of them.

The identifier of a state depends on all of the states. A user therefore never discards a state that has
appeared since the `states` request.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from hashlib import blake2b
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.node.rooms.acquisition import FailedMerge, RoomAcquisition
from cluster.node.rooms.candidates import Candidate
from cluster.node.rooms.json_room import JsonBehaviour
from cluster.node.rooms.process import QueuedMessage
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.node.rooms.reconcile import Resolution, acceptance_of
from cluster.node.rooms.runner import RoomRunner
from cluster.protocol.messages import Refusal, RoomResponse
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.room_history import Change, History
from cluster.protocol.records.room_records import Checkpoint, RoomRecord
from cluster.values.room_jobs import JobResult
from cluster.values.room_lineage import Lineage
from cluster.values.rooms import DIVERGED, DIVERGED_KIND, Token

DETAIL_CHARS_MAX: Final = 256
MERGE_STALLS_MAX: Final = 3
"""Number of timeouts and worker failures after which a merge has failed. A pause can cause one."""


def refusal_for_diverged_room(room: str, reason: str) -> Refusal:
    steps = "See the `states` action, or open it again if `merge` has changed"
    detail = f"not applied: {room} has diverged. {steps}. Cause: {reason}"
    return Refusal(409, DIVERGED, detail[:DETAIL_CHARS_MAX])


def record_failed_merge(
    acquisition: RoomAcquisition, states: tuple[bytes, ...], result: JobResult
) -> bool:
    """Record the failure of a merge job. Return False if the acquisition should try the merge again."""
    acquisition.merge_stalls += result.is_timeout_or_fatal
    if result.is_timeout_or_fatal and acquisition.merge_stalls < MERGE_STALLS_MAX:
        return False
    acquisition.failed_merge = FailedMerge(states, f"its `merge` failed: {result.detail}")
    return True


def reason_to_stop(acquisition: RoomAcquisition, record: RoomRecord, resolution: Resolution) -> str:
    """Return why a room can't continue with the kept states, or an empty string if it can."""
    states = tuple(each.state for each in resolution.kept)
    if acquisition.failed_merge is not None and set(acquisition.failed_merge.states) == set(states):
        return acquisition.failed_merge.reason
    stopped = [each for each in record.checkpoints if each.divergence]
    if stopped and resolution.kept and acquisition.chosen is None:
        later = (each.history for each in resolution.kept if not each.checkpoint.divergence)
        is_resolved = any(not _count_absent(record, history) for history in later)
        may_merge = acquisition.has_opener and not _count_absent(record, resolution.history)
        if not (is_resolved or may_merge):
            return stopped[0].divergence
    return resolution.divergence


def _count_absent(record: RoomRecord, history: History) -> int:
    """Return how many of the states that a record lists as diverged aren't part of a history."""
    listed = {each.history.latest for each in record.checkpoints if each.divergence}
    return sum(not history.covers(changes) for changes in listed)


def is_listed(record: RoomRecord, resolution: Resolution, reason: str) -> bool:
    """Return whether the record lists each of the kept states as diverged."""
    listed = {each.history.latest for each in record.checkpoints if each.divergence == reason}
    return all(each.history.latest in listed for each in resolution.kept)


def stop_record(resolution: Resolution, reason: str, token: Token, lineage: Lineage) -> Checkpoint:
    """Return the record that has all states of a diverged room."""
    states = tuple(
        replace(each.checkpoint, token=token, lineage=lineage, failed=False, divergence=reason)
        for each in resolution.kept
    )
    return Checkpoint(DIVERGED_KIND, "checkpoint", token, b"", None, lineage=lineage, states=states)


def without_contents(stop: Checkpoint) -> Checkpoint:
    """Return a record that only lists the states of a diverged room."""
    return replace(stop, states=tuple(replace(each, state=None) for each in stop.states))


class DivergedRooms:
    """Answers the requests that wait in the acquisition of a diverged room."""

    def __init__(self, out: Outbox, runner: RoomRunner) -> None:
        self._out = out
        self._runner = runner

    def answer_requests(
        self, acquisition: RoomAcquisition, record: RoomRecord, resolution: Resolution, reason: str
    ) -> None:
        """Answer the waiting requests, except for a `close` and a valid `resolve`."""
        states = _identify(acquisition.name, resolution.kept)
        queue, acquisition.queue = acquisition.queue, deque[QueuedMessage]()
        for message in queue:
            request = message.request
            response: RoomResponse | Refusal = refusal_for_diverged_room(acquisition.name, reason)
            if request.act == "states":
                absent = _count_absent(record, resolution.history)
                response = RoomResponse(
                    _encode_states(acquisition.name, reason, states, absent),
                    self._out.name,
                    record.highest_token,
                )
            elif request.act == "resolve" and request.message not in states:
                detail = f"not applied: {acquisition.name} has no state with this ID. List its states again"
                response = Refusal(409, "no such state", detail)
            elif request.act in ("resolve", "close"):
                acquisition.queue.append(message)
                continue
            self._runner.respond(message.caller, response)

    def choose(self, acquisition: RoomAcquisition, resolution: Resolution, token: Token) -> None:
        """Give the acquisition the state that its first request names, as a successor of all states."""
        message = acquisition.queue.popleft()
        candidate = _identify(acquisition.name, resolution.kept)[message.request.message]
        history = resolution.history.after(Change(token.opening, 1))
        acceptances = [acceptance_of(each, acquisition.receipts) for each in resolution.kept]
        acceptance = replace(
            acceptance_of(candidate, acquisition.receipts),
            ballot=max(each.ballot for each in acceptances),
            voters=tuple(dict.fromkeys(voters for each in acceptances for voters in each.voters)),
        )
        acquisition.chosen = replace(
            candidate.checkpoint,
            token=token,
            failed=False,
            history=history,
            acceptance=acceptance,
            divergence="",
        )
        acquisition.choosers.append(message.caller.after_write())
        acquisition.divergence, acquisition.failed_merge = "", None


def _identify(room: str, candidates: Iterable[Candidate]) -> dict[bytes, Candidate]:
    """Return the states by their identifiers, such as `1-c0ffee12`."""
    ordered = sorted(candidates, key=lambda each: each.history.latest)
    content = msgspec.msgpack.encode(
        [room, *((each.history.latest, each.state) for each in ordered)]
    )
    digest = blake2b(content, digest_size=4).hexdigest()
    return {f"{number}-{digest}".encode(): each for number, each in enumerate(ordered, 1)}


def _encode_states(room: str, reason: str, states: dict[bytes, Candidate], absent: int) -> bytes:
    rows = [
        {"id": state_id.decode(), "behaviour": each.checkpoint.behaviour, "state": _as_json(each)}
        for state_id, each in states.items()
    ]
    return msgspec.json.encode({"room": room, "reason": reason, "states": rows, "absent": absent})


def _as_json(candidate: Candidate) -> msgspec.Raw | bytes:
    """Return a user-defined state as JSON. The state of any other room is encoded in Base64."""
    is_json = isinstance(BEHAVIOURS.get(candidate.checkpoint.behaviour), JsonBehaviour)
    return msgspec.Raw(candidate.state) if is_json else candidate.state
