"""Tests that listing the cluster's rooms either returns every room or reports that a node was
unreachable.
"""

from __future__ import annotations

import pytest

from cluster.protocol.effects import ClusterRooms
from cluster.protocol.inputs import LeaveCommand, RequestId, RoomsQuery
from cluster.values.members import NodeId
from tests.cluster.node.rooms.room_calls import Show
from tests.support.world import World

ROOMS = [f"room-{i}" for i in range(30)]


def rolls_while(show: Show, requester: NodeId, seconds: float) -> list[ClusterRooms]:
    """List the rooms from one node twenty times per second, and return the responses."""
    asked: list[RequestId] = []
    for _ in range(int(seconds * 20)):
        asked.append(show.world.ask(requester, RoomsQuery()))
        show.world.run(0.05)
    show.world.run(2)
    rolls = [show.world.replies[number] for number in asked]
    return [roll for roll in rolls if isinstance(roll, ClusterRooms)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_room_is_missing_from_the_list_only_if_a_node_is_reported_silent(seed: int) -> None:
    world = World(5, seed)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    for room in ROOMS:
        show.open("n1", room)
    victim = show.runner("room-0")
    requester = next(node.name for node in world.live() if node.name != victim)
    world.kill(victim)
    rolls = rolls_while(show, requester, 5)
    assert len(rolls) == 100
    missing = [roll for roll in rolls if {row.room for _, row in roll.rooms} < set(ROOMS)]
    assert missing, "the test shows nothing"
    assert {roll.silent for roll in missing} == {(victim,)}
    assert rolls[-1].silent == ()
    assert [row.room for _, row in rolls[-1].rooms] == sorted(ROOMS)


@pytest.mark.slow
def test_room_list_is_complete_after_a_node_leaves() -> None:
    world = World(5, 1)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    for room in ROOMS:
        show.open("n1", room)
    leaver = show.runner("room-0")
    requester = next(node.name for node in world.live() if node.name != leaver)
    world.ask(leaver, LeaveCommand())
    rolls = rolls_while(show, requester, 5)
    assert {row.room for _, row in rolls[-1].rooms} == set(ROOMS)
    for roll in rolls:
        assert {row.room for _, row in roll.rooms} == set(ROOMS) or roll.silent == (leaver,)


@pytest.mark.slow
def test_room_list_reports_unreachable_nodes_only_during_a_partition() -> None:
    world = World(4, 1)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    for room in ROOMS[:9]:
        show.open("n1", room)
    sides = ("n1", "n2"), ("n3", "n4")
    world.partition(*sides)
    world.run(20)
    for side, others in (sides, sides[::-1]):
        for requester in side:
            roll = rolls_while(show, NodeId(requester), 0.05)[0]
            assert (roll.silent, roll.unasked, roll.removed) == ((), others, ())
    world.heal()
    world.until(world.agreed, 30, "a heal")
    world.run(5)
    roll = rolls_while(show, NodeId("n1"), 0.05)[0]
    assert (roll.silent, roll.unasked, roll.removed) == ((), (), ())


@pytest.mark.slow
def test_removed_members_are_listed_separately_from_dead_members() -> None:
    world = World(4, 2)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    show.open("n1", "room-0")
    world.kill("n4")
    world.run(5)
    roll = rolls_while(show, NodeId("n1"), 0.05)[0]
    assert (roll.unasked, roll.removed) == (("n4",), ())
    world.run(20)
    roll = rolls_while(show, NodeId("n1"), 0.05)[0]
    assert (roll.unasked, roll.removed) == ((), ("n4",))


@pytest.mark.slow
def test_isolated_node_reports_its_rooms_as_blocked_until_it_reconnects() -> None:
    world = World(4, 3)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    show.open("n1", "room-0")
    alone = show.runner("room-0")
    rest = tuple(node.name for node in world.live() if node.name != alone)
    world.partition((alone,), rest)
    world.run(10)
    roll = rolls_while(show, alone, 0.05)[0]
    assert [(row.room, row.keep, row.blocked) for _, row in roll.rooms] == [
        ("room-0", "checkpoint", True)
    ]
    assert roll.heard == (alone,)
    world.heal()
    world.until(lambda: world.agreed() and show.settled("room-0"), 30, "a heal")
    roll = rolls_while(show, alone, 0.05)[0]
    assert [row.blocked for _, row in roll.rooms] == [False]
    assert roll.heard == ("n1", "n2", "n3", "n4")
