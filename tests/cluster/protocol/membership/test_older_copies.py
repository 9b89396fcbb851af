"""Tests that a node detects an outdated disk from the commit counts that its peers report."""

from __future__ import annotations

from itertools import permutations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS, SECOND, Config
from cluster.protocol.messages import DeleteRequest, PutRequest
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.disk import Disk
from cluster.sim.simulator import World

NAMES = ("n1", "n2", "n3")
QUICK_REAPING = replace(
    DEMO,
    ring=replace(DEMO.ring, partitions=4),
    reap=replace(DEMO.reap, tombstone_grace_us=100 * MS, period_us=50 * MS),
)


@pytest.mark.slow
def test_older_copy_is_detected_after_it_has_accepted_writes_in_isolation() -> None:
    world = World(1, DEMO)
    SimulatedCluster(world).start_initial_nodes(3)

    def write(count: int) -> None:
        for number in range(count):
            world.ask("n2", PutRequest(b"k%d" % number, b"v"), lambda _response: None)
        world.run(world.now + SECOND)

    world.run(world.now + 3 * SECOND)
    host = world.host("n2")
    backup = host.disk.backup()
    write(1)
    world.kill("n2")
    host.disk = backup
    for peer in ("n1", "n3"):
        world.network.cut(host.name, world.host(peer).name)
    world.start("n2")
    write(20)
    assert host.halted is None
    assert len(host.disk.partition_key_pairs()) == 20
    world.network.heal()
    assert world.run_until(lambda: host.halted is not None, 20 * SECOND)
    assert host.halted is not None
    assert host.halted.kind == "older-copy"


def stop_after_a_removed_tombstone(config: Config = QUICK_REAPING) -> tuple[World, Disk]:
    """Return a stopped cluster without any trace of a deleted key, and a copy of n3's disk from
    before the delete.
    """
    world = World(1, config)
    SimulatedCluster(world).start_initial_nodes(3)
    world.run(world.now + 2 * SECOND)
    responses = []
    world.ask("n1", PutRequest(b"k", b"v"), responses.append)
    world.run(world.now + 50 * MS)
    backup = world.host("n3").disk.backup()
    world.ask("n1", DeleteRequest(b"k", responses[0].context), responses.append)
    assert world.run_until(lambda: not nodes_with_a_key(world), 5 * SECOND)
    for name in NAMES:
        world.kill(name)
    return world, backup


def nodes_with_a_key(world: World) -> list[str]:
    return [name for name in NAMES if world.host(name).disk.partition_key_pairs()]


def start(world: World, names: tuple[str, ...] = NAMES, *, restored: bool = False) -> list[str]:
    """Start the nodes in turn, and return those that have exited because of an older copy."""
    for name in names:
        world.start(name, NAMES, from_backup=restored)
        world.run(world.now + 300 * MS)
    world.run(world.now + 2 * SECOND)
    halts = {name: world.host(name).halted for name in NAMES}
    assert all(halt is None or halt.older_copy for halt in halts.values())
    return [name for name, halt in halts.items() if halt]


def stop(world: World) -> None:
    for name in NAMES:
        world.kill(name)


@pytest.mark.slow
@pytest.mark.parametrize("order", list(permutations(NAMES)))
def test_copy_from_before_a_delete_is_refused_after_a_shutdown(order: tuple[str, ...]) -> None:
    world, backup = stop_after_a_removed_tombstone()
    world.host("n3").disk = backup
    assert start(world, order) == ["n3"]
    assert nodes_with_a_key(world) == ["n3"]


@pytest.mark.slow
def test_restored_on_the_older_copy_alone_does_not_get_it_admitted() -> None:
    world, backup = stop_after_a_removed_tombstone()
    world.host("n3").disk = backup
    start(world, ("n1", "n2"))
    assert start(world, ("n3",), restored=True) == ["n3"]


@pytest.mark.slow
def test_moved_directory_starts() -> None:
    world, _ = stop_after_a_removed_tombstone()
    world.host("n3").disk = world.host("n3").disk.backup()
    assert start(world) == []


@pytest.mark.slow
def test_backup_that_spans_a_removal_of_tombstones_can_be_restored_and_restarted() -> None:
    world, backup = stop_after_a_removed_tombstone()
    for name in ("n1", "n2"):
        world.host(name).disk = world.host(name).disk.backup()
    world.host("n3").disk = backup
    assert start(world, ("n1", "n2")) == []
    stop(world)
    assert start(world) == []


@pytest.mark.slow
def test_snapshots_from_different_times_need_restored_and_keep_their_identities() -> None:
    world, snapshot = stop_after_a_removed_tombstone()
    snapshot.is_original = True
    world.host("n3").disk = snapshot
    assert start(world) == ["n3"]
    stop(world)
    assert start(world, restored=True) == []
    assert world.host("n1").node.members.replaced.member_names() == ()


@pytest.mark.slow
def test_only_replica_can_be_restored_from_a_backup() -> None:
    ring = replace(QUICK_REAPING.ring, replicas=1)
    data = replace(DEMO.data, write_quorum=1, read_quorum=1)
    world, backup = stop_after_a_removed_tombstone(replace(QUICK_REAPING, ring=ring, data=data))
    world.host("n3").disk = backup
    assert start(world) == []
