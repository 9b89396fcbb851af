"""Claim a room's name for this node with a fencing token, before the room starts here.

A claim reads the room's record from a quorum and merges the stored states with any that were handed
off. It then chooses a token above all existing tokens and writes the record to W replicas. The room
serves messages only after that write. If the holder of the last token might still be running, its
node is first asked to hand the room off (`RoomRecall`), so that a connected cluster runs only one
process per name.

A claim that fails to reach a quorum or is fenced off is retried with backoff while this node is the
room's home. A restart after a crash also requires a claim, because a process keys its counters by
its token, and a late checkpoint of the old process must be distinguishable from those of the new
one.

Messages for the room are queued in the claim. The claim of a user-defined room also waits for the
job that runs `init` or `merge`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial, reduce
from typing import Any

from msgspec.structs import replace

from cluster.facts import NameClaimed, NameWon, RoomStarted, StartReason
from cluster.membership.membership import Membership
from cluster.messages import (
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    RoomRecall,
    WriteResponse,
)
from cluster.outbox import Outbox
from cluster.rooms.acquisition import AcquiredRoom, ReceivedHandoff, RoomAcquisition
from cluster.rooms.behaviour import UnknownMessageError
from cluster.rooms.call_receipts import CallDeduplicator, add_dedup_receipt
from cluster.rooms.closing import ClosedRooms
from cluster.rooms.json_room import JsonBehaviour
from cluster.rooms.process import (
    HasPendingWork,
    PendingCallbacks,
    QueuedMessage,
    RoomProcess,
    pop_expired,
)
from cluster.rooms.quarantine import quarantine_message
from cluster.rooms.quiz import BEHAVIOURS, unknown_room_kind_message
from cluster.rooms.runner import UNKNOWN_OUTCOME, RoomRunner
from cluster.rooms.user_rooms import UserRooms, refusal_for_failed_job
from cluster.store.operations import ClientResponse
from cluster.store.reads import NOT_KNOWN
from cluster.values.members import NOBODY, NodeId
from cluster.values.receipts import Receipts, merge_receipts, trim_receipts
from cluster.values.room_jobs import JobResult
from cluster.values.room_lineage import Lineage, merge_lineages
from cluster.values.rooms import (
    CONTENT_TYPE,
    NO_TOKEN,
    CallbackContext,
    Checkpoint,
    RoomRecord,
    Token,
    encode_checkpoint,
    room_key,
)
from cluster.values.snapshot import RoomRow
from cluster.values.versions import EMPTY, Versions, join_contexts


class RoomAcquirer:
    """Makes this node the owner of rooms, so that they can run here. At most `claims_parallel`
    attempts are active at a time.
    """

    def __init__(self, out: Outbox, members: Membership, runner: RoomRunner) -> None:
        self._out = out
        self._members = members
        self._runner = runner
        self._config = runner.config
        self.user_rooms = UserRooms(out, runner)
        self.closed_rooms = ClosedRooms(out, members, runner)
        self.on_started: Callable[[RoomProcess], None] = lambda _process: None
        """Callback for a process that has started, whose record or home might have changed since."""
        self.open: dict[str, RoomAcquisition] = {}
        self._active: set[str] = set()
        self._ready: deque[str] = deque()
        """Names of the claims that are waiting for a slot, in arrival order."""
        self._starting = False
        self._token_numbers: dict[str, int] = {}
        """Highest token number that this node has tried for each room since it started."""

    # --- starting claims ------------------------------------------------------------------------

    def acquire(
        self,
        room: str,
        reason: StartReason,
        *,
        messages: tuple[QueuedMessage, ...] = (),
        received: ReceivedHandoff | None = None,
        inherited_state: Any = None,
        highest_token: int = 0,
        predecessor: RoomProcess | None = None,
    ) -> None:
        """Start acquiring ownership of a room for this node. If an attempt is already in progress,
        add the arguments to that attempt.
        """
        claim = self.open.get(room)
        if claim is None:
            claim = self.open[room] = RoomAcquisition(room, reason, self._out.now)
            claim.skip_read = received is not None and not received.handoff.again
        if inherited_state is not None:
            claim.inherited_state, claim.predecessor = inherited_state, predecessor
        claim.token_floor = max(claim.token_floor, highest_token)
        for message in messages:
            if len(claim.queue) >= self._config.mailbox_max:
                self._runner.reject_mailbox_full(message.caller, room)
            else:
                claim.queue.append(message)
        if received is not None and all(
            h.handoff.token != received.handoff.token for h in claim.handoffs
        ):
            claim.handoffs.append(received)
        if claim.step == "waiting" and claim.due <= self._out.now:
            self._start_attempt(claim)

    def _start_attempt(self, claim: RoomAcquisition) -> None:
        if (
            claim.name not in self._active
            and self._count_other_acquisitions(claim) >= self._config.claims_parallel
        ):
            claim.step = "waiting"
            self._queue_acquisition(claim)
            return
        self._active.add(claim.name)
        if claim.skip_read:
            self.closed_rooms.discard_closed_states(claim, EMPTY)
        if claim.skip_read and len(claim.handoffs) == 1:
            claim.number += 1
            claim.skip_read = False
            self._merge_and_take_ownership(claim, EMPTY)
        else:
            self._read_room_record(claim)

    def _count_other_acquisitions(self, claim: RoomAcquisition) -> int:
        """Return how many other rooms are being acquired, for checking whether the concurrency
        limit lets `claim` start.

        If `claim` has received a room handoff, attempts that are still waiting for a handoff don't
        count. Otherwise, two nodes could deadlock, because the sender might need this handoff to
        finish before it can send the others.
        """
        if not claim.handoffs:
            return len(self._active)
        return sum(self.open[name].step != "bringing" for name in self._active)

    def _read_room_record(self, claim: RoomAcquisition) -> None:
        claim.number += 1
        claim.step, claim.read_at = "reading", self._out.now
        on_response = partial(self._on_record_read, claim, claim.number)
        self._runner.submit_to_store(GetRequest(room_key(claim.name)), on_response)

    def _queue_acquisition(self, claim: RoomAcquisition) -> None:
        if not claim.queued:
            claim.queued = True
            self._ready.append(claim.name)

    def _retry_with_backoff(self, claim: RoomAcquisition, reason: str = "") -> None:
        """Abandon the current attempt and schedule another with exponential backoff."""
        claim.last_error = reason or claim.last_error
        claim.tries += 1
        claim.number += 1
        claim.step = "waiting"
        claim.due = self._out.now + (self._config.claim_retry_us << min(claim.tries - 1, 4))
        self._active.discard(claim.name)
        self._start_queued_attempts()

    def _start_queued_attempts(self) -> None:
        """Start queued attempts to acquire rooms until the concurrency limit is reached.

        The store can reject a request immediately, which ends the attempt and calls this method
        again. A guard turns that recursion into a loop, because thousands of rooms on an isolated
        node would overflow the stack.
        """
        if self._starting:
            return
        self._starting = True
        while self._ready and len(self._active) < self._config.claims_parallel:
            claim = self.open.get(self._ready.popleft())
            if claim is None:
                continue
            claim.queued = False
            if claim.step == "waiting" and claim.due <= self._out.now:
                self._start_attempt(claim)
        self._starting = False

    def abandon_acquisition(self, claim: RoomAcquisition, refusal: Refusal) -> None:
        """Stop trying to acquire a room, and reject the room's queued messages with `refusal`."""
        self.open.pop(claim.name, None)
        self._active.discard(claim.name)
        claim.number += 1
        for message in claim.queue:
            self._runner.respond(message.caller, refusal)
        claim.queue.clear()

    # --- reading the room's record --------------------------------------------------------------

    def _is_attempt_superseded(self, claim: RoomAcquisition, attempt: int) -> bool:
        """Return whether an attempt to acquire a room is obsolete, because it was abandoned or a
        newer attempt replaced it. `attempt` identifies the attempt.
        """
        return claim.number != attempt or self.open.get(claim.name) is not claim

    def _on_record_read(
        self,
        claim: RoomAcquisition,
        attempt: int,
        response: ClientResponse,
        *,
        is_proven: bool = False,
    ) -> None:
        if self._is_attempt_superseded(claim, attempt):
            return
        if isinstance(response, Refusal) and response.error == NOT_KNOWN:
            # A master treats a relayed read as a client's. Only a missing room needs that proof.
            response = ReadResponse(EMPTY, replicas=(), primaries=0)
        if not isinstance(response, ReadResponse):
            self._retry_with_backoff(claim, _failure_detail(response))
            self._resume_unverified_room(claim)
            return
        record = self.closed_rooms.discard_closed_states(claim, response.versions)
        highest = record.highest_token
        process = self._runner.running.get(claim.name)
        if self._needs_handoff_from_owner(claim, highest, process):
            self._request_handoff(claim, highest)
        elif record.checkpoints or claim.handoffs or process or claim.has_opener:
            self._merge_and_take_ownership(claim, response.versions)
        elif not response.versions.siblings and self._runner.registry.stores_record(claim.name):
            # The read has used another ring. No later event might start the room.
            self._retry_with_backoff(claim, "its record has not reached its owners yet")
        elif not (response.versions.siblings or is_proven):
            self._prove_room_missing(claim)
        elif is_proven and response.out_of_reach:
            names = ", ".join(response.out_of_reach)
            reason = f"no reachable node knows room {claim.name}, but it might be open on {names}"
            self._reject_as_missing(claim, reason[:256])
        elif is_proven or self._have_enough_owners_responded(claim, response):
            self._merge_and_take_ownership(claim, response.versions)
        else:
            self._reject_as_not_known(claim)

    def _prove_room_missing(self, claim: RoomAcquisition) -> None:
        """Read the record again from every node, as a client's read of a missing key does. The record
        of a new room can be on one owner and on a fallback node.
        """
        attempt = claim.number

        def on_response(response: ClientResponse) -> None:
            if self._is_attempt_superseded(claim, attempt):
                return
            if isinstance(response, ReadResponse):
                self._on_record_read(claim, attempt, response, is_proven=True)
            elif claim.has_opener or claim.handoffs:
                self._read_room_record(claim)
            else:
                self._reject_as_not_known(claim)

        read = GetRequest(room_key(claim.name))
        self._runner.submit_to_store(read, on_response, needs_proof=True)

    def _have_enough_owners_responded(self, claim: RoomAcquisition, response: ReadResponse) -> bool:
        """Return whether the owners that didn't respond to a read are too few for a write quorum.
        Fallback nodes don't count, because they don't have old records.
        """
        config, owners = self._out.config, self._runner.homes.replica_count(claim.name)
        return response.primaries > owners - min(config.data.write_quorum, owners)

    def _reject_as_missing(self, claim: RoomAcquisition, reason: str) -> None:
        """Reject the messages that preceded the read. Later messages need another read, because
        another node might have opened the room in the meantime.
        """
        later = tuple(message for message in claim.queue if message.at > claim.read_at)
        claim.queue = deque(message for message in claim.queue if message.at <= claim.read_at)
        self.abandon_acquisition(claim, Refusal(404, "no such room", reason))
        if later:
            self.acquire(claim.name, claim.reason, messages=later, highest_token=claim.token_floor)

    def _reject_as_not_known(self, claim: RoomAcquisition) -> None:
        reason = (
            f"not applied: cannot determine whether {claim.name} is open, because the nodes that "
            "might have its record are unavailable"
        )
        self.abandon_acquisition(claim, Refusal(503, NOT_KNOWN, reason))

    def _resume_unverified_room(self, claim: RoomAcquisition) -> None:
        """Resume a room without checkpoints whose record is unreadable, because it needs no quorum."""
        process = self._runner.running.get(claim.name)
        if process is None or process.verification != "reading":
            return
        process.verification = "none"
        is_fenced = process.token_floor >= process.token.number
        if process.status == "starting" and not (is_fenced or process.handoff_at):
            self._runner.restore_timers(process)
            self._runner.resume(process)

    def _needs_handoff_from_owner(
        self, claim: RoomAcquisition, owner_token: Token, process: RoomProcess | None
    ) -> bool:
        if owner_token.node in ("", self._out.name) or owner_token == claim.stopped_token:
            return False
        if process is not None and owner_token <= process.token:
            return False
        if claim.predecessor is not None and self._has_other_home(claim):
            return False  # The holder hands the room only to its home.
        handed_off = any(h.handoff.token == owner_token for h in claim.handoffs)
        if handed_off or not self._runner.homes.token_holder_may_be_running(owner_token):
            return False
        # If the holder is unreachable, claim the room anyway after `bring_us`. The fencing token
        # makes a second process harmless, and an unavailable room is worse.
        claim.recalled_at = claim.recalled_at or self._out.now
        return self._out.now - claim.recalled_at < self._config.bring_us

    def _request_handoff(self, claim: RoomAcquisition, owner_token: Token) -> None:
        claim.step = "bringing"
        claim.due = self._out.now + self._config.move_timeout_us
        self._members.send(NodeId(owner_token.node), RoomRecall(claim.name, owner_token))

    def on_previous_owner_stopped(self, room: str, owner_token: Token) -> None:
        """Handle a reply in which a room's previous owner reports that it no longer runs the room.
        `owner_token` is that owner's fencing token.
        """
        claim = self.open.get(room)
        if claim is not None and claim.step == "bringing":
            claim.stopped_token = owner_token
            self._read_room_record(claim)

    def on_handoff(self, received: ReceivedHandoff) -> None:
        """Handle a room handoff from another node, whether or not this node requested it."""
        name = received.handoff.room
        claim = self.open.get(name)
        self.acquire(name, "moved", received=received)
        if claim is not None and claim.step == "bringing":
            self._read_room_record(claim)

    # --- writing the claim ----------------------------------------------------------------------

    def _merge_and_take_ownership(self, claim: RoomAcquisition, versions: Versions) -> None:
        """Merge all known states of the room, and write a record that makes this node the room's
        owner. The record has a higher fencing token than all earlier records.
        """
        record = self.closed_rooms.discard_closed_states(claim, versions)
        records, claim.receipts = record.checkpoints, versions.receipts
        process = self._runner.running.get(claim.name)
        if process is not None:
            self._merge_into_running_room(claim, process, record)
            return
        cannot_run = not claim.handoffs and all(checkpoint.failed for checkpoint in records)
        if cannot_run and self._try_delete_record(claim, record):
            return
        newest = self._newest_checkpoint_or_reject(claim, records)
        if newest is None:
            return
        behaviour = BEHAVIOURS.get(newest.behaviour)
        if behaviour is None:
            reason = unknown_room_kind_message(self._out.name, newest.behaviour)[:256]
            is_new = not records and not claim.handoffs
            refusal = Refusal(400, "unknown behaviour", reason, is_new_room=is_new)
            self.abandon_acquisition(claim, refusal)
            return
        superseded = max(
            [newest.token, *(c.token for c in records), *(h.handoff.token for h in claim.handoffs)]
        )
        context = versions.context
        for received in claim.handoffs:
            context = join_contexts(context, received.handoff.context)
        floor = max([superseded.number, claim.token_floor, *(c.number for c in record.closed)])
        token = self._next_fencing_token(claim.name, Token(floor))
        lineages = claim.lineages() + [checkpoint.known_lineage for checkpoint in records]
        claimed = AcquiredRoom(
            behaviour,
            newest,
            token,
            previous_token=superseded,
            state=None,
            context=context,
            handoffs=tuple(claim.handoffs),
            receipts=self._merged_dedup_receipts(claim),
            lineage=merge_lineages(lineages or [Lineage((token.opening,))], record.closed),
        )
        if isinstance(behaviour, JsonBehaviour):
            self._init_user_defined_room(claim, behaviour, claimed, records)
            return
        try:
            state = self._initial_state(claim, claimed, records)
        except UnknownMessageError as error:
            refusal = Refusal(400, "not understood", f"not opened: {error}"[:256])
            self.abandon_acquisition(claim, refusal)
            return
        except Exception as error:  # A behaviour can raise any exception.
            reason = f"its state cannot be restored: {type(error).__name__}"
            self.abandon_acquisition(claim, Refusal(500, "damaged", f"{claim.name}: {reason}"))
            return
        self._write_ownership_record(claim, replace(claimed, state=state))

    def _try_delete_record(self, claim: RoomAcquisition, record: RoomRecord) -> bool:
        """Start a delete if a room that can't run needs one, and read the record again afterwards.

        The delete closes a quarantined room, repeats a close, or removes obsolete checkpoints.
        """
        closers = self.closed_rooms.answer_repeats(claim, record)
        if record.checkpoints and not claim.has_opener:
            closers = [message for message in claim.queue if message.request.act == "close"]
            claim.queue = deque(message for message in claim.queue if message not in closers)
        has_only_obsolete = bool(record.obsolete) and not (record.checkpoints or claim.has_opener)
        if not (closers or has_only_obsolete):
            return False
        claim.step = "writing"
        on_finished = partial(self._on_record_deleted, claim, claim.number)
        self.closed_rooms.delete_record(claim.name, record, closers, on_finished)
        return True

    def _on_record_deleted(self, claim: RoomAcquisition, attempt: int, is_deleted: bool) -> None:
        if self._is_attempt_superseded(claim, attempt):
            return
        if is_deleted:
            self._read_room_record(claim)
        else:
            self._retry_with_backoff(claim)

    def _merged_dedup_receipts(self, claim: RoomAcquisition) -> Receipts:
        """Return the receipts of the states that a claim merges, and of its first `open` request."""
        receipts = claim.receipts
        if claim.predecessor is not None:
            receipts = trim_receipts(merge_receipts(receipts, claim.predecessor.calls.receipts))
        for received in claim.handoffs:
            receipts = trim_receipts(merge_receipts(receipts, received.handoff.receipts))
        opener = next((m.request for m in claim.queue if m.request.act == "open"), None)
        return receipts if opener is None else add_dedup_receipt(receipts, opener, self._out.now)

    def _newest_checkpoint_or_reject(
        self, claim: RoomAcquisition, records: list[Checkpoint]
    ) -> Checkpoint | None:
        """Return the stored record that determines the room's kind and its durability setting.

        If the room doesn't exist or is quarantined, reject the queued messages and return None. A
        handoff ends a quarantine, because its sender would otherwise keep that state for ever.
        """
        opener = next((e.request for e in claim.queue if e.request.act == "open"), None)
        claim.opener = opener
        newest = max(records, key=Checkpoint.sort_key, default=None)
        if newest is not None and newest.failed and opener is None and not claim.handoffs:
            detail = quarantine_message(claim.name, newest.reason)
            self.abandon_acquisition(claim, Refusal(409, "given up", detail))
            return None
        claim.revived = newest is not None and newest.failed
        if claim.revived or (newest is None and not claim.handoffs):
            self.user_rooms.failures.forget(claim.name)
        for received in claim.handoffs:
            handoff = received.handoff
            if newest is None or handoff.token >= newest.token:
                newest = Checkpoint(
                    handoff.behaviour, handoff.keep, handoff.token, handoff.argument, None
                )
        if newest is None and opener is not None:
            claim.reason = "opened"
            newest = Checkpoint(opener.behaviour, opener.keep, NO_TOKEN, opener.message, None)
        if newest is None:
            reason = f"room {claim.name} was never opened, or has been closed"
            self._reject_as_missing(claim, reason)
        return newest

    def _next_fencing_token(self, room: str, superseded: Token) -> Token:
        number = max(superseded.number, self._token_numbers.get(room, 0)) + 1
        if len(self._token_numbers) > 2 * self._config.rooms_max:
            self._token_numbers.clear()  # The numbers that were written remain in the records.
        self._token_numbers[room] = number
        return Token(number, self._out.name, self._out.epoch)

    def _initial_state(
        self, claim: RoomAcquisition, claimed: AcquiredRoom, records: list[Checkpoint]
    ) -> Any:
        behaviour = claimed.behaviour
        blobs = [c.state for c in records if c.state is not None]
        blobs += [h.handoff.state for h in claim.handoffs]
        states = [behaviour.restored(blob) for blob in blobs]
        if claim.inherited_state is not None:
            states.append(claim.inherited_state)
        if not states:
            callback_context = CallbackContext(self._out.now, claim.name, claimed.token.writer_id)
            return behaviour.init(claimed.newest.argument, callback_context).state
        return reduce(behaviour.merge, states)

    def _init_user_defined_room(
        self,
        claim: RoomAcquisition,
        behaviour: JsonBehaviour,
        claimed: AcquiredRoom,
        records: list[Checkpoint],
    ) -> None:
        """Compute the first state of a user-defined room, and then record this node as the room's
        owner.
        """
        blobs = [c.state for c in records] + [h.handoff.state for h in claim.handoffs]
        blobs.append(claim.inherited_state)
        states = tuple(dict.fromkeys(blob for blob in blobs if blob is not None))
        if len(states) == 1:
            self._write_ownership_record(claim, replace(claimed, state=states[0]))
            return
        on_result = partial(self._on_initial_state_ready, claim, claim.number, claimed)
        if states:
            self.user_rooms.submit_merge_job(behaviour, claim.name, states, on_result)
        else:
            context = CallbackContext(self._out.now, claim.name, claimed.token.writer_id)
            record = claimed.newest
            self.user_rooms.submit_init_job(
                behaviour, record.keep, context, record.argument, on_result
            )
        self._release_concurrency_slot(claim)

    def _release_concurrency_slot(self, claim: RoomAcquisition) -> None:
        """Let other rooms start while this room waits for its user-defined code to run. The room
        stops counting toward the limit on concurrent starts, so a slow worker doesn't delay
        built-in rooms.
        """
        claim.step = "writing"
        self._active.discard(claim.name)
        self._start_queued_attempts()

    def _on_initial_state_ready(
        self, claim: RoomAcquisition, attempt: int, claimed: AcquiredRoom, result: JobResult
    ) -> None:
        if self._is_attempt_superseded(claim, attempt):
            return
        if claim.has_lost_opener:
            self._retry_with_backoff(claim)  # That request has been rejected as not applied.
            return
        if result.state is not None:
            self._active.add(claim.name)
            self._write_ownership_record(claim, replace(claimed, state=result.state))
            return
        self.abandon_acquisition(claim, refusal_for_failed_job(result, "not opened"))
        if claimed.newest.token == NO_TOKEN:
            return  # The room has no record, so only another `open` request tries again.
        failures = self.user_rooms.failures
        failures.record_failure(claim.name, result, self._out.now)
        reason = failures.quarantine_reason(claim.name)
        if reason and claimed.newest.keep != "checkpoint":
            record = replace(claimed.newest, failed=True, reason=reason, lineage=claimed.lineage)
            self.user_rooms.quarantine(claim.name, record, claimed.context)

    def _try_merge_checkpoints(
        self, claim: RoomAcquisition, process: RoomProcess, record: RoomRecord
    ) -> bool:
        """Merge the states from other instances of a user-defined room into the instance on this
        node.

        Return False if a merge job must run first. `_merge_into_running_room` is then called again, and
        uses the job's result unless one of the states has changed in the meantime.
        """
        assert process.pending is not None
        blobs = [process.state, *(c.state for c in record.checkpoints if c.token != process.token)]
        blobs += [received.handoff.state for received in claim.handoffs]
        states = tuple(dict.fromkeys(blob for blob in blobs if blob is not None))
        if len(states) == 1:
            return True
        if claim.merged is not None and claim.merged[0] == states:
            if claim.merged[1] != process.state:
                process.state = claim.merged[1]
            return True
        number = claim.number

        def on_result(result: JobResult) -> None:
            if self._is_attempt_superseded(claim, number):
                return
            if result.state is None or self._runner.running.get(claim.name) is not process:
                self._retry_with_backoff(claim, result.detail)
                return
            claim.merged = states, result.state
            self._merge_and_take_ownership(claim, record.versions)

        if process.status == "serving":
            process.status, process.since = "starting", self._out.now
        self.user_rooms.submit_merge_job(process.pending.behaviour, claim.name, states, on_result)
        self._release_concurrency_slot(claim)
        return False

    def _write_ownership_record(self, claim: RoomAcquisition, claimed: AcquiredRoom) -> None:
        claim.step = "writing"
        blob = claimed.behaviour.checkpoint(claimed.state)
        keep, argument = claimed.newest.keep, claimed.newest.argument
        stored_state = blob if keep == "checkpoint" else None
        record = Checkpoint(
            claimed.behaviour.name,
            keep,
            claimed.token,
            argument,
            stored_state,
            lineage=claimed.lineage,
        )
        if claim.reason == "opened" or claim.revived:
            claim.queue = deque(map(_after_write_if_opener, claim.queue))
        key, value = room_key(claim.name), encode_checkpoint(record)
        put = PutRequest(key, value, CONTENT_TYPE, claimed.context, receipts=claimed.receipts)
        on_response = partial(self._on_ownership_written, claim, claim.number, claimed, len(blob))
        self._runner.submit_to_store(put, on_response)

    def _on_ownership_written(
        self,
        claim: RoomAcquisition,
        attempt: int,
        claimed: AcquiredRoom,
        size_bytes: int,
        response: ClientResponse,
    ) -> None:
        if self._is_attempt_superseded(claim, attempt):
            return
        if not isinstance(response, WriteResponse) or response.outcome != "ok":
            self._retry_with_backoff(claim, _failure_detail(response))
            return
        if claim.token_floor >= claimed.token.number:
            self._retry_with_backoff(claim)
            return
        out, now = self._out, self._out.now
        calls = CallDeduplicator() if claim.predecessor is None else claim.predecessor.calls
        calls.merge(claimed.receipts)
        calls.saved = claimed.receipts
        process = RoomProcess(
            name=claim.name,
            partition=self._runner.homes.partition_of_room(claim.name),
            behaviour=claimed.behaviour,
            keep=claimed.newest.keep,
            argument=claimed.newest.argument,
            token=claimed.token,
            state=claimed.state,
            saved_state=claimed.state,
            context=claimed.context,
            since=now,
            size=size_bytes,
            queue=claim.queue,
            handoffs=[(h.sender, h.handoff.token, False) for h in claimed.handoffs],
            calls=calls,
            lineage=claimed.lineage,
        )
        if isinstance(claimed.behaviour, JsonBehaviour):
            process.pending = PendingCallbacks(claimed.behaviour)
        process.handoff_token = max([h.handoff.token for h in claimed.handoffs], default=NO_TOKEN)
        self._runner.update_causal_context(process, response)
        del self.open[claim.name]
        self._active.discard(claim.name)
        self._runner.running[claim.name] = process
        out.emit(NameClaimed(claim.name, claimed.token, claimed.previous_token))
        kind, duration_us = claimed.behaviour.name, now - claim.began
        # The previous node seemed dead when the claim began, but it has since handed off the room.
        reason = "moved" if claim.reason == "died" and claimed.handoffs else claim.reason
        out.emit(RoomStarted(claim.name, kind, claimed.token, reason, size_bytes, duration_us))
        self._runner.start_serving(process, is_new=claim.reason == "opened", reopened=claim.revived)
        for late in claim.handoffs[len(claimed.handoffs) :]:
            self.acquire(
                claim.name, "moved", received=late
            )  # This handoff arrived during the write.
        if process.reread:
            self._runner.on_conflict(process)
        self.on_started(process)
        self._start_queued_attempts()

    def _merge_into_running_room(
        self, claim: RoomAcquisition, process: RoomProcess, record: RoomRecord
    ) -> None:
        """Merge the states of a room's other instances into the instance that runs on this node. If
        necessary, this instance also takes a higher fencing token.
        """
        if process.writing or process.status == "moving" or process.close_request is not None:
            self._retry_with_backoff(claim)
            return
        is_built_in = process.pending is None
        if not is_built_in and not self._try_merge_checkpoints(claim, process, record):
            return
        self.open.pop(claim.name, None)
        self._active.discard(claim.name)
        process.queue.extend(claim.queue)
        claim.queue.clear()
        rivals = [c for c in record.checkpoints if c.token != process.token]
        lineages = [process.lineage, *claim.lineages(), *(c.known_lineage for c in rivals)]
        process.lineage = merge_lineages(lineages, record.closed)
        process.context = join_contexts(process.context, record.versions.context)
        process.calls.merge(claim.receipts)
        highest = max((c.token for c in rivals), default=NO_TOKEN)
        for rival in rivals:
            if is_built_in and rival.state is not None:
                process.merge_state(rival.state)
        for received in claim.handoffs:
            if is_built_in:
                process.merge_state(received.handoff.state)
            process.context = join_contexts(process.context, received.handoff.context)
            process.calls.merge(received.handoff.receipts)
        process.reread, process.verification = False, "none"
        # If this process was handed off, the receiver might still acknowledge it. A new token
        # distinguishes later changes from the state that was sent.
        if (
            rivals
            or record.obsolete
            or claim.handoffs
            or process.handoff_at
            or process.token_floor >= process.token.number
        ):
            process.handoff_at = 0
            handoff_tokens = [h.handoff.token for h in claim.handoffs]
            loser = max([highest, *handoff_tokens])
            process.previous_token = max(loser, process.token)
            floor = Token(max(process.previous_token.number, process.token_floor))
            process.token = self._next_fencing_token(process.name, floor)
            process.stored = False
            if loser.number:
                self._out.emit(NameWon(process.name, process.token, loser))
            process.handoff_token = max(handoff_tokens, default=process.handoff_token)
            process.handoffs += [(h.sender, h.handoff.token, True) for h in claim.handoffs]
        self._runner.restore_timers(process)
        self._runner.resume(process)
        self._start_queued_attempts()

    # --- periodic work --------------------------------------------------------------------------

    def tick(self) -> HasPendingWork:
        """Do the periodic work for rooms that this node is trying to acquire. Queued messages that
        have waited too long are rejected, and attempts that are due are resumed. Return whether any
        attempt is still in progress.
        """
        now = self._out.now
        # Reject messages before their senders time out, so that the outcome is known.
        cutoff = now - self._config.call_timeout_us + 5 * self._config.tick_us
        for claim in list(self.open.values()):
            for message in pop_expired(claim.queue, cutoff):
                reason = claim.last_error or "its process has not started yet"
                refusal = Refusal(503, "not started", f"not applied: {claim.name}: {reason}"[:256])
                self._runner.respond(message.caller, refusal)
            # A claim with a state must finish, so that the room can be handed off with that state.
            has_state = claim.predecessor is not None or claim.name in self._runner.running
            if self._has_other_home(claim) and not has_state:
                home = self._runner.homes.assigned_node(claim.name)
                self.abandon_acquisition(claim, make_redirect_refusal(home))
            elif claim.step == "waiting" and not (has_state or self._is_needed(claim)):
                self.abandon_acquisition(claim, UNKNOWN_OUTCOME)  # No message is waiting.
            elif claim.step == "bringing" and claim.due <= now:
                self._read_room_record(claim)
            elif claim.step == "waiting" and claim.due <= now:
                self._queue_acquisition(claim)
        self._start_queued_attempts()
        return bool(self.open)

    def _is_needed(self, claim: RoomAcquisition) -> bool:
        """Return whether a request is waiting for a claim, or this node knows that its room exists.
        Any other claim would be reported as a room that is down.
        """
        return bool(claim.queue or claim.handoffs) or claim.name in self._runner.registry.known

    def _has_other_home(self, claim: RoomAcquisition) -> bool:
        return self._runner.homes.assigned_node(claim.name) not in (self._out.name, None)

    def status_rows(self) -> list[RoomRow]:
        """Return a status entry for each room that is starting on this node. The `behaviour` field
        is empty if this node doesn't store the room's record.
        """
        known = self._runner.registry.known
        kinds = {name: known[name].behaviour for name in self.open if name in known}
        return [
            RoomRow(c.name, kinds.get(c.name, ""), NO_TOKEN, "starting", 0, len(c.queue), c.began)
            for c in self.open.values()
            if c.name not in self._runner.running
        ]


def make_redirect_refusal(owner: NodeId | None) -> Refusal:
    """Return a rejection that redirects a call to the node `owner` (HTTP 421, "Misdirected
    Request").
    """
    return Refusal(421, "elsewhere", owner or NOBODY)


def _after_write_if_opener(message: QueuedMessage) -> QueuedMessage:
    """Return a queued message, marked as possibly applied if it asks to open the room."""
    if message.request.act != "open":
        return message
    return replace(message, caller=message.caller.after_write())


def _failure_detail(response: ClientResponse) -> str:
    return "" if isinstance(response, ReadResponse) else response.detail
