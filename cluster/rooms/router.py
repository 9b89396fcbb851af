"""Routes calls to rooms, and is the entrance to all that a node does with rooms.

A client may ask any node. `RoomRouter` computes which node is the room's home (`registry`) and sends the
call there in one hop. A node that is not the home answers with the one that it believes to be. A call that
was certainly not done is then sent on; one that may have been done is sent again only if its sender allows
(`RoomRequest.again`), else its caller is told that nobody knows. The highest token seen of each room travels
with its calls, so that a process that missed its own replacement does no work.

`RoomService` hands messages, timers and changed records to whom they concern: `claims` starts a room here,
`runner` runs it, `handoff` gives it to another node, `supervisor` decides after a crash.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, Config, RoomsConfig
from cluster.effects import ClusterRooms, Records
from cluster.facts import SupervisorEscalated
from cluster.inputs import RequestId, RoomsQuery, TimerKey
from cluster.masters.policy import Policy
from cluster.membership.members import NOBODY, MemberState, NodeId
from cluster.membership.membership import Membership
from cluster.messages import (
    Refusal,
    RoomAnswer,
    RoomAsk,
    RoomHandoff,
    RoomHandoffAck,
    RoomListAnswer,
    RoomListAsk,
    RoomNotHere,
    RoomRecall,
    RoomRequest,
    RoomResponse,
    RoomWatch,
)
from cluster.outbox import Outbox
from cluster.rooms.behaviour import (
    NO_TOKEN,
    ROOM_NAME_PATTERN,
    ROOM_TOPICS,
    Token,
    decode_checkpoint,
    room_topic,
)
from cluster.rooms.claims import ReceivedRoom, RoomClaims, misdirected
from cluster.rooms.execution import WorkerBehaviour
from cluster.rooms.handoff import Handoffs
from cluster.rooms.jobs import WorkerReport
from cluster.rooms.quarantine import quarantine_message
from cluster.rooms.quiz import BEHAVIOURS, unknown_behaviour
from cluster.rooms.registry import RoomHomes, RoomRegistry
from cluster.rooms.runner import (
    Caller,
    Escalate,
    GiveUp,
    QueuedMessage,
    Restart,
    RoomProcess,
    RoomRunner,
    StateHeirs,
    Supervisor,
)
from cluster.snapshot import RoomCode, RoomCounts, RoomRow
from cluster.store.coordinator import Coordinator
from cluster.store.placement import Placement
from cluster.store.versions import Record
from cluster.streams.topics import Topics

HOPS_MAX = 8
"""A call that was sent on so often waits before it is sent again: views differ."""
SAME_EVERYWHERE = (400, 413)
"""Status codes that say something about the call itself: every node would refuse it so."""
FENCES_MAX = 20_000
SURVEYS_MAX = 64
LISTED_ROOMS_MAX = 16
"""Number of room names in each list of a `RoomCode`."""
SURVEY_US = 1_000 * MS
MAY_RUN_ROOMS = (MemberState.ALIVE, MemberState.SUSPECT, MemberState.DEAD)


class OpenCall(Struct):
    """A call of a client of this node, until it is answered."""

    request_id: RequestId
    request: RoomRequest
    at: int
    sent_to: NodeId = NOBODY
    hint: NodeId = NOBODY
    """Where a node said that the room is."""
    hops: int = 0
    retry_at: int = 0
    """When it is routed again; 0: it is on its way."""
    asked: bool = False
    """Some node may have done it already."""
    doubted: bool = False
    """It was sent, nobody knows what came of that, and it was sent again."""


class _Survey(Struct):
    """One question to all members which rooms they run."""

    request_id: RequestId
    due: int
    silent: set[NodeId]
    unasked: frozenset[NodeId]
    heard: list[NodeId]
    rows: list[tuple[NodeId, RoomRow]]


class RoomRouter:
    """Calls of this node's clients, until they are answered."""

    def __init__(
        self,
        out: Outbox,
        config: RoomsConfig,
        members: Membership,
        homes: RoomHomes,
        runner: RoomRunner,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._homes = homes
        self._runner = runner
        self._open: dict[int, OpenCall] = {}
        self._surveys: dict[int, _Survey] = {}
        self._fences: dict[str, Token] = {}
        self.on_here: Callable[[Caller, RoomRequest, Token], None] = lambda _c, _r, _t: None
        """Called with a call for a room whose home is this node."""
        self.rows: Callable[[], list[RoomRow]] = list

    # --- calls ----------------------------------------------------------------------------------

    def ask(self, request_id: RequestId, request: RoomRequest) -> None:
        refusal = self._refuse(request)
        if refusal is not None:
            self._out.reply(request_id, refusal)
            return
        number = self._runner.ids.next()
        call = self._open[number] = OpenCall(request_id, request, self._out.now)
        self._route(number, call)

    def _refuse(self, request: RoomRequest) -> Refusal | None:
        if len(request.message) > self._config.message_bytes_max:
            limit = f"a message to a room has at most {self._config.message_bytes_max} bytes"
            return Refusal(413, "message too long", limit)
        if len(self._open) >= self._config.calls_max:
            full = "not done: too many calls of this node's clients wait, try again"
            return Refusal(503, "overload", full)
        if self._members.leaving:
            return Refusal(503, "leaving", "not done: this node is leaving, ask another")
        return None

    def _route(self, number: int, call: OpenCall) -> None:
        home = call.hint or self._homes.home(call.request.room) or NOBODY
        call.hint = NOBODY
        if home == NOBODY or (home != self._out.name and not self._homes.reachable(home)):
            call.retry_at = self._out.now + self._config.tick_us
            return
        call.sent_to, call.retry_at = home, 0
        fence = self._fences.get(call.request.room, NO_TOKEN)
        if home == self._out.name:
            self.on_here(Caller(number), call.request, fence)
            return
        call.asked = True
        body = RoomAsk(number, call.request, fence, min(call.hops, HOPS_MAX))
        self._out.send(home, self._members.address(home), "stream", body)

    def answered(self, number: int, response: RoomResponse | Refusal) -> None:
        """The room has answered, or a node that does not run it."""
        call = self._open.get(number)
        if call is None:
            return
        if isinstance(response, Refusal) and response.status == 421:
            self._elsewhere(number, call, NodeId(response.detail))
            return
        del self._open[number]
        if (
            call.doubted
            and isinstance(response, Refusal)
            and response.status not in SAME_EVERYWHERE
        ):
            # This try was not done. An earlier one may have been.
            why = f"nobody knows whether it was done: asked again, {response.detail}"
            response = Refusal(504, "unknown", why[:256])
        if isinstance(response, RoomResponse) and response.token.number:
            self._remember(call.request.room, response.token)
        self._out.reply(call.request_id, response)

    def _elsewhere(self, number: int, call: OpenCall, home: NodeId) -> None:
        """The node that was asked does not run the room, and has not done anything."""
        call.hops += 1
        call.asked = False
        known = home == self._out.name or home in self._members.claims
        if known and home != call.sent_to and call.hops < HOPS_MAX:
            call.hint = home
            self._route(number, call)
        else:
            call.hops = 0
            call.retry_at = self._out.now + self._config.tick_us

    def _remember(self, room: str, token: Token) -> None:
        if len(self._fences) >= FENCES_MAX:
            self._fences.clear()  # the next answers bring them back
        if token > self._fences.get(room, NO_TOKEN):
            self._fences[room] = token

    def _lost(self, number: int, call: OpenCall) -> None:
        """The node that was asked is gone, and may have done it."""
        if call.request.again or not call.asked or call.request.act in ("open", "close"):
            call.doubted = call.doubted or call.asked
            call.retry_at = self._out.now
            return
        del self._open[number]
        why = f"nobody knows whether it was done: {call.sent_to} was lost while it was asked"
        self._out.reply(call.request_id, Refusal(504, "unknown", why))

    def tick(self) -> bool:
        """Send what waits and give up what is too old. Returns whether anything is open."""
        now = self._out.now
        for number, call in list(self._open.items()):
            if now - call.at >= self._config.call_timeout_us:
                del self._open[number]
                self._out.reply(call.request_id, self._late(call))
            elif call.retry_at:
                if call.retry_at <= now:
                    self._route(number, call)
            elif call.sent_to != self._out.name and not self._homes.reachable(call.sent_to):
                self._lost(number, call)
        for survey in list(self._surveys.values()):
            # A member that has left runs no rooms. One that has died is not waited for but stays among the
            # silent: its rooms may not be on anybody's list yet.
            survey.silent = {n for n in survey.silent if self._members.state(n) in MAY_RUN_ROOMS}
            if survey.due <= now or not any(map(self._homes.reachable, survey.silent)):
                self._end(survey)
        return bool(self._open or self._surveys)

    def _late(self, call: OpenCall) -> Refusal:
        seconds = self._config.call_timeout_us / 1e6
        if call.asked or call.doubted or call.sent_to == self._out.name:
            why = f"nobody knows whether it was done: no answer within {seconds:g} s"
            return Refusal(504, "unknown", why)
        why = f"not done: no node that could run {call.request.room} was found in {seconds:g} s"
        return Refusal(503, "no home", why)

    # --- who runs what --------------------------------------------------------------------------

    def survey(self, request_id: RequestId) -> None:
        if len(self._surveys) >= SURVEYS_MAX:
            why = "too many are asking which rooms there are, try again"
            self._out.reply(request_id, Refusal(503, "overload", why))
            return
        number = self._runner.ids.next()
        others = self._members.others(MemberState.SUSPECT)
        unasked = frozenset(self._members.others(MemberState.DEAD)) - set(others)
        rows = [(self._out.name, row) for row in self.rows()]
        due = self._out.now + SURVEY_US
        self._surveys[number] = survey = _Survey(
            request_id, due, set(others), unasked, [self._out.name], rows
        )
        for name in others:
            self._out.send(name, self._members.address(name), "stream", RoomListAsk(number))
        if not others:
            self._end(survey)

    def told(self, number: int, rows: tuple[RoomRow, ...], sender: NodeId) -> None:
        survey = self._surveys.get(number)
        if survey is None or sender not in survey.silent:
            return
        survey.silent.discard(sender)
        survey.heard.append(sender)
        survey.rows += [(sender, row) for row in rows]
        if not survey.silent:
            self._end(survey)

    def _end(self, survey: _Survey) -> None:
        self._surveys = {n: each for n, each in self._surveys.items() if each is not survey}
        rows = sorted(survey.rows, key=lambda each: (each[1].room, each[0]))
        # Death is a belief: who is only cut off from here runs its rooms on, for others.
        state = self._members.state
        unasked = [n for n in sorted(survey.unasked) if state(n) in MAY_RUN_ROOMS]
        removed = [n for n in sorted(self._members.claims) if state(n) is MemberState.REMOVED]
        silent = tuple(sorted(survey.silent))
        heard = tuple(sorted(survey.heard))
        told = ClusterRooms(tuple(rows), silent, tuple(unasked), tuple(removed), heard)
        self._out.reply(survey.request_id, told)


RoomMessage = (
    RoomAsk
    | RoomAnswer
    | RoomHandoff
    | RoomHandoffAck
    | RoomRecall
    | RoomNotHere
    | RoomListAsk
    | RoomListAnswer
    | RoomWatch
)
TICK = ("rooms", "tick")
LOOK = ("rooms", "look")
SCAN = ("rooms", "scan")


class RoomService:
    """All that one node does with rooms."""

    def __init__(
        self,
        out: Outbox,
        config: Config,
        members: Membership,
        placement: Placement,
        coordinator: Coordinator,
        records: Records,
        topics: Topics,
    ) -> None:
        self._out = out
        self._config = config.rooms
        self._disks = config.data.write_quorum
        self._members = members
        self.policy: Policy = coordinator.policy
        self.homes = RoomHomes(config, members, placement)
        self.registry = RoomRegistry(config, records)
        runner = self.runner = RoomRunner(
            out, config.rooms, members, coordinator, self.homes, self.registry
        )
        self.claims = RoomClaims(out, members, runner)
        self._jobs = self.claims.user_rooms.jobs
        self._failures = self.claims.user_rooms.failures
        self.handoffs = Handoffs(out, members, runner)
        self.router = RoomRouter(out, config.rooms, members, self.homes, runner)
        self._supervisor = Supervisor(config.rooms)
        self._heirs: StateHeirs[Any] = StateHeirs(config.rooms)
        self._rivals: dict[str, None] = {}
        """Rooms of this node in whose record another process has written."""
        self._ticking = False
        self._looking = False
        runner.on_crash = self._crashed
        runner.on_late = lambda message: self._here(message.caller, message.request, NO_TOKEN)
        runner.on_rival = self._rival
        runner.on_written = self.handoffs.written
        runner.on_publish = lambda room, payload: topics.announce(room_topic(room), payload)
        runner.on_local = self.router.answered
        self.handoffs.on_lost = lambda process: self.claims.start(process.name, "merged")
        self._topics = topics
        self._watch_due = 0
        self.router.on_here = self._here
        self.router.rows = self.rows

    @property
    def running(self) -> dict[str, RoomProcess]:
        return self.runner.running

    @property
    def possible(self) -> bool:
        """Rooms need nodes that merge what each holds, or a single one."""
        return self.policy.merges or self._out.config.architecture.kind == "single"

    # --- beginning and looking ------------------------------------------------------------------

    def boot(self) -> None:
        """Read from the disk which rooms there are."""
        if self.possible:
            self._out.set_timer(SCAN, self._out.now)

    def timer(self, words: TimerKey) -> None:
        match words:
            case ["tick"]:
                self._ticking = False
                self._tick()
            case ["look"]:
                self._looking = False
                self._review()
            case ["job"]:
                self._jobs.on_timer()
                self._wake()
            case ["scan"]:
                if self.registry.read_on():
                    self._out.set_timer(SCAN, self._out.now)
                self.look()
            case _:
                pass

    def _tick(self) -> None:
        self._watch()
        listened = bool(self._topics.subscribers.topics(ROOM_TOPICS))
        busy = [
            listened,
            self.claims.tick(),
            self.handoffs.tick(),
            self.runner.tick(),
            self.router.tick(),
        ]
        if any(busy):
            self._wake()

    def listened(self) -> None:
        """The subscribers of a topic at this node have changed."""
        self._watch_due = 0
        self._watch()
        self._wake()

    def _watch(self) -> None:
        """Tell the homes of rooms that they have subscribers here."""
        now = self._out.now
        if self._watch_due > now:
            return
        self._watch_due = now + self._config.watch_us
        for topic in self._topics.subscribers.topics(ROOM_TOPICS):
            room = topic.removeprefix(ROOM_TOPICS)
            home = self.homes.home(room)
            if home == self._out.name:
                self._watched(room)
            elif home is not None and re.fullmatch(ROOM_NAME_PATTERN, room):
                self._out.send(home, self._members.address(home), "stream", RoomWatch(room))

    def _watched(self, room: str) -> None:
        process = self.running.get(room)
        if process is not None:
            process.watched_until = self._out.now + 2 * self._config.watch_us

    def _wake(self) -> None:
        if not self._ticking:
            self._ticking = True
            self._out.set_timer(TICK, self._out.now + self._config.tick_us)

    def look(self) -> None:
        """Something has changed: review which rooms should run here, once this input is done."""
        if not self._looking and (self.registry.known or self.running):
            self._looking = True
            self._out.set_timer(LOOK, self._out.now)

    def _review(self) -> None:
        me = self._out.name
        if self._members.leaving:
            return
        rivals, self._rivals = self._rivals, {}
        for name in rivals:
            if name in self.running:
                self._rival(self.running[name])
        self.handoffs.review()
        for name, known in list(self.registry):
            if name in self.running or known.failed or name in self.claims.open:
                continue
            if self.homes.of(known.partition) == me:
                self.claims.start(name, "died")
        self._wake()

    def record_changed(self, partition: int, key: bytes, record: Record | None) -> None:
        """A record on this node's disk has changed; None: it is gone."""
        name = self.registry.changed(partition, key, record)
        if name is None or record is None:
            return
        process = self.running.get(name)
        if process is None:
            self.look()
            return
        context = process.context
        unseen = [s for s in record.versions.siblings if context.get(s.actor, 0) < s.counter]
        if any(
            (c := decode_checkpoint(s)) is not None and c.token != process.token for s in unseen
        ):
            self._rivals.setdefault(name)
            self.look()

    # --- requests -------------------------------------------------------------------------------

    def request(self, request_id: RequestId, request: RoomRequest | RoomsQuery) -> None:
        if not self.possible:
            kind = self._out.config.architecture.kind
            why = f"a {kind} cluster has no rooms: they need nodes that merge what each holds"
            self._out.reply(request_id, Refusal(409, "no rooms", why))
        elif isinstance(request, RoomsQuery):
            self.router.survey(request_id)
            self._wake()
        else:
            self.router.ask(request_id, request)
            self._wake()

    def on_worker_report(self, request_id: RequestId, report: WorkerReport) -> None:
        self._jobs.on_worker_report(request_id, report)
        self._wake()

    def _needs_worker(self, request: RoomRequest) -> bool:
        known = self.registry.known.get(request.room)
        if (process := self.running.get(request.room)) is not None:
            kind = process.behaviour.name
        elif known is not None:
            kind = known.behaviour
        else:
            kind = request.behaviour if request.act == "open" else ""
        return isinstance(BEHAVIOURS.get(kind), WorkerBehaviour)

    def _here(self, caller: Caller, request: RoomRequest, fence: Token) -> None:
        """A message for a room that runs here, or should."""
        if self._jobs.worker_error and self._needs_worker(request):
            why = f"not done: {self._out.name} has no worker for rooms: {self._jobs.worker_error}"
            self.runner.answer(caller, Refusal(503, "no worker", why))
            return
        name = request.room
        message = QueuedMessage(caller, request, self._out.now)
        process = self.running.get(name)
        if process is not None:
            if fence > process.token:
                self._doubt(process, fence)
            self.runner.deliver(process, message)
        elif name in self.claims.open or self._has_room():
            self.claims.start(name, "died", messages=(message,), floor=fence.number)
        else:
            full = f"not done: this node runs as many rooms as it may ({self._config.rooms_max})"
            self.runner.answer(caller, Refusal(503, "too many rooms", full))
        self._wake()

    def _has_room(self) -> bool:
        return len(self.running) + len(self.claims.open) < self._config.rooms_max

    # --- messages of other nodes ----------------------------------------------------------------

    def heard(self, body: RoomMessage, sender: NodeId) -> None:
        match body:
            case RoomAsk(number, request, fence, _):
                self._asked(Caller(number, sender), request, fence)
            case RoomAnswer(number, response):
                self.router.answered(number, response)
            case RoomHandoff():
                self._given(body, sender)
            case RoomHandoffAck():
                self.handoffs.taken(body, sender)
            case RoomRecall(room, token):
                self._bring(room, token, sender)
            case RoomNotHere(room, token):
                self.claims.gone(room, token)
            case RoomWatch(room):
                self._watched(room)
                return
            case RoomListAsk(number):
                survey = RoomListAnswer(number, tuple(self.rows()))
                self._out.send(sender, self._members.address(sender), "stream", survey)
            case RoomListAnswer(number, rows):
                self.router.told(number, rows, sender)
        self._wake()

    def _asked(self, caller: Caller, request: RoomRequest, fence: Token) -> None:
        if not self.possible or self._members.leaving:
            self.runner.answer(caller, misdirected(None))
            return
        home = self.homes.home(request.room)
        if request.room in self.running or home == self._out.name:
            self._here(caller, request, fence)
        else:
            self.runner.answer(caller, misdirected(home))

    def _given(self, give: RoomHandoff, sender: NodeId) -> None:
        process = self.running.get(give.room)
        if process is not None and process.taken == give.token and process.stored:
            told = RoomHandoffAck(give.room, give.token, process.token, twin=False)
            self._out.send(sender, self._members.address(sender), "stream", told)
            return
        belongs = self.homes.home(give.room) == self._out.name and not self._members.leaving
        if not (self.possible and belongs):
            refused = f"{self._out.name} does not take it for its home"
            told = RoomHandoffAck(give.room, give.token, NO_TOKEN, refused)
            self._out.send(sender, self._members.address(sender), "stream", told)
            return
        self.claims.given(ReceivedRoom(give, sender))

    def _bring(self, room: str, token: Token, sender: NodeId) -> None:
        process = self.running.get(room)
        if process is None:
            claim = self.claims.open.get(room)
            if claim is None or claim.step == "bringing":
                gone = RoomNotHere(room, token)
                self._out.send(sender, self._members.address(sender), "stream", gone)
        elif self.homes.home(room) == sender:
            self.handoffs.want(process)
            self.handoffs.pump()
        # Else the two views differ, until one changes or the room is claimed with a higher token.

    # --- rivals and crashes ---------------------------------------------------------------------

    def _rival(self, process: RoomProcess) -> None:
        """Another process has claimed the name, or written to its record what this one has not seen."""
        if process.floor >= process.token.number:
            self.runner.fence(process, Token(process.floor))
        if self.homes.home(process.name) in (self._out.name, None):
            self.claims.start(process.name, "merged")
        else:
            self.handoffs.want(process)
        self._wake()

    def _doubt(self, process: RoomProcess, by: Token) -> None:
        self.runner.fence(process, by)
        self._rival(process)

    def stalled(self) -> None:
        """This node was stopped for a while: others may have taken over its rooms."""
        for process in list(self.running.values()):
            if process.status == "serving" and process.keep == "checkpoint":
                process.status, process.since = "starting", self._out.now
                self.claims.start(process.name, "merged")
        self._wake()

    def _crashed(self, process: RoomProcess, why: str) -> None:
        name, queue = process.name, tuple(process.queue)
        process.queue.clear()
        if process.keep == "heir":
            self._heirs.left(name, process.token, process.state)
        self.runner.remove(process, "crashed", why)
        self.handoffs.forget(process)
        if process.pending is not None:
            if reason := self._failures.quarantine_reason(name):
                self._quarantine(process, queue, reason)
            else:
                self._restart(process, "crashed", queue)
            return
        decision = self._supervisor.exited(name, self._out.now)
        match decision:
            case Restart():
                self._restart(process, "crashed", queue)
            case Escalate():
                self._escalate(process, queue, decision)
            case GiveUp():
                self._give_up(process, queue, decision)

    def _restart(
        self,
        process: RoomProcess,
        why: Literal["crashed", "escalated"],
        queue: tuple[QueuedMessage, ...],
    ) -> None:
        table = self._heirs.handed(process.name)
        heir = table.state if table is not None else None
        self.claims.start(process.name, why, messages=queue, heir=heir)

    def _escalate(
        self, crashed: RoomProcess, queue: tuple[QueuedMessage, ...], what: Escalate
    ) -> None:
        """End all rooms of this node and start them again."""
        children = list(self.running.values())
        config = self._config
        self._out.emit(
            SupervisorEscalated(
                1, crashed.name, len(children) + 1, what.restarts, config.restarts_window_us
            )
        )
        for process in children:
            if process.keep == "heir":
                self._heirs.left(process.name, process.token, process.state)
            waiting = tuple(process.queue)
            process.queue.clear()
            self.runner.remove(process, "escalated", f"{crashed.name} crashed too often")
            self.handoffs.forget(process)
            self._restart(process, "escalated", waiting)
        self._restart(crashed, "escalated", queue)

    def _give_up(
        self, process: RoomProcess, queue: tuple[QueuedMessage, ...], what: GiveUp
    ) -> None:
        """Keep the room closed, on whatever node, until somebody opens it again."""
        window = self._config.restarts_window_us
        self._out.emit(SupervisorEscalated(2, process.name, 1, what.restarts, window))
        self._quarantine(process, queue, "")

    def _quarantine(
        self, process: RoomProcess, queue: tuple[QueuedMessage, ...], reason: str
    ) -> None:
        self._heirs.forget(process.name)
        # During a merge, the context already covers versions whose content is not in `safe` yet.
        blob = process.behaviour.checkpoint(process.safe if process.stored else process.state)
        record = process.record(blob, failed=True, reason=reason)
        if process.pending is None:
            self.runner.store_failed(process.name, record, process.context)
        else:
            self.claims.user_rooms.quarantine(process.name, record, process.context)
        why = quarantine_message(process.name, reason)
        for message in queue:
            self.runner.answer(message.caller, Refusal(409, "given up", why))

    # --- what observers are told ----------------------------------------------------------------

    def rows(self) -> list[RoomRow]:
        """Every room that runs or starts here, or was given up and would run here."""
        rows = [process.row() for process in self.running.values()] + self.claims.rows()
        if len(self._members.others(MemberState.SUSPECT)) + 1 < self._disks:
            # It can be read. A change would find no quorum.
            rows = [replace(r, blocked=r.keep in ("", "checkpoint")) for r in rows]
        if error := self._jobs.worker_error:
            rows = [
                replace(row, error="no worker", detail=error)
                if isinstance(BEHAVIOURS.get(row.behaviour), WorkerBehaviour)
                else row
                for row in rows
            ]
        stopped = self._stopped_rows()
        names = {row.room for row in stopped if row.state != "failed"}
        return [row for row in rows if row.room not in names] + stopped

    def _stopped_rows(self) -> list[RoomRow]:
        """Return the rooms whose home is this node, but that are quarantined or of an unknown kind."""
        me = self._out.name
        rows: list[RoomRow] = []
        for name, known in self.registry:
            if not known.failed and known.behaviour in BEHAVIOURS:
                continue
            if name in self.running or self.homes.of(known.partition) != me:
                continue
            row = RoomRow(name, known.behaviour, known.token, "starting", 0, 0, 0)
            if known.failed:
                rows.append(replace(row, state="failed", error="given up", detail=known.reason))
            else:
                detail = unknown_behaviour(me, known.behaviour)
                rows.append(replace(row, error="unknown behaviour", detail=detail))
        return rows

    def code(self) -> RoomCode:
        """Return the room code that this node has, and the rooms that it cannot run."""
        digests = (b.digest for b in BEHAVIOURS.values() if isinstance(b, WorkerBehaviour))
        stopped = self._stopped_rows()
        quarantined = sorted(row.room for row in stopped if row.state == "failed")
        unrunnable = [row for row in stopped if row.state != "failed"]
        return RoomCode(
            digest=next(digests, ""),
            kinds=tuple(sorted(BEHAVIOURS)),
            missing_kinds=tuple(sorted({row.behaviour for row in unrunnable})),
            unrunnable=tuple(sorted(row.room for row in unrunnable)[:LISTED_ROOMS_MAX]),
            unrunnable_count=len(unrunnable),
            quarantined=tuple(quarantined[:LISTED_ROOMS_MAX]),
            quarantined_count=len(quarantined),
            worker_error=self._jobs.worker_error,
        )

    def tally(self) -> RoomCounts:
        return self.runner.tally(len(self.claims.rows()))

    def left(self) -> str:
        """The room that a leaving node waits for, because it still runs here. Empty if none does."""
        if not self.running:
            return ""
        process = next(iter(self.running.values()))
        more = f" and {len(self.running) - 1} more" if len(self.running) > 1 else ""
        return f"{process.to or self.homes.home(process.name) or 'a node'} to take room {process.name}{more}"
