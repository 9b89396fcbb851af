"""Rooms without `merge` run on one side of a split, and no room is merged with its own past."""

from __future__ import annotations

from itertools import combinations

import pytest

from cluster.protocol.inputs import DrainCommand
from cluster.values.rooms import Durability
from tests.cluster.node.rooms.orders import (
    FAILURES,
    NODES,
    add,
    items_after_healing,
    owners_of_shop,
    start,
)

pytestmark = pytest.mark.usefixtures("restore_behaviours")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["orders", "concatenated"])
def test_a_paused_instance_is_not_merged_into_its_successor(kind: str) -> None:
    simulation, (home, other, _) = start(kind)
    simulation.pause(home)
    simulation.run(6)
    assert add(simulation, other)
    simulation.resume(home)
    assert items_after_healing(simulation) == ["first", other]


@pytest.mark.slow
@pytest.mark.parametrize("keep", ["checkpoint", "heir", "memory"])
@pytest.mark.parametrize("kind", ["orders", "concatenated"])
def test_an_idle_side_is_not_merged(kind: str, keep: Durability) -> None:
    simulation, (home, second, _) = start(kind, keep)
    simulation.split(home, second)
    simulation.run(6)
    assert add(simulation, home)
    assert items_after_healing(simulation) == ["first", home]


@pytest.mark.slow
def test_a_room_with_merge_serves_both_sides() -> None:
    simulation, (home, second, third) = start("concatenated")
    simulation.split(home, second)
    simulation.run(6)
    assert add(simulation, home, third) == [home, third]
    assert sorted(items_after_healing(simulation)) == sorted(["first", home, "first", third])


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [6, 20])  # The second split outlasts the evictions.
@pytest.mark.parametrize("companion", [1, None])
def test_only_the_side_with_most_replicas_serves(seconds: int, companion: int | None) -> None:
    simulation, owners = start()
    outsider = next(node for node in NODES if node not in owners)
    side = {owners[0], outsider if companion is None else owners[companion]}
    simulation.split(*side)
    simulation.run(seconds)
    for node in NODES:
        try:
            simulation.client(node).open_room("shop", "orders")
        except FAILURES:
            assert (node in side) == (companion is None)
    acknowledged = add(simulation, *NODES)
    assert set(acknowledged) == (set(NODES) - side if companion is None else side)
    assert items_after_healing(simulation) == ["first", *acknowledged]


@pytest.mark.slow
@pytest.mark.parametrize("index", range(3))
def test_one_dead_replica_leaves_the_room_available(index: int) -> None:
    simulation, owners = start()
    simulation.kill(owners[index])
    for _ in range(2):  # Before and after the eviction.
        simulation.run(6)
        assert add(simulation, owners[index - 1])


@pytest.mark.slow
@pytest.mark.parametrize("dead", list(combinations(range(3), 2))[:2])
def test_two_dead_replicas_block_the_room_until_one_returns(dead: tuple[int, int]) -> None:
    simulation, owners = start()
    (survivor,) = set(owners) - {owners[index] for index in dead}
    for index in dead:
        simulation.kill(owners[index])
    simulation.run(15)
    assert not add(simulation, survivor)
    assert "room-lacks-majority" in {each.subcode for each in simulation.status().findings}
    simulation.start(owners[dead[0]])
    simulation.run(10)
    assert add(simulation, survivor)


@pytest.mark.slow
@pytest.mark.long
def test_room_in_a_possible_loss_names_that_loss_instead_of_absent_nodes() -> None:
    simulation, owners = start()
    for name in owners[:2]:
        simulation.wipe(name)
    for name in owners[:2]:
        simulation.start(name)
    simulation.run(10)
    assert not add(simulation, owners[2])
    (alarm,) = (f for f in simulation.status().findings if f.subcode == "room-lacks-majority")
    assert alarm.next_step == "restore the missing data, or accept its loss"


@pytest.mark.slow
def test_a_join_during_a_split_creates_no_second_majority() -> None:
    simulation, owners = start()
    side = {owners[0], *(node for node in NODES if node not in owners)}
    simulation.split(*owners[1:])
    simulation.run(12)
    side |= {simulation.add(), simulation.add()}
    simulation.run(6)
    acknowledged = add(simulation, *simulation.nodes)
    assert set(owners[1:]) <= set(acknowledged)
    assert not set(acknowledged) & side & set(NODES)
    assert items_after_healing(simulation) == ["first", *acknowledged]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill", "pause"])
@pytest.mark.parametrize("index", range(3))
def test_one_fault_among_three_nodes_needs_no_operator(fault: str, index: int) -> None:
    simulation, owners = start(nodes=3)
    home, victim = owners[0], owners[index]
    for peer in owners[1:]:
        simulation.drop(home, peer, "write")
    simulation.client(home).cast_room("shop", {"add": "only the home has this checkpoint"})
    simulation.run(0.05)
    getattr(simulation, fault)(victim)
    simulation.run(6)
    assert add(simulation, owners[index - 1])
    (simulation.start if fault == "kill" else simulation.resume)(victim)
    assert items_after_healing(simulation)[-1] == owners[index - 1]
    assert simulation.status().healthy


@pytest.mark.slow
def test_a_room_is_independent_of_its_former_replicas_after_a_join() -> None:
    simulation, _ = start(nodes=3)
    joined = [simulation.add() for _ in range(6)]
    simulation.wait_until_ready()
    owners = owners_of_shop(simulation.nodes)
    former = [name for name in NODES[:3] if name not in owners]
    assert len(former) >= 2
    for name in former:
        simulation.kill(name)
    simulation.run(6)
    assert add(simulation, joined[0])


@pytest.mark.slow
def test_a_drained_member_that_is_evicted_is_no_voter() -> None:
    simulation, owners = start(keep="memory")
    for name in owners[:2]:
        simulation._world.command(name, DrainCommand(on=True))
        simulation.run(6)
    for name in owners[:2]:
        simulation.kill(name)
    simulation.run(20)
    simulation.kill(owners[2])
    simulation.run(6)
    survivor = next(node for node in NODES if node not in owners)
    assert add(simulation, survivor)
