"""Scripted fault schedules in which one rule of `majority` protects an acknowledged write.

Each schedule returns what a client reads after the write. It runs once as it is, and once with a
planted bug that breaks the rule. Unlike a random seed, it doesn't depend on the simulator's draws.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cluster.node.masters.majority import Election, Majority
from cluster.protocol.messages import Precondition, PutRequest, Vote
from cluster.protocol.store.operations import Operation
from cluster.values.members import NodeId
from tests.cluster.node.masters.three_voters import THREE, ThreeVoters

N1, N2, N3 = map(NodeId, THREE)
VALUE = "acknowledged"


def first_answer(cluster: ThreeVoters, node: NodeId, seconds: float = 10) -> str | None:
    """Repeat a read until it isn't rejected. Return None if it always is."""
    for _ in range(int(seconds * 10)):
        answer = cluster.get(node, "k")
        if not answer.startswith("!"):
            return answer
        cluster.wait(0.1)
    return None


def write_without_n3(cluster: ThreeVoters) -> None:
    cluster.world.network.cut(N1, N3)
    assert cluster.put(N1, "k", VALUE) == "ok"


def corrupt_record_of_master(cluster: ThreeVoters) -> None:
    disk = cluster.world.host(N1).disk
    (record,) = disk.partition_key_pairs()
    assert disk.try_corrupt_record(*record)


def record_is_corrupted_during_a_read(cluster: ThreeVoters) -> str | None:
    """The master finds the record, which becomes corrupt while a majority confirms the read."""
    assert cluster.put(N1, "k", VALUE) == "ok"
    cluster.wait(0.1)
    cluster.world.after(1, lambda: corrupt_record_of_master(cluster))
    return first_answer(cluster, N1)


def corrupt_key_is_created_again(cluster: ThreeVoters) -> str | None:
    """A write on the condition that the key doesn't exist is the first to read the corrupt record."""
    assert cluster.put(N1, "k", VALUE) == "ok"
    cluster.wait(0.1)
    corrupt_record_of_master(cluster)
    cluster.ask(N1, PutRequest(b"k", b"second", condition=Precondition(absent=True)))
    return first_answer(cluster, N2)


def wiped_voter_meets_an_outdated_one(cluster: ThreeVoters) -> str | None:
    """The only remaining copy of the write is on n1, which returns late."""
    write_without_n3(cluster)
    cluster.world.kill(N1)
    cluster.replace_disk(N2)
    cluster.heal()
    cluster.start(N2)
    answer = first_answer(cluster, N3, seconds=4)
    if answer is not None:
        return answer
    cluster.start(N1)
    return first_answer(cluster, N3)


def outdated_voter_is_elected(cluster: ThreeVoters) -> str | None:
    """n3 lacks the write. It wins, because a pause postpones the candidacy of n2."""
    write_without_n3(cluster)
    cluster.world.kill(N1)
    cluster.world.pause(N2)
    cluster.wait(2)
    cluster.world.resume(N2)
    answer = first_answer(cluster, N3)
    assert cluster.masters() == [N3]
    return answer


def treat_corrupt_record_as_absent(patch: pytest.MonkeyPatch) -> None:
    def execute_at_once(self: Majority, op: Operation) -> None:
        op.asked.add(self._out.name)
        if isinstance(op.request, PutRequest):
            self._execute(op)
        else:
            self._writes.finish_read(op, self._writes.committed_value(op.partition, op.request.key))

    patch.setattr(Majority, "_defer_op_on_missing_key", execute_at_once)


def count_vote_of_wiped_disk(patch: pytest.MonkeyPatch) -> None:
    record = Election._record_vote

    def record_as_intact(self: Election, voter: NodeId, vote: Vote) -> None:
        record(self, voter, replace(vote, intact=True))

    patch.setattr(Election, "_record_vote", record_as_intact)


def recover_without_a_majority(patch: pytest.MonkeyPatch) -> None:
    advance = Majority._advance_recovery

    def advance_alone(self: Majority) -> None:
        if self._recovery is not None:
            self._recovery._needed = 1
        advance(self)

    patch.setattr(Majority, "_advance_recovery", advance_alone)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 9))
@pytest.mark.parametrize(
    ("schedule", "plant_bug", "wrong_answer"),
    [
        (record_is_corrupted_during_a_read, treat_corrupt_record_as_absent, ""),
        (corrupt_key_is_created_again, treat_corrupt_record_as_absent, "second"),
        (wiped_voter_meets_an_outdated_one, count_vote_of_wiped_disk, ""),
        (outdated_voter_is_elected, recover_without_a_majority, ""),
    ],
)
def test_schedule_loses_the_write_only_with_its_bug(
    schedule: Callable[[ThreeVoters], str | None],
    plant_bug: Callable[[pytest.MonkeyPatch], None],
    wrong_answer: str,
    seed: int,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    correct, faulty = ThreeVoters(*THREE, seed=seed), ThreeVoters(*THREE, seed=seed)
    assert correct.masters() == [N1]
    assert schedule(correct) == VALUE
    plant_bug(monkeypatch)
    assert schedule(faulty) == wrong_answer
