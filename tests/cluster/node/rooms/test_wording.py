"""Tests of the exact text of the errors that rooms return, log and raise."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from datetime import date
from pathlib import Path
from typing import Any

import pytest

from cluster.node.rooms.behaviour import CrashError, UnknownMessageError
from cluster.node.rooms.json_room import CallbackTimeoutError, JsonBehaviour, JsonRoom, RoomContext
from cluster.node.rooms.quiz import BEHAVIOURS, PLAYERS_MAX, QuizBehaviour
from cluster.node.rooms.quiz_state import Quiz
from cluster.protocol.messages import Refusal, RoomRequest
from cluster.runtime.rooms.files import RoomFileError
from cluster.values.members import NodeId
from cluster.values.rooms import CallbackContext
from tests.cluster.node.rooms.room_calls import Show
from tests.cluster.node.rooms.room_files import INVALID_ROOM_FILES, load_rooms
from tests.cluster.runtime.wording import assert_wording, error_text
from tests.support.world import World

pytestmark = pytest.mark.usefixtures("restore_behaviours")

GOLDEN = Path(__file__).with_name("wording.txt")
MOMENT = CallbackContext(5_000_000, "party", "1.n1.a")


class Empty(JsonRoom):
    name = "empty"


class Faulty(JsonRoom):
    name = "faulty"

    def init(self, state: dict[str, Any], argument: Any, room: RoomContext) -> None:
        raise KeyError("title")

    def handle_call(self, state: dict[str, Any], message: Any, room: RoomContext) -> Any:
        if message == "event":
            room.publish("x" * 70_000)
        state["best"] = {"inf": float("inf"), "date": date.min, "key": {7: 1}}[message]

    def merge(self, a: dict[str, Any], b: dict[str, Any]) -> dict[str, Any]:
        raise KeyError("x")


def file_messages(directory: Path) -> Iterator[str]:
    for number, (code, _, _) in enumerate(INVALID_ROOM_FILES):
        file = directory / f"rooms{number}.py"
        if code is not None:
            file.write_bytes(code)
        yield error_text(RoomFileError, load_rooms, file)


def json_room_messages() -> Iterator[str]:
    def time_out(_method: Callable[[], Any]) -> Any:
        raise CallbackTimeoutError("TIME LIMIT")

    reports: list[str] = []
    faulty = JsonBehaviour(Faulty(), log_crash=reports.append)
    for message in (b'"event"', b'"inf"', b'"date"', b'"key"'):
        yield error_text(CrashError, faulty.handle_call, b"{}", message, MOMENT)
    yield reports[0]
    yield error_text(CrashError, faulty.merge, b"{}", b'{"a":1}')
    yield error_text(UnknownMessageError, faulty.handle_call, b"{}", b"{", MOMENT)
    yield error_text(UnknownMessageError, JsonBehaviour(Empty()).handle_call, b"{}", b"1", MOMENT)
    slow = JsonBehaviour(Empty(), time_out)
    yield error_text(CrashError, slow.awake, b"{}", MOMENT)


def quiz_messages() -> Iterator[str]:
    quiz = QuizBehaviour()
    ask = b'{"ask": {"number": 5, "question": "q", "choices": ["a", "b"], "right": %d}}'
    state = quiz.handle_call(Quiz(), ask % 0, MOMENT).state
    answer = b'{"answer": {"player": "ada", "question": 5, "choice": 3}}'
    yield error_text(UnknownMessageError, quiz.init, b"[]", MOMENT)
    for message in (b"[]", b"{}", ask % 2, answer):
        yield error_text(UnknownMessageError, quiz.handle_call, state, message, MOMENT)
    yield error_text(UnknownMessageError, quiz.handle_cast, state, b"[]", MOMENT)
    full = Quiz(players=frozenset(f"p{number}" for number in range(PLAYERS_MAX)))
    yield quiz.handle_call(full, b'{"join": {"player": "ada"}}', MOMENT).reply.decode()


def refusal_messages() -> Iterator[str]:
    def open_room(world: World, node: str, room: str, behaviour: str = "quiz") -> str:
        refusal = world.call(node, RoomRequest(room, "open", b"{}", behaviour), 8)
        assert isinstance(refusal, Refusal)
        return refusal.detail

    alone = World(1)
    alone.run(1)
    yield open_room(alone, "n1", "room-7")
    BEHAVIOURS["faulty"] = JsonBehaviour(Faulty())
    world = World(5)
    world.until(world.agreed, 5, "a ring")
    yield open_room(world, "n1", "a", "faulty")
    yield open_room(world, "n1", "b", "shopping")
    show = Show(world)
    show.open("n1", "room-7")
    owners = world.owners(b"room/room-7")
    for owner in owners:
        world.kill(owner)
    world.run(2)
    survivor = next(name for name in map(NodeId, world.hosts) if name not in owners)
    yield show.refused(survivor, "room-7", {"scores": {}}).detail


@pytest.mark.slow
def test_room_messages(tmp_path: Path) -> None:
    messages = [*json_room_messages(), *quiz_messages(), *refusal_messages()]
    messages = [re.sub(r"\d+(?=\D+test_wording\.py)", "N", message) for message in messages]
    assert_wording(GOLDEN, [*messages, *file_messages(tmp_path)], tmp_path)
