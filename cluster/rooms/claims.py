"""Claims a room's name for this node, with a fencing token, before the room runs here.

A claim reads the room's record from a quorum, merges the states it finds there with those that were handed
over, takes a token above all of theirs, and writes that to W disks. Only then does the room serve. If the
process that holds the last token may still run, its node is asked to hand it over first (`RoomRecall`), so
that a connected cluster has one process of a name. A claim that finds no quorum, or is fenced off by
another, begins again after a pause, as long as this node is the room's home. A restart after a crash is a claim
too: the process counts under its token, and a late checkpoint of the old one must not pass for its own.

Messages for the room wait in the claim. The claim of a user-defined room also waits for the job that runs
`init` or `merge`.
"""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import Any, Literal

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.facts import NameClaimed, NameWon, RoomExited, RoomStarted, StartReason
from cluster.membership.members import NOBODY, NodeId
from cluster.membership.membership import Membership
from cluster.messages import (
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    RoomHandoff,
    RoomHandoffAck,
    RoomRecall,
    RoomResponse,
    WriteResponse,
)
from cluster.outbox import Outbox
from cluster.rooms.behaviour import (
    CONTENT_TYPE,
    NO_TOKEN,
    Behaviour,
    CallbackContext,
    Checkpoint,
    Token,
    UnknownMessageError,
    decode_checkpoint,
    encode_checkpoint,
    room_key,
)
from cluster.rooms.jobs import JobResult
from cluster.rooms.json_room import JsonBehaviour
from cluster.rooms.quarantine import quarantine_message
from cluster.rooms.quiz import BEHAVIOURS, unknown_behaviour
from cluster.rooms.runner import (
    UNKNOWN_OUTCOME,
    PendingCallbacks,
    QueuedMessage,
    RoomProcess,
    RoomRunner,
    expired,
)
from cluster.rooms.user_rooms import UserRooms, refusal_for
from cluster.snapshot import RoomRow
from cluster.store.operations import ClientResponse
from cluster.store.versions import EMPTY, Context, Versions, join_contexts


class ReceivedRoom(Struct, frozen=True):
    """A room that another node hands over, and waits to hear that it has arrived."""

    give: RoomHandoff
    giver: NodeId


def _no_messages() -> deque[QueuedMessage]:
    return deque()


class RoomClaim(Struct):
    name: str
    why: StartReason
    began: int
    step: Literal["waiting", "reading", "bringing", "writing"] = "waiting"
    number: int = 0
    """Of the attempt: answers to an earlier one are ignored."""
    tries: int = 0
    due: int = 0
    """When it continues without an answer."""
    queued: bool = False
    """It waits for one of the `claims_parallel` places."""
    trouble: str = ""
    """Why the last attempt failed."""
    queue: deque[QueuedMessage] = field(default_factory=_no_messages)
    givers: list[ReceivedRoom] = []
    heir: Any = None
    """The state that a crashed process left, for rooms with `keep="heir"`."""
    asked_at: int = 0
    """When the holder of the last token was first asked to hand the room over."""
    denied: Token = NO_TOKEN
    """The holder of this token has answered that it does not run the room."""
    floor: int = 0
    """A caller has seen a token with this number: the new one has to be above it."""
    direct: bool = False
    """Began with a handover, which has all there is to know: written without reading first."""
    revived: bool = False
    """The room had been given up, and somebody opens it again."""
    merged: tuple[tuple[bytes, ...], bytes] | None = None
    """For a user-defined room that runs here: the states that a job has merged, and its result."""


class ClaimedRoom(Struct, frozen=True):
    """The process as it will be once its claim is on disk."""

    behaviour: Behaviour[Any]
    newest: Checkpoint
    token: Token
    over: Token
    state: Any
    context: Context
    givers: tuple[ReceivedRoom, ...]
    """The handovers that are part of the state."""


class RoomClaims:
    def __init__(self, out: Outbox, members: Membership, runner: RoomRunner) -> None:
        self._out = out
        self._members = members
        self._runner = runner
        self._config = runner.config
        self.user_rooms = UserRooms(out, runner)
        self.open: dict[str, RoomClaim] = {}
        self._active: set[str] = set()
        self._ready: deque[str] = deque()
        """Claims that wait for a place, in the order in which they came."""
        self._beginning = False
        self._numbers: dict[str, int] = {}
        """The highest token number this life has tried, by room."""

    # --- beginning ------------------------------------------------------------------------------

    def start(
        self,
        name: str,
        why: StartReason,
        *,
        messages: tuple[QueuedMessage, ...] = (),
        given: ReceivedRoom | None = None,
        heir: Any = None,
        floor: int = 0,
    ) -> None:
        """Claim a room for this node, or add to its claim that is open."""
        claim = self.open.get(name)
        if claim is None:
            claim = self.open[name] = RoomClaim(name, why, self._out.now, heir=heir)
            claim.direct = given is not None and not given.give.again
        elif heir is not None:
            claim.heir = heir
        claim.floor = max(claim.floor, floor)
        for message in messages:
            if len(claim.queue) >= self._config.mailbox_max:
                self._runner.refuse_full(message.caller, name)
            else:
                claim.queue.append(message)
        if given is not None and all(g.give.token != given.give.token for g in claim.givers):
            claim.givers.append(given)
        if claim.step == "waiting" and claim.due <= self._out.now:
            self._go(claim)

    def _go(self, claim: RoomClaim) -> None:
        if claim.name not in self._active and self._busy(claim) >= self._config.claims_parallel:
            claim.step = "waiting"
            self._line_up(claim)
            return
        self._active.add(claim.name)
        claim.number += 1
        if claim.direct and len(claim.givers) == 1:
            claim.direct = False
            self._merge_and_write(claim, EMPTY)
        else:
            self._read(claim)

    def _busy(self, claim: RoomClaim) -> int:
        """Places that are taken from this claim's point of view.

        A room that was handed over does not wait for rooms that this node asked for: their holder may have no
        place to hand them over before this one is taken.
        """
        if not claim.givers:
            return len(self._active)
        return sum(self.open[name].step != "bringing" for name in self._active)

    def _read(self, claim: RoomClaim) -> None:
        claim.step = "reading"
        then = partial(self._was_read, claim, claim.number)
        self._runner.store(GetRequest(room_key(claim.name)), then)

    def _line_up(self, claim: RoomClaim) -> None:
        if not claim.queued:
            claim.queued = True
            self._ready.append(claim.name)

    def _retry(self, claim: RoomClaim, trouble: str = "") -> None:
        """This attempt failed: begin another after a pause."""
        claim.trouble = trouble or claim.trouble
        claim.tries += 1
        claim.number += 1
        claim.step = "waiting"
        claim.due = self._out.now + (self._config.claim_retry_us << min(claim.tries - 1, 4))
        self._active.discard(claim.name)
        self._next()

    def _next(self) -> None:
        """Begin waiting claims as far as there are places.

        A loop and no recursion: the store may refuse at once, which frees the place again, and thousands
        of rooms on a node that was cut off once overflowed the stack.
        """
        if self._beginning:
            return
        self._beginning = True
        while self._ready and len(self._active) < self._config.claims_parallel:
            claim = self.open.get(self._ready.popleft())
            if claim is None:
                continue
            claim.queued = False
            if claim.step == "waiting" and claim.due <= self._out.now:
                self._go(claim)
        self._beginning = False

    def drop(self, claim: RoomClaim, refusal: Refusal) -> None:
        """Give up a claim, and refuse the messages that wait in it."""
        self.open.pop(claim.name, None)
        self._active.discard(claim.name)
        claim.number += 1
        for message in claim.queue:
            self._runner.answer(message.caller, refusal)
        claim.queue.clear()

    # --- what is known of the room --------------------------------------------------------------

    def _is_stale(self, claim: RoomClaim, number: int) -> bool:
        """Return whether attempt `number` of the claim has been replaced or dropped."""
        return claim.number != number or self.open.get(claim.name) is not claim

    def _was_read(self, claim: RoomClaim, number: int, response: ClientResponse) -> None:
        if self._is_stale(claim, number):
            return
        if not isinstance(response, ReadResponse):
            self._retry(claim, _why(response))
            return
        held = [c for s in response.versions.siblings if (c := decode_checkpoint(s)) is not None]
        if not held:
            self._let_closed_go(claim, response.versions.context)
        top = max((c.token for c in held), default=NO_TOKEN)
        process = self._runner.running.get(claim.name)
        if self._must_bring(claim, top, process):
            self._bring(claim, top)
        elif not (held or claim.givers or process) and not self._absent(claim, response):
            why = f"not done: too few owners of {claim.name}'s record answer to know whether it is open"
            self.drop(claim, Refusal(503, "not known", why))
        else:
            self._merge_and_write(claim, response.versions)

    def _let_closed_go(self, claim: RoomClaim, deleted: Context) -> None:
        """Take no process whose record was deleted by somebody who had seen all that it wrote."""
        for given in list(claim.givers):
            give = given.give
            if give.context and join_contexts(deleted, give.context) == deleted:
                claim.givers.remove(given)
                ended = RoomHandoffAck(claim.name, give.token, NO_TOKEN)
                self._out.send(given.giver, self._members.address(given.giver), "stream", ended)

    def _absent(self, claim: RoomClaim, response: ReadResponse) -> bool:
        """Whether the read proves that there is no such room, or somebody wants to open one.

        Fallbacks for owners that are gone know nothing of old records, so only owners that answered count:
        so many that no W owners are left that could have it.
        """
        if any(message.request.act == "open" for message in claim.queue):
            return True
        config, owners = self._out.config, self._runner.homes.owners(claim.name)
        return response.primaries > owners - min(config.data.write_quorum, owners)

    def _must_bring(self, claim: RoomClaim, top: Token, process: RoomProcess | None) -> bool:
        if top.node in ("", self._out.name) or top == claim.denied:
            return False
        if process is not None and top <= process.token:
            return False
        given = any(g.give.token == top for g in claim.givers)
        if given or not self._runner.homes.lives(top):
            return False
        # If the holder cannot be reached from here, the room is claimed all the same after `bring_us`. The token
        # makes a second process harmless, and a name that nobody serves is worse.
        claim.asked_at = claim.asked_at or self._out.now
        return self._out.now - claim.asked_at < self._config.bring_us

    def _bring(self, claim: RoomClaim, top: Token) -> None:
        claim.step = "bringing"
        claim.due = self._out.now + self._config.move_timeout_us
        holder = NodeId(top.node)
        body = RoomRecall(claim.name, top)
        self._out.send(holder, self._members.address(holder), "stream", body)

    def gone(self, name: str, token: Token) -> None:
        """The holder of this token does not run the room."""
        claim = self.open.get(name)
        if claim is not None and claim.step == "bringing":
            claim.denied = token
            claim.number += 1
            self._read(claim)

    def given(self, given: ReceivedRoom) -> None:
        """A room was handed over, whether this node asked for it or not."""
        name = given.give.room
        claim = self.open.get(name)
        self.start(name, "moved", given=given)
        if claim is not None and claim.step == "bringing":
            claim.number += 1
            self._read(claim)

    # --- claiming -------------------------------------------------------------------------------

    def _merge_and_write(self, claim: RoomClaim, versions: Versions) -> None:
        """Merge all states that are known, and write the claim with a token above all of theirs."""
        held = [c for s in versions.siblings if (c := decode_checkpoint(s)) is not None]
        process = self._runner.running.get(claim.name)
        if process is not None:
            self._continue_here(claim, process, held, versions.context)
            return
        newest = self._origin(claim, held, versions.context)
        if newest is None:
            return
        behaviour = BEHAVIOURS.get(newest.behaviour)
        if behaviour is None:
            why = unknown_behaviour(self._out.name, newest.behaviour)[:256]
            self.drop(claim, Refusal(400, "unknown behaviour", why))
            return
        over = max([newest.token, *(c.token for c in held), *(g.give.token for g in claim.givers)])
        context = versions.context
        for given in claim.givers:
            context = join_contexts(context, given.give.context)
        token = self._token(claim.name, max(over, Token(claim.floor)))
        givers = tuple(claim.givers)
        coming = ClaimedRoom(behaviour, newest, token, over, None, context, givers)
        if isinstance(behaviour, JsonBehaviour):
            self._prepare_user_room(claim, behaviour, coming, held)
            return
        try:
            state = self._state(claim, behaviour, newest, held, token)
        except UnknownMessageError as error:
            refusal = Refusal(400, "not understood", f"not opened: {error}"[:256])
            self.drop(claim, refusal)
            return
        except Exception as error:  # a behaviour may raise anything
            why = f"its state cannot be read: {type(error).__name__}"
            self.drop(claim, Refusal(500, "damaged", f"{claim.name}: {why}"))
            return
        self._write(claim, replace(coming, state=state))

    def _origin(
        self, claim: RoomClaim, held: list[Checkpoint], context: Context
    ) -> Checkpoint | None:
        """The room's kind and the way it is kept. None: there is none, and the callers know."""
        opener = next((e.request for e in claim.queue if e.request.act == "open"), None)
        newest = max(held, key=Checkpoint.rank, default=None)
        if newest is not None and newest.failed and opener is None:
            self._reject_quarantined(claim, newest, context)
            return None
        claim.revived = newest is not None and newest.failed
        if claim.revived or (newest is None and not claim.givers):
            self.user_rooms.failures.forget(claim.name)
        for given in claim.givers:
            give = given.give
            if newest is None or give.token >= newest.token:
                newest = Checkpoint(give.behaviour, give.keep, give.token, give.argument, None)
        if newest is None and opener is not None:
            claim.why = "opened"
            newest = Checkpoint(opener.behaviour, opener.keep, NO_TOKEN, opener.message, None)
        if newest is None:
            why = f"nobody has opened {claim.name}, or it was closed"
            self.drop(claim, Refusal(404, "no such room", why))
        return newest

    def _reject_quarantined(self, claim: RoomClaim, record: Checkpoint, context: Context) -> None:
        """Reject the messages for a quarantined room, but delete its record for a `close` request."""
        closers = [message for message in claim.queue if message.request.act == "close"]
        for closer in closers:
            claim.queue.remove(closer)
        self.drop(claim, Refusal(409, "given up", quarantine_message(claim.name, record.reason)))

        def on_deleted(response: ClientResponse) -> None:
            result = response if isinstance(response, Refusal) else UNKNOWN_OUTCOME
            if isinstance(response, WriteResponse) and response.outcome == "ok":
                self._out.emit(RoomExited(claim.name, record.token, "closed"))
                result = RoomResponse(b"", self._out.name, record.token)
            for closer in closers:
                self._runner.answer(closer.caller, result)

        if closers:
            self._runner.store(DeleteRequest(room_key(claim.name), context), on_deleted)

    def _token(self, name: str, over: Token) -> Token:
        number = max(over.number, self._numbers.get(name, 0)) + 1
        if len(self._numbers) > 2 * self._config.rooms_max:
            self._numbers.clear()  # numbers that were written are in the records
        self._numbers[name] = number
        return Token(number, self._out.name, self._out.epoch)

    def _state(
        self,
        claim: RoomClaim,
        behaviour: Behaviour[Any],
        newest: Checkpoint,
        held: list[Checkpoint],
        token: Token,
    ) -> Any:
        blobs = [c.state for c in held if c.state is not None]
        blobs += [g.give.state for g in claim.givers]
        states = [behaviour.restored(blob) for blob in blobs]
        if claim.heir is not None:
            states.append(claim.heir)
        if not states:
            moment = CallbackContext(self._out.now, claim.name, token.actor)
            return behaviour.init(newest.argument, moment).state
        state = states[0]
        for other in states[1:]:
            state = behaviour.merge(state, other)
        return state

    def _prepare_user_room(
        self,
        claim: RoomClaim,
        behaviour: JsonBehaviour,
        coming: ClaimedRoom,
        held: list[Checkpoint],
    ) -> None:
        """Compute the first state of a user-defined room, and then write the claim."""
        blobs = [c.state for c in held] + [g.give.state for g in claim.givers] + [claim.heir]
        states = tuple(dict.fromkeys(blob for blob in blobs if blob is not None))
        if len(states) == 1:
            self._write(claim, replace(coming, state=states[0]))
            return
        on_result = partial(self._on_first_state, claim, claim.number, coming)
        if states:
            self.user_rooms.merge(behaviour, claim.name, states, on_result)
        else:
            context = CallbackContext(self._out.now, claim.name, coming.token.actor)
            record = coming.newest
            self.user_rooms.initialize(behaviour, record.keep, context, record.argument, on_result)
        self._wait_for_job(claim)

    def _wait_for_job(self, claim: RoomClaim) -> None:
        """Give up the claim's place, so that a slow worker does not delay built-in rooms."""
        claim.step = "writing"
        self._active.discard(claim.name)
        self._next()

    def _on_first_state(
        self, claim: RoomClaim, number: int, coming: ClaimedRoom, result: JobResult
    ) -> None:
        if self._is_stale(claim, number):
            return
        if result.state is not None:
            self._active.add(claim.name)
            self._write(claim, replace(coming, state=result.state))
            return
        self.drop(claim, refusal_for(result, "not opened"))
        if coming.newest.token == NO_TOKEN:
            return  # The room has no record, so only another `open` request tries again.
        failures = self.user_rooms.failures
        failures.record_failure(claim.name, result, self._out.now)
        reason = failures.quarantine_reason(claim.name)
        if reason and coming.newest.keep != "checkpoint":
            record = replace(coming.newest, failed=True, reason=reason)
            self.user_rooms.quarantine(claim.name, record, coming.context)

    def _merge_user_states(
        self, claim: RoomClaim, process: RoomProcess, held: list[Checkpoint], context: Context
    ) -> bool:
        """Merge the states of other processes into a user-defined room that runs here.

        Returns False if that needs a job first. `_continue_here` is then called again, and finds
        the job's result in the claim unless one of the states has changed in the meantime.
        """
        assert process.pending is not None
        blobs = [process.state, *(c.state for c in held if c.token != process.token)]
        blobs += [given.give.state for given in claim.givers]
        states = tuple(dict.fromkeys(blob for blob in blobs if blob is not None))
        if len(states) == 1:
            return True
        if claim.merged is not None and claim.merged[0] == states:
            if claim.merged[1] != process.state:
                process.state = claim.merged[1]
            return True
        number = claim.number

        def on_result(result: JobResult) -> None:
            if self._is_stale(claim, number):
                return
            if result.state is None or self._runner.running.get(claim.name) is not process:
                self._retry(claim, result.detail)
                return
            claim.merged = states, result.state
            self._continue_here(claim, process, held, context)

        if process.status == "serving":
            process.status, process.since = "starting", self._out.now
        self.user_rooms.merge(process.pending.behaviour, claim.name, states, on_result)
        self._wait_for_job(claim)
        return False

    def _write(self, claim: RoomClaim, coming: ClaimedRoom) -> None:
        claim.step = "writing"
        blob = coming.behaviour.checkpoint(coming.state)
        kept = blob if coming.newest.keep == "checkpoint" else None
        record = Checkpoint(
            coming.behaviour.name, coming.newest.keep, coming.token, coming.newest.argument, kept
        )
        put = PutRequest(
            room_key(claim.name), encode_checkpoint(record), CONTENT_TYPE, coming.context
        )
        then = partial(self._was_written, claim, claim.number, coming, len(blob))
        self._runner.store(put, then)

    def _was_written(
        self,
        claim: RoomClaim,
        number: int,
        coming: ClaimedRoom,
        size: int,
        response: ClientResponse,
    ) -> None:
        if self._is_stale(claim, number):
            return
        if not isinstance(response, WriteResponse) or response.outcome != "ok":
            self._retry(claim, _why(response))
            return
        if claim.floor >= coming.token.number:
            self._retry(claim)
            return
        out, now = self._out, self._out.now
        process = RoomProcess(
            name=claim.name,
            partition=self._runner.homes.partition(claim.name),
            behaviour=coming.behaviour,
            keep=coming.newest.keep,
            argument=coming.newest.argument,
            token=coming.token,
            state=coming.state,
            safe=coming.state,
            context=coming.context,
            since=now,
            size=size,
            queue=claim.queue,
            givers=[(g.giver, g.give.token, False) for g in coming.givers],
        )
        if isinstance(coming.behaviour, JsonBehaviour):
            process.pending = PendingCallbacks(coming.behaviour)
        process.taken = max([g.give.token for g in coming.givers], default=NO_TOKEN)
        self._runner.learn(process, response)
        del self.open[claim.name]
        self._active.discard(claim.name)
        self._runner.running[claim.name] = process
        out.emit(NameClaimed(claim.name, coming.token, coming.over))
        kind, took = coming.behaviour.name, now - claim.began
        # The node that ran it was silent when the claim began, and has handed it over after all.
        why = "moved" if claim.why == "died" and coming.givers else claim.why
        out.emit(RoomStarted(claim.name, kind, coming.token, why, size, took))
        self._runner.begin(process, made=claim.why == "opened", revived=claim.revived)
        for late in claim.givers[len(coming.givers) :]:
            self.start(claim.name, "moved", given=late)  # came while the claim was written
        if process.reread:
            self._runner.on_rival(process)
        self._next()

    def _continue_here(
        self, claim: RoomClaim, process: RoomProcess, held: list[Checkpoint], context: Context
    ) -> None:
        """The room runs here already: merge what other processes of the name had, and take a higher token."""
        if process.writing or process.status == "moving" or process.closer is not None:
            self._retry(claim)
            return
        is_built_in = process.pending is None
        if not is_built_in and not self._merge_user_states(claim, process, held, context):
            return
        self.open.pop(claim.name, None)
        self._active.discard(claim.name)
        process.queue.extend(claim.queue)
        claim.queue.clear()
        rivals = [c for c in held if c.token != process.token]
        process.context = join_contexts(process.context, context)
        top = max((c.token for c in rivals), default=NO_TOKEN)
        for rival in rivals:
            if is_built_in and rival.state is not None:
                process.absorb(rival.state)
        for given in claim.givers:
            if is_built_in:
                process.absorb(given.give.state)
            process.context = join_contexts(process.context, given.give.context)
        process.reread, process.beyond = False, {}
        # If this process was handed over, its receiver may have it and confirm later. A new token makes
        # clear that what has happened here since is not part of that.
        if rivals or claim.givers or process.given_at or process.floor >= process.token.number:
            process.given_at = 0
            loser = max([top, *(g.give.token for g in claim.givers)], default=NO_TOKEN)
            process.over = max(loser, process.token)
            floor = Token(max(process.over.number, process.floor))
            process.token = self._token(process.name, floor)
            process.stored = False
            if loser.number:
                self._out.emit(NameWon(process.name, process.token, loser))
            process.taken = max([g.give.token for g in claim.givers], default=process.taken)
            process.givers += [(g.giver, g.give.token, True) for g in claim.givers]
        self._runner.set_timers(process)
        self._runner.resume(process)
        self._next()

    # --- looking after --------------------------------------------------------------------------

    def tick(self) -> bool:
        """Continue what had to wait. Returns whether any claim is open."""
        now = self._out.now
        # Before their senders give up: they learn for certain that it was not done.
        before = now - self._config.call_timeout_us + 5 * self._config.tick_us
        for claim in list(self.open.values()):
            for message in expired(claim.queue, before):
                trouble = claim.trouble or "its process has not started yet"
                refusal = Refusal(503, "not started", f"not done: {claim.name}: {trouble}"[:256])
                self._runner.answer(message.caller, refusal)
            home = self._runner.homes.home(claim.name)
            if home not in (self._out.name, None) and claim.name not in self._runner.running:
                self.drop(claim, misdirected(home))
            elif claim.step == "bringing" and claim.due <= now:
                claim.number += 1
                self._read(claim)
            elif claim.step == "waiting" and claim.due <= now:
                self._line_up(claim)
        self._next()
        return bool(self.open)

    def rows(self) -> list[RoomRow]:
        """The rooms that are starting. Without a behaviour where its record is not known here."""
        known = self._runner.registry.known
        return [
            RoomRow(
                c.name,
                known[c.name].behaviour if c.name in known else "",
                NO_TOKEN,
                "starting",
                0,
                len(c.queue),
                c.began,
            )
            for c in self.open.values()
            if c.name not in self._runner.running
        ]


def misdirected(home: NodeId | None) -> Refusal:
    """The call should have gone to `home` (HTTP 421, "Misdirected Request")."""
    return Refusal(421, "elsewhere", home or NOBODY)


def _why(response: ClientResponse) -> str:
    return "" if isinstance(response, ReadResponse) else response.detail
