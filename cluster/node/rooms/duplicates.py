"""Finish a claim for a room that already runs on this node, and might have another instance.

The instance here takes over the other instances' states if it can. Otherwise, it stops and becomes the
predecessor of an ordinary claim (see `claims`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import reduce

from cluster.facts.node import NameWon
from cluster.node.rooms.acquisition import RoomAcquisition
from cluster.node.rooms.attempts import ClaimAttempts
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
        attempts: ClaimAttempts,
        user_rooms: UserRooms,
        decide_again: Callable[[RoomAcquisition, Versions], None],
    ) -> None:
        self._out = out
        self._runner = runner
        self._attempts = attempts
        self._user_rooms = user_rooms
        self._decide_again = decide_again

    def reconcile(self, claim: RoomAcquisition, process: RoomProcess, record: RoomRecord) -> None:
        """Continue or replace the instance on this node, after the claim has read the record."""
        if process.writing or process.status == "moving" or process.close_request is not None:
            self._attempts.retry_with_backoff(claim)
            return
        candidates = find_candidates(claim, record, process)
        resolution = resolve(candidates, process.behaviour, process.keep, claim.receipts)
        has_ballots = process.acceptance is not None
        is_replaced = has_ballots and not _has_highest_ballot(claim, process, record, resolution)
        if is_replaced or reason_to_stop(claim, record, resolution):
            self._retire(claim, process)
            self._decide_again(claim, record.versions)
        elif has_ballots:
            self._confirm(claim, process, record)
            self._resume(claim, process, record, resolution)
        elif self._try_merge_states(claim, process, record, resolution):
            self._adopt_instances(claim, process, record, resolution)
            self._resume(claim, process, record, resolution)

    def _retire(self, claim: RoomAcquisition, process: RoomProcess) -> None:
        claim.queue = deque((*process.queue, *claim.queue))
        process.queue.clear()
        claim.predecessor = process
        claim.token_floor = max(claim.token_floor, process.token_floor, process.token.number)
        self._runner.stop_room(process, "lost", "another instance has claimed the room")

    def _confirm(self, claim: RoomAcquisition, process: RoomProcess, record: RoomRecord) -> None:
        """Let a room with ballots keep its token. Its next checkpoint replaces the older states."""
        self._attempts.dismiss(claim.handoffs)
        lineages = [process.lineage, *(each.known_lineage for each in record.checkpoints)]
        process.lineage = merge_lineages(lineages, record.closed)
        process.calls.must_save |= len(record.versions.siblings) > 1

    def _try_merge_states(
        self,
        claim: RoomAcquisition,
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
        is_merged = claim.merged is not None and claim.merged[0] == states
        if is_merged or len(states) == 1:
            state = claim.merged[1] if claim.merged is not None and is_merged else states[0]
            if state != process.state:
                process.state = state
            return True
        attempt = claim.number

        def on_result(result: JobResult) -> None:
            if self._attempts.is_superseded(claim, attempt):
                return
            if result.state is not None:
                claim.merged = states, result.state
            elif not record_failed_merge(claim, states, result):
                self._attempts.retry_with_backoff(claim, result.detail)
                return
            if self._runner.running.get(claim.name) is process:
                self._decide_again(claim, record.versions)
            else:
                self._attempts.retry_with_backoff(claim)

        if process.status == "serving":
            process.status, process.since = "starting", self._out.now
        self._user_rooms.submit_merge_job(process.pending.behaviour, claim.name, states, on_result)
        self._attempts.release_slot(claim)
        return False

    def _adopt_instances(
        self,
        claim: RoomAcquisition,
        process: RoomProcess,
        record: RoomRecord,
        resolution: Resolution,
    ) -> None:
        """Record that the instance includes the other instances, and take a higher token than theirs."""
        rivals = [each for each in record.checkpoints if each.token != process.token]
        included = [each for each in claim.handoffs if not resolution.discards(each.handoff)]
        self._attempts.dismiss(each for each in claim.handoffs if each not in included)
        lineages = [process.lineage, *claim.lineages(), *(each.known_lineage for each in rivals)]
        process.lineage = merge_lineages(lineages, record.closed)
        process.history = resolution.history
        if resolution.discards(process):
            self._runner.forget_changes(process)
        process.calls.merge(claim.receipts)
        for received in claim.handoffs:
            process.context = join_contexts(process.context, received.handoff.context)
        for received in included:
            process.calls.merge(received.handoff.receipts)
        # If this process was handed off, the receiver might still acknowledge it. A new token
        # distinguishes later changes from the state that was sent.
        is_fenced = process.token_floor >= process.token.number
        if not (rivals or record.obsolete or claim.handoffs or process.handoff_at or is_fenced):
            return
        process.handoff_at = 0
        loser = max(_other_tokens(claim, process, record), default=NO_TOKEN)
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
        claim: RoomAcquisition,
        process: RoomProcess,
        record: RoomRecord,
        resolution: Resolution,
    ) -> None:
        self._attempts.finish(claim)
        self._user_rooms.report_discarded(claim.name, resolution)
        process.queue.extend(claim.queue)
        claim.queue.clear()
        process.context = join_contexts(process.context, record.versions.context)
        process.reread, process.verification = False, "none"
        self._runner.restore_timers(process)
        self._runner.resume(process)
        self._attempts.start_queued()


def _other_tokens(claim: RoomAcquisition, process: RoomProcess, record: RoomRecord) -> list[Token]:
    stored = (each.token for each in record.checkpoints if each.token != process.token)
    return [*stored, *(each.handoff.token for each in claim.handoffs)]


def _has_highest_ballot(
    claim: RoomAcquisition, process: RoomProcess, record: RoomRecord, resolution: Resolution
) -> bool:
    """Return whether no claim has superseded an instance. A new token would need both rounds."""
    return (
        all(token < process.token for token in _other_tokens(claim, process, record))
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
