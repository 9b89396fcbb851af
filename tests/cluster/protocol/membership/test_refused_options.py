"""Tests that a node with keys exits if its new options would lose them, and only then."""

from __future__ import annotations

from itertools import permutations

import msgspec
import pytest

from cluster.protocol.effects import PutMeta
from cluster.protocol.membership.option_record import SAVED_OPTIONS
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.protocol.records.versions import has_value
from tests.cluster.protocol.membership.reconfigured import (
    is_written,
    options,
    out_of_service,
    start,
)
from tests.support.world import World

FIVE = ("n1", "n2", "n3", "n4", "n5")
KEYS = [b"key %d" % number for number in range(24)]
OPTIONS = {
    "masterless": options(),
    "failover": options("failover", FIVE),
    "single-n1": options("single", ("n1",)),
    "single-n2": options("single", ("n2",)),
    "primary-n1": options("primary", ("n1",)),
    "primary-n2": options("primary", ("n2",)),
    "majority": options("majority", FIVE),
}
REFUSED = [
    ("masterless", "failover"),
    ("masterless", "majority"),
    ("failover", "majority"),
    ("primary-n1", "failover"),
    ("single-n1", "failover"),
    ("single-n1", "single-n2"),
]
PRESERVING = [
    *permutations(("masterless", "single-n1", "primary-n2"), 2),
    ("primary-n1", "primary-n2"),
    ("failover", "masterless"),
    ("failover", "single-n2"),
    ("failover", "primary-n1"),
]


def cluster_with_keys(name: str) -> World:
    world = World(5, config=OPTIONS[name])
    world.run(3)
    assert all(world.call("n1", PutRequest(key, b"value")).outcome == "ok" for key in KEYS)
    world.run(0.5)
    return world


def restart(world: World, name: str, *nodes: str) -> None:
    start(world, OPTIONS[name], *nodes, seeds=FIVE)
    world.run(4)


def kill_all(world: World) -> None:
    for name in FIVE:
        world.kill(name)


def exited(world: World) -> set[str]:
    halts = {name: host.halted for name, host in world.hosts.items()}
    return {name for name, halt in halts.items() if halt and halt.kind == "options-changed"}


def assert_has_every_key(world: World) -> None:
    assert not exited(world)
    assert not out_of_service(world)
    assert all(has_value(world.call("n3", GetRequest(key)).versions) for key in KEYS)


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new"), REFUSED)
def test_node_with_keys_exits_without_a_commit(old: str, new: str) -> None:
    world = cluster_with_keys(old)
    holders = {name for name in FIVE if world.node(name).identity.has_data}
    kill_all(world)
    commits = [world.hosts[name].disk.commits for name in holders]

    restart(world, new, *FIVE)
    assert exited(world) == holders
    assert [world.hosts[name].disk.commits for name in holders] == commits

    restart(world, old, *FIVE)
    assert_has_every_key(world)


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new"), PRESERVING)
def test_other_changes_preserve_every_key(old: str, new: str) -> None:
    world = cluster_with_keys(old)
    restart(world, new, *FIVE)
    assert_has_every_key(world)


@pytest.mark.slow
def test_single_master_changes_by_way_of_masterless_as_the_message_advises() -> None:
    world = cluster_with_keys("single-n1")
    restart(world, "single-n2", "n1")
    assert world.hosts["n1"].halted.reason == (
        "n1 was started with --architecture single --founders (starting with n2), but its keys were "
        "stored with --architecture single --founders (starting with n1), and this change would "
        "lose keys. Start n1 with its earlier options. To change the master, first restart all nodes "
        "with --architecture masterless. If the other nodes have always used the new options, keep "
        "this data directory, and start n1 with an empty one"
    )
    for name in ("masterless", "single-n2"):
        restart(world, name, *FIVE)
    assert_has_every_key(world)


@pytest.mark.slow
def test_confirmed_change_counts_even_if_no_key_has_changed() -> None:
    world = cluster_with_keys("failover")
    restart(world, "single-n1", *FIVE)
    restart(world, "single-n2", *FIVE)
    assert exited(world) == set(FIVE)


@pytest.mark.slow
def test_node_that_has_missed_a_change_adopts_it_when_it_serves() -> None:
    world = cluster_with_keys("failover")
    kill_all(world)
    restart(world, "single-n1", "n1", "n2", "n3", "n4")
    world.run(5)
    restart(world, "failover", "n5")
    assert out_of_service(world) == {"n5"}
    for name in ("single-n1", "single-n2"):
        restart(world, name, "n5")
    assert exited(world) == {"n5"}


@pytest.mark.slow
def test_master_that_has_yielded_to_mistaken_peers_keeps_its_options() -> None:
    world = cluster_with_keys("single-n1")
    restart(world, "single-n2", *FIVE)
    world.until(lambda: not world.node("n2").members.options.error(), 20)
    assert is_written(world, "n2")
    world.run(1)
    restart(world, "single-n1", "n1")
    assert out_of_service(world) == {"n1"}

    # n2 has the only copy of its own write, so it needs an empty data directory.
    restart(world, "single-n1", *FIVE)
    assert exited(world) == {"n2"}
    start(world, None, "n2", seeds=FIVE, wipe=True)
    world.run(4)
    assert_has_every_key(world)


@pytest.mark.slow
@pytest.mark.parametrize("has_written", [False, True])
def test_lone_node_returns_from_a_mistake_unless_it_has_stored_a_write(has_written: bool) -> None:
    world = cluster_with_keys("failover")
    kill_all(world)
    restart(world, "masterless", "n3")
    world.until(lambda: not world.node("n3").members.options.error(), 20)
    assert not has_written or is_written(world, "n3")
    world.run(0.1)

    restart(world, "failover", *FIVE)
    assert exited(world) == ({"n3"} if has_written else set())


@pytest.mark.slow
def test_replicas_that_a_wrong_node_has_stored_do_not_bind_it() -> None:
    world = cluster_with_keys("masterless")
    restart(world, "single-n2", "n3")
    assert all(world.call("n1", PutRequest(key * 2, b"value")).outcome == "ok" for key in KEYS)
    restart(world, "single-n1", *FIVE)
    assert_has_every_key(world)


@pytest.mark.slow
def test_cluster_without_keys_takes_any_options() -> None:
    world = World(5, config=OPTIONS["masterless"])
    world.run(3)
    restart(world, "failover", *FIVE)
    assert is_written(world, "n1")


def test_record_of_release_0_15_protects_the_keys() -> None:
    world = cluster_with_keys("masterless")
    fields = msgspec.msgpack.decode(world.hosts["n1"].disk.meta(SAVED_OPTIONS))
    kill_all(world)
    world.change_disk("n1", PutMeta(SAVED_OPTIONS, msgspec.msgpack.encode(fields[:5])))
    restart(world, "failover", "n1")
    assert exited(world) == {"n1"}


@pytest.mark.slow
def test_directory_without_a_record_opens_after_a_mistake_and_is_then_protected() -> None:
    world = cluster_with_keys("single-n1")
    kill_all(world)
    for name in FIVE:
        world.change_disk(name, PutMeta(SAVED_OPTIONS, b""))
    restart(world, "single-n2", "n1")
    assert not exited(world)

    restart(world, "single-n1", *FIVE)
    assert_has_every_key(world)
    restart(world, "single-n2", "n1")
    assert exited(world) == {"n1"}
