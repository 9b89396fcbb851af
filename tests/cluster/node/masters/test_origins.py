"""Tests that a `failover` master that started empty never erases the data of a follower."""

from __future__ import annotations

import msgspec
import pytest

from cluster.facts.envelope import Fact
from cluster.node.masters import origins
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import AcceptLossCommand, SnapshotQuery
from cluster.protocol.messages import DeleteRequest, GetRequest, Precondition, PutRequest
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered

FOLLOWERS = FOUNDERS[1:]


def stopped_cluster() -> Mastered:
    """Return a cluster whose nodes have all stopped with the keys `old` and `both`."""
    cluster = Mastered("failover")
    assert (cluster.put("n1", "both", "old"), cluster.put("n1", "old", "old")) == ("ok", "ok")
    cluster.wait(0.5)
    for name in FOUNDERS:
        cluster.world.kill(name)
    return cluster


def serve_alone_with_empty_disk(cluster: Mastered, name: str) -> None:
    cluster.world.wipe_disk(name)
    cluster.world.start(name, tuple(seed for seed in FOUNDERS if seed != name))
    assert cluster.until(lambda: cluster.masters() == [name])
    assert (cluster.put(name, "both", "new"), cluster.put(name, "new", "new")) == ("ok", "ok")


def restart(cluster: Mastered, name: str) -> None:
    cluster.wait(0.1)
    cluster.world.kill(name)
    cluster.world.start(name, tuple(seed for seed in FOUNDERS if seed != name))


def assert_all_nodes_have_all_writes(
    cluster: Mastered, *, is_master_disk_lost: bool = True
) -> None:
    """Check the merged data. A master's lost disk might have had further writes."""
    cluster.wait(8)
    assert [cluster.get("n3", key) for key in ("old", "both", "new")] == ["old", "new", "new"]
    assert all(cluster.copies(name) == cluster.copies("n1") for name in FOUNDERS)
    assert loss_subcodes(cluster) == ({"possible-loss"} if is_master_disk_lost else set())


def loss_subcodes(cluster: Mastered) -> set[str]:
    responses = [cluster.ask(name, SnapshotQuery()) for name in FOUNDERS]
    view = fold(ClusterView(), [each for each in responses if isinstance(each, Fact)])
    findings = assess_health(view, cluster.world.now).findings
    return {each.subcode for each in findings if each.code in ("data-lost", "writes-discarded")}


@pytest.mark.slow
def test_wiped_master_that_wrote_and_restarted_keeps_the_writes_of_both_disks() -> None:
    cluster = stopped_cluster()
    serve_alone_with_empty_disk(cluster, "n1")
    restart(cluster, "n1")
    cluster.wait(3)
    for name in FOLLOWERS:
        cluster.start(name)
    assert_all_nodes_have_all_writes(cluster)


@pytest.mark.slow
def test_follower_of_a_wiped_master_does_not_erase_the_data_either() -> None:
    cluster = stopped_cluster()
    serve_alone_with_empty_disk(cluster, "n1")
    cluster.world.wipe_disk("n2")
    cluster.world.start("n2", ("n1", "n3"))
    cluster.wait(1)
    cluster.world.kill("n1")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    for name in ("n3", "n4", "n5", "n1"):
        cluster.start(name)
    assert_all_nodes_have_all_writes(cluster)


@pytest.mark.slow
def test_recorded_loss_ends_when_the_master_has_merged_the_earlier_data() -> None:
    cluster = Mastered("failover")
    assert cluster.put("n1", "old", "old") == "ok"
    cluster.world.kill("n1")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    cluster.start("n1")
    cluster.wait(2)
    cluster.world.kill("n1")
    cluster.world.kill("n2")
    cluster.world.wipe_disk("n1")
    cluster.start("n1")
    cluster.wait(0.3)
    for name in FOLLOWERS:
        cluster.world.kill(name)
    restart(cluster, "n1")
    assert cluster.until(lambda: cluster.masters() == ["n1"])
    assert cluster.node("n1").transfers.losses.status_rows()
    responses = []
    put_if_absent = PutRequest(b"old", b"new", condition=Precondition(absent=True))
    for request in (GetRequest(b"old"), DeleteRequest(b"old"), put_if_absent):
        cluster.world.ask("n1", request, responses.append)
    cluster.wait(0.1)
    assert [response.error for response in responses] == ["not known"] * 3
    assert (cluster.put("n1", "both", "new"), cluster.put("n1", "new", "new")) == ("ok", "ok")
    for name in FOLLOWERS:
        cluster.start(name)
    assert_all_nodes_have_all_writes(cluster, is_master_disk_lost=False)


@pytest.mark.slow
def test_data_of_an_earlier_release_is_not_erased() -> None:
    cluster = stopped_cluster()
    for name in FOUNDERS:
        del cluster.world.host(name).disk.durable.metas[origins._ORIGINS_KEY]
    serve_alone_with_empty_disk(cluster, "n1")
    for name in FOLLOWERS:
        cluster.start(name)
    assert_all_nodes_have_all_writes(cluster)


@pytest.mark.slow
def test_writes_discarded_after_a_split_are_reported_until_the_loss_is_accepted() -> None:
    cluster = Mastered("failover")
    cluster.cut("n1", "n2")
    assert cluster.until(lambda: cluster.masters() == ["n1", "n3"])
    assert cluster.put("n3", "k", "v") == "ok"
    cluster.heal()
    cluster.wait(5)
    assert cluster.get("n3", "k") == ""
    for name in FOUNDERS:
        restart(cluster, name)
    cluster.wait(5)
    assert loss_subcodes(cluster) == {"earlier"}
    for name in FOUNDERS:
        cluster.ask(name, AcceptLossCommand(()))
    assert not loss_subcodes(cluster)


def test_rejected_origin_reaches_the_disk_before_the_first_key() -> None:
    cluster = stopped_cluster()
    cluster.world.wipe_disk("n1")
    cluster.world.start("n1", FOLLOWERS)
    disk = cluster.world.host("n1").disk
    assert cluster.until(lambda: cluster.masters() == ["n1"])
    disk.full = True
    assert cluster.until(lambda: not disk._committing and not disk._queued)
    disk.full = False
    assert not msgspec.msgpack.decode(disk.durable.metas[origins._ORIGINS_KEY])[0]
    assert cluster.put("n1", "new", "new") == "ok"
    assert msgspec.msgpack.decode(disk.durable.metas[origins._ORIGINS_KEY])[0]
