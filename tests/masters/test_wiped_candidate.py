"""A voter that lost its disk becomes master: what it takes over must be what a majority of disks knows."""

from __future__ import annotations

import pytest

from cluster.masters.majority import Election
from tests.masters.small_cluster import Mastered


def test_a_master_with_an_empty_disk_asks_a_majority_of_others(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    them = Mastered("majority")
    (old,) = them.masters()
    has, also_has, *lack = (name for name in them.world.hosts if name != old)
    them.cut(*lack)
    assert them.put(old, "k", "acknowledged") == "ok"

    them.world.kill(old)
    them.world.wipe(old)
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


def test_a_new_disk_whose_vote_comes_late_is_no_part_of_the_majority(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    them = Mastered("majority")
    (old,) = them.masters()
    has, wiped, candidate, lacks = (name for name in them.world.hosts if name != old)
    them.cut(candidate, lacks)
    assert them.put(old, "k", "acknowledged") == "ok"

    them.world.kill(old)
    them.world.kill(wiped)
    them.world.wipe(wiped)
    them.heal()
    them.start(wiped)
    stands = getattr(them.node(candidate).policy, "_election")  # noqa: B009
    rehearse = Election.start_pre_vote
    monkeypatch.setattr(Election, "start_pre_vote", lambda self: self is stands and rehearse(self))
    them.world.network.slow(wiped, candidate, 50_000)
    assert them.until(lambda: them.rule(candidate).master == candidate), "it is elected"
    them.world.network.cut(has, candidate, both=False)
    them.wait(1)
    them.heal()
    assert them.until(lambda: bool(them.masters())), "somebody serves"
    assert them.get(candidate, "k") == "acknowledged"
