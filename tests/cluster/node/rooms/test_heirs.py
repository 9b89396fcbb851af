"""Tests that a room with `keep=heir` restarts with its state and with the receipts of that state."""

from __future__ import annotations

from copy import copy

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND, Config
from cluster.protocol.inputs import DrainCommand, LeaveCommand
from cluster.protocol.messages import RoomRequest, RoomResponse
from cluster.protocol.records.receipts import derive_write_id
from cluster.values.rooms import room_key
from tests.cluster.node.rooms.room_calls import QUESTION, Show, request
from tests.support.world import World

ROOM = "friday"
CRASH = {"crash": {}}


def with_heir_room(config: Config = DEMO) -> tuple[Show, str]:
    world = World(4, config=config)
    world.until(lambda: len(world.node("n1").members.records) == 4 and world.agreed(), 20)
    show = Show(world)
    show.open("n1", ROOM, "heir")
    return show, show.runner(ROOM)


def crash_and_stall_the_restart(show: Show, home: str) -> None:
    """Crash the room while the other disks reject the write of its next claim."""
    for name, host in show.world.hosts.items():
        host.disk.full = name != home
    assert show.world.call(home, request(ROOM, CRASH)).error == "crashed"


def end_stall(world: World) -> None:
    for host in world.hosts.values():
        host.disk.full = False


@pytest.mark.slow
def test_repeat_is_not_applied_to_the_inherited_state() -> None:
    show, home = with_heir_room()
    write_id = derive_write_id("answer")
    answer = {"answer": {"player": "ada", "question": 1, "choice": 0}}
    show.say(home, ROOM, answer, again=True, write_id=write_id)
    assert show.refused(home, ROOM, CRASH).error == "crashed"

    # The quiz ignores a second answer to a question, so the repeat answers the next one.
    show.say(home, ROOM, {"ask": {**QUESTION, "number": 2}})
    repeat = {"answer": {**answer["answer"], "question": 2}}
    show.say(home, ROOM, repeat, again=True, write_id=write_id.for_retry(SECOND))
    assert show.scores(home, ROOM) == {"ada": 10}


@pytest.mark.slow
def test_state_follows_the_home_during_a_restart() -> None:
    show, home = with_heir_room()
    show.answer(home, ROOM, "ada")
    crash_and_stall_the_restart(show, home)
    show.world.ask(home, DrainCommand(on=True))
    show.world.until(lambda: home not in show.world.owners(room_key(ROOM)), 5)
    show.world.run(1)
    end_stall(show.world)
    show.world.until(
        lambda: show.settled(ROOM) and not show.world.node(home).rooms.acquirer.open, 20
    )
    assert show.runner(ROOM) != home
    assert show.scores(home, ROOM) == {"ada": 10}


@pytest.mark.slow
def test_node_leaves_only_after_the_restart_and_the_handoff() -> None:
    show, home = with_heir_room()
    show.answer(home, ROOM, "ada")
    crash_and_stall_the_restart(show, home)
    assert ROOM in show.world.node(home).rooms.describe_pending_handoff()
    show.world.ask(home, LeaveCommand())
    show.world.run(1)
    end_stall(show.world)
    show.world.until(lambda: show.world.hosts[home].node is None, 30)
    assert show.scores(show.world.live()[0].name, ROOM) == {"ada": 10}


@pytest.mark.slow
def test_large_state_survives_a_write_of_the_record() -> None:
    show, home = with_heir_room(replace(DEMO, rooms=replace(DEMO.rooms, state_bytes_max=10)))
    show.answer(home, ROOM, "ada")
    repeat = RoomRequest(
        ROOM, "open", keep="heir", write_id=derive_write_id("open").for_retry(SECOND)
    )
    assert isinstance(show.world.call(home, repeat), RoomResponse)  # Its receipt is stored.
    assert show.scores(home, ROOM) == {"ada": 10}


@pytest.mark.slow
def test_handoff_ends_a_quarantine() -> None:
    show, home = with_heir_room()
    world = show.world
    show.answer(home, ROOM, "ada")
    duplicate = copy(show.processes(ROOM)[0][1])
    while show.refused(home, ROOM, CRASH).error != "given up":
        world.run(0.05)

    # A node without a replica of the record still runs an instance with a lower token.
    outsider = next(name for name in world.hosts if name not in world.owners(room_key(ROOM)))
    duplicate.status = "serving"
    world.node(outsider).rooms.running_processes[ROOM] = duplicate
    world.node(outsider).rooms.schedule_placement_check()
    world.until(lambda: show.settled(ROOM) and show.runner(ROOM) == home, 30)
    assert show.scores(home, ROOM) == {"ada": 10}


@pytest.mark.slow
def test_stale_quarantine_does_not_discard_the_state() -> None:
    # Found by `python -m tests.system.search rooms --first 41035`.
    show, home = with_heir_room()
    world = show.world
    while show.refused(home, ROOM, CRASH).error != "given up":
        world.run(0.05)
    world.run(6)  # The supervisor forgets the crashes.

    # Only one owner and a fallback node store the end of the quarantine.
    stale = next(name for name in world.owners(room_key(ROOM)) if name != home)
    world.hosts[home].disk.full = world.hosts[stale].disk.full = True
    show.open(home, ROOM, "heir")
    show.answer(home, ROOM, "ada")
    world.partition((home, stale), tuple(name for name in world.hosts if name not in (home, stale)))
    assert show.refused(home, ROOM, CRASH).error == "crashed"
    world.run(0.5)
    end_stall(world)
    world.heal()
    world.until(lambda: show.settled(ROOM), 20)
    assert show.scores(home, ROOM) == {"ada": 10}
