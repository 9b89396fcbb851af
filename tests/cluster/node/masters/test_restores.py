"""A voter that was restored from a backup never causes the loss of an acknowledged write."""

from __future__ import annotations

import pytest

from cluster.config import MS
from cluster.node.node import SAVED_STATE
from cluster.protocol.inputs import AcceptLossCommand
from cluster.protocol.messages import PutRequest
from cluster.values.members import NodeId
from tests.cluster.node.masters.failover_support import strict_status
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


def lose_write_to_an_undetected_copy(
    witness: NodeId, overwritten: NodeId, after_s: float
) -> ThreeVoters:
    """Return a cluster that serves without the write to `k`, which only the stopped witness has."""
    cluster = ThreeVoters(*THREE)
    assert cluster.put(N1, "k", "old") == "ok"
    cluster.wait(0.5)
    cluster.world.kill(N3)
    cluster.wait(1)
    backup = cluster.world.host(overwritten).disk.backup()
    assert cluster.put(N1, "k", "paid") == "ok"
    cluster.wait(after_s)
    cluster.world.kill(witness)
    cluster.replace_disk(overwritten, backup)
    cluster.start(overwritten)
    cluster.start(N3)
    assert cluster.serves("k", "old")
    return cluster


@pytest.mark.slow
@pytest.mark.parametrize("is_written_again", [False, True])
@pytest.mark.parametrize(
    ("witness", "overwritten", "after_s"),
    [(N1, N2, 0.02), (N2, N1, 0.5)],
    ids=["master", "follower"],
)
def test_return_of_a_write_that_an_undetected_copy_has_lost_raises_an_alarm(
    witness: NodeId, overwritten: NodeId, after_s: float, is_written_again: bool
) -> None:
    cluster = lose_write_to_an_undetected_copy(witness, overwritten, after_s)
    if is_written_again:
        assert cluster.put(N3, "k", "new") == "ok"
    for _ in range(2):
        cluster.start(witness)
        cluster.wait(3)
        assert cluster.node(witness).policy.discarded_writes() == 1
        cluster.world.kill(witness)
    cluster.start(witness)
    cluster.wait(1)
    exit_status, subcodes = strict_status(cluster)
    assert exit_status == 1
    assert "earlier" in subcodes
    cluster.ask(witness, AcceptLossCommand())
    assert not cluster.node(witness).policy.discarded_writes()


@pytest.mark.slow
def test_discarded_write_that_was_never_committed_raises_no_alarm() -> None:
    cluster = ThreeVoters(*THREE)
    assert cluster.put(N1, "k", "v") == "ok"
    cluster.cut(N1)
    cluster.world.ask(N1, PutRequest(b"k", b"uncommitted"), lambda _response: None)
    assert cluster.until(lambda: set(cluster.masters()) - {N1})
    cluster.heal()
    cluster.wait(5)
    assert cluster.copies(N1) == cluster.copies(N2)
    assert not cluster.node(N1).policy.discarded_writes()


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
