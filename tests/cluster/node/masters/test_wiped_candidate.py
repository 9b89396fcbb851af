"""Tests that a new master recovers from a majority of intact disks, excluding wiped voters."""

from __future__ import annotations

import pytest

from cluster.node.masters.majority import Election
from tests.cluster.node.masters.small_cluster import Mastered

pytestmark = pytest.mark.slow


def test_wiped_master_recovers_from_a_majority_of_other_nodes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Mastered("majority")
    (old,) = cluster.masters()
    has, also_has, *lack = (name for name in cluster.world.hosts if name != old)
    cluster.cut(*lack)
    assert cluster.put(old, "k", "acknowledged") == "ok"

    cluster.world.kill(old)
    cluster.world.wipe_disk(old)
    cluster.heal()
    cluster.start(old)
    candidate = getattr(cluster.node(old).policy, "_election")  # noqa: B009
    start_pre_vote = Election.start_pre_vote
    monkeypatch.setattr(
        Election, "start_pre_vote", lambda self: self is candidate and start_pre_vote(self)
    )
    assert cluster.until(lambda: cluster.rule(old).master == old), "it is elected"
    for name in (has, also_has):
        cluster.world.network.cut(name, old, both=False)
    cluster.wait(1)
    cluster.heal()
    assert cluster.until(lambda: bool(cluster.masters())), "somebody serves"
    assert cluster.get(old, "k") == "acknowledged"


def test_late_vote_of_a_wiped_node_does_not_count_towards_recovery(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Mastered("majority")
    (old,) = cluster.masters()
    has, wiped, candidate, lacks = (name for name in cluster.world.hosts if name != old)
    cluster.cut(candidate, lacks)
    assert cluster.put(old, "k", "acknowledged") == "ok"

    cluster.world.kill(old)
    cluster.world.kill(wiped)
    cluster.world.wipe_disk(wiped)
    cluster.heal()
    cluster.start(wiped)
    stands = getattr(cluster.node(candidate).policy, "_election")  # noqa: B009
    start_pre_vote = Election.start_pre_vote
    monkeypatch.setattr(
        Election, "start_pre_vote", lambda self: self is stands and start_pre_vote(self)
    )
    cluster.world.network.set_link_delay(wiped, candidate, 50_000)
    assert cluster.until(lambda: cluster.rule(candidate).master == candidate), "it is elected"
    cluster.world.network.cut(has, candidate, both=False)
    cluster.wait(1)
    cluster.heal()
    assert cluster.until(lambda: bool(cluster.masters())), "somebody serves"
    assert cluster.get(candidate, "k") == "acknowledged"
