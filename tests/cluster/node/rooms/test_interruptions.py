"""Tests of stateful actors (rooms) that are interrupted by a paused node, a crash, or a migration
to another node.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO
from cluster.facts.node import RoomMoveBegan, RoomMoved, SupervisorEscalated
from cluster.protocol.inputs import DrainCommand, RequestId
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from tests.cluster.node.rooms.room_calls import QUESTION, Show
from tests.support.world import World

WRITE_ALL = replace(DEMO, data=replace(DEMO.data, read_quorum=1, write_quorum=3))


@pytest.fixture
def show() -> Show:
    world = World(5)
    world.until(world.agreed, 5, "a ring")
    return Show(world)


@pytest.mark.slow
def test_a_question_still_closes_after_its_node_was_paused(show: Show) -> None:
    show.open("n1", "room-7")
    show.say("n1", "room-7", {"ask": {**QUESTION, "number": 2, "closes_ms": 1_900}})
    home = show.runner("room-7")
    show.world.pause(home)
    show.world.run(2)
    show.world.resume(home)
    show.world.run(1)
    assert show.say("n1", "room-7", {"scores": {}})["question"]["open"] is False


@pytest.mark.slow
def test_heir_keeps_the_state_of_a_process_that_crashes_during_a_record_read(
    show: Show,
) -> None:
    show.open("n1", "room-7", "heir")
    show.answer("n1", "room-7", "ada")
    home = show.runner("room-7")
    show.world.node(home).rooms.acquirer.acquire("room-7", "merged")
    assert show.refused(home, "room-7", {"crash": {}}).status == 500
    show.world.until(lambda: show.settled("room-7"), 1, "it is back")
    assert show.scores("n1", "room-7") == {"ada": 10}


@pytest.mark.slow
def test_casts_during_a_move_are_acknowledged(show: Show) -> None:
    show.open("n1", "room-7")
    home = show.runner("room-7")
    others = [n for n in show.world.hosts if n != home]
    show.world.ask(home, DrainCommand(on=True))
    cheer = RoomRequest("room-7", "cast", b'{"cheer": {"player": "ada"}}')
    asked: list[RequestId] = []
    while not show.world.told(RoomMoved):
        if show.world.told(RoomMoveBegan):
            asked += [show.world.ask(name, cheer) for name in others]
        show.world.run(0.0002)
    show.world.run(1)
    assert asked
    assert all(isinstance(show.world.replies.get(number), RoomResponse) for number in asked)
    assert show.say("n1", "room-7", {"scores": {}})["cheers"] == len(asked)


@pytest.mark.slow
def test_resent_handoff_does_not_revive_a_closed_room(show: Show) -> None:
    show.open("n1", "room-7")
    home = show.runner("room-7")
    show.world.ask(home, DrainCommand(on=True))
    show.world.until(lambda: bool(show.world.told(RoomMoveBegan)), 5, "it moves")
    to = show.world.told(RoomMoveBegan)[0].to
    show.world.cut(to, home)
    show.world.until(
        lambda: "room-7" in show.world.node(to).rooms.running_processes, 5, "it has arrived"
    )
    requester = next(n for n in show.world.hosts if n not in (home, to))
    closed = show.world.call(to, RoomRequest("room-7", "close"), 5)
    assert isinstance(closed, RoomResponse)
    show.world.run(0.6)
    show.world.heal()
    show.world.run(5)
    assert show.refused(requester, "room-7", {"scores": {}}).status == 404


@pytest.mark.slow
def test_room_reopened_after_an_indeterminate_close_survives_its_node() -> None:
    world = World(5, config=WRITE_ALL)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    show.open("n1", "room-7")
    home = show.runner("room-7")
    node = world.node(home)
    owners = node.placement.ring.owners[node.rooms.homes.partition_of_room("room-7")]
    near = next(owner for owner in owners if owner != home)
    for name in world.hosts:
        if name not in (home, near):
            world.cut(home, name)
            world.cut(name, home)
    closed = world.call(home, RoomRequest("room-7", "close"))
    assert isinstance(closed, Refusal)
    world.heal()
    world.run(3)
    assert isinstance(world.call(near, RoomRequest("room-7", "open")), RoomResponse)
    world.run(3)
    world.kill(home)
    assert show.say(near, "room-7", {"scores": {}}, again=True)["scores"] == {}


@pytest.mark.slow
def test_room_abandoned_by_its_supervisor_during_a_write_stays_closed(show: Show) -> None:
    show.open("n1", "room-7")
    home = show.runner("room-7")
    crash = RoomRequest("room-7", "call", b'{"crash": {}}')
    for number in range((show.world.config.rooms.restarts_max + 1) ** 2):
        show.answering(home, "room-7", f"p{number}")
        show.world.ask(home, crash)
        show.world.run(0.02)
    assert show.world.told(SupervisorEscalated)[-1].level == 2
    show.world.run(2)
    assert show.processes("room-7") == []
    assert show.refused("n1", "room-7", {"scores": {}}).error == "given up"
