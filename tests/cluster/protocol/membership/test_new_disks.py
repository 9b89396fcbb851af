"""Tests of members that restart with empty disks. The cluster can lose keys if several members lose
their disks at once.
"""

from __future__ import annotations

from copy import deepcopy

import pytest
from msgspec.structs import replace

from cluster.config import LAN
from cluster.protocol.inputs import AcceptLossCommand, DrainCommand, LeaveCommand
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    WriteResponse,
)
from cluster.sim.disk import Disk
from cluster.values.members import MemberState, NodeId
from tests.support.world import World

NAMES = ("n1", "n2", "n3", "n4", "n5")
LOST = ("n3", "n4", "n5")
KEYS = [b"key%d" % i for i in range(120)]


def written(size: int = 5) -> World:
    world = World(size)
    world.until(world.agreed, 10, "a ring")
    for key in KEYS:
        response = world.call("n1", PutRequest(key, b"v"))
        assert isinstance(response, WriteResponse)
    world.run(1)
    return world


def power_cut(world: World, *unmounted: str) -> dict[str, Disk]:
    """Restart all nodes at once, some with empty disks, and return the original disks."""
    for name in NAMES:
        world.kill(name)
    real = {name: world.hosts[NodeId(name)].disk for name in unmounted}
    world.run(1)
    for name in NAMES:
        seeds = tuple(other for other in NAMES if other != name)
        world.start(name, seeds, wipe=name in unmounted)
    world.until(world.agreed, 20, "a ring")
    return real


def found(world: World) -> int:
    """Return the number of readable keys."""
    answers = [world.call("n1", GetRequest(key)) for key in KEYS]
    return sum(isinstance(a, ReadResponse) and bool(a.versions.siblings) for a in answers)


def suspects(world: World) -> set[str]:
    """Return the members whose disks were replaced and might be missing data."""
    known = {name for node in world.live() for name in node.members.replaced.member_names()}
    if len(known) < world.config.data.write_quorum:
        return set()
    return known & {node.name for node in world.live() if node.transfers.unproven}


@pytest.mark.slow
@pytest.mark.long
def test_possible_data_loss_is_reported_when_a_quorum_returns_with_new_disks() -> None:
    world = written()
    assert not suspects(world), "a new cluster has lost nothing"
    real = power_cut(world, *LOST)
    assert found(world) < len(KEYS)
    assert suspects(world)
    world.run(60)
    world.kill("n1")
    world.run(0.2)
    world.start("n1")
    world.until(world.agreed, 20, "n1 to be back")
    assert suspects(world), "it stays true, whoever restarts"
    world.call("n3", LeaveCommand(), 20)
    world.run(1)
    world.hosts[NodeId("n3")].disk = real["n3"]
    world.start("n3")
    world.until(lambda: world.hosts[NodeId("n3")].node is None, 5, "the old disk to be refused")
    halted = world.hosts[NodeId("n3")].halted
    assert halted is not None
    assert halted.kind == "newer-disk"
    for name in NAMES:
        world.kill(name)
    for name, disk in real.items():
        world.hosts[NodeId(name)].disk = disk
    for name in NAMES:
        world.start(name)
    world.until(lambda: world.agreed() and len(world.live()) == 5, 20, "all to be back")
    assert found(world) == len(KEYS), "their old disks are taken back"
    world.run(60)
    assert not suspects(world)


@pytest.mark.slow
def test_replacing_disks_one_at_a_time_loses_nothing() -> None:
    world = written()
    for name in LOST:
        world.kill(name)
        world.run(0.3)
        world.start(name, ("n1",), wipe=True)
        world.until(world.agreed, 20, f"{name} to be filled")
        assert not suspects(world)
    assert found(world) == len(KEYS)
    world.run(60)
    assert not any(node.members.replaced.member_names() for node in world.live())


@pytest.mark.slow
def test_replacing_one_disk_while_another_member_is_down_loses_nothing() -> None:
    world = written()
    world.kill("n2")
    world.until(
        lambda: world.all_see("n2", MemberState.REMOVED), 20, "the ring to go on without n2"
    )
    world.until(world.agreed, 20)
    world.kill("n3")
    world.run(0.3)
    world.start("n3", ("n1",), wipe=True)
    world.until(world.agreed, 20, "n3 to be filled")
    assert not suspects(world)
    world.start("n2")
    world.until(world.agreed, 20, "n2 to be back")
    assert not suspects(world)
    assert found(world) == len(KEYS)


@pytest.mark.slow
def test_draining_and_undraining_clears_the_data_loss_warning() -> None:
    """An operator accepts the loss of a node's old disk by moving the node's partitions to other
    nodes and back again.
    """
    world = written()
    power_cut(world, *LOST)
    for name in LOST:
        for on in (True, False):
            world.call(name, DrainCommand(on=on))
            world.run(1)
            world.until(world.agreed, 60, f"{name} to drain, or to be filled again")
    assert not suspects(world)


@pytest.mark.slow
def test_disk_restored_from_a_backup_is_rejected_and_resurrects_no_data() -> None:
    world = written(3)
    here = world.hosts[NodeId("n2")]
    world.kill("n2")
    backup = deepcopy(here.disk)
    world.start("n2")
    world.until(world.agreed, 10, "n2 to be back")
    world.run(5)
    read = world.call("n1", GetRequest(KEYS[0]))
    assert isinstance(read, ReadResponse)
    world.call("n1", DeleteRequest(KEYS[0], read.versions.context))
    world.run(5)
    # Back up the disk of the running node. Later, only its lower number of committed writes shows
    # that the backup is outdated.
    running = deepcopy(here.disk)
    for key in KEYS[1:]:
        world.call("n1", PutRequest(key, b"later"))
    world.run(5)
    for older in (backup, running):
        world.kill("n2")
        here.disk = older
        world.start("n2")
        world.until(lambda: here.node is None, 5, "the copy to be refused")
        assert here.halted is not None
        assert here.halted.older_copy
    world.start("n2", ("n1",), wipe=True)
    world.until(lambda: world.agreed() and len(world.live()) == 3, 20, "n2 with an empty disk")


def test_peers_stop_awaiting_the_old_disk_as_soon_as_its_loss_is_accepted() -> None:
    ring = replace(LAN.ring, replicas=1, partitions=8)
    data = replace(LAN.data, read_quorum=1, write_quorum=1)
    world, names = World(seed=1, config=replace(LAN, ring=ring, data=data)), NAMES[:3]
    for name in names:
        world.start(name, names)
        world.run(2)
    for key in KEYS[:10]:
        world.call("n1", PutRequest(key, b"value"))
    world.kill("n2")
    world.run(1)
    world.start("n2", names, wipe=True)
    world.run(10)
    assert any(node.members.replaced.member_names() for node in world.live())
    for name in names:
        world.call(name, AcceptLossCommand())
        world.run(0.3)
    assert not any(node.members.replaced.member_names() for node in world.live())
