"""Tests of which members count when a majority confirms a change of the options."""

from __future__ import annotations

import pytest

from cluster.config import Config
from cluster.protocol.inputs import ForgetCommand, LeaveCommand
from cluster.protocol.messages import GetRequest, PutRequest, Refusal
from cluster.protocol.records.versions import has_value
from cluster.values.members import MemberState
from tests.cluster.protocol.membership.reconfigured import (
    MASTERLESS,
    blamed_by_status,
    is_written,
    options,
    out_of_service,
    start,
)
from tests.support.world import World

pytestmark = pytest.mark.slow

FIVE = ("n1", "n2", "n3", "n4", "n5")
SINGLE, PROMOTED = options("single", ("n1",)), options("single", ("n2",))


def five_single_nodes() -> World:
    """Return a cluster whose nodes have joined one at a time, and whose master n1 has a key."""
    world = World(config=SINGLE)
    for name in FIVE:
        start(world, None, name, seeds=("n1",))
        world.run(0.5)
    assert world.call("n1", PutRequest(b"key", b"value")).outcome == "ok"
    return world


def kill(world: World, *names: str) -> None:
    for name in names:
        world.kill(name)


def leave(world: World, *names: str) -> None:
    for name in names:
        world.ask(name, LeaveCommand())
        world.run(1)
        if world.hosts[name].running:  # A fixed master refuses to leave.
            world.kill(name)


def await_removal(world: World, *names: str) -> None:
    kill(world, *names)
    world.until(lambda: all(world.all_see(name, MemberState.REMOVED) for name in names), 20)
    world.run(0.1)


def restart(world: World, config: Config, *names: str) -> None:
    start(world, config, *names, seeds=FIVE)
    world.run(3)


@pytest.mark.parametrize("stop", [kill, leave])
@pytest.mark.parametrize("wrong", [MASTERLESS, PROMOTED], ids=["architecture", "master"])
def test_two_wrong_nodes_of_five_that_start_first_do_not_outrank_the_others(wrong, stop) -> None:
    world = five_single_nodes()
    stop(world, "n1", "n4", "n5", "n2", "n3")

    # n2 and n3 reach no right node, so they serve, even after another restart.
    for _ in range(2):
        restart(world, wrong, "n2", "n3")
        assert is_written(world, "n2")

    restart(world, SINGLE, "n1", "n4", "n5")
    assert out_of_service(world) == blamed_by_status(world) == {"n2", "n3"}
    assert has_value(world.call("n4", GetRequest(b"key")).versions)


def test_new_node_does_not_replace_the_recorded_peers_of_a_wrong_node() -> None:
    world = five_single_nodes()
    kill(world, *FIVE)
    restart(world, PROMOTED, "n2", "n6")
    assert is_written(world, "n2")
    world.run(1)

    restart(world, SINGLE, "n1", "n3", "n4", "n5")
    assert out_of_service(world) == {"n2", "n6"}


@pytest.mark.parametrize("new", [MASTERLESS, PROMOTED], ids=["architecture", "master"])
def test_three_nodes_of_five_outrank_the_nodes_that_missed_their_change(new) -> None:
    world = five_single_nodes()
    kill(world, *FIVE)
    for name in ("n2", "n3", "n4"):
        restart(world, new, name)
    assert is_written(world, "n2")
    world.run(1)

    restart(world, SINGLE, "n1", "n5")
    assert out_of_service(world) == {"n1", "n5"}


@pytest.mark.parametrize("depart", [leave, await_removal])
def test_promotion_needs_no_vote_of_former_members(depart) -> None:
    world = five_single_nodes()
    depart(world, "n4", "n5")

    # After this restart, only the records show that n4 and n5 were members.
    restart(world, SINGLE, "n1", "n2", "n3")

    kill(world, "n1")
    restart(world, PROMOTED, "n2", "n3")
    assert is_written(world, "n2")
    world.run(1)
    restart(world, SINGLE, "n1")
    assert out_of_service(world) == {"n1"}


def test_recorded_peers_do_not_count_after_a_change_from_single() -> None:
    world = five_single_nodes()
    restart(world, MASTERLESS, *FIVE)
    leave(world, "n4", "n5")

    kill(world, "n1")
    restart(world, options("primary", ("n2",)), "n2", "n3")
    world.run(3)
    restart(world, MASTERLESS, "n1")
    assert out_of_service(world) == {"n1"}


def test_vote_of_a_forgotten_member_does_not_count() -> None:
    world = World(3, config=MASTERLESS)
    world.run(2)

    # The old options of n3 keep n1 and n2 out of service, even after n3 has failed.
    restart(world, options("failover", ("n1", "n2")), "n1", "n2")
    kill(world, "n3")
    world.until(lambda: world.all_see("n3", MemberState.DEAD), 10)
    assert out_of_service(world) == {"n1", "n2"}

    assert world.call("n1", ForgetCommand(("n3",))) is None
    world.run(3)
    assert not out_of_service(world)


def test_old_primary_master_does_not_report_the_keys_of_a_worker_as_absent() -> None:
    old, keys = options("primary", ("n1",)), [b"key %d" % number for number in range(12)]
    world = World(3, config=old)
    world.run(3)
    assert all(world.call("n1", PutRequest(key, b"value")).outcome == "ok" for key in keys)
    await_removal(world, "n1")
    restart(world, options("primary", ("n2",)), "n2", "n3")

    # The new ring makes n1 a worker, but n1 owns nothing in its own ring, and so fetches nothing.
    restart(world, old, "n1")
    assert out_of_service(world) == {"n1"}
    responses = [world.call("n2", GetRequest(key)) for key in keys]
    assert all(isinstance(each, Refusal) or has_value(each.versions) for each in responses)

    restart(world, options("primary", ("n2",)), "n1")
    assert all(has_value(world.call("n2", GetRequest(key)).versions) for key in keys)
    assert not has_value(world.call("n2", GetRequest(b"never written")).versions)
