"""Run the rooms of one node: deliver messages, write checkpoints and send replies.

A room's behaviour handles one message at a time. A reply is delayed until the state that it depends
on is safe, which means persisted on W replicas under a token that hasn't been fenced off. If the
room keeps its state in memory, the reply is sent immediately. Further messages are handled while a
checkpoint is being written, and the next checkpoint covers all of them (group commit without a
timer). A checkpoint that fails to reach a quorum is retried. A caller that times out in the
meantime receives an error with an unknown outcome.

The callbacks of built-in rooms run directly in this module, and those of user-defined rooms run as
jobs (`user_rooms`). `acquirer` and `handoff` decide which rooms run on this node.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import RoomsConfig
from cluster.facts.node import ExitReason, NameFenced, NameRegistered, RoomCheckpointed, RoomExited
from cluster.node.rooms.ballots import RoomVoters
from cluster.node.rooms.behaviour import CallbackResult, CrashError, UnknownMessageError
from cluster.node.rooms.call_receipts import CallDeduplicator, add_dedup_receipt
from cluster.node.rooms.process import (
    Caller,
    HasPendingWork,
    PendingCallbacks,
    QueuedMessage,
    RoomProcess,
    WaitingReply,
    WrittenState,
    pop_expired,
)
from cluster.node.rooms.registry import RoomPlacement, RoomRegistry
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    DeleteRequest,
    PutRequest,
    Refusal,
    RoomAnswer,
    RoomHandoffAck,
    RoomRequest,
    RoomResponse,
    WriteResponse,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.receipts import Receipts
from cluster.protocol.records.room_records import Checkpoint, encode_checkpoint
from cluster.protocol.store.coordinator import Coordinator
from cluster.protocol.store.operations import ClientResponse, DataRequest, ReplyTo
from cluster.values.members import NOBODY
from cluster.values.replicas import Context
from cluster.values.room_lineage import encode_tombstone_type
from cluster.values.rooms import CONTENT_TYPE, FENCED, Durability, Token, room_key
from cluster.values.snapshot import RoomCounts
from cluster.values.voters import StrictQuorum


class CallIdSequence:
    """A sequence of identifiers for pending calls and queries, which are unique until the node
    restarts.
    """

    def __init__(self, start: int) -> None:
        self._last = start

    def next_id(self) -> int:
        self._last += 1
        return self._last


class _PendingCheckpoint(Struct, frozen=True):
    """The content of a checkpoint that is in progress."""

    token: Token
    content: WrittenState
    size: int
    stored: bool
    """Whether the token had already been written to the room's record."""
    quorum: StrictQuorum | None


OnStored = Callable[[ClientResponse], None]

UNKNOWN_OUTCOME = Refusal(
    504, "unknown", "the outcome is unknown: the room did not respond in time"
)
FORGOTTEN_ATTEMPT = Refusal(
    504, "unknown", "the outcome is unknown: the room might have applied an earlier attempt"
)
_REOPENED = Refusal(
    504, "unknown", "the outcome is unknown: the room is open after an earlier attempt to close it"
)


def refusal_for_failed_delete(response: ClientResponse) -> Refusal:
    """Return the error for a `close` whose delete hasn't reached a quorum. One replica can fence a
    delete that the others store, so that outcome is unknown too.
    """
    if isinstance(response, Refusal) and response.error != FENCED:
        return response
    detail = "the outcome is unknown: too few replicas have confirmed the close. Try another node"
    return Refusal(504, "unknown", detail)


def refusal_for_other_room(
    request: RoomRequest, behaviour: str, keep: Durability
) -> Refusal | None:
    """Return the error for an `open` that asks for another kind or durability than the existing room has."""
    is_named = request.names_behaviour or request.behaviour != "quiz"
    is_other_kind = is_named and request.behaviour != behaviour
    if request.act != "open" or (request.keep == keep and not is_other_kind):
        return None
    detail = (
        f"not applied: {request.room} is already open with behaviour={behaviour} and keep={keep}. "
        "Open it with those options, or close it first, which deletes its state"
    )
    return Refusal(409, "other behaviour" if is_other_kind else "other keep", detail)


class RoomRunner:
    """Delivers messages to the rooms on one node, persists their state and sends their replies."""

    def __init__(
        self,
        out: Outbox,
        config: RoomsConfig,
        members: Membership,
        coordinator: Coordinator,
        placement: RoomPlacement,
        registry: RoomRegistry,
        voters: RoomVoters,
    ) -> None:
        self._out = out
        self.config = config
        self._members = members
        self._coordinator = coordinator
        self.homes = placement
        self.registry = registry
        self.voters = voters
        self.ids = CallIdSequence(out.numbers)
        self.running: dict[str, RoomProcess] = {}
        self._busy: dict[str, None] = {}
        """The rooms that might have messages to expire or a checkpoint to retry."""
        self.on_busy: Callable[[], None] = lambda: None
        """Callback that makes sure that `tick` runs."""
        self._callbacks: dict[int, OnStored] = {}
        coordinator.operations.on_internal = self._on_store_response
        self._answered = self._refused = self._checkpoints = 0
        self.on_local: Callable[[int, RoomResponse | Refusal], None] = lambda _n, _r: None
        """Callback that receives the response to a call from this node."""
        self.on_crash: Callable[[RoomProcess, str], None] = lambda _p, _why: None
        self.on_conflict: Callable[[RoomProcess], None] = lambda _p: None
        """Callback for a process that can't write because another process has acquired its name."""
        self.on_written: Callable[[RoomProcess], None] = lambda _p: None
        """Callback for a process whose checkpoint has finished, if no other write is in progress.
        """
        self.on_late: Callable[[QueuedMessage], None] = lambda _message: None
        """Callback for a message whose room has just been closed."""
        self.on_close_unconfirmed: Callable[[RoomProcess], None] = lambda _p: None
        """Callback for a process whose delete might be stored, for example on this node's disk."""
        self.on_publish: Callable[[str, bytes], None] = lambda _room, _payload: None
        self.on_pending: Callable[[RoomProcess, PendingCallbacks], None] = lambda _p, _c: None
        """Callback for a user-defined room that might have work to run."""

    # --- access to the store --------------------------------------------------------------------

    def submit_to_store(
        self,
        request: DataRequest,
        on_response: OnStored,
        *,
        needs_proof: bool = False,
        strict: StrictQuorum | None = None,
    ) -> None:
        """Submit a request to this node's coordinator. `on_response` receives the response, possibly
        before this method returns. With `needs_proof`, a read that finds no record queries every node.
        """
        number = self.ids.next_id()
        self._callbacks[number] = on_response
        reply_to = ReplyTo(internal=number, needs_proof=needs_proof, strict=strict)
        self._coordinator.handle_request(reply_to, request)

    def _quorum_of(self, process: RoomProcess) -> StrictQuorum | None:
        """Return the majorities that a room without `merge` needs, or None for any other room."""
        return self.voters.quorum(process.partition, process.voters) if process.voters else None

    def describe_shortage(self, process: RoomProcess) -> str:
        """Return why a room without `merge` can't reach its majorities, or an empty string."""
        return (
            self.voters.describe_shortage(process.partition, process.voters)
            if process.voters
            else ""
        )

    def _on_store_response(self, call_id: int, response: ClientResponse) -> None:
        on_response = self._callbacks.pop(call_id, None)
        if on_response is not None:
            on_response(response)

    # --- responses ------------------------------------------------------------------------------

    def respond(self, caller: Caller, response: RoomResponse | Refusal) -> None:
        if caller.may_be_applied and isinstance(response, Refusal) and response.status != 504:
            detail = f"the outcome is unknown: the request failed after a write ({response.error})"
            response = Refusal(504, "unknown", detail)
        if caller.node == NOBODY:
            self.on_local(caller.number, response)
        elif caller.number and caller.node in self._members.records:
            self._members.send(caller.node, RoomAnswer(caller.number, response))

    def _reply(self, process: RoomProcess, waiters: list[WaitingReply]) -> None:
        self._answered += len(waiters)
        for waiter in waiters:
            response = RoomResponse(waiter.reply, self._out.name, process.token)
            self.respond(waiter.caller, response)

    def has_mailbox_space(self, process: RoomProcess) -> bool:
        return process.backlog_size < self.config.mailbox_max

    def reject_mailbox_full(self, caller: Caller, room: str) -> None:
        self._refused += 1
        detail = (
            f"not applied: the mailbox of {room} is full ({self.config.mailbox_max} messages). "
            "Try again later"
        )
        self.respond(caller, Refusal(503, "mailbox full", detail))

    # --- messages -------------------------------------------------------------------------------

    def deliver(self, process: RoomProcess, message: QueuedMessage) -> None:
        """Handle a message, or queue it until the room is serving. Reject it if the mailbox is
        full.
        """
        self.mark_busy(process)
        if not self.has_mailbox_space(process):
            self.reject_mailbox_full(message.caller, process.name)
        elif process.pending is not None:
            process.queue.append(message)
            self.on_pending(process, process.pending)
        elif process.status == "serving":
            self.handle_builtin_message(process, message)
            self.checkpoint_and_reply(process)
        else:
            process.queue.append(message)

    def resume(self, process: RoomProcess) -> None:
        """Start or resume serving a room, beginning with its queued messages."""
        process.status, process.to, process.since = "serving", NOBODY, self._out.now
        self.mark_busy(process)
        if process.pending is not None:
            self.on_pending(process, process.pending)
        else:
            while process.queue and process.status == "serving":
                self.handle_builtin_message(process, process.queue.popleft())
        self.checkpoint_and_reply(process)

    def start_serving(self, process: RoomProcess, *, is_new: bool, reopened: bool = False) -> None:
        """Start serving a room on this node. `is_new` is true for a new room, and `reopened` for a
        failed room that was reopened.
        """
        self._acknowledge_handoffs(process)
        # Other nodes report their subscribers again within this time.
        process.watched_until = self._out.now + 2 * self.config.watch_us
        self.restore_timers(process)
        if is_new or reopened:
            openers = [message for message in process.queue if message.request.act == "open"]
            if openers:  # Otherwise, the `open` request has already timed out.
                process.queue.remove(openers[0])
                response = RoomResponse(b"", self._out.name, process.token, is_new, reopened)
                self.respond(openers[0].caller, response)
        self.resume(process)

    def restore_timers(self, process: RoomProcess) -> None:
        """Run the behaviour's `awake` callback to recreate the room's timers. For a user-defined
        room, the caller must then resume the room.
        """
        if process.pending is not None:
            process.pending.awake = True
            return
        try:
            result = process.behaviour.awake(process.state, process.callback_context(self._out.now))
        except Exception as error:  # A bug in a behaviour crashes only its room.
            self.on_crash(process, _crash_message(error))
            return
        self.apply_result(process, result)

    def _acknowledge_handoffs(self, process: RoomProcess) -> None:
        """Send an acknowledgement to each node that handed off this room. The states from those
        nodes have been merged and persisted by now.
        """
        for sender, token, duplicate in process.handoffs:
            if sender in self._members.records:
                ack = RoomHandoffAck(process.name, token, process.token, merged_duplicate=duplicate)
                self._members.send(sender, ack)
        process.handoffs.clear()

    def handle_builtin_message(self, process: RoomProcess, message: QueuedMessage) -> None:
        """Handle one message for a built-in room. This method also handles the requests to
        user-defined rooms that need no callback.
        """
        now, request = self._out.now, message.request
        if refusal := refusal_for_other_room(request, process.behaviour.name, process.keep):
            self.respond(message.caller, refusal)
            return
        if request.act in ("states", "resolve"):
            detail = f"not applied: {process.name} is running with one state"
            self.respond(message.caller, Refusal(409, "not diverged", detail))
            return
        if request.act == "close":
            if process.calls.has_applied(request):  # The room has been opened again since.
                self.respond(message.caller, _REOPENED)
            elif process.calls.may_have_forgotten(request, message.at):
                self.respond(message.caller, FORGOTTEN_ATTEMPT)
            else:
                process.close_request, process.status = message, "starting"
                self._delete_room_record(process)
            return
        if not process.needs_callback(request):
            reply = process.calls.cached_reply(request) or b""
            self.apply_result_and_reply(process, message, CallbackResult(process.state, reply))
            return
        try:
            result = process.handle_message(message, now)
        except UnknownMessageError as error:
            self.respond(
                message.caller, Refusal(400, "not understood", f"not applied: {error}"[:256])
            )
            return
        except Exception as error:  # A bug in a behaviour crashes only its room.
            detail = _crash_message(error)
            self.respond(message.caller, Refusal(500, "crashed", f"not applied: {detail}"))
            self.on_crash(process, detail)
            return
        self.apply_result_and_reply(process, message, result)

    def apply_result_and_reply(
        self, process: RoomProcess, message: QueuedMessage, result: CallbackResult[Any]
    ) -> None:
        """Apply the result of a message and respond to it. If the room has applied an earlier
        attempt of the message, only the reply is used.
        """
        request, calls = message.request, process.calls
        changed = result.state is not process.state or bool(result.wakes or result.publish)
        if changed and (
            calls.may_have_forgotten(request, message.at)
            or calls.was_applied_by_closed_room(request, process.lineage.closed)
        ):
            self.respond(message.caller, FORGOTTEN_ATTEMPT)
            return
        if not calls.has_applied(request):
            self.apply_result(process, result)
        durable = process.keep == "checkpoint" or request.act == "open"
        calls.record_handled(
            request,
            result.reply,
            self._out.now,
            state_changed=changed,
            durable=durable,
            opening=max(process.lineage.openings, default=None),
        )
        self.reply_to_message(process, message, result.reply)

    def reply_to_message(self, process: RoomProcess, message: QueuedMessage, reply: bytes) -> None:
        """Respond to a message that a room has handled. A one-way message (cast) is acknowledged
        immediately. Any other reply waits until the room's state is as durable as its settings
        require.
        """
        if message.request.act == "cast":
            self.respond(message.caller, RoomResponse(b"", self._out.name, process.token))
            return
        waiter = WaitingReply(message.caller, reply, message.at)
        if process.has_unsaved_changes or process.writing:
            process.waiting.append(waiter)
        else:
            self._reply(process, [waiter])

    def apply_result(self, process: RoomProcess, result: CallbackResult[object]) -> None:
        process.change_state(result.state)
        for timer in result.wakes:
            key = ("room", process.name, timer.word)
            if timer.after_us < 0:
                process.timers.discard(timer.word)
                self._out.cancel_timer(key)
            else:
                process.timers.add(timer.word)
                self._out.set_timer(key, self._out.now + timer.after_us)
        if process.watched_until > self._out.now:
            process.events += result.publish
            del process.events[: -self.config.mailbox_max]

    def publish(self, process: RoomProcess, events: list[bytes]) -> None:
        """Publish a room's events to its subscribers. The state that produced the events must
        already be as durable as the room's settings require.
        """
        for payload in events:
            self.on_publish(process.name, payload)

    def on_timer(self, room: str, timer_name: str) -> None:
        """Handle the expiry of a room's timer. The timer is ignored if the room isn't currently
        serving requests. This is safe because all timers are recreated before the room resumes.
        """
        process = self.running.get(room)
        if process is None or process.status != "serving" or timer_name not in process.timers:
            return
        process.timers.discard(timer_name)
        if process.pending is not None:
            process.pending.reminders.setdefault(timer_name, self._out.now)
            self.on_pending(process, process.pending)
            return
        try:
            result = process.behaviour.handle_info(
                process.state, timer_name, process.callback_context(self._out.now)
            )
        except Exception as error:  # A bug in a behaviour crashes only its room.
            self.on_crash(process, _crash_message(error))
            return
        self.apply_result(process, result)
        self.checkpoint_and_reply(process)

    # --- checkpoints ----------------------------------------------------------------------------

    def checkpoint_and_reply(self, process: RoomProcess) -> None:
        """Save the room's state if it has unsaved changes. Otherwise, send the room's pending
        replies and events. Do nothing while a write is in progress.
        """
        if self.running.get(process.name) is not process or process.writing:
            return
        if not process.has_unsaved_changes:
            waiting, process.waiting = process.waiting, []
            events, process.events = process.events, []
            self.publish(process, events)
            self._reply(process, waiting)
            return
        self.mark_busy(process)
        if process.reread or process.retry_at > self._out.now:
            return
        blob = process.serialize_state()
        is_oversized = process.keep == "checkpoint" and len(blob) > self.config.state_bytes_max
        if process.stored and is_oversized:
            # Roll back only if the token is stored. Otherwise a merge is in progress, and a
            # rollback would lose changes that the other process has acknowledged.
            self._roll_back_oversized_state(process, len(blob))
            return
        process.in_flight, process.waiting = process.waiting, []
        process.events_in_flight, process.events = process.events, []
        process.writing = True
        checkpoint, quorum = process.make_checkpoint(blob), self._quorum_of(process)
        if checkpoint.acceptance is not None and quorum is not None:
            acceptance = replace(checkpoint.acceptance, voters=quorum.voter_sets)
            checkpoint = replace(checkpoint, acceptance=acceptance)
        value = encode_checkpoint(checkpoint)
        receipts, process.calls.must_save = process.calls.receipts, False
        key = room_key(process.name)
        put = PutRequest(key, value, CONTENT_TYPE, process.context, receipts=receipts)
        content = WrittenState(process.state, process.history, receipts)
        written = _PendingCheckpoint(process.token, content, len(blob), process.stored, quorum)
        on_response = partial(self._on_checkpoint_response, process, written)
        self.submit_to_store(put, on_response, strict=quorum)

    def _roll_back_oversized_state(self, process: RoomProcess, size_bytes: int) -> None:
        """Roll back an oversized state, and reject the pending calls. None of the discarded changes has
        been acknowledged. A call that an unconfirmed checkpoint includes gets an unknown outcome.
        """
        detail = (
            f"not applied: the room's state would be {size_bytes} bytes, and the limit is "
            f"{self.config.state_bytes_max}"
        )
        waiting, process.waiting = process.waiting, []
        process.events.clear()
        process.roll_back()
        for waiter in waiting:
            self.respond(waiter.caller, Refusal(413, "room full", detail))
        self.restore_timers(process)
        if process.pending is not None:
            self.on_pending(process, process.pending)

    def forget_changes(self, process: RoomProcess) -> None:
        """Drop the replies and receipts of a state that another instance's state has replaced."""
        waiting, process.waiting = process.waiting, []
        for waiter in waiting:
            self.respond(waiter.caller, UNKNOWN_OUTCOME)
        process.events.clear()
        process.calls = CallDeduplicator()

    def _on_checkpoint_response(
        self, process: RoomProcess, pending: _PendingCheckpoint, response: ClientResponse
    ) -> None:
        token, size, content = pending.token, pending.size, pending.content
        process.writing = False
        waiters, process.in_flight = process.in_flight, []
        events, process.events_in_flight = process.events_in_flight, []
        if self.running.get(process.name) is not process:
            for waiter in waiters:
                self.respond(waiter.caller, UNKNOWN_OUTCOME)
            return
        if not isinstance(response, WriteResponse) or response.outcome != "ok":
            process.events[:0] = events
            process.calls.must_save |= content.receipts != process.calls.saved
            process.calls.must_save |= pending.quorum is not None  # It might have had new voters.
            self._on_checkpoint_failed(process, content, waiters, response)
        else:
            self._checkpoints += 1
            process.saved_state, process.size = content.state, size
            process.saved_history, process.calls.saved = content.history, content.receipts
            process.unconfirmed = None
            process.record_voters(pending.quorum)
            self.update_causal_context(process, response)
            process.tries = process.retry_at = 0
            if not pending.stored and process.token == token:
                process.stored = True
                self._out.emit(NameRegistered(process.name, token, process.previous_token))
                self._acknowledge_handoffs(process)
            if self._out.try_use_trace_budget():
                fact = RoomCheckpointed(process.name, token, size, len(waiters))
                self._out.emit(fact)
            self.publish(process, events)
            self._reply(process, waiters)
            if process.close_request is not None:
                self._delete_room_record(process)
            elif process.reread:
                self.on_conflict(process)
            elif process.has_unsaved_changes:
                self.checkpoint_and_reply(process)
        if process.close_request is None and not process.writing:
            self.on_written(process)

    def _on_checkpoint_failed(
        self,
        process: RoomProcess,
        content: WrittenState,
        waiters: list[WaitingReply],
        response: ClientResponse,
    ) -> None:
        # These replies keep waiting, because the next checkpoint also covers them.
        if not isinstance(response, Refusal) or response.error == FENCED:
            waiters = [replace(each, caller=each.caller.after_write()) for each in waiters]
            process.unconfirmed = content
        process.waiting[:0] = waiters
        if isinstance(response, WriteResponse):
            self.update_causal_context(process, response)
        if isinstance(response, Refusal) and response.status == 409:
            process.token_floor = max(process.token_floor, response.fence)
            process.reread = True
            self.on_conflict(process)
        else:
            process.tries += 1
            pause = self.config.acquisition_retry_us << min(process.tries - 1, 4)
            process.retry_at = self._out.now + pause
        if process.close_request is not None:
            self._delete_room_record(process)

    def update_causal_context(self, process: RoomProcess, response: WriteResponse) -> None:
        """Update the process's causal context from the response to a write.

        If the record has siblings or the outcome is unknown, the response's context can cover
        versions that this process has never read. A checkpoint must not replace those, because they
        can contain changes that another process of the room has acknowledged.
        """
        if response.outcome == "ok" and response.siblings <= 1:
            process.context = response.context
        else:
            process.reread = True
            self.mark_busy(process)

    def fence_off_process(self, process: RoomProcess, higher_token: Token) -> None:
        """Stop serving a room because another process holds the higher fencing token `higher_token`. The room
        stays paused until the conflict is resolved.
        """
        # A process that is already reading its record must not resume with its old token either.
        process.token_floor = max(process.token_floor, higher_token.number)
        if process.status == "serving":
            process.status, process.since = "starting", self._out.now
            self._out.emit(NameFenced(process.name, process.token, higher_token))

    def _delete_room_record(self, process: RoomProcess) -> None:
        """Delete the room's record. Do nothing while a checkpoint is in progress, because that
        write would recreate the record.
        """
        if process.writing or process.close_request is None:
            return
        if process.waiting and not (process.tries or process.reread):
            self.checkpoint_and_reply(process)  # The earlier messages get their replies first.
            if process.writing or process.close_request is None:
                return
        if process.reread:
            # The record might have another instance's checkpoint, which the close has to include.
            process.queue.appendleft(process.close_request)
            process.close_request = None
            self.on_conflict(process)
            return
        receipts = add_dedup_receipt(
            process.calls.receipts, process.close_request.request, self._out.now
        )
        closed = process.lineage.closes_after_closing(process.token.opening)
        delete = DeleteRequest(
            room_key(process.name),
            process.context,
            receipts=receipts,
            tombstone_type=encode_tombstone_type(closed),
        )
        process.writing = True
        on_response = partial(self._on_record_deleted, process)
        self.submit_to_store(delete, on_response, strict=self._quorum_of(process))

    def _on_record_deleted(self, process: RoomProcess, response: ClientResponse) -> None:
        process.writing = False
        message, process.close_request = process.close_request, None
        if message is None or self.running.get(process.name) is not process:
            return
        if isinstance(response, WriteResponse) and response.outcome == "ok":
            self.stop_room(process, "closed")
            self.respond(message.caller, RoomResponse(b"", self._out.name, process.token))
            for late in process.queue:  # An `open` request creates a new room.
                self.on_late(late)
            return
        refusal = refusal_for_failed_delete(response)
        self.respond(message.caller, refusal)
        if refusal.status != UNKNOWN_OUTCOME.status:
            self.restore_timers(process)
            self.resume(process)
            return
        # The record might be deleted or belong to another process, so the room needs a new acquisition
        # before it acknowledges anything else.
        fenced = response.fence if isinstance(response, Refusal) else 0
        process.token_floor = max(process.token_floor, process.token.number, fenced)
        process.reread = True
        self.on_close_unconfirmed(process)
        self.on_conflict(process)

    # --- stopping a process ---------------------------------------------------------------------

    def stop_room(self, process: RoomProcess, reason: ExitReason, detail: str = "") -> None:
        """Stop a room's process and cancel its timers. Callers that are still waiting receive an
        error with an unknown outcome.
        """
        if self.running.get(process.name) is process:
            del self.running[process.name]
        for timer_name in sorted(process.timers):
            self._out.cancel_timer(("room", process.name, timer_name))
        process.status = "starting"
        self._out.emit(RoomExited(process.name, process.token, reason, detail))
        waiting, process.waiting = process.waiting, []
        for waiter in waiting:
            self.respond(waiter.caller, UNKNOWN_OUTCOME)

    def store_failure_record(
        self, room: str, record: Checkpoint, context: Context, receipts: Receipts = ()
    ) -> None:
        """Store a record that marks a room as failed, so that no node starts the room. `receipts`
        belong to the calls that the record's state includes.
        """
        value = encode_checkpoint(record)
        put = PutRequest(room_key(room), value, CONTENT_TYPE, context, receipts=receipts)
        self.submit_to_store(put, lambda _response: None)

    # --- periodic work --------------------------------------------------------------------------

    def mark_busy(self, process: RoomProcess) -> None:
        """Include a room in the ticks until it is idle, so that a tick doesn't visit every room."""
        self._busy[process.name] = None
        self.on_busy()

    def tick(self) -> HasPendingWork:
        """Retry failed checkpoints and expire old messages. Return whether any room still has
        pending work.
        """
        now = self._out.now
        cutoff = now - self.config.call_timeout_us
        for name in list(self._busy):
            process = self.running.get(name)
            if process is None or process.is_idle:
                del self._busy[name]
                continue
            for message in pop_expired(process.queue, cutoff):
                self.respond(message.caller, UNKNOWN_OUTCOME)
            timed_out = [w for w in process.waiting if w.at < cutoff]
            if timed_out:
                process.waiting = [w for w in process.waiting if w.at >= cutoff]
                for waiter in timed_out:
                    self.respond(waiter.caller, UNKNOWN_OUTCOME)
            if process.reread and not process.writing and process.retry_at <= now:
                self.on_conflict(process)
            elif process.status == "serving":
                self.checkpoint_and_reply(process)
        return bool(self._busy)

    def take_metrics(self, starting_count: int) -> RoomCounts:
        """Return the room statistics for the periodic report, and reset the counters for the next
        interval.
        """
        running = self.running.values()
        loads = [process.backlog_size for process in running]
        counts = RoomCounts(
            serving=sum(1 for p in running if p.status == "serving"),
            starting=starting_count + sum(1 for p in running if p.status == "starting"),
            moving=sum(1 for p in running if p.status == "moving"),
            queued=sum(loads),
            longest=max(loads, default=0),
            answered=self._answered,
            refused=self._refused,
            checkpoints=self._checkpoints,
        )
        self._answered = self._refused = self._checkpoints = 0
        return counts


def _crash_message(error: Exception) -> str:
    text = str(error) if isinstance(error, CrashError) else f"{type(error).__name__}: {error}"
    return text[:200]
