"""Tests that a room never rolls back a change that its record might have a receipt for."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.protocol.records.receipts import derive_write_id
from tests.cluster.node.rooms.room_calls import Show, request
from tests.support.world import World

ROOM = "room-7"


def answer_of(player: str) -> dict[str, object]:
    return {"answer": {"player": player, "question": 1, "choice": 0}}


@pytest.mark.slow
def test_full_room_keeps_the_change_of_an_unconfirmed_checkpoint() -> None:
    world = World(3, config=replace(DEMO, rooms=replace(DEMO.rooms, state_bytes_max=190)))
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    home = show.open("n1", ROOM).node
    others = tuple(name for name in ("n1", "n2", "n3") if name != home)
    process = world.node(home).rooms.running_processes[ROOM]

    # Only the home node stores Ada's answer. The answers behind it don't fit into the room.
    world.partition((home,), others)
    write_id = derive_write_id("ada")
    world.ask(home, request(ROOM, answer_of("ada"), again=True, write_id=write_id))
    crowd = [world.ask(home, request(ROOM, answer_of(f"p{number}"))) for number in range(20)]
    world.until(lambda: process.reread, 5, "a checkpoint with an unknown outcome")
    world.heal()
    world.until(lambda: world.agreed() and process.is_idle, 10, "the rollback")
    assert {world.replies[each].status for each in crowd} <= {413, 504}

    # The next checkpoint replaces the unconfirmed one, and another node reads the record's receipts.
    show.say(home, ROOM, answer_of("bob"))
    world.kill(home)
    world.run(3)
    show.say(others[0], ROOM, answer_of("ada"), again=True, write_id=write_id.for_retry(SECOND))
    assert show.scores(others[0], ROOM) == {"ada": 10, "bob": 10}


@pytest.mark.slow
def test_rollback_stops_at_the_latest_state_that_might_be_stored() -> None:
    world = World(3)
    world.until(world.agreed, 5, "a ring")
    home = Show(world).open("n1", ROOM).node
    process = world.node(home).rooms.running_processes[ROOM]
    world.partition((home,), tuple(name for name in ("n1", "n2", "n3") if name != home))
    ada = request(ROOM, answer_of("ada"), again=True, write_id=derive_write_id("ada"))
    bob = request(ROOM, answer_of("bob"), again=True, write_id=derive_write_id("bob"))
    world.ask(home, ada)
    world.run(0.01)
    sent = process.state
    world.ask(home, bob)
    world.until(lambda: process.reread, 5, "a checkpoint with an unknown outcome")
    process.roll_back()
    assert process.state is sent
    assert process.calls.has_applied(ada)
    assert not process.calls.has_applied(bob)
    assert process.has_unsaved_changes
