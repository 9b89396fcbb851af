"""Tests that a new master recovers from a majority of intact disks, excluding wiped voters."""

from __future__ import annotations

import pytest

from cluster.masters.majority import Election
from tests.masters.small_cluster import Mastered


def test_wiped_master_recovers_from_a_majority_of_other_nodes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    them = Mastered("majority")
    (old,) = them.masters()
    has, also_has, *lack = (name for name in them.world.hosts if name != old)
    them.cut(*lack)
    assert them.put(old, "k", "acknowledged") == "ok"

    them.world.kill(old)
    them.world.wipe_disk(old)
    them.heal()
    them.start(old)
    candidate = getattr(them.node(old).policy, "_election")  # noqa: B009
    rehearse = Election.start_pre_vote
    monkeypatch.setattr(
        Election, "start_pre_vote", lambda self: self is candidate and rehearse(self)
    )
    assert them.until(lambda: them.rule(old).master == old), "it is elected"
    for name in (has, also_has):
        them.world.network.cut(name, old, both=False)
    them.wait(1)
    them.heal()
    assert them.until(lambda: bool(them.masters())), "somebody serves"
    assert them.get(old, "k") == "acknowledged"


def test_late_vote_of_a_wiped_node_does_not_count_towards_recovery(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    them = Mastered("majority")
    (old,) = them.masters()
    has, wiped, candidate, lacks = (name for name in them.world.hosts if name != old)
    them.cut(candidate, lacks)
    assert them.put(old, "k", "acknowledged") == "ok"

    them.world.kill(old)
    them.world.kill(wiped)
    them.world.wipe_disk(wiped)
    them.heal()
    them.start(wiped)
    stands = getattr(them.node(candidate).policy, "_election")  # noqa: B009
    rehearse = Election.start_pre_vote
    monkeypatch.setattr(Election, "start_pre_vote", lambda self: self is stands and rehearse(self))
    them.world.network.set_link_delay(wiped, candidate, 50_000)
    assert them.until(lambda: them.rule(candidate).master == candidate), "it is elected"
    them.world.network.cut(has, candidate, both=False)
    them.wait(1)
    them.heal()
    assert them.until(lambda: bool(them.masters())), "somebody serves"
    assert them.get(candidate, "k") == "acknowledged"
