"""The in-memory state of a running room."""

from __future__ import annotations

from collections import deque
from typing import Any, Literal

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.node.rooms.behaviour import Behaviour, CallbackResult
from cluster.node.rooms.call_receipts import CallDeduplicator
from cluster.node.rooms.json_room import JsonBehaviour, is_exclusive
from cluster.protocol.messages import RoomRequest
from cluster.protocol.records.receipts import Receipts
from cluster.protocol.records.room_history import NO_HISTORY, Change, Changes, History
from cluster.protocol.records.room_records import Acceptance, Checkpoint, Fence
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import Context
from cluster.values.room_lineage import NO_LINEAGE, Lineage
from cluster.values.rooms import NO_TOKEN, CallbackContext, Durability, Token
from cluster.values.snapshot import RoomRow
from cluster.values.voters import StrictQuorum, VoterSets

RoomStatus = Literal["starting", "serving", "moving"]
HasPendingWork = bool
"""The result of a periodic step: whether the step has to run again."""


class Caller(Struct, frozen=True):
    """The address for a room's response. `number` identifies the call. `node` is the node that made
    the call, and is empty for a local call.
    """

    number: int
    node: NodeId = NOBODY
    may_be_applied: bool = False
    """Whether a write might have stored the effect of the call. Any error is then reported as an
    unknown outcome.
    """

    def after_write(self) -> Caller:
        return replace(self, may_be_applied=True)


class QueuedMessage(Struct, frozen=True):
    caller: Caller
    request: RoomRequest
    at: int


class WaitingReply(Struct, frozen=True):
    """A reply that has been computed, and is waiting for the room's state to be persisted."""

    caller: Caller
    reply: bytes
    at: int


class PendingCallbacks(Struct):
    """The callbacks that a user-defined room is waiting to run, such as due reminders. Messages in
    the room's mailbox aren't included.
    """

    behaviour: JsonBehaviour
    awake: bool = False
    reminders: dict[str, int] = {}
    """The due time of each reminder that is due, by name and oldest first."""
    scheduled: bool = False
    """Whether the room has a job that is queued or running."""
    message: QueuedMessage | None = None
    """The message for which the running job was built."""


class WrittenState(Struct, frozen=True):
    """A state that a checkpoint has sent to the store, with its history and its receipts."""

    state: Any
    history: History
    receipts: Receipts


class RoomProcess(Struct):
    """A running room, with its state, its mailbox and its pending replies."""

    name: str
    partition: int
    behaviour: Behaviour[Any]
    keep: Durability
    argument: bytes
    token: Token
    state: Any
    saved_state: Any
    """The last state that is known to be persisted. It is the same object as `state` if there are
    no unsaved changes.
    """
    context: Context
    """Causal context of the stored versions that the state includes. The next checkpoint replaces
    these versions.
    """
    since: int
    status: RoomStatus = "serving"
    to: NodeId = NOBODY
    """Node to which the room is moving, if any."""
    size: int = 0
    """Size of the last checkpoint in bytes."""
    writing: bool = False
    stored: bool = True
    """Whether the current token has been written to the room's record."""
    previous_token: Token = NO_TOKEN
    """The highest token that preceded this process's token."""
    waiting: list[WaitingReply] = []
    """Replies that are waiting for the next checkpoint."""
    in_flight: list[WaitingReply] = []
    """Replies that are waiting for the checkpoint in progress."""
    events: list[bytes] = []
    """Events to publish after the next checkpoint."""
    events_in_flight: list[bytes] = []
    queue: deque[QueuedMessage] = field(default_factory=deque)
    """Messages that haven't been handled yet, for example because the room is starting or moving.
    """
    token_floor: int = 0
    """Number of the highest token that has fenced off this process."""
    handoffs: list[tuple[NodeId, Token, bool]] = []
    """Handoffs that were merged into this process and are acknowledged once it is persisted. Each
    entry has the sender, its token, and whether both processes were running at once.
    """
    handoff_token: Token = NO_TOKEN
    """Token of the last process that was handed off to this one."""
    watched_until: int = 0
    """Time until which the room is assumed to have subscribers."""
    close_request: QueuedMessage | None = None
    """The pending request to close the room, if any."""
    timers: set[str] = set()
    """Names of the room's active timers."""
    handoff_at: int = 0
    """Time at which the state was last sent to the room's new node."""
    stay_until: int = 0
    """Earliest time for another move after a rejected handoff."""
    retry_at: int = 0
    """Time at which to retry a checkpoint that failed to reach a quorum."""
    tries: int = 0
    reread: bool = False
    """Whether the record must be read before the next checkpoint, because it might have versions
    that the state doesn't include.
    """
    pending: PendingCallbacks | None = None
    """The pending callbacks of a user-defined room, or None for a built-in room."""
    calls: CallDeduplicator = field(default_factory=CallDeduplicator)
    """The receipts of the requests that `state` includes."""
    lineage: Lineage = NO_LINEAGE
    verification: Literal["none", "due", "reading"] = "none"
    """The state of the check that a room without checkpoints hasn't been closed on another node.
    Such a room writes nothing that a replica could reject, so it has to read its record.
    A room without `merge` also reads it after a split, so that it doesn't reply from a replaced state.
    """
    history: History = NO_HISTORY
    """The changes that `state` includes."""
    saved_history: History = NO_HISTORY
    """The changes that `saved_state` includes."""
    unconfirmed: WrittenState | None = None
    """The latest checkpoint after `saved_state` whose outcome is unknown, if there is one."""
    change_count: int = 1
    """The number of this process's last change. A rollback doesn't reuse numbers."""
    voters: VoterSets = ()
    """For a room without `merge`, the owners of its record at its last acknowledged write."""
    fences: tuple[Fence, ...] = ()

    @property
    def is_exclusive(self) -> bool:
        return is_exclusive(self.behaviour)

    @property
    def acceptance(self) -> Acceptance | None:
        if not (self.keep == "checkpoint" and self.is_exclusive):
            return None
        acknowledged, receipts = self.saved_history.latest, self.calls.receipts
        return Acceptance(self.token, self.voters, acknowledged, receipts, self.fences)

    @property
    def saved_changes(self) -> Changes:
        """The latest changes in the versions that `context` covers, if they are known."""
        return self.saved_history.latest if self.keep == "checkpoint" and self.stored else ()

    def record_voters(self, quorum: StrictQuorum | None) -> None:
        """Record the quorum of an acknowledged write. If it includes former owners, a further
        checkpoint has to store that the room no longer depends on them.
        """
        if quorum is not None:
            self.voters = quorum.voter_sets[-1:]
            self.calls.must_save |= self.keep == "checkpoint" and len(quorum.voter_sets) > 1

    def change_state(self, state: Any) -> None:
        """Replace the state with the result of a callback."""
        if state is not self.state:
            self.change_count += 1
            self.state = state
            self.history = self.history.after(Change(self.token.opening, self.change_count))

    def roll_back(self) -> None:
        """Discard the changes that no finished checkpoint can have stored.

        A record keeps the receipts of a checkpoint even after the next one has replaced it. If the room
        discarded such a change, its next instance would acknowledge a repeat without applying it.
        """
        saved = self.calls.saved
        kept = self.unconfirmed or WrittenState(self.saved_state, self.saved_history, saved)
        self.state, self.history = kept.state, kept.history
        self.calls = CallDeduplicator(kept.receipts)
        self.calls.saved, self.calls.must_save = saved, kept.receipts != saved

    @property
    def has_unsaved_changes(self) -> bool:
        is_changed = self.keep == "checkpoint" and self.state is not self.saved_state
        return is_changed or not self.stored or self.calls.must_save

    @property
    def is_idle(self) -> bool:
        """Whether the room is serving, and has nothing to write, send or retry."""
        has_work = self.backlog_size or self.has_unsaved_changes or self.events or self.writing
        return self.status == "serving" and not (self.reread or has_work)

    def needs_callback(self, request: RoomRequest) -> bool:
        """Return whether the behaviour has to run in order to handle a request."""
        return request.act in ("call", "cast") and self.calls.cached_reply(request) is None

    @property
    def backlog_size(self) -> int:
        return len(self.queue) + len(self.waiting) + len(self.in_flight)

    def callback_context(self, now: int) -> CallbackContext:
        return CallbackContext(now, self.name, self.token.writer_id)

    def handle_message(self, message: QueuedMessage, now: int) -> CallbackResult[Any]:
        """Pass one message to the behaviour and return the result. The caller treats any exception
        except `UnknownMessageError` as a crash.
        """
        is_cast = message.request.act == "cast"
        run = self.behaviour.handle_cast if is_cast else self.behaviour.handle_call
        return run(self.state, message.request.message, self.callback_context(now))

    def serialize_state(self) -> bytes:
        return self.behaviour.checkpoint(self.state)

    def make_checkpoint(
        self, encoded_state: bytes, *, failed: bool = False, reason: str = ""
    ) -> Checkpoint:
        state = encoded_state if self.keep == "checkpoint" else None
        return Checkpoint(
            self.behaviour.name,
            self.keep,
            self.token,
            self.argument,
            state,
            failed=failed,
            reason=reason,
            lineage=self.lineage,
            history=NO_HISTORY if state is None else self.history,
            acceptance=self.acceptance,
        )

    def status_row(self, *, lacks_majority: bool) -> RoomRow:
        return RoomRow(
            self.name,
            self.behaviour.name,
            self.token,
            self.status,
            self.size,
            self.backlog_size,
            self.since,
            self.to,
            self.keep,
            blocked=lacks_majority or self.tries > 0,
        )


def pop_expired(messages: deque[QueuedMessage], cutoff_us: int) -> list[QueuedMessage]:
    """Remove and return the queued messages that arrived before the time `cutoff_us`."""
    removed: list[QueuedMessage] = []
    while messages and messages[0].at < cutoff_us:
        removed.append(messages.popleft())
    return removed
