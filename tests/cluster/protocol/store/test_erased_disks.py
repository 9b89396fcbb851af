"""Tests of the losses that fewer than N erased disks can cause. The simulated disks are the judge."""

from __future__ import annotations

import pytest

from cluster.protocol.inputs import AcceptLossCommand, ForgetCommand, KeyCoverageQuery
from cluster.protocol.messages import GetRequest, PutRequest, Refusal, WriteResponse
from cluster.protocol.store.ring import partition_of
from cluster.values.key_pages import KeyCoverage
from cluster.values.members import NodeId
from tests.cluster.protocol.store.loss_trials import PARTITIONS, WrittenWorld

pytestmark = [pytest.mark.slow, pytest.mark.long]

EVERY_PARTITION = set(range(PARTITIONS))
KEYS = [b"late%d" % number for number in range(24)]


def stopped_with_only_copies(size: int) -> tuple[WrittenWorld, tuple[str, ...]]:
    """Return a cluster in which two owners of partition 0 have stored `KEYS` behind a split, and
    have then crashed. Also return those two nodes.
    """
    world = WrittenWorld(size, 3)
    pair = world.owners_of(0)[:2]
    world.partition(pair, tuple(name for name in world.hosts if name not in pair))
    world.run(4)
    for key in KEYS:
        response = world.call(pair[0], PutRequest(key, b"v"))
        assert isinstance(response, WriteResponse)
        assert response.outcome == "ok"
    for name in pair:
        world.kill(name)
    world.heal()
    return world, pair


def restart_running_nodes(world: WrittenWorld) -> None:
    names = [node.name for node in world.live()]
    for name in names:
        world.kill(name)
    world.rejoin(*names)
    world.settle()


def unknown_partitions(world: WrittenWorld) -> set[int]:
    """Return the partitions in which a read of one of `KEYS` fails as `not known`."""
    responses = {key: world.call(world.live()[0].name, GetRequest(key)) for key in KEYS}
    unknown = [k for k, r in responses.items() if isinstance(r, Refusal) and r.error == "not known"]
    return {partition_of(key, PARTITIONS) for key in unknown}


def has_records(world: WrittenWorld) -> bool:
    return any(node.transfers.losses.records for node in world.live())


@pytest.mark.parametrize("size", [3, 5])
def test_two_erased_disks_are_a_possible_loss_of_every_partition_until_it_is_accepted(size):
    world, pair = stopped_with_only_copies(size)
    world.rejoin(*pair, wipe=True)
    world.settle()
    restart_running_nodes(world)
    assert world.reported() == unknown_partitions(world) == EVERY_PARTITION
    assert (world.states(), world.certainly_lost()) == ({"lost"}, set())
    coverage = world.call("n1", KeyCoverageQuery())
    assert isinstance(coverage, KeyCoverage)
    assert coverage.lost == EVERY_PARTITION
    world.call("n1", AcceptLossCommand((0,)))
    world.run(2)
    assert world.reported() == EVERY_PARTITION - {0}
    world.call("n1", AcceptLossCommand())
    world.run(2)
    assert world.reported() == unknown_partitions(world) == set()


def test_removed_nodes_are_a_loss_only_when_they_return_empty():
    world, (first, second) = stopped_with_only_copies(5)
    world.settle()
    restart_running_nodes(world)
    assert not has_records(world)
    world.rejoin(first, wipe=True)
    world.settle()
    assert world.states() == {"unreachable"}
    assert 0 in world.reported() != EVERY_PARTITION
    world.rejoin(second, wipe=True)
    world.settle()
    assert world.reported() == unknown_partitions(world) == EVERY_PARTITION


@pytest.mark.parametrize("remedy", ["return", "forget"])
def test_loss_beside_one_erased_disk_ends_with_the_other_holder(remedy):
    world, (erased, intact) = stopped_with_only_copies(3)
    world.rejoin(erased, wipe=True)
    world.settle()
    assert (world.states(), unknown_partitions(world)) == ({"unreachable"}, EVERY_PARTITION)
    if remedy == "return":
        world.rejoin(intact)
    else:
        world.call(erased, ForgetCommand((NodeId(intact),)))
    world.until(lambda: not world.states(), 20)
    assert not unknown_partitions(world)


def test_key_is_not_denied_between_a_removal_and_the_record_of_the_loss():
    world, (erased, _) = stopped_with_only_copies(3)
    (survivor,) = world.live()
    world.rejoin(erased, wipe=True)
    world.until(lambda: len(survivor.placement.ring.members) == 2, 30)
    for key in KEYS:
        assert isinstance(world.call(survivor.name, GetRequest(key)), Refusal)
    coverage = world.call(survivor.name, KeyCoverageQuery())
    assert isinstance(coverage, KeyCoverage)
    assert coverage.replicas == 3


def test_disks_that_are_replaced_in_turn_after_two_removals_record_nothing():
    world, pair = stopped_with_only_copies(5)
    world.settle()
    world.rejoin(*pair)
    world.settle()
    for name in (*pair, *world.hosts):
        world.kill(name)
        world.run(0.3)
        world.rejoin(name, wipe=True)
        world.run(0.2)
        world.until(world.agreed, 30)
    assert not has_records(world)


@pytest.mark.parametrize("second_fault", ["wipe", "corruption"])
def test_two_faults_of_one_nodes_disks_are_one_lost_replica(second_fault):
    world, (erased, intact) = stopped_with_only_copies(3)
    world.rejoin(erased, wipe=True)
    world.run(0.3)
    if second_fault == "wipe":
        world.kill(erased)
        world.rejoin(erased, wipe=True)
    else:
        disk = world.hosts[NodeId(erased)].disk
        partition, key = disk.partition_key_pairs()[0]
        disk.try_corrupt_record(partition, key)
        world.call(erased, GetRequest(key))
    world.settle()
    assert world.states() == {"unreachable"}
    world.rejoin(intact)
    world.until(lambda: not world.states(), 20)
    assert not unknown_partitions(world)


def test_nodes_that_were_removed_in_turn_can_return_empty_together():
    world = WrittenWorld(5, 3)
    pair = world.owners_of(0)[:2]
    for name in pair:
        world.kill(name)
        world.settle()
    world.rejoin(*pair, wipe=True)
    world.settle()
    assert not has_records(world)


def test_accepted_loss_is_not_reopened_when_its_holders_return_empty():
    world = WrittenWorld(7, 3)
    owners = world.kill_owners()
    world.settle()
    world.call(world.live()[0].name, AcceptLossCommand())
    world.rejoin(owners[0], wipe=True)
    world.settle()
    assert 0 not in world.reported()


def test_acceptance_of_an_unknown_partition_changes_nothing():
    world = WrittenWorld(3, 1)
    world.kill_owners()
    world.settle()
    refusal = world.call(world.live()[0].name, AcceptLossCommand((0, PARTITIONS)))
    assert isinstance(refusal, Refusal)
    assert refusal.status == 400
    assert 0 in world.reported()
