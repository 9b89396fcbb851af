"""Tests that a `failover` master uses a term only when the term is on its disk."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.node.masters.failover_terms import _TERM_KEY
from cluster.protocol.messages import Heartbeat, HeartbeatAck
from cluster.values.snapshot import FollowedMaster
from tests.cluster.node.masters.small_cluster import Mastered

pytestmark = pytest.mark.slow


def stored_term(cluster: Mastered, name: str) -> int:
    return int(cluster.world.host(name).disk.durable.metas.get(_TERM_KEY, 0))


def run_and_check_terms(cluster: Mastered, seconds: float) -> None:
    def uses_unstored_term() -> bool:
        return any(cluster.rule(n).term > stored_term(cluster, n) for n in cluster.masters())

    assert not cluster.until(uses_unstored_term, seconds)


def test_follower_takes_over_after_its_term_is_on_disk() -> None:
    cluster = Mastered("failover")
    cluster.world.kill("n1")
    run_and_check_terms(cluster, 3)
    assert cluster.masters() == ["n2"]


def test_next_follower_takes_over_if_a_disk_rejects_the_term() -> None:
    cluster = Mastered("failover")
    cluster.world.host("n2").disk.full = True
    cluster.world.kill("n1")
    run_and_check_terms(cluster, 4)
    assert cluster.masters() == ["n3"]


def test_heartbeat_cancels_a_takeover_whose_commit_is_pending() -> None:
    cluster = Mastered("failover")
    cluster.world.host("n2").disk.sync_us = (SECOND, SECOND)
    cluster.cut("n2")
    cluster.wait(1.3)
    cluster.heal()
    assert not cluster.until(lambda: cluster.masters() != ["n1"], 4)
    assert stored_term(cluster, "n2") > stored_term(cluster, "n1")  # The takeover had begun.


def test_remaining_master_serves_in_its_old_term_until_the_new_term_is_on_disk() -> None:
    cluster = Mastered("failover")
    cluster.world.host("n1").disk.sync_us = (SECOND // 4, SECOND // 4)
    cluster.node("n1").policy.on_message(Heartbeat(term=7, seq=1, round=1), "n2")
    assert cluster.rule("n1") == FollowedMaster("n1", 1, True)
    run_and_check_terms(cluster, 1)
    assert cluster.rule("n1") == FollowedMaster("n1", 8, True)


def test_merge_waits_for_its_term() -> None:
    cluster = Mastered("failover")
    assert cluster.put("n1", "k", "old") == "ok"
    cluster.wait(0.5)
    for name in list(cluster.world.hosts):
        cluster.world.kill(name)
    cluster.world.wipe_disk("n1")
    cluster.world.start("n1", ("n2",))
    assert cluster.until(lambda: cluster.masters() == ["n1"])
    cluster.wait(0.1)
    cluster.start("n2")
    run_and_check_terms(cluster, 6)
    assert cluster.get("n1", "k") == "old"


def test_merge_ends_if_its_follower_loses_the_data() -> None:
    cluster = Mastered("failover")
    policy = cluster.node("n1").policy
    policy.on_message(HeartbeatAck(0, 0, 1, unmerged_origins=((1, "n2"),)), "n2")
    cluster.wait(1)  # n2 reports no such origin, as after the loss of its disk.
    policy.on_message(HeartbeatAck(7, 0, 1, unmerged_origins=((2, "n3"),)), "n3")
    cluster.wait(1)
    assert cluster.rule("n1").term == 8, "the next merge has begun"
