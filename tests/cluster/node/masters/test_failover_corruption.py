"""Tests of corrupt records in a `failover` cluster."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.protocol.effects import Response
from cluster.protocol.inputs import CorruptionFound
from cluster.protocol.messages import GetRequest, Heartbeat, PutRequest, Refusal, UpdateRequest
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.store.ring import partition_of
from tests.cluster.node.masters.failover_support import discard_counts, strict_status, write
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered
from tests.system.procedures.simulated import run_with_json

pytestmark = pytest.mark.slow

BLOCKED = "!no quorum"


def corrupt(cluster: Mastered, name: str, key: bytes = b"k") -> None:
    partition = partition_of(key, cluster.world.config.ring.partitions)
    assert cluster.world.host(name).disk.try_corrupt_record(partition, key)


def restart(cluster: Mastered, name: str) -> None:
    cluster.world.kill(name)
    cluster.start(name)
    cluster.wait(4)


@pytest.fixture
def cluster() -> Mastered:
    """Return a cluster whose master, n1, hasn't noticed that its record of `k` is corrupt."""
    cluster = Mastered("failover")
    assert (cluster.put("n1", "k", "v"), cluster.put("n1", "other", "v")) == ("ok", "ok")
    cluster.wait(0.1)
    corrupt(cluster, "n1")
    return cluster


def test_master_rejects_reads_of_a_corrupt_record_and_status_fails(cluster: Mastered) -> None:
    assert [cluster.get("n2", key) for key in ("k", "other", "absent")] == [BLOCKED, "v", ""]
    exit_status, subcodes = strict_status(cluster)
    assert exit_status == 1
    assert "corrupt-records" in subcodes


def test_update_does_not_restart_a_corrupt_counter(cluster: Mastered) -> None:
    request = UpdateRequest(b"visits", CounterAdd(1))
    write(cluster, "n1", request)
    corrupt(cluster, "n1", b"visits")
    response = cluster.ask("n1", request)
    assert isinstance(response, Refusal)
    assert response.status == 503


def test_follower_keeps_its_copy_and_serves_it_after_a_takeover(cluster: Mastered) -> None:
    restart(cluster, "n1")  # The followers copy the master again in its new term.
    cluster.world.kill("n1")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    cluster.start("n1")
    cluster.wait(4)
    assert cluster.get("n1", "k") == "v"
    assert cluster.copies("n1") == cluster.copies("n2")
    assert strict_status(cluster)[0] == 0


def test_restarted_master_finds_the_record_again(cluster: Mastered) -> None:
    restart(cluster, "n1")
    assert cluster.masters() == ["n1"]
    assert "corrupt-records" in strict_status(cluster)[1]
    assert cluster.get("n1", "k") == BLOCKED


def test_put_replaces_a_corrupt_record(cluster: Mastered) -> None:
    assert cluster.get("n1", "k") == BLOCKED
    assert cluster.put("n1", "k", "new") == "ok"
    assert cluster.get("n1", "k") == "new"
    assert strict_status(cluster)[0] == 0


def test_follower_copies_a_replaced_record_whose_commit_is_pending(cluster: Mastered) -> None:
    assert cluster.get("n1", "k") == BLOCKED
    cluster.world.kill("n5")
    cluster.world.host("n1").disk.sync_us = (2 * SECOND, 2 * SECOND)
    cluster.world.ask("n1", PutRequest(b"k", b"new"), lambda _response: None)
    cluster.start("n5")
    cluster.wait(5)
    assert cluster.copies("n5") == cluster.copies("n1")


def test_key_stays_blocked_if_its_new_record_is_corrupt_too(cluster: Mastered) -> None:
    cluster.world.ask("n1", PutRequest(b"k", b"new"), lambda _response: None)
    cluster.world.pause("n1")
    cluster.wait(0.05)
    corrupt(cluster, "n1")
    host = cluster.world.host("n1")
    host.disk.scan(partition_of(b"k", cluster.world.config.ring.partitions), b"", 1_000)
    host.disk.found.clear()  # The node has handled this report before it learns of the commit.
    cluster.world.resume("n1")
    assert cluster.get("n1", "k") == BLOCKED


def test_record_that_becomes_corrupt_while_its_read_waits_is_not_absent(cluster: Mastered) -> None:
    responses: list[Response] = []
    for key in (b"absent", b"other"):  # The second read waits behind the first.
        cluster.world.ask("n1", GetRequest(key), responses.append)
    corrupt(cluster, "n1", b"other")
    cluster.wait(0.1)
    assert isinstance(responses[1], Refusal)


def test_accepted_loss_survives_a_restart_but_not_a_new_write(cluster: Mastered) -> None:
    assert cluster.get("n1", "k") == BLOCKED
    address = cluster.world.host("n2").http_address
    _, result = run_with_json(cluster.world, "forget", "--accept-loss", "--yes", "--at", address)
    assert result["corrupt_keys"] == 1
    restart(cluster, "n1")
    assert (cluster.get("n1", "k"), strict_status(cluster)[0]) == ("", 0)
    assert cluster.put("n1", "k", "new") == "ok"
    corrupt(cluster, "n1")
    assert cluster.get("n1", "k") == BLOCKED


def test_corrupt_record_that_the_next_master_lacks_counts_as_discarded() -> None:
    cluster = Mastered("failover")
    cluster.cut("n1")
    assert cluster.put("n1", "k", "v") == "ok"
    corrupt(cluster, "n1")
    cluster.world.kill("n1")
    cluster.heal()
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    for _ in range(2):
        cluster.start("n1")
        cluster.wait(4)
        assert discard_counts(cluster) == [1, 0, 0, 0, 0]
        cluster.world.kill("n1")


def test_corrupt_page_blocks_every_absent_key_and_every_copy(cluster: Mastered) -> None:
    host = cluster.world.host("n1")
    with host.disk.without_reporting_corruption():
        cluster.world._deliver_input(host, CorruptionFound("record", 0, 1))
        assert [cluster.get("n1", key) for key in ("k", "other")] == [BLOCKED, "v"]
        cluster.node("n1").policy.on_message(Heartbeat(term=7, seq=1, round=1), "n2")
        cluster.wait(2)  # The followers try to copy the master again in its new term.
    assert all(b"k" in cluster.copies(name) for name in FOUNDERS[1:])
    assert strict_status(cluster)[0] == 1


def test_merge_that_replaces_a_corrupt_record_counts_the_key() -> None:
    cluster = Mastered("failover")
    write(cluster, "n1", UpdateRequest(b"k", CounterAdd(1)))
    for name in list(cluster.world.hosts):
        cluster.world.kill(name)

    # n1 starts empty, and has the only copy of a further update.
    cluster.world.wipe_disk("n1")
    cluster.world.start("n1", ("n2",))
    assert cluster.until(lambda: cluster.masters() == ["n1"])
    write(cluster, "n1", UpdateRequest(b"k", CounterAdd(10)))
    corrupt(cluster, "n1")
    cluster.start("n2")
    cluster.wait(6)
    assert cluster.node("n1").policy.discarded_writes() == 1


def test_update_behind_a_pending_write_does_not_restart_a_corrupt_counter(
    cluster: Mastered,
) -> None:
    request = UpdateRequest(b"visits", CounterAdd(1))
    write(cluster, "n1", request)

    # The record becomes corrupt after its commit, but before the paused master has noticed the commit.
    responses: list[Response] = []
    cluster.world.ask("n1", request, responses.append)
    cluster.world.pause("n1")
    cluster.world.ask("n1", request, responses.append)
    cluster.wait(0.1)
    corrupt(cluster, "n1", b"visits")
    cluster.world.resume("n1")
    cluster.wait(0.5)
    assert [type(response) for response in responses].count(Refusal) == 1
