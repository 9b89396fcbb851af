"""Tests that a `failover` master that returns without its disk gives a possible loss."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.protocol.inputs import AcceptLossCommand
from tests.cluster.node.masters.failover_support import strict_status
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered
from tests.system.procedures.simulated import run_with_json

pytestmark = pytest.mark.slow


def after_failover() -> Mastered:
    """Return a cluster whose master n1 has crashed right after its first write."""
    cluster = Mastered("failover")
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.wait(0.01)
    cluster.world.kill("n1")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    return cluster


def replace_disk(cluster: Mastered, name: str) -> None:
    cluster.world.kill(name)
    cluster.world.wipe_disk(name)
    cluster.start(name)
    cluster.wait(4)


def restart_all(cluster: Mastered) -> None:
    running = [name for name in FOUNDERS if cluster.world.host(name).running]
    for name in running:
        cluster.world.kill(name)
    for name in running:
        cluster.start(name)
    cluster.wait(4)


def lost_holders(cluster: Mastered) -> set[str]:
    rows = cluster.node("n3").transfers.losses.status_rows()
    return {name for row in rows for name in row.holders}


def test_loss_is_reported_across_restarts_until_it_is_accepted() -> None:
    cluster = after_failover()
    restart_all(cluster)
    replace_disk(cluster, "n1")
    assert lost_holders(cluster) == {"n1"}
    restart_all(cluster)
    assert [cluster.get("n3", key) for key in ("k", "absent")] == ["v", "!not known"]
    exit_status, subcodes = strict_status(cluster)
    assert exit_status == 1
    assert "possible-loss" in subcodes
    cluster.ask("n3", AcceptLossCommand())
    cluster.wait(1)
    restart_all(cluster)
    assert not lost_holders(cluster)


def test_status_does_not_advise_a_restart_with_the_old_disk() -> None:
    cluster = after_failover()
    replace_disk(cluster, "n1")
    _, report = run_with_json(cluster.world, "status", cluster.world.host("n2").http_address)
    assert "repeat their writes" in str(report)
    assert "stop all nodes" not in str(report)


def test_master_that_returns_empty_before_the_failover_gives_a_loss() -> None:
    cluster = Mastered("failover")
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.wait(0.01)
    replace_disk(cluster, "n1")
    assert lost_holders(cluster) == {"n1"}


def test_master_that_the_remaining_master_never_met_gives_a_loss() -> None:
    cluster = Mastered("failover")
    cluster.cut("n1")
    assert cluster.until(lambda: cluster.masters() == ["n1", "n2"])
    assert cluster.put("n2", "k", "v") == "ok"
    cluster.wait(0.01)
    cluster.world.kill("n2")
    cluster.heal()
    replace_disk(cluster, "n2")
    assert lost_holders(cluster) == {"n2"}


def test_loss_is_recorded_again_if_its_only_record_is_erased() -> None:
    cluster = after_failover()
    cluster.node("n2").transfers.losses.announce = lambda: None  # Its messages are lost.
    cluster.world.wipe_disk("n1")
    cluster.start("n1")
    follower = cluster.node("n3")
    assert cluster.world.run_until(follower.policy._master_disks.lost, 5 * SECOND)
    assert not lost_holders(cluster), "the heartbeat must overtake the record"
    replace_disk(cluster, "n2")
    assert "n1" in lost_holders(cluster)


def test_former_master_can_lose_its_disk_once_it_has_copied_its_successor() -> None:
    cluster = after_failover()
    cluster.world.kill("n5")
    cluster.start("n1")
    cluster.wait(2)
    replace_disk(cluster, "n1")
    cluster.start("n5")  # This node has missed the comparison.
    cluster.wait(2)
    assert not lost_holders(cluster)


def test_follower_can_lose_its_disk() -> None:
    cluster = after_failover()
    replace_disk(cluster, "n4")
    assert not lost_holders(cluster)


def test_master_without_keys_can_restart() -> None:
    cluster = Mastered("failover")
    cluster.world.kill("n1")
    cluster.start("n1")
    cluster.wait(4)
    assert not lost_holders(cluster)
