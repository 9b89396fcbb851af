"""Simulated clients of quiz rooms: hosts that manage rooms and pose questions, and players that
answer.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any, Final, Literal, Protocol

from cluster.config import SECOND
from cluster.node.rooms.quiz import CHOICES_MAX
from cluster.protocol.effects import Response
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.sim.clients.base import Clients, RetryableOperation
from cluster.sim.options import RoomWorkload, SimulatedRoom
from cluster.sim.simulator import World
from cluster.values.rooms import NO_TOKEN, Token

RoomAction = Literal["open", "ask", "join", "answer", "cheer", "scores", "crash", "close"]
CHOICES: Final = 4
"""Number of choices per question. The room and question number determine the correct one."""
POINTS: Final = 9
assert CHOICES <= CHOICES_MAX

ROOM_TIMEOUT_US: Final = 6 * SECOND
"""Client timeout for one attempt. It is longer than the node's own request deadline."""
RETRY_TIMEOUT_US: Final = SECOND
"""Shorter client timeout for a request that can be retried on another node."""
RIGHT: Final = 0.8
"""Fraction of answers that are correct."""
CHEERS: Final = 0.15
SCORE_REQUEST_FRACTION: Final = 0.1
"""Fraction of player actions that request the scores."""
JOINS: Final = 0.05
CRASHES: Final = 0.01
"""Fraction of host actions that crash the room."""
CLOSES: Final = 0.1
"""Fraction of host actions that close the room, for rooms that may be closed."""
OPENING_SPEEDUP: Final = 10
"""Divisor of a host's think time while it still has rooms to open."""


class RoomOperation(RetryableOperation):
    """One client operation on a room. `key` is the room's name."""

    sender: str = ""
    """Name of the host or player that sent the operation."""
    action: RoomAction = "scores"
    """The kind of operation."""
    question: int = 0
    points: int = 0
    """Points for the answer, or 0 if the answer is wrong."""
    counted: bool = False
    """Whether the room reported that it counted the answer, in this attempt or an earlier one."""
    token: Token = NO_TOKEN
    """Fencing token of the room process that responded."""


def correct_choice_index(room: str, question: int) -> int:
    """Return the index of the correct answer to a quiz question. The index is computed from the
    room's name and the question's number.
    """
    return (len(room) + question) % CHOICES


def points_for_question(room: str, question: int) -> int:
    return 1 + (3 * len(room) + question) % POINTS


class RoomListener(Protocol):
    """A listener for every request to a room and its response."""

    def asks(self, node: str, room: str) -> object:
        """Record that a client is about to send a request to a room. The return value is later
        passed to `told`, together with the response.
        """
        ...

    def told(self, asked: object, op: RoomOperation, response: RoomResponse) -> None: ...


DoneCallback = Callable[[RoomOperation], None]


class RoomClients(Clients[RoomOperation]):
    """Simulated quiz hosts and players. Hosts open, close and crash rooms and ask questions, and
    players answer the questions.

    Each client runs one operation at a time on a random node. A room has one host, so its question
    numbers increase, and a player answers each question at most once. Half of the players never
    retry after an unknown outcome, which bounds their scores exactly. The other players mark their
    answers as idempotent and retry on other nodes.
    """

    keeps_trying = True

    def __init__(
        self, world: World, workload: RoomWorkload, names: list[str], listener: RoomListener
    ) -> None:
        super().__init__(world, names)
        self._world = world
        self._workload = workload
        self._listener = listener
        self.rooms: dict[str, SimulatedRoom] = {room.name: room for room in workload.rooms()}
        self.opened: dict[str, None] = {}
        """The rooms whose opening was acknowledged."""
        self._numbers: dict[str, int] = {}
        """The client number of each host and player."""
        self._latest_question: dict[str, int] = {}
        """The highest question number that was sent to each room, whether or not it arrived."""
        self._answered: dict[str, dict[str, int]] = {}
        """The last question that each player tried to answer, by player and room."""
        self._to_open: dict[str, None] = {}
        """The rooms that their host must open or reopen."""

    def start(self) -> None:
        self._to_open = dict.fromkeys(self.rooms)
        for number in range(1, self._workload.hosts + 1):
            self._start_client(f"host{number}", lambda rng, n=number: self._run_quiz_host(n, rng))
        for number in range(1, self._workload.players + 1):
            self._start_client(f"p{number}", lambda rng, n=number: self._run_player(n, rng))

    def _start_client(self, name: str, first_action: Callable[[Random], None]) -> None:
        self._numbers[name] = len(self._numbers) + 1
        rng = self._world.random.stream(f"rooms/{name}")
        self.nodes.after(rng.randrange(SECOND), lambda: first_action(rng))

    def _schedule_action(
        self, rng: Random, rate_multiplier: int, action: Callable[[Random], None]
    ) -> None:
        think = int(rng.expovariate(1) * self._workload.think_us) // rate_multiplier
        self.nodes.after(think + 1, lambda: action(rng))

    def _start_operation(
        self,
        client: str,
        action: RoomAction,
        request: RoomRequest,
        rng: Random,
        on_done: DoneCallback,
        *,
        idempotent: bool = False,
        question: int = 0,
        points: int = 0,
    ) -> None:
        """Record a new client operation and send its request to a room. `idempotent` marks the request
        as idempotent, which allows retries.
        """
        op = RoomOperation(
            number=0,
            client=self._numbers[client],
            kind="call",
            key=request.room,
            invoked=self.now,
            repeatable=idempotent,
            sender=client,
            action=action,
            question=question,
            points=points,
        )
        self.send_with_retries(self.log.begin(op), request, rng, on_done)

    # --- hosts ----------------------------------------------------------------------------------

    def _run_quiz_host(self, host_number: int, rng: Random) -> None:
        if self.stopped:
            return
        own_rooms = list(self.rooms.values())[host_number - 1 :: self._workload.hosts]
        closed = [room for room in own_rooms if room.name in self._to_open]
        speedup = OPENING_SPEEDUP if closed else 1
        act_again = partial(self._run_quiz_host, host_number)
        on_done: DoneCallback = lambda _op: self._schedule_action(rng, speedup, act_again)  # noqa: E731
        name = f"host{host_number}"
        if closed:
            self._open_room(name, closed[0], rng, on_done)
            return
        if not own_rooms:
            return
        room = rng.choice(own_rooms)
        roll = rng.random()
        if room.closes and roll > 1 - CLOSES:
            self._to_open[room.name] = None
            self._start_operation(name, "close", RoomRequest(room.name, "close"), rng, on_done)
        elif roll < CRASHES:
            self._start_operation(
                name, "crash", build_room_call(room.name, {"crash": {}}), rng, on_done
            )
        else:
            self._pose_question(name, room.name, rng, on_done)

    def _open_room(
        self, quiz_host: str, room: SimulatedRoom, rng: Random, on_done: DoneCallback
    ) -> None:
        def on_opened(op: RoomOperation) -> None:
            if op.outcome == "ok":
                self._to_open.pop(room.name, None)
            else:  # Try the other rooms first, because this one may be unreachable.
                self._to_open[room.name] = self._to_open.pop(room.name, None)
            on_done(op)

        request = RoomRequest(room.name, "open", b"{}", "quiz", room.keep)
        self._start_operation(quiz_host, "open", request, rng, on_opened, idempotent=True)

    def _pose_question(self, quiz_host: str, room: str, rng: Random, on_done: DoneCallback) -> None:
        number = self._latest_question.get(room, 0) + 1
        self._latest_question[room] = number
        question: dict[str, Any] = {
            "number": number,
            "question": "?",
            "choices": [str(choice) for choice in range(CHOICES)],
            "right": correct_choice_index(room, number),
            "points": points_for_question(room, number),
        }
        if rng.random() < 1 / 2:
            question["closes_ms"] = rng.randint(200, 20_000)
        request = build_room_call(room, {"ask": question}, idempotent=True)
        self._start_operation(
            quiz_host, "ask", request, rng, on_done, idempotent=True, question=number
        )

    # --- players --------------------------------------------------------------------------------

    def _run_player(self, player_id: int, rng: Random) -> None:
        if self.stopped:
            return
        name = f"p{player_id}"
        act_again = partial(self._run_player, player_id)
        on_done: DoneCallback = lambda _op: self._schedule_action(rng, 1, act_again)  # noqa: E731
        active_rooms = list(self._latest_question)
        if not active_rooms:
            self._schedule_action(rng, 1, act_again)
            return
        room = rng.choice(active_rooms)
        answered = self._answered.setdefault(name, {})
        question = self._latest_question[room]
        roll = rng.random()
        if roll < CHEERS:
            request = RoomRequest(room, "cast", json.dumps({"cheer": {"player": name}}).encode())
            self._start_operation(name, "cheer", request, rng, on_done)
        elif roll < CHEERS + JOINS:
            self._start_operation(
                name, "join", build_room_call(room, {"join": {"player": name}}), rng, on_done
            )
        elif roll < CHEERS + JOINS + SCORE_REQUEST_FRACTION or answered.get(room, 0) >= question:
            self._start_operation(
                name, "scores", build_room_call(room, {"scores": {}}, idempotent=True), rng, on_done
            )
        else:
            answered[room] = question
            self._submit_answer(name, room, question, rng, on_done, idempotent=player_id % 2 == 0)

    def _submit_answer(
        self,
        player: str,
        room: str,
        question: int,
        rng: Random,
        on_done: DoneCallback,
        *,
        idempotent: bool,
    ) -> None:
        choice = correct_choice_index(room, question)
        worth = points_for_question(room, question)
        if rng.random() >= RIGHT:
            choice, worth = (choice + 1) % CHOICES, 0
        body = {"answer": {"player": player, "question": question, "choice": choice}}
        request = build_room_call(room, body, idempotent=idempotent)
        self._start_operation(
            player,
            "answer",
            request,
            rng,
            on_done,
            idempotent=idempotent,
            question=question,
            points=worth,
        )

    # --- responses ------------------------------------------------------------------------------

    def timeout_us(self, operation: RoomOperation) -> int:
        """Return how many microseconds the client waits for a response. The client waits less if it
        can still retry the request.
        """
        hurried = operation.repeatable and operation.tries < self.tries_max
        return RETRY_TIMEOUT_US if hurried else ROOM_TIMEOUT_US

    def before_request(self, node: str, operation: RoomOperation) -> object:
        """Notify the listener that a request is about to be sent. Return the value that the
        listener wants to receive with the response.
        """
        return self._listener.asks(node, operation.key)

    def on_response(
        self, operation: RoomOperation, response: Response | None, attempt_state: object
    ) -> None:
        op = operation
        match response:
            case RoomResponse():
                if op.outcome != "ok":
                    self.log.end(op, "ok", self.now)
                op.token = max(op.token, response.token)
                if op.action == "open":
                    self.opened[op.key] = None
                elif op.action == "answer":
                    reply = json.loads(response.reply)
                    op.counted = op.counted or "right" in reply
                self._listener.told(attempt_state, op, response)
            case Refusal(status=status):
                if status != 504:
                    op.unrejected_tries -= 1
                if status in (404, 409) and not self.rooms[op.key].closes:
                    self._to_open[op.key] = None  # The room's host will reopen it.
                if op.ended and op.outcome == "maybe" and not op.unrejected_tries:
                    op.outcome = "failed"
            case _:
                pass  # The node died before it responded.


def build_room_call(room: str, body: dict[str, Any], *, idempotent: bool = False) -> RoomRequest:
    return RoomRequest(room, "call", json.dumps(body).encode(), again=idempotent)
