"""Finish an acquisition for a room that already runs on this node, and might have another instance.

The instance here takes over the other instances' states if it can. Otherwise, it stops and becomes the
predecessor of an ordinary acquisition (see `acquirer`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import reduce

from cluster.facts.node import NameWon
from cluster.node.rooms.acquisition import RoomAcquisition
from cluster.node.rooms.attempts import AcquisitionAttempts
from cluster.node.rooms.candidates import find_candidates
from cluster.node.rooms.divergence import reason_to_stop, record_failed_merge
from cluster.node.rooms.process import RoomProcess
from cluster.node.rooms.reconcile import Resolution, resolve
from cluster.node.rooms.runner import RoomRunner
from cluster.node.rooms.user_rooms import UserRooms
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.room_records import RoomRecord
from cluster.protocol.records.versions import Versions, join_contexts
from cluster.values.room_jobs import JobResult
from cluster.values.room_lineage import merge_lineages
from cluster.values.rooms import NO_TOKEN, Token


class DuplicateRooms:
    """Reconciles the running instances of this node with their records and with handoffs."""

    def __init__(
        self,
        out: Outbox,
        runner: RoomRunner,
        attempts: AcquisitionAttempts,
        user_rooms: UserRooms,
        decide_again: Callable[[RoomAcquisition, Versions], None],
    ) -> None:
        self._out = out
        self._runner = runner
        self._attempts = attempts
        self._user_rooms = user_rooms
        self._decide_again = decide_again

    def reconcile(
        self, acquisition: RoomAcquisition, process: RoomProcess, record: RoomRecord
    ) -> None:
        """Continue or replace the instance on this node, after the acquisition has read the record."""
        if process.writing or process.status == "moving" or process.close_request is not None:
            self._attempts.retry_with_backoff(acquisition)
            return
        candidates = find_candidates(acquisition, record, process)
        resolution = resolve(candidates, process.behaviour, process.keep, acquisition.receipts)
        has_ballots = process.acceptance is not None
        is_replaced = has_ballots and not _has_highest_ballot(
            acquisition, process, record, resolution
        )
        if is_replaced or reason_to_stop(acquisition, record, resolution):
            self._retire(acquisition, process)
            self._decide_again(acquisition, record.versions)
        elif has_ballots:
            self._confirm(acquisition, process, record)
            self._resume(acquisition, process, record, resolution)
        elif self._try_merge_states(acquisition, process, record, resolution):
            self._adopt_instances(acquisition, process, record, resolution)
            self._resume(acquisition, process, record, resolution)

    def _retire(self, acquisition: RoomAcquisition, process: RoomProcess) -> None:
        acquisition.queue = deque((*process.queue, *acquisition.queue))
        process.queue.clear()
        acquisition.predecessor = process
        acquisition.token_floor = max(
            acquisition.token_floor, process.token_floor, process.token.number
        )
        self._runner.stop_room(process, "lost", "another instance has claimed the room")

    def _confirm(
        self, acquisition: RoomAcquisition, process: RoomProcess, record: RoomRecord
    ) -> None:
        """Let a room with ballots keep its token. Its next checkpoint replaces the older states."""
        self._attempts.dismiss(acquisition.handoffs)
        lineages = [process.lineage, *(each.known_lineage for each in record.checkpoints)]
        process.lineage = merge_lineages(lineages, record.closed)
        process.calls.must_save |= len(record.versions.siblings) > 1

    def _try_merge_states(
        self,
        acquisition: RoomAcquisition,
        process: RoomProcess,
        record: RoomRecord,
        resolution: Resolution,
    ) -> bool:
        """Give the instance the merge of the kept states, which might not include its own.

        Return False if a merge job must run first. `reconcile` is then called again, and uses the job's
        result unless one of the states has changed in the meantime.
        """
        if process.pending is None:
            _merge_built_in_states(process, resolution)
            return True
        states = tuple(each.state for each in resolution.kept)
        is_merged = acquisition.merged is not None and acquisition.merged[0] == states
        if is_merged or len(states) == 1:
            state = (
                acquisition.merged[1] if acquisition.merged is not None and is_merged else states[0]
            )
            if state != process.state:
                process.state = state
            return True
        attempt = acquisition.number

        def on_result(result: JobResult) -> None:
            if self._attempts.is_superseded(acquisition, attempt):
                return
            if result.state is not None:
                acquisition.merged = states, result.state
            elif not record_failed_merge(acquisition, states, result):
                self._attempts.retry_with_backoff(acquisition, result.detail)
                return
            if self._runner.running.get(acquisition.name) is process:
                self._decide_again(acquisition, record.versions)
            else:
                self._attempts.retry_with_backoff(acquisition)

        if process.status == "serving":
            process.status, process.since = "starting", self._out.now
        self._user_rooms.submit_merge_job(
            process.pending.behaviour, acquisition.name, states, on_result
        )
        self._attempts.release_slot(acquisition)
        return False

    def _adopt_instances(
        self,
        acquisition: RoomAcquisition,
        process: RoomProcess,
        record: RoomRecord,
        resolution: Resolution,
    ) -> None:
        """Record that the instance includes the other instances, and take a higher token than theirs."""
        rivals = [each for each in record.checkpoints if each.token != process.token]
        included = [each for each in acquisition.handoffs if not resolution.discards(each.handoff)]
        self._attempts.dismiss(each for each in acquisition.handoffs if each not in included)
        lineages = [
            process.lineage,
            *acquisition.lineages(),
            *(each.known_lineage for each in rivals),
        ]
        process.lineage = merge_lineages(lineages, record.closed)
        process.history = resolution.history
        if resolution.discards(process):
            self._runner.forget_changes(process)
        process.calls.merge(acquisition.receipts)
        for received in acquisition.handoffs:
            process.context = join_contexts(process.context, received.handoff.context)
        for received in included:
            process.calls.merge(received.handoff.receipts)
        # If this process was handed off, the receiver might still acknowledge it. A new token
        # distinguishes later changes from the state that was sent.
        is_fenced = process.token_floor >= process.token.number
        if not (
            rivals or record.obsolete or acquisition.handoffs or process.handoff_at or is_fenced
        ):
            return
        process.handoff_at = 0
        loser = max(_other_tokens(acquisition, process, record), default=NO_TOKEN)
        process.previous_token = max(loser, process.token)
        floor = max(process.previous_token.number, process.token_floor)
        process.token = self._attempts.next_token(process.name, floor)
        process.stored = False
        if loser.number:
            self._out.emit(NameWon(process.name, process.token, loser))
        tokens = (each.handoff.token for each in included)
        process.handoff_token = max(tokens, default=process.handoff_token)
        process.handoffs += [(each.sender, each.handoff.token, True) for each in included]

    def _resume(
        self,
        acquisition: RoomAcquisition,
        process: RoomProcess,
        record: RoomRecord,
        resolution: Resolution,
    ) -> None:
        self._attempts.finish(acquisition)
        self._user_rooms.report_discarded(acquisition.name, resolution)
        process.queue.extend(acquisition.queue)
        acquisition.queue.clear()
        process.context = join_contexts(process.context, record.versions.context)
        process.reread, process.verification = False, "none"
        self._runner.restore_timers(process)
        self._runner.resume(process)
        self._attempts.start_queued()


def _other_tokens(
    acquisition: RoomAcquisition, process: RoomProcess, record: RoomRecord
) -> list[Token]:
    stored = (each.token for each in record.checkpoints if each.token != process.token)
    return [*stored, *(each.handoff.token for each in acquisition.handoffs)]


def _has_highest_ballot(
    acquisition: RoomAcquisition, process: RoomProcess, record: RoomRecord, resolution: Resolution
) -> bool:
    """Return whether no acquisition has superseded an instance. A new token would need both rounds."""
    return (
        all(token < process.token for token in _other_tokens(acquisition, process, record))
        and process.token_floor < process.token.number
        and not process.handoff_at
        and resolution.kept[0].source is process
    )


def _merge_built_in_states(process: RoomProcess, resolution: Resolution) -> None:
    behaviour = process.behaviour
    states = [process.state] if resolution.kept[0].source is process else []
    for candidate in resolution.kept[len(states) :]:
        with suppress(ValueError):  # The bytes aren't a valid state for this behaviour.
            states.append(behaviour.restored(candidate.state))
    merged = reduce(behaviour.merge, states or [process.state])
    if merged != process.state:
        process.state = merged
