"""A quiz workload for rooms on real nodes, which sends questions and answers at a steady rate."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from random import Random
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.lab.connections import NodeConnections
from cluster.lab.lab_facts import LabError
from cluster.lab.processes import NodeAddresses
from cluster.node.rooms import quiz as short
from cluster.protocol.messages import RoomRequest, RoomResponse
from cluster.protocol.records.receipts import ID_BYTES, WriteId
from cluster.runtime.demo_workload import demo_room_names
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.rooms import Durability

ROOM_TIMEOUT_S: Final = 1.5
"""Seconds to wait for a response before trying another node. This is longer than a room handoff."""
OPEN_AGAIN_S: Final = 0.2
_encode: Final = msgspec.json.Encoder().encode
_QUESTIONS: Final = (
    ("Which of these forgets?", ("a disk", "a process", "a rumour", "a ring")),
    ("Who decides?", ("the master", "a majority", "nobody", "the lab")),
    ("How many copies of a key?", ("one", "two", "three", "five")),
    ("What outlives a crash?", ("a pid", "a checkpoint", "a mailbox", "a timer")),
    ("What does a token fence off?", ("the older", "the newer", "the slower", "everybody")),
)


class RoomsOptions(Struct, frozen=True):
    """The number of quiz rooms and their load."""

    rooms: int = 40
    """Number of rooms to open. A value of 0 disables the workload."""
    answers_per_s: float = 20.0
    """Total answers per second across all rooms."""
    players: int = 6
    """Number of players in each room."""
    tries_max: int = 4
    """Maximum number of nodes to try for one message."""
    open_attempts_max: int = 50
    """Maximum number of attempts to open a room."""
    concurrent_opens: int = 8
    """Maximum number of rooms to open concurrently."""
    in_flight_max: int = 64
    """Maximum number of concurrent messages. Messages beyond the limit are skipped."""


class QuizRoomWorkload:
    """The simulated hosts and players of all quiz rooms. `nodes` returns the current node
    addresses.

    The players submit `answers_per_s` answers in total, and a new question starts after every
    player has had a turn. A player that gets no response retries on another node, which is safe
    because a room counts each player's answer only once.
    """

    def __init__(
        self,
        options: RoomsOptions,
        random: Random,
        nodes: Callable[[], Sequence[NodeAddresses]],
        cluster: str,
    ) -> None:
        self.options = options
        self.answered = self.failed = 0
        self.is_suspended = False
        """Whether the players submit no answers for now."""
        self._random = random
        self._nodes = nodes
        self._connections = NodeConnections(cluster, ROOM_TIMEOUT_S)
        self._questions: dict[str, int] = {}
        """The current question number of each open room."""
        self._waiting: list[tuple[str, str]] = []
        """The (room, player) pairs that have not answered the current question yet."""
        self._tasks = TaskSet()
        self._loop: asyncio.Task[None] | None = None

    def start(self) -> None:
        if self.options.rooms:
            self._loop = asyncio.get_running_loop().create_task(self._run())

    async def stop(self) -> None:
        """Cancel the requests in progress and close the connections."""
        await cancel_and_wait(*self._tasks, self._loop)
        await self._connections.close()

    async def _run(self) -> None:
        semaphore = asyncio.Semaphore(self.options.concurrent_opens)

        async def open_room(room: str) -> None:
            async with semaphore:
                # Opening a room is idempotent, so it is safe to retry.
                with suppress(LabError):
                    await self._request_with_retries(RoomRequest(room, "open", b"{}", again=True))
                    self._questions[room] = 0

        await asyncio.gather(*map(open_room, demo_room_names(self.options.rooms)))
        pause = 1 / self.options.answers_per_s
        while self._questions:
            await asyncio.sleep(pause)
            if not self.is_suspended and len(self._tasks) < self.options.in_flight_max:
                self._tasks.spawn(self._submit_answer())

    async def _submit_answer(self) -> None:
        """Submit the next player's answer. After all players have answered, advance to the next
        question.
        """
        if not self._waiting:
            self._waiting = [
                (room, f"player-{player}")
                for room in self._questions
                for player in range(1, self.options.players + 1)
            ]
            self._random.shuffle(self._waiting)
            for room in self._questions:
                self._questions[room] += 1
        room, player = self._waiting.pop()
        number = self._questions[room]
        text, choices = _QUESTIONS[number % len(_QUESTIONS)]
        answer = {"player": player, "question": number, "choice": self._random.randrange(4)}
        # Posing the current question again has no effect, so every player sends it first.
        right = number % len(choices)
        question = {"number": number, "question": text, "choices": choices, "right": right}
        if await self._try_call_room(room, {"ask": question}) and await self._try_call_room(
            room, {"answer": answer}
        ):
            self.answered += 1
        else:
            self.failed += 1

    async def crash_room(self, room: str) -> None:
        await self._try_each_node(RoomRequest(room, "call", _encode({"crash": {}})))

    async def run_quiz_and_count_acks(self, room: str, durability: Durability) -> int:
        """Open a quiz room, submit answers to it, and return how many were acknowledged. `durability`
        specifies how the room's state is preserved if its node fails.

        Raise `LabError` if the room doesn't respond.
        """
        replies = [
            await self._request_with_retries(request)
            for request in short.sample_quiz_requests(room, durability)
        ]
        return sum(map(short.is_answer_counted, replies))

    async def count_answers(self, room: str) -> int:
        """Return the number of answers in a room. Raise `LabError` if the room doesn't respond."""
        return short.parse_answer_count(
            await self._request_with_retries(RoomRequest(room, "call", short.COUNT, again=True))
        )

    async def _request_with_retries(self, request: RoomRequest) -> bytes:
        """Retry a request until the room replies. Raise `LabError` after too many attempts."""
        for _ in range(self.options.open_attempts_max):
            response = await self._try_each_node(request)
            if isinstance(response, RoomResponse):
                return response.reply
            await asyncio.sleep(OPEN_AGAIN_S)
        raise LabError(
            f"Room {request.room} is not responding. Use `:rooms` to see which node hosts it.",
            kind="room-no-answer",
        )

    async def _try_call_room(self, room: str, message: dict[str, Any]) -> bool:
        request = RoomRequest(room, "call", _encode(message), again=True)
        return await self._try_each_node(request) is not None

    async def _try_each_node(self, request: RoomRequest) -> RoomResponse | None:
        nodes = list(self._nodes())
        self._random.shuffle(nodes)
        write_id, began_ns = WriteId(os.urandom(ID_BYTES)), time.monotonic_ns()
        is_repeat = False
        for node in nodes[: self.options.tries_max]:
            age_us = (time.monotonic_ns() - began_ns) // 1_000
            attempt = replace(
                request, write_id=write_id.for_retry(age_us) if is_repeat else write_id
            )
            client = self._connections.connection_to(node.name, node.gossip)
            response = await client.send_room_request(attempt)
            if isinstance(response, RoomResponse):
                return response
            if response.status < 500:
                return None
            is_repeat = is_repeat or response.status == 504
        return None
