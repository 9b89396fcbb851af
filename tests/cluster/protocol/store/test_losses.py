"""Tests of the memory of partitions that started empty. The simulated disks are the judge."""

from __future__ import annotations

from itertools import permutations

import pytest
from msgspec.structs import replace

from cluster.config import ArchitectureName
from cluster.protocol.inputs import AcceptLossCommand, ForgetCommand, LeaveCommand
from cluster.values.losses import Loss, merge_losses
from cluster.values.members import NodeId
from tests.cluster.node.masters.small_cluster import Mastered
from tests.cluster.protocol.store.loss_trials import PARTITIONS, WrittenWorld, run_trial

REPLICAS = [1, 2, *(pytest.param(n, marks=pytest.mark.slow) for n in (3, 4, 5))]


def without_owners(replicas: int = 1) -> tuple[WrittenWorld, tuple[str, ...]]:
    """Return a cluster that has removed all owners of partition 0, and those owners."""
    world = WrittenWorld(2 * replicas + 1, replicas)
    owners = world.kill_owners()
    world.settle()
    assert 0 in world.missing()
    assert world.reported() == world.missing()
    return world, owners


@pytest.mark.slow
@pytest.mark.parametrize("replicas", REPLICAS)
def test_loss_is_reported_until_a_holder_has_returned_the_data(replicas: int) -> None:
    world, owners = without_owners(replicas)
    assert world.states() == {"unreachable"}
    world.rejoin(owners[0])
    world.until(lambda: world.states() == {"returning"}, 10)
    world.until(lambda: not world.states(), 20)
    _, key = world.keys[0]
    assert all(world.hosts[NodeId(name)].disk.record(0, key) for name in world.owners_of(0))


@pytest.mark.slow
@pytest.mark.parametrize("replicas", REPLICAS)
def test_loss_is_reported_if_the_owners_return_empty_before_their_removal(replicas: int) -> None:
    world = WrittenWorld(replicas + 2, replicas)
    world.rejoin(*world.kill_owners(), wipe=True)
    world.settle()
    assert world.certainly_lost() == world.missing() != set()
    assert world.reported() == (world.missing() if replicas == 1 else set(range(PARTITIONS)))
    assert world.states() == {"lost"}


@pytest.mark.slow
def test_loss_survives_restarts_and_the_replacement_of_every_node() -> None:
    world, owners = without_owners()
    world.rejoin(*owners, wipe=True)
    world.settle()
    for name in ("n1", "n2", "n3"):
        world.kill(name)
    world.rejoin("n1", "n2", "n3")
    world.settle()
    assert world.states() == {"lost"}
    world.rejoin("n4", "n5")
    world.settle()
    for name in ("n1", "n2", "n3"):
        world.call(name, LeaveCommand(), 30)
    world.settle()
    assert world.reported() == world.missing()


@pytest.mark.slow
def test_outdated_replica_does_not_end_a_later_loss() -> None:
    world = WrittenWorld(6, 2)
    outdated = world.owners_of(0)[0]
    world.kill(outdated)
    world.settle()
    world.write_everywhere()
    world.kill_owners()
    world.settle()
    world.rejoin(outdated)
    world.settle()
    assert world.reported() == world.missing() != set()


@pytest.mark.slow
def test_accepted_loss_is_not_reopened_by_a_node_that_was_down() -> None:
    world, _ = without_owners()
    first, second = (node.name for node in world.live())
    world.kill(second)
    assert world.call(first, AcceptLossCommand()) is None
    world.kill(first)
    world.rejoin(first, second)
    world.settle()
    assert not world.reported()


@pytest.mark.slow
def test_acceptance_covers_neither_other_partitions_nor_later_losses() -> None:
    world, owners = without_owners()
    world.call(world.live()[0].name, AcceptLossCommand((0,)))
    world.run(1)
    assert world.reported() == world.missing() - {0} != set()
    world.rejoin(*owners)
    world.settle()
    world.write_everywhere()
    world.kill_owners()
    world.settle()
    assert 0 in world.reported()


@pytest.mark.slow
def test_forgetting_the_holders_accepts_the_loss() -> None:
    world, owners = without_owners()
    world.call(world.live()[0].name, ForgetCommand(tuple(map(NodeId, owners))))
    world.until(lambda: not world.states(), 5)


@pytest.mark.slow
def test_old_disks_end_the_loss_after_a_restart_of_all_nodes() -> None:
    world, (owner,) = without_owners()
    host = world.hosts[NodeId(owner)]
    old_disk = host.disk
    world.rejoin(owner, wipe=True)
    world.settle()
    for name in world.hosts:
        world.kill(name)
    host.disk = old_disk
    world.rejoin(*world.hosts)
    world.settle()
    assert world.reported() == world.missing() == set()


@pytest.mark.slow
@pytest.mark.parametrize("replicas", REPLICAS)
def test_new_cluster_and_overlapping_joins_record_no_loss(replicas: int) -> None:
    world = WrittenWorld(replicas, replicas)
    for name in ("a", "b", "c", "d"):
        world.rejoin(name)
        world.run(0.16)
    world.settle()
    assert not any(node.transfers.losses.records for node in world.live())


@pytest.mark.slow
def test_healed_split_leaves_no_loss() -> None:
    world = WrittenWorld(5, 2)
    owners = world.owners_of(0)
    world.partition(owners, tuple(name for name in world.hosts if name not in owners))
    world.run(20)
    assert world.states() == {"unreachable"}
    world.heal()
    world.until(lambda: "lost" in world.states() or not world.states(), 20)
    assert not world.states()


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "owner"), [("single", "n1"), ("primary", "n2")])
def test_wiped_only_replica_is_reported(kind: ArchitectureName, owner: str) -> None:
    cluster = Mastered(kind)
    owned = cluster.node(owner).placement.owned_partitions()
    cluster.world.kill(owner)
    cluster.world.wipe_disk(owner)
    cluster.start(owner)
    cluster.wait(3)
    (row,) = cluster.node("n5").transfers.losses.status_rows()
    assert (row.partitions, row.state, row.holders) == (owned, "lost", (owner,))


def test_restart_of_a_single_master_without_keys_is_no_loss() -> None:
    cluster = Mastered("single")
    cluster.world.kill("n1")
    cluster.start("n1")
    cluster.wait(3)
    assert not cluster.node("n5").transfers.losses.records


def test_records_merge_to_the_same_result_in_any_order() -> None:
    a, b = (NodeId("a"), 1), (NodeId("b"), 1)
    loss = Loss(0, (a, b), serial=2, needed=2)
    earlier = replace(loss, serial=1, accepted=True)
    for x, y, z in permutations(
        (earlier, replace(loss, returned=(a,)), replace(loss, returned=(b,)))
    ):
        assert merge_losses(merge_losses(x, y), z) == replace(loss, returned=(a, b))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 62, 1, 3, 4])
def test_reported_losses_match_the_disks_under_random_faults(seed: int) -> None:
    """In seed 62, the only holder that returns is no longer an owner."""
    run_trial(seed)
