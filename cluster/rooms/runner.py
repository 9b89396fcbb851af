"""Runs the rooms of one node: delivers messages, stores checkpoints, answers callers.

Messages run through the behaviour one at a time. A reply is held back until the state it rests on is safe:
on W disks, or at once if the room keeps its state in memory, and never under a token that was fenced off.
While a checkpoint is being written further messages run, and the next checkpoint covers all of them (group
commit without a timer). A checkpoint that finds no quorum is tried again as long as callers wait; whoever
has waited too long is told that nobody knows whether it was done.

The callbacks of built-in rooms run here directly. Those of user-defined rooms are jobs (`user_rooms`).

Which rooms run here is decided elsewhere: `claims`, `handoff`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, Generic, Literal, TypeVar

from msgspec import Struct, field

from cluster.config import RoomsConfig
from cluster.facts import ExitReason, NameClaimed, NameFenced, RoomCheckpointed, RoomExited
from cluster.membership.members import NOBODY, NodeId
from cluster.membership.membership import Membership
from cluster.messages import (
    DeleteRequest,
    PutRequest,
    Refusal,
    RoomAnswer,
    RoomHandoffAck,
    RoomRequest,
    RoomResponse,
    WriteResponse,
)
from cluster.outbox import Outbox
from cluster.rooms.behaviour import (
    CONTENT_TYPE,
    NO_TOKEN,
    Behaviour,
    CallbackContext,
    CallbackResult,
    Checkpoint,
    CrashError,
    Keep,
    Token,
    UnknownMessageError,
    encode_checkpoint,
    read_fence,
    room_key,
)
from cluster.rooms.json_room import JsonBehaviour
from cluster.rooms.registry import RoomHomes, RoomRegistry
from cluster.snapshot import RoomCounts, RoomRow
from cluster.store.coordinator import Coordinator
from cluster.store.operations import ClientResponse, DataRequest, ReplyTo
from cluster.store.versions import Context, join_contexts

# Supervision of rooms: who is restarted after a crash, and when a room is given up.
#
# Two supervisors stand above the rooms of a node, as in Erlang. Level 1 has all rooms as its children, level
# 2 has level 1 as its only child. Each bears a number of restarts in a window, counted over all its children:
# "if more than MaxR number of restarts occur in the last MaxT seconds, the supervisor terminates all the
# child processes and then itself" (Erlang/OTP, supervisor(3), "Maximum Restart Intensity"). So the 4th crash
# within 5 s, of whatever rooms, ends all rooms of this node, and level 2 restarts level 1 with all its
# children and an empty window.
#
# When level 2 has had enough too, OTP stops the application, and with it the node. Here the room is given up
# instead (`Checkpoint.failed`) and the node goes on: a room moves to another node when its node dies, so a
# room that always crashes would stop one node after the other.
#
# The supervisors count only the crashes of built-in rooms. For user-defined rooms, see `quarantine`.

S = TypeVar("S")


class Restart(Struct, frozen=True):
    """Start the room again; no other room notices."""

    restarts: int
    """Of all rooms within the window, with this one."""


class Escalate(Struct, frozen=True):
    """Level 1 is past its limit: end all rooms of this node, then start all of them again."""

    restarts: int
    """Asked of level 1 within the window."""


class GiveUp(Struct, frozen=True):
    """Level 2 is past its limit: the room that crashed stays closed, the others are left alone."""

    restarts: int
    """Asked of level 2 within the window: how often all rooms would have been restarted."""


SupervisorDecision = Restart | Escalate | GiveUp


class Supervisor:
    """Both levels of one node."""

    def __init__(self, config: RoomsConfig) -> None:
        self._max = config.restarts_max
        self._window = config.restarts_window_us
        self._rooms: deque[int] = deque()
        """When level 1 restarted a room."""
        self._levels: deque[int] = deque()
        """When level 2 restarted level 1."""
        self._crashed: deque[tuple[int, str]] = deque(maxlen=(self._max + 1) ** 2)
        """As many crashes as both levels bear together, to tell which room is at fault."""

    def exited(self, room: str, now: int) -> SupervisorDecision:
        """Decide what follows from a crash at `now` (microseconds, never running backwards).

        A room is given up only if no other has crashed more often lately: one that crashes once, in the
        middle of another's many crashes, is restarted.
        """
        self._crashed.append((now, room))
        if (restarts := self._restarts(self._rooms, now)) <= self._max:
            return Restart(restarts)
        escalations = self._restarts(self._levels, now)
        if escalations <= self._max:
            self._rooms.clear()
            return Escalate(restarts)
        # Level 2 stays at its limit while its window lasts, so that a second room that always crashes is
        # given up at level 1's limit, without ending all the others three times more.
        self._levels.pop()
        if self._at_fault(room, now):
            self._rooms.clear()
            others = [crash for crash in self._crashed if crash[1] != room]
            self._crashed = deque(others, self._crashed.maxlen)
            return GiveUp(escalations)
        self._rooms.pop()
        return Restart(restarts)

    def _restarts(self, past: deque[int], now: int) -> int:
        """Count one more restart within the window. OTP's window includes both its ends."""
        while past and now - past[0] > self._window:
            past.popleft()
        past.append(now)
        return len(past)

    def _at_fault(self, room: str, now: int) -> bool:
        lately: dict[str, int] = {}
        for at, crashed in self._crashed:
            if now - at <= self._window:
                lately[crashed] = lately.get(crashed, 0) + 1
        return lately[room] == max(lately.values())


class InheritedState(Struct, Generic[S], frozen=True):
    """The state that a crashed process left to its successor."""

    token: Token
    """Of the process that crashed."""
    state: S


class StateHeirs(Generic[S]):
    """Keeps the state of crashed rooms with `keep="heir"` for their next process.

    As an ETS table has an heir (Erlang/OTP, ets(3), `{heir, Pid, HeirData}`). It also outlives a restart
    of all rooms, as the heir is no child of their supervisor, and dies with the node. A room that is
    closed, given up or moves away must be forgotten, or it would come back to an old state.
    """

    def __init__(self, config: RoomsConfig) -> None:
        self._rooms_max = config.rooms_max
        self._tables: dict[str, InheritedState[S]] = {}

    def __len__(self) -> int:
        return len(self._tables)

    def left(self, room: str, token: Token, state: S) -> bool:
        """Keep the state of a crashed process. False: no space, or a later process has left one."""
        held = self._tables.get(room)
        if held is None and len(self._tables) >= self._rooms_max:
            return False
        if held is not None and held.token > token:
            return False
        self._tables[room] = InheritedState(token, state)
        return True

    def handed(self, room: str) -> InheritedState[S] | None:
        """Hand the state to the room's next process, and keep nothing."""
        return self._tables.pop(room, None)

    def forget(self, room: str) -> None:
        self._tables.pop(room, None)


RoomStatus = Literal["starting", "serving", "moving"]


class Caller(Struct, frozen=True):
    """The one who gets an answer: an open call of this node, or of `node`."""

    number: int
    node: NodeId = NOBODY


class QueuedMessage(Struct, frozen=True):
    caller: Caller
    request: RoomRequest
    at: int


class WaitingReply(Struct, frozen=True):
    """A reply that is ready and waits for the disks."""

    caller: Caller
    reply: bytes
    at: int


def _no_messages() -> deque[QueuedMessage]:
    return deque()


class PendingCallbacks(Struct):
    """The callbacks that a user-defined room has yet to run, besides those for its mailbox."""

    behaviour: JsonBehaviour
    awake: bool = False
    reminders: dict[str, int] = {}
    """The reminders that are due, oldest first, and the time at which each came due."""
    scheduled: bool = False
    """The room has a job that is queued or running."""
    message: QueuedMessage | None = None
    """The message for which the running job was built."""


class RoomProcess(Struct):
    """One room at the node that runs it: its state, its mailbox, and who waits for what."""

    name: str
    partition: int
    behaviour: Behaviour[Any]
    keep: Keep
    argument: bytes
    token: Token
    state: Any
    safe: Any
    """The last state known to be safe; the same object as `state` if that is safe."""
    context: Context
    """The versions that its next checkpoint replaces: those that are part of its state."""
    since: int
    status: RoomStatus = "serving"
    to: NodeId = NOBODY
    """Where it moves to."""
    size: int = 0
    """Of its last checkpoint."""
    writing: bool = False
    stored: bool = True
    """Whether its present token is in its record."""
    over: Token = NO_TOKEN
    """The highest token before its own."""
    waiting: list[WaitingReply] = []
    """Replies for the next checkpoint to cover."""
    under_way: list[WaitingReply] = []
    """Replies that the checkpoint being written covers."""
    events: list[bytes] = []
    """For subscribers, once the next checkpoint covers what they tell."""
    events_under_way: list[bytes] = []
    queue: deque[QueuedMessage] = field(default_factory=_no_messages)
    """Messages that came while it does not serve."""
    floor: int = 0
    """The number of the token that fenced it off."""
    givers: list[tuple[NodeId, Token, bool]] = []
    """Processes that were handed over and merged into this one: by whom, under which token, and whether
    both had run. Their givers are told once that is on disk."""
    taken: Token = NO_TOKEN
    """The token of the last process that was handed over to it."""
    watched_until: int = 0
    """Until then somebody subscribes to it, as far as is known here."""
    closer: QueuedMessage | None = None
    """The request to close it."""
    words: set[str] = set()
    """The words of its timers."""
    given_at: int = 0
    """When its state was last sent to its new node."""
    stay_until: int = 0
    """After a refused move: no other before this time."""
    retry_at: int = 0
    """After a checkpoint without a quorum: the next one at this time."""
    tries: int = 0
    reread: bool = False
    """Its record may hold versions that are no part of its state: read it before the next checkpoint."""
    beyond: Context = {}
    """Versions in its record beside `context`. Replaced only when the room is closed."""
    pending: PendingCallbacks | None = None
    """None for a built-in room."""

    @property
    def dirty(self) -> bool:
        return not self.stored or (self.keep == "checkpoint" and self.state is not self.safe)

    @property
    def load(self) -> int:
        return len(self.queue) + len(self.waiting) + len(self.under_way)

    def moment(self, now: int) -> CallbackContext:
        return CallbackContext(now, self.name, self.token.actor)

    def step(self, message: QueuedMessage, now: int) -> CallbackResult[Any]:
        """Run one message. Every exception is a crash, except `UnknownMessageError`."""
        run = (
            self.behaviour.handle_cast
            if message.request.act == "cast"
            else self.behaviour.handle_call
        )
        return run(self.state, message.request.message, self.moment(now))

    def blob(self) -> bytes:
        return self.behaviour.checkpoint(self.state)

    def record(self, blob: bytes, *, failed: bool = False, reason: str = "") -> Checkpoint:
        state = blob if self.keep == "checkpoint" else None
        name = self.behaviour.name
        return Checkpoint(name, self.keep, self.token, self.argument, state, failed, reason)

    def absorb(self, blob: bytes) -> None:
        """Merge the state of another process of this name."""
        try:
            other = self.behaviour.restored(blob)
        except ValueError:
            return  # not a state of this behaviour
        merged = self.behaviour.merge(self.state, other)
        if merged != self.state:
            self.state = merged

    def row(self) -> RoomRow:
        return RoomRow(
            self.name,
            self.behaviour.name,
            self.token,
            self.status,
            self.size,
            self.load,
            self.since,
            self.to,
            self.keep,
            blocked=self.tries > 0,
        )


def expired(messages: deque[QueuedMessage], before: int) -> list[QueuedMessage]:
    """Take out the messages that came before a moment."""
    old: list[QueuedMessage] = []
    while messages and messages[0].at < before:
        old.append(messages.popleft())
    return old


class CallNumbers:
    """Numbers for open calls and questions, never used twice in one life of a node."""

    def __init__(self, start: int) -> None:
        self._last = start

    def next(self) -> int:
        self._last += 1
        return self._last


OnStored = Callable[[ClientResponse], None]

UNKNOWN_OUTCOME = Refusal(
    504, "unknown", "nobody knows whether it was done: the room did not answer in time"
)


class RoomRunner:
    def __init__(
        self,
        out: Outbox,
        config: RoomsConfig,
        members: Membership,
        coordinator: Coordinator,
        homes: RoomHomes,
        registry: RoomRegistry,
    ) -> None:
        self._out = out
        self.config = config
        self._members = members
        self._coordinator = coordinator
        self.homes = homes
        self.registry = registry
        self.ids = CallNumbers(out.numbers)
        self.running: dict[str, RoomProcess] = {}
        self._asked: dict[int, OnStored] = {}
        coordinator.operations.on_internal = self._stored
        self._answered = self._refused = self._checkpoints = 0
        self.on_local: Callable[[int, RoomResponse | Refusal], None] = lambda _n, _r: None
        """Called with the answer to a call of this node."""
        self.on_crash: Callable[[RoomProcess, str], None] = lambda _p, _why: None
        self.on_rival: Callable[[RoomProcess], None] = lambda _p: None
        """Called when a process was kept from writing, because another has claimed its name."""
        self.on_written: Callable[[RoomProcess], None] = lambda _p: None
        """Called when a checkpoint is stored and no other is under way."""
        self.on_late: Callable[[QueuedMessage], None] = lambda _message: None
        """Called with a message for a room that has just been closed."""
        self.on_publish: Callable[[str, bytes], None] = lambda _room, _payload: None
        self.on_pending: Callable[[RoomProcess, PendingCallbacks], None] = lambda _p, _c: None
        """Called when a user-defined room may have a callback to run."""

    # --- the store ------------------------------------------------------------------------------

    def store(self, request: DataRequest, then: OnStored) -> None:
        """Ask this node's own coordinator; `then` gets its answer, perhaps at once."""
        number = self.ids.next()
        self._asked[number] = then
        self._coordinator.request(ReplyTo(internal=number), request)

    def _stored(self, number: int, response: ClientResponse) -> None:
        then = self._asked.pop(number, None)
        if then is not None:
            then(response)

    # --- answers --------------------------------------------------------------------------------

    def answer(self, caller: Caller, response: RoomResponse | Refusal) -> None:
        if caller.node == NOBODY:
            self.on_local(caller.number, response)
        elif caller.number and caller.node in self._members.claims:
            address = self._members.address(caller.node)
            self._out.send(caller.node, address, "stream", RoomAnswer(caller.number, response))

    def _reply(self, process: RoomProcess, waiters: list[WaitingReply]) -> None:
        self._answered += len(waiters)
        for waiter in waiters:
            response = RoomResponse(waiter.reply, self._out.name, process.token)
            self.answer(waiter.caller, response)

    def has_room(self, process: RoomProcess) -> bool:
        return process.load < self.config.mailbox_max

    def refuse_full(self, caller: Caller, room: str) -> None:
        self._refused += 1
        full = f"not done: {self.config.mailbox_max} messages wait in {room}, try again later"
        self.answer(caller, Refusal(503, "mailbox full", full))

    # --- messages -------------------------------------------------------------------------------

    def deliver(self, process: RoomProcess, message: QueuedMessage) -> None:
        """Run a message, or keep it until the room serves again."""
        if not self.has_room(process):
            self.refuse_full(message.caller, process.name)
        elif process.pending is not None:
            process.queue.append(message)
            self.on_pending(process, process.pending)
        elif process.status == "serving":
            self.run(process, message)
            self.flush(process)
        else:
            process.queue.append(message)

    def resume(self, process: RoomProcess) -> None:
        """Serve (again), beginning with the messages that came meanwhile."""
        process.status, process.to, process.since = "serving", NOBODY, self._out.now
        if process.pending is not None:
            self.on_pending(process, process.pending)
        else:
            while process.queue and process.status == "serving":
                self.run(process, process.queue.popleft())
        self.flush(process)

    def begin(self, process: RoomProcess, *, made: bool, revived: bool = False) -> None:
        """Begin to serve a room here. `made`: it is new; `revived`: it had been given up."""
        self._confirm_handover(process)
        # Within this time other nodes say again that they have subscribers.
        process.watched_until = self._out.now + 2 * self.config.watch_us
        self.set_timers(process)
        if made or revived:
            openers = [message for message in process.queue if message.request.act == "open"]
            if openers:  # else it has been told that it waited too long
                process.queue.remove(openers[0])
                response = RoomResponse(b"", self._out.name, process.token, made, revived)
                self.answer(openers[0].caller, response)
        self.resume(process)

    def set_timers(self, process: RoomProcess) -> None:
        """Set the timers that its state asks for. The caller must then resume a user-defined room."""
        if process.pending is not None:
            process.pending.awake = True
            return
        try:
            step = process.behaviour.awake(process.state, process.moment(self._out.now))
        except Exception as error:  # A behaviour's defect is its own: let it crash.
            self.on_crash(process, _crash_text(error))
            return
        self.take(process, step)

    def _confirm_handover(self, process: RoomProcess) -> None:
        """Tell the nodes that handed it over that it is on disk."""
        for giver, token, twin in process.givers:
            if giver in self._members.claims:
                taken = RoomHandoffAck(process.name, token, process.token, twin=twin)
                self._out.send(giver, self._members.address(giver), "stream", taken)
        process.givers.clear()

    def run(self, process: RoomProcess, message: QueuedMessage) -> None:
        """Run a message of a built-in room, or an `open` or `close` request of any room."""
        now, request = self._out.now, message.request
        if request.act == "open":
            self.acknowledge(process, message, b"")
            return
        if request.act == "close":
            process.closer, process.status = message, "starting"
            self._close(process)
            return
        try:
            step = process.step(message, now)
        except UnknownMessageError as error:
            self.answer(message.caller, Refusal(400, "not understood", f"not done: {error}"[:256]))
            return
        except Exception as error:  # A behaviour's defect is its own: let it crash.
            why = _crash_text(error)
            self.answer(message.caller, Refusal(500, "crashed", f"not done: {why}"))
            self.on_crash(process, why)
            return
        self.take(process, step)
        self.acknowledge(process, message, step.reply)

    def acknowledge(self, process: RoomProcess, message: QueuedMessage, reply: bytes) -> None:
        """Respond to a cast immediately, and to any other request once the state is safe."""
        if message.request.act == "cast":
            self.answer(message.caller, RoomResponse(b"", self._out.name, process.token))
            return
        waiter = WaitingReply(message.caller, reply, message.at)
        if process.dirty or process.writing:
            process.waiting.append(waiter)
        else:
            self._reply(process, [waiter])

    def take(self, process: RoomProcess, step: CallbackResult[object]) -> None:
        process.state = step.state
        for wake in step.wakes:
            key = ("room", process.name, wake.word)
            if wake.after_us < 0:
                process.words.discard(wake.word)
                self._out.cancel_timer(key)
            else:
                process.words.add(wake.word)
                self._out.set_timer(key, self._out.now + wake.after_us)
        if process.watched_until > self._out.now:
            process.events += step.publish
            del process.events[: -self.config.mailbox_max]

    def publish(self, process: RoomProcess, events: list[bytes]) -> None:
        """Tell subscribers: the state that these events tell of is safe."""
        for payload in events:
            self.on_publish(process.name, payload)

    def timer(self, room: str, word: str) -> None:
        """A behaviour's timer came due. Ignored while the room does not serve: before it does, all are set anew."""
        process = self.running.get(room)
        if process is None or process.status != "serving" or word not in process.words:
            return
        process.words.discard(word)
        if process.pending is not None:
            process.pending.reminders.setdefault(word, self._out.now)
            self.on_pending(process, process.pending)
            return
        try:
            step = process.behaviour.handle_info(process.state, word, process.moment(self._out.now))
        except Exception as error:  # A behaviour's defect is its own: let it crash.
            self.on_crash(process, _crash_text(error))
            return
        self.take(process, step)
        self.flush(process)

    # --- checkpoints ----------------------------------------------------------------------------

    def flush(self, process: RoomProcess) -> None:
        """Write a checkpoint if one is needed and none is under way; answer who need not wait for one."""
        if self.running.get(process.name) is not process or process.writing:
            return
        if not process.dirty:
            waiting, process.waiting = process.waiting, []
            events, process.events = process.events, []
            self.publish(process, events)
            self._reply(process, waiting)
            return
        if process.reread or process.retry_at > self._out.now:
            return
        blob = process.blob()
        if process.stored and len(blob) > self.config.state_bytes_max:
            # Only if the token is stored. Else a merge is under way, and going back to the last safe state
            # would forget what the other process had acknowledged.
            self._too_large(process, len(blob))
            return
        process.under_way, process.waiting = process.waiting, []
        process.events_under_way, process.events = process.events, []
        process.writing = True
        state, stored = process.state, process.stored
        value = encode_checkpoint(process.record(blob))
        put = PutRequest(room_key(process.name), value, CONTENT_TYPE, process.context)
        then = partial(self._written, process, process.token, state, len(blob), stored)
        self.store(put, then)

    def _too_large(self, process: RoomProcess, size: int) -> None:
        """Go back to the last safe state. Nobody has been told of what made it too large."""
        limit = f"not done: the room's state would be {size} of {self.config.state_bytes_max} bytes"
        waiting, process.waiting = process.waiting, []
        process.events.clear()
        process.state = process.safe
        for waiter in waiting:
            self.answer(waiter.caller, Refusal(413, "room full", limit))
        self.set_timers(process)
        if process.pending is not None:
            self.on_pending(process, process.pending)

    def _written(
        self,
        process: RoomProcess,
        token: Token,
        state: object,
        size: int,
        stored: bool,
        response: ClientResponse,
    ) -> None:
        process.writing = False
        waiters, process.under_way = process.under_way, []
        events, process.events_under_way = process.events_under_way, []
        if self.running.get(process.name) is not process:
            for waiter in waiters:
                self.answer(waiter.caller, UNKNOWN_OUTCOME)
            return
        if not isinstance(response, WriteResponse) or response.outcome != "ok":
            process.events[:0] = events
            self._not_written(process, waiters, response)
        else:
            self._checkpoints += 1
            process.safe, process.size = state, size
            self.learn(process, response)
            process.tries = process.retry_at = 0
            if not stored and process.token == token:
                process.stored = True
                self._out.emit(NameClaimed(process.name, token, process.over))
                self._confirm_handover(process)
            if self._out.may_trace():
                told = RoomCheckpointed(process.name, token, size, len(waiters))
                self._out.emit(told)
            self.publish(process, events)
            self._reply(process, waiters)
            if process.closer is not None:
                self._close(process)
            elif process.reread:
                self.on_rival(process)
            elif process.dirty:
                self.flush(process)
        if process.closer is None and not process.writing:
            self.on_written(process)

    def _not_written(
        self, process: RoomProcess, waiters: list[WaitingReply], response: ClientResponse
    ) -> None:
        # These replies wait on: the next checkpoint covers them too.
        process.waiting[:0] = waiters
        if isinstance(response, WriteResponse):
            self.learn(process, response)
        if isinstance(response, Refusal) and response.status == 409:
            process.floor = max(process.floor, read_fence(response.fence, response.detail))
            process.reread = True
            self.on_rival(process)
        else:
            process.tries += 1
            pause = self.config.claim_retry_us << min(process.tries - 1, 4)
            process.retry_at = self._out.now + pause
        if process.closer is not None:
            self._close(process)

    def learn(self, process: RoomProcess, response: WriteResponse) -> None:
        """Learn from the answer to a write which versions the record holds.

        If there is a sibling, or it is not known whether the write was stored, the answer's context covers
        versions that this process has never seen. A checkpoint that replaced them would wipe out what
        another process of the name had acknowledged.
        """
        if response.outcome == "ok" and response.siblings <= 1:
            process.context = response.context
        else:
            process.beyond = join_contexts(process.beyond, response.context)
            process.reread = True

    def fence(self, process: RoomProcess, by: Token) -> None:
        """Stop serving until it is clear who runs this name."""
        if process.status == "serving":
            process.status, process.since = "starting", self._out.now
            self._out.emit(NameFenced(process.name, process.token, by))
            process.floor = max(process.floor, by.number)

    def _close(self, process: RoomProcess) -> None:
        """Delete the record. Not while a checkpoint is being written, or that would bring it back."""
        if process.writing:
            return
        seen = join_contexts(process.context, process.beyond)
        delete = DeleteRequest(room_key(process.name), seen)
        process.writing = True
        self.store(delete, partial(self._closed, process))

    def _closed(self, process: RoomProcess, response: ClientResponse) -> None:
        process.writing = False
        message, process.closer = process.closer, None
        if message is None or self.running.get(process.name) is not process:
            return
        if isinstance(response, WriteResponse) and response.outcome == "ok":
            closed = Refusal(404, "no such room", f"{process.name} was closed meanwhile")
            waiting, process.waiting = process.waiting, []
            self.remove(process, "closed")
            for waiter in waiting:
                self.answer(waiter.caller, closed)
            self.answer(message.caller, RoomResponse(b"", self._out.name, process.token))
            for late in process.queue:  # one that opens it makes a new room
                self.on_late(late)
            return
        why = response if isinstance(response, Refusal) else UNKNOWN_OUTCOME
        self.answer(message.caller, why)
        if isinstance(response, Refusal) and response.status != 409:
            self.set_timers(process)
            self.resume(process)
            return
        # Its record may be gone, or another's: whatever is acknowledged from now on needs a claim of its own.
        fenced = read_fence(response.fence, response.detail) if isinstance(response, Refusal) else 0
        process.floor = max(process.floor, process.token.number, fenced)
        process.reread = True
        self.on_rival(process)

    # --- the end of a process -------------------------------------------------------------------

    def remove(self, process: RoomProcess, why: ExitReason, detail: str = "") -> None:
        """End a process. Callers that still wait are told that nobody knows."""
        if self.running.get(process.name) is process:
            del self.running[process.name]
        for word in sorted(process.words):
            self._out.cancel_timer(("room", process.name, word))
        process.status = "starting"
        self._out.emit(RoomExited(process.name, process.token, why, detail))
        waiting, process.waiting = process.waiting, []
        for waiter in waiting:
            self.answer(waiter.caller, UNKNOWN_OUTCOME)

    def store_failed(self, room: str, record: Checkpoint, context: Context) -> None:
        """Store a record whose `failed` is set, so that no node starts the room."""
        put = PutRequest(room_key(room), encode_checkpoint(record), CONTENT_TYPE, context)
        self.store(put, lambda _response: None)

    # --- looking after --------------------------------------------------------------------------

    def tick(self) -> bool:
        """Retry checkpoints and give up old messages. Returns whether anything still waits."""
        now, busy = self._out.now, False
        before = now - self.config.call_timeout_us
        for process in list(self.running.values()):
            idle = process.status == "serving" and not process.reread
            if idle and not (process.load or process.dirty or process.events):
                continue
            busy = True
            for message in expired(process.queue, before):
                self.answer(message.caller, UNKNOWN_OUTCOME)
            old = [w for w in process.waiting if w.at < before]
            if old:
                process.waiting = [w for w in process.waiting if w.at >= before]
                for waiter in old:
                    self.answer(waiter.caller, UNKNOWN_OUTCOME)
            if process.reread and not process.writing and process.retry_at <= now:
                self.on_rival(process)
            elif process.status == "serving":
                self.flush(process)
        return busy

    def tally(self, starting: int) -> RoomCounts:
        """Figures for the pulse, and begin the next interval."""
        running = self.running.values()
        loads = [process.load for process in running]
        told = RoomCounts(
            serving=sum(1 for p in running if p.status == "serving"),
            starting=starting + sum(1 for p in running if p.status == "starting"),
            moving=sum(1 for p in running if p.status == "moving"),
            queued=sum(loads),
            longest=max(loads, default=0),
            answered=self._answered,
            refused=self._refused,
            checkpoints=self._checkpoints,
        )
        self._answered = self._refused = self._checkpoints = 0
        return told


def _crash_text(error: Exception) -> str:
    text = str(error) if isinstance(error, CrashError) else f"{type(error).__name__}: {error}"
    return text[:200]
