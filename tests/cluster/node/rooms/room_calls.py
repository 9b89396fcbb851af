"""Helpers that open, call and locate quiz rooms in a simulated cluster."""

from __future__ import annotations

import json
from typing import Any

from cluster.node.rooms.process import RoomProcess
from cluster.protocol.inputs import RequestId
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.values.members import NodeId
from cluster.values.rooms import Durability, Token
from tests.support.world import World

QUESTION = {"number": 1, "question": "?", "choices": ["a", "b"], "right": 0, "points": 10}


class Show:
    """A test client for quiz rooms (named, stateful processes) in a simulated cluster."""

    def __init__(self, world: World) -> None:
        self.world = world

    def say(self, at: str, room: str, message: dict[str, Any], **extra: Any) -> dict[str, Any]:
        """Send a message to a room through the node `at`, check that it succeeds, and return the
        reply.
        """
        response = self.world.call(at, request(room, message, **extra), 8)
        assert isinstance(response, RoomResponse), response
        return json.loads(response.reply)

    def refused(self, at: str, room: str, message: dict[str, Any], **extra: Any) -> Refusal:
        """Send a message to a room through the node `at`, check that it is rejected, and return the
        error.
        """
        response = self.world.call(at, request(room, message, **extra), 8)
        assert isinstance(response, Refusal), response
        return response

    def open(self, at: str, room: str, keep: Durability = "checkpoint") -> RoomResponse:
        """Create a quiz room, and post the first question of the quiz."""
        response = self.world.call(at, RoomRequest(room, "open", b"{}", "quiz", keep), 8)
        assert isinstance(response, RoomResponse), response
        self.say(at, room, {"ask": QUESTION})
        return response

    def answer(self, at: str, room: str, player: str) -> int:
        """Submit a correct answer, and return the player's score."""
        reply = self.say(at, room, {"answer": {"player": player, "question": 1, "choice": 0}})
        return reply["score"]

    def answering(self, at: str, room: str, player: str) -> RequestId:
        """Submit a correct answer without waiting for the response."""
        body = {"answer": {"player": player, "question": 1, "choice": 0}}
        return self.world.ask(at, request(room, body))

    def scores(self, at: str, room: str) -> dict[str, int]:
        """Return the score of each player."""
        return self.say(at, room, {"scores": {}})["scores"]

    def processes(self, room: str) -> list[tuple[NodeId, RoomProcess]]:
        """Return every running instance of a room, with the node that runs it."""
        return [
            (node.name, node.rooms.running_processes[room])
            for node in self.world.live()
            if room in node.rooms.running_processes
        ]

    def runner(self, room: str) -> NodeId:
        """Return the only node that runs the room."""
        found = self.processes(room)
        assert len(found) == 1, found
        return found[0][0]

    def token(self, room: str) -> Token:
        """Return the fencing token of the room's only process."""
        return self.processes(room)[0][1].token

    def home(self, room: str, at: str = "") -> NodeId | None:
        """Return the node that should host the room. `at` names the node to query; by default, any
        live node is queried.
        """
        node = self.world.node(at) if at else self.world.live()[0]
        return node.rooms.homes.assigned_node(room)

    def settled(self, *rooms: str) -> bool:
        """Return whether every room has exactly one instance, which is serving requests on the node
        that all live nodes assign to it.
        """
        for room in rooms:
            found = self.processes(room)
            if len(found) != 1 or found[0][1].status != "serving":
                return False
            if any(
                node.rooms.homes.assigned_node(room) != found[0][0] for node in self.world.live()
            ):
                return False
        return True


def request(room: str, message: dict[str, Any], **extra: Any) -> RoomRequest:
    return RoomRequest(room, "call", json.dumps(message).encode(), **extra)
