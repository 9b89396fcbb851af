"""A quiz room workload in which hosts ask questions and players answer through any node.

A player retries when it gets no response, because answers are idempotent. Each answer is
acknowledged, rejected or unknown. `lost` reports the acknowledged answers that the rooms don't
have.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from random import Random
from typing import Any

from cluster.lab.processes import NodeAddresses
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.runtime.http_api.client import PeerClient

PLAYERS = 8
POINTS = 10
OPENING = 64
"""Number of rooms that are opened concurrently."""


class Room:
    """The answers that the players have sent to one room, with their outcomes."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.question = 0
        self.acknowledged: dict[str, int] = {}
        self.unknown: dict[str, int] = {}
        self.node = ""


class Players:
    """A load generator whose clients submit answers to quiz rooms (stateful actors)."""

    def __init__(
        self, addresses: Callable[[], tuple[NodeAddresses, ...]], cluster: str, seed: int
    ) -> None:
        self._addresses = addresses
        self._cluster = cluster
        self._rng = Random(seed)
        self._clients: dict[str, PeerClient] = {}
        self.rooms: list[Room] = []
        self.answered = self.failed = 0
        self.latencies: list[float] = []
        self.why: dict[str, int] = {}
        """Number of failed calls, by error."""
        self._playing: list[asyncio.Task[None]] = []
        self._stop = False
        self.news = asyncio.Event()
        """Event that is set whenever an answer is acknowledged."""

    def _client(self) -> PeerClient:
        node = self._rng.choice(self._addresses())
        client = self._clients.get(node.gossip)
        if client is None:
            client = PeerClient(node.gossip, cluster=self._cluster, timeout_s=6)
            self._clients[node.gossip] = client
        return client

    async def say(self, room: Room, message: dict[str, Any], tries: int = 4) -> Any:
        """Send a message to a quiz room, with retries. Return the reply or the last error."""
        body = json.dumps(message).encode()
        return await self._call(room, RoomRequest(room.name, "call", body, again=True), tries)

    async def _call(self, room: Room, request: RoomRequest, tries: int) -> Any:
        answer: RoomResponse | Refusal = Refusal(503, "nobody", "not asked")
        for _ in range(tries):
            answer = await self._client().send_room_request(request)
            if isinstance(answer, RoomResponse):
                room.node = answer.node
                return json.loads(answer.reply or b"{}")
            if answer.status < 500:
                break
            await asyncio.sleep(0.05)
        return answer

    async def open(self, count: int) -> float:
        """Create `count` quiz rooms, and return the elapsed seconds."""
        gate = asyncio.Semaphore(OPENING)
        loop = asyncio.get_running_loop()
        began = loop.time()

        async def one(room: Room) -> None:
            async with gate:
                result = await self._call(room, RoomRequest(room.name, "open", b"{}"), 10)
                assert not isinstance(result, Refusal), result

        self.rooms = [Room(f"room-{i}") for i in range(1, count + 1)]
        await asyncio.gather(*map(one, self.rooms))
        return loop.time() - began

    def play(self, actors: int) -> None:
        """Start the given number of clients, which submit quiz answers until `stop` is called."""
        self._stop = False
        loop = asyncio.get_running_loop()
        shares = [self.rooms[i::actors] for i in range(actors)]
        self._playing = [loop.create_task(self._actor(share)) for share in shares if share]

    async def stop(self) -> None:
        """Stop the clients, and wait for the calls in flight."""
        self._stop = True
        await asyncio.gather(*self._playing)
        self._playing = []

    async def _actor(self, rooms: list[Room]) -> None:
        rng = Random(self._rng.random())
        loop = asyncio.get_running_loop()
        while not self._stop:
            room = rng.choice(rooms)
            number = room.question + 1
            ask = {"number": number, "question": "?", "choices": ["a", "b"], "right": 0}
            if isinstance(await self.say(room, {"ask": ask}), Refusal):
                self.failed += 1
                continue
            room.question = number
            for player in [f"p{i}" for i in range(PLAYERS)]:
                if self._stop:
                    return
                answer = {"player": player, "question": number, "choice": 0}
                began = loop.time()
                result = await self.say(room, {"answer": answer})
                if isinstance(result, Refusal):
                    self.failed += 1
                    self.why[result.error] = self.why.get(result.error, 0) + 1
                    room.unknown[player] = room.unknown.get(player, 0) + 1
                elif "late" in result:
                    self.failed += 1
                    self.why["late"] = self.why.get("late", 0) + 1
                else:
                    self.answered += 1
                    self.news.set()
                    self.latencies.append(loop.time() - began)
                    room.acknowledged[player] = room.acknowledged.get(player, 0) + 1
                await asyncio.sleep(0)

    async def lost(self) -> list[str]:
        """Describe the quiz answers that were acknowledged, but then lost or counted twice."""
        gate = asyncio.Semaphore(OPENING)
        wrong: list[str] = []

        async def one(room: Room) -> None:
            async with gate:
                result = await self.say(room, {"scores": {}}, 20)
            if isinstance(result, Refusal):
                wrong.append(f"{room.name}: {result}")
                return
            for player, count in sorted(room.acknowledged.items()):
                score = result["scores"].get(player, 0) // POINTS
                if not count <= score <= count + room.unknown.get(player, 0):
                    wrong.append(f"{room.name}: {player} has {score} of {count}")

        await asyncio.gather(*map(one, self.rooms))
        return sorted(wrong)

    async def serving_after(self, rooms: list[Room]) -> list[float]:
        """Send a request to each quiz room concurrently, and return the latencies in seconds."""
        loop = asyncio.get_running_loop()
        began = loop.time()

        async def one(room: Room) -> float:
            while isinstance(await self.say(room, {"scores": {}}), Refusal):
                assert loop.time() - began < 60, room.name
            return loop.time() - began

        return list(await asyncio.gather(*map(one, rooms)))

    async def close(self) -> None:
        """Close all connections."""
        for client in self._clients.values():
            await client.close()
