"""Tests of wiped nodes that start before they meet the nodes that still have data."""

from __future__ import annotations

import pytest

from cluster.protocol.inputs import AcceptLossCommand
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered
from tests.cluster.protocol.store.loss_trials import WrittenWorld

pytestmark = pytest.mark.slow


def wipe_owners_in_a_split(size: int, replicas: int) -> tuple[WrittenWorld, tuple[str, ...]]:
    """Return a split cluster in which the owners of partition 0 have started from scratch."""
    world = WrittenWorld(size, replicas)
    owners = world.kill_owners()
    world.partition(owners, tuple(name for name in world.hosts if name not in owners))
    world.start(owners[0], (), wipe=True)
    for name in owners[1:]:
        world.start(name, owners[:1], wipe=True)
    world.run(2)
    return world, owners


@pytest.mark.parametrize(("size", "replicas"), [(3, 1), (3, 2), (4, 3), (5, 3)])
def test_wiped_nodes_rejoin_the_survivors_and_report_the_loss(size: int, replicas: int) -> None:
    world, owners = wipe_owners_in_a_split(size, replicas)
    world.heal()
    world.settle()
    assert world.certainly_lost() == world.missing() != set()
    survivor = next(node for node in world.live() if node.name not in owners)
    assert set(survivor.members.replaced.member_names()) == set(owners)


def test_old_data_directory_that_starts_later_stays_out_of_a_new_cluster() -> None:
    world, owners = wipe_owners_in_a_split(3, 2)
    (old,) = (name for name in world.hosts if name not in owners)
    world.kill(old)
    world.heal()
    world.start(old, ())
    world.run(5)
    assert [node.name for node in world.live() if old in node.members.records] == [old]


def wipe_failover_master() -> Mastered:
    cluster = Mastered("failover")
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.wait(0.5)
    cluster.world.kill("n1")
    cluster.world.wipe_disk("n1")
    return cluster


@pytest.mark.parametrize("isolated_s", [0, 3])
def test_wiped_failover_master_copies_the_data_of_a_follower(isolated_s: int) -> None:
    cluster = wipe_failover_master()
    cluster.cut("n1")
    cluster.start("n1")
    cluster.wait(isolated_s)
    cluster.heal()
    cluster.wait(5)
    assert cluster.masters() == ["n2"]
    assert all(b"k" in cluster.copies(name) for name in FOUNDERS)
    (row,) = cluster.node("n1").transfers.losses.status_rows()
    assert row.holders == ("n1",), "the old disk might have had further writes"


def test_wiped_failover_node_that_has_to_take_over_reports_the_loss() -> None:
    cluster = wipe_failover_master()
    cluster.start("n1")
    cluster.wait(0.3)
    for name in FOUNDERS[1:]:
        cluster.world.kill(name)
    assert cluster.until(lambda: cluster.masters() == ["n1"])
    losses = cluster.node("n1").transfers.losses
    assert [row.state for row in losses.status_rows()] == ["lost"]
    cluster.ask("n1", AcceptLossCommand())
    assert not losses.status_rows()
