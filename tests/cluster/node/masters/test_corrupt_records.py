"""Tests of corrupt records in a `majority` cluster."""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.protocol.inputs import AcceptLossCommand, CorruptionFound
from cluster.protocol.store.ring import partition_of
from tests.cluster.node.masters.three_voters import THREE, ThreeVoters

OTHER_KEYS = [f"other{number}" for number in range(12)]
PARTITION = partition_of(b"k", 4)
BLOCKED = "!no quorum"


def corrupt(cluster: ThreeVoters, name: str) -> None:
    assert cluster.world.host(name).disk.try_corrupt_record(PARTITION, b"k")


def with_blocked_key(seed: int = 1) -> ThreeVoters:
    """Return a cluster in which only n1, which is down, has an intact record of the last write."""
    cluster = ThreeVoters(*THREE, seed=seed)
    for key in ("k", *OTHER_KEYS):
        assert cluster.put("n1", key, "old") == "ok"
    cluster.world.kill("n3")
    assert cluster.put("n1", "k", "new") == "ok"
    corrupt(cluster, "n2")
    cluster.world.kill("n1")
    cluster.start("n3")
    assert cluster.serves("k", BLOCKED)
    return cluster


@pytest.mark.slow
@pytest.mark.parametrize("name", ["n1", "n3"])
def test_corrupt_record_is_repaired_without_a_request(name: str) -> None:
    cluster = ThreeVoters()
    config = cluster.world.config
    repair = replace(config.repair, rebuild_period_us=2 * SECOND)
    cluster.world.config = replace(config, repair=repair)
    for voter in THREE:
        cluster.start(voter)
    cluster.wait(3)
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.wait(0.1)
    corrupt(cluster, name)
    cluster.wait(6)
    assert b"k" in cluster.copies(name)
    assert not cluster.voting(name).corrupt_records


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_corrupt_record_blocks_only_its_key_until_another_voter_returns(seed: int) -> None:
    cluster = with_blocked_key(seed)
    (master,) = cluster.masters()
    assert cluster.voting(master).blocked_keys == 1
    assert cluster.put(master, "k", "newer") == "no quorum"
    for key in OTHER_KEYS:
        assert cluster.get(master, key) == "old"
        assert cluster.put(master, key, "new") == "ok"
    cluster.start("n1")
    cluster.wait(10)
    assert cluster.serves("k", "new")
    assert cluster.copies("n1") == cluster.copies("n2") == cluster.copies("n3")


def test_key_stays_blocked_after_restarts() -> None:
    cluster = with_blocked_key()
    for name in ("n2", "n3"):
        cluster.world.kill(name)
        cluster.start(name)
    assert cluster.serves("k", BLOCKED)


@pytest.mark.slow
def test_new_disk_does_not_vouch_for_a_blocked_key() -> None:
    cluster = with_blocked_key()
    cluster.replace_disk("n1")
    cluster.start("n1")
    cluster.wait(10)
    term = cluster.rule("n3").term
    cluster.wait(10)
    assert cluster.rule("n3").term == term
    cluster.world.kill("n2")
    assert cluster.serves("k", BLOCKED)


def test_operator_can_accept_the_remaining_copy() -> None:
    cluster = with_blocked_key()
    for name in sorted(("n2", "n3"), key=lambda name: cluster.rule(name).leads):
        cluster.ask(name, AcceptLossCommand())
    assert cluster.serves("k", "old")


def test_damaged_voter_beside_an_empty_founder_is_recovered_by_a_new_disk() -> None:
    # n3 has never copied the data, and n1 loses its vote.
    cluster = ThreeVoters("n1", "n2")
    assert cluster.put("n1", "k", "new") == "ok"
    cluster.world._deliver_input(cluster.world.host("n1"), CorruptionFound("record", 0, 1))
    cluster.start("n3")
    assert cluster.stays_without_master()
    assert [cluster.voting(name).role for name in THREE] == ["damaged", "voter", "empty"]

    # The operator follows the manual.
    cluster.replace_disk("n1")
    cluster.start("n1")
    assert cluster.serves("k", "new")


def test_damage_to_unknown_keys_still_costs_the_vote() -> None:
    cluster = ThreeVoters(*THREE)
    cluster.world.kill("n1")
    cluster.world._deliver_input(cluster.world.host("n2"), CorruptionFound("record", 0, 1))
    assert cluster.stays_without_master()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_corruption_on_any_disks_never_causes_a_stale_read(seed: int) -> None:
    rng = Random(seed)
    cluster = ThreeVoters(*THREE, seed=seed)
    possible = {key: {""} for key in OTHER_KEYS}
    for step in range(12):
        down = rng.choice(THREE)
        cluster.world.kill(down)
        cluster.wait(rng.choice((0.1, 3)))
        assert cluster.until(lambda: bool(cluster.masters()))
        master = cluster.masters()[0]
        for key in OTHER_KEYS:
            value = cluster.get(master, key)
            assert value.startswith("!") or value in possible[key]
            if rng.random() < 0.5:
                if cluster.put(master, key, str(step)) == "ok":
                    possible[key].clear()
                possible[key].add(str(step))
        disk = cluster.world.host(rng.choice(THREE)).disk
        if stored := disk.partition_key_pairs():
            disk.try_corrupt_record(*rng.choice(stored))
        cluster.start(down)
        cluster.wait(rng.choice((0, 0, 0.05, 4)))
