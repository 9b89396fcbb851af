"""A voter that was restored from a backup never causes the loss of an acknowledged write."""

from __future__ import annotations

import pytest

from cluster.config import MS
from cluster.node.node import SAVED_STATE
from cluster.values.members import NodeId
from tests.cluster.node.masters.three_voters import THREE, ThreeVoters

N1, N2, N3 = map(NodeId, THREE)


def restore_n2_after_write(*, probe_seconds: float = 0, seed: int = 1) -> ThreeVoters:
    """Return a cluster in which only n1 has the latest write. n2 is stopped, and was backed up just
    before that write.
    """
    cluster = ThreeVoters(*THREE, seed=seed)
    assert cluster.masters() == [N1]
    backup = cluster.world.host(N2).disk.backup()
    cluster.world.network.cut(N1, N3)
    if not probe_seconds:
        cluster.world.network.cut(N2, N3)
    assert cluster.put(N1, "k", "v") == "ok"
    cluster.wait(probe_seconds)
    cluster.replace_disk(N2, backup)
    return cluster


@pytest.mark.slow
def test_declared_restore_has_no_vote_until_it_has_caught_up() -> None:
    cluster = restore_n2_after_write()
    cluster.world.kill(N1)
    cluster.heal()
    cluster.start(N2, restored=True)
    assert cluster.stays_without_master()
    cluster.world.kill(N2)
    cluster.start(N2)
    assert cluster.voting(N2).role == "restored", "the declaration survives a restart"
    cluster.start(N1)
    assert cluster.serves("k", "v")
    assert cluster.until(lambda: cluster.voting(N2).role == "voter", 5)
    cluster.world.kill(N1)
    assert cluster.serves("k", "v")


def test_master_detects_a_copy_that_lacks_one_write() -> None:
    cluster = restore_n2_after_write()
    cluster.start(N2)
    assert cluster.until(lambda: cluster.halt_kind(N2) == "older-copy", 1)


@pytest.mark.parametrize("delay_ms", range(0, 2_000, 250))
def test_witness_detects_an_older_copy_at_any_moment_of_an_election(delay_ms: int) -> None:
    cluster = restore_n2_after_write(probe_seconds=1)
    cluster.world.kill(N1)
    cluster.world.run(cluster.world.now + delay_ms * MS)
    cluster.start(N2)
    assert cluster.stays_without_master()
    assert cluster.halt_kind(N2) == "older-copy"


@pytest.mark.parametrize("seed", range(1, 5))
def test_election_reads_a_slow_holder_that_has_restarted(seed: int) -> None:
    cluster = restore_n2_after_write(seed=seed)
    cluster.world.kill(N1)
    cluster.heal()
    for peer in (N2, N3):
        cluster.world.network.set_link_delay(N1, peer, 50 * MS)
    cluster.start(N1)
    cluster.start(N2)
    assert cluster.serves("k", "v")


@pytest.mark.slow
def test_restored_voter_cannot_keep_a_master_in_office() -> None:
    """A node that was restored from a backup may have forgotten that it voted for a newer master.
    Its acknowledgements therefore must not count toward the old master's majority.
    """
    cluster = restore_n2_after_write()
    cluster.start(N2, restored=True)
    cluster.wait(0.2)
    assert cluster.put(N1, "k", "w") != "ok"
    assert cluster.stays_without_master()
    assert cluster.voting(N2).role == "restored"


@pytest.mark.slow
@pytest.mark.parametrize("restored", [False, True])
def test_whole_cluster_restarts_from_backups_of_different_ages(restored: bool) -> None:
    cluster = ThreeVoters(*THREE)
    backups = {}
    for name in THREE:
        assert cluster.put(N1, "k", name) == "ok"
        cluster.wait(0.5)
        backups[name] = cluster.world.host(name).disk.backup()
    for name in THREE:
        cluster.replace_disk(name, backups[name])
    for name in THREE:
        cluster.start(name, restored=restored)
    assert cluster.serves("k", N3)


def test_ordinary_restart_votes_while_the_third_voter_is_unresponsive() -> None:
    cluster = ThreeVoters(*THREE)
    assert cluster.put(N1, "k", "v") == "ok"
    cluster.world.kill(N2)
    cluster.world.pause(N1)
    cluster.start(N2)
    assert cluster.serves("k", "v")


def test_copy_with_a_vote_but_no_keys_or_member_list_is_detected() -> None:
    """A backup might contain an election vote and nothing else, because a node can vote before it
    saves its member list.
    """
    cluster = ThreeVoters(*THREE)
    backup = cluster.world.host(N2).disk.backup()
    del backup.durable.metas[SAVED_STATE]
    assert cluster.put(N1, "k", "v") == "ok"
    cluster.wait(1)
    cluster.replace_disk(N2, backup)
    cluster.start(N2)
    assert cluster.until(lambda: cluster.halt_kind(N2) == "older-copy", 3)
