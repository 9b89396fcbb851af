"""Tests of nodes that stop and restart at different times, and of seeds whose member has left."""

from __future__ import annotations

import pytest

from cluster.protocol.inputs import ForgetCommand, LeaveCommand, SnapshotQuery
from cluster.protocol.messages import GetRequest, PushPull, PutRequest
from cluster.protocol.records.versions import has_value
from cluster.values.members import Address
from tests.cluster.protocol.membership.lone_node import member_record
from tests.cluster.protocol.membership.reconfigured import ALL, MASTERLESS, start
from tests.support.old_leave import never_refuse_to_leave
from tests.support.scripted import DEAD, LEFT, A, B, C, ScriptedNode
from tests.support.world import World


def cluster_with_a_key() -> World:
    """Return three nodes that list each other in `--join`."""
    world = World(config=MASTERLESS)
    start(world, None, *ALL)
    world.run(2)
    assert world.call("n1", PutRequest(b"key", b"value")).outcome == "ok"
    return world


def await_exit(world: World, name: str) -> None:
    world.until(lambda: world.hosts[name].node is None, 10, f"the exit of {name}")


def leave(world: World, name: str) -> None:
    world.ask(name, LeaveCommand())
    await_exit(world, name)


def rings(world: World) -> dict[str, tuple[str, ...]]:
    return {node.name: node.placement.ring.members for node in world.live()}


@pytest.mark.slow
@pytest.mark.parametrize("split_s", [0, 10], ids=["connected", "split"])
def test_node_that_restarts_while_the_others_stop_is_found_again(split_s) -> None:
    world = cluster_with_a_key()

    for node in world.live():
        never_refuse_to_leave(node)

    # All nodes leave as under version 0.15, and n2 restarts just before n1 exits.
    leave(world, "n2")
    world.ask("n3", LeaveCommand())
    world.run(0.05)
    world.ask("n1", LeaveCommand())
    await_exit(world, "n3")
    start(world, None, "n2")
    await_exit(world, "n1")
    world.run(2)

    # n1 and n3 restart. n2 has recorded that they have left.
    world.partition(("n2",), ("n1", "n3"))
    start(world, None, "n1", "n3")
    world.run(split_s)
    assert world.sees("n2", "n1") is LEFT
    world.heal()

    world.run(6)
    assert rings(world) == dict.fromkeys(ALL, ALL)
    assert has_value(world.call("n2", GetRequest(b"key")).versions)


@pytest.mark.slow
def test_seed_that_has_left_stays_out() -> None:
    world = cluster_with_a_key()
    leave(world, "n3")
    start(world, None, "n1")
    world.run(10)
    assert world.all_see("n3", LEFT)
    assert rings(world) == dict.fromkeys(("n1", "n2"), ("n1", "n2"))


@pytest.mark.slow
@pytest.mark.parametrize("has_data", [False, True])
def test_unrelated_cluster_at_the_address_of_a_seed_that_has_left_stays_apart(has_data) -> None:
    world = cluster_with_a_key()
    leave(world, "n3")

    # A new cluster reuses the name and the address of n3.
    start(world, None, "n3", seeds=(), wipe=True)
    if has_data:
        assert world.call("n3", PutRequest(b"other", b"value", w=1)).outcome == "ok"
    world.run(10)

    assert rings(world) == {"n1": ("n1", "n2"), "n2": ("n1", "n2"), "n3": ("n3",)}
    assert not any(world.call(name, SnapshotQuery()).payload.other_clusters for name in ALL)


def retried_seeds(node: ScriptedNode) -> list[Address]:
    node.sends(PushPull)
    node.fire("reconnect")
    return [send.address for send in node.sends(PushPull)]


def test_seed_is_retried_after_its_member_has_left_under_another_address() -> None:
    node, alias = ScriptedNode(members=(A, B, C)), Address("10.9.9.9:7000")
    node.restart(seeds=(alias,))
    node.receive(B, PushPull((member_record(B),), answer=True, at=alias))
    assert retried_seeds(node) == []
    node.mark(B, LEFT, draining=True)
    assert retried_seeds(node) == [alias]


def test_seed_whose_member_was_forgotten_is_not_retried() -> None:
    node = ScriptedNode(members=(A, B, C))
    node.restart(seeds=(member_record(B).gossip,))
    node.mark(B, DEAD)
    node.ask(ForgetCommand((B,)))
    assert retried_seeds(node) == []
