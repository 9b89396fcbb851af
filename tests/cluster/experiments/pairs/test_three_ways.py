"""Tests of three implementations of a quiz, which use actors, channels and transactions. Each must
be correct under any interleaving of concurrent operations.
"""

from __future__ import annotations

from random import Random

import pytest

from cluster.experiments.pairs.concurrency import (
    TEAMS,
    ActorRoom,
    ChannelRoom,
    StepLimitError,
    StepScheduler,
    Task,
    Transaction,
    TransactionRoom,
    UnguardedRoom,
    VersionedNumber,
    yield_now,
)
from cluster.experiments.pairs.model import run_experiment
from cluster.experiments.pairs.three_ways import (
    ANSWERS,
    PLAYERS,
    SPECTATOR_READS,
    WAYS,
    random_answers_per_player,
    run_room_workload,
)

SEEDS = range(20)


@pytest.mark.parametrize("seed", SEEDS)
def test_claims_hold_for_every_seed(seed: int) -> None:
    record = run_experiment("three-ways", seed)
    assert record.passed, [claim.text for claim in record.claims if not claim.held]


@pytest.mark.parametrize("make", WAYS)
def test_scores_are_correct_under_any_interleaving(make: type[ActorRoom]) -> None:
    for seed in SEEDS:
        history = run_room_workload(make, seed)
        scores = [0] * TEAMS
        for answer in (answer for mine in random_answers_per_player(seed) for answer in mine):
            scores[answer.team] += answer.points
        assert history.final_state.board.scores == tuple(scores), f"seed {seed}"
        assert history.final_state.board.total == history.submitted == sum(scores)
        assert (history.answers, history.reads) == (PLAYERS * ANSWERS, SPECTATOR_READS)
        assert history.final_state.torn == 0


def test_unsynchronized_room_loses_updates_on_every_seed() -> None:
    lost = [run_room_workload(UnguardedRoom, seed).lost_points for seed in SEEDS]
    assert min(lost) > 0
    assert len(set(lost)) > 10


def test_equal_seeds_give_equal_histories() -> None:
    assert run_room_workload(TransactionRoom, 5) == run_room_workload(TransactionRoom, 5)
    assert run_room_workload(TransactionRoom, 5) != run_room_workload(TransactionRoom, 6)


def test_each_concurrency_model_waits_in_its_expected_place() -> None:
    actor, channels, memory = (
        run_room_workload(make, 7) for make in (ActorRoom, ChannelRoom, TransactionRoom)
    )
    assert (
        actor.max_buffered_messages
        > channels.max_buffered_messages
        == memory.max_buffered_messages
        == 0
    )
    assert channels.max_blocked_tasks == PLAYERS + 1, "at some moment everybody stands at the door"
    assert actor.max_blocked_tasks == 1, "only who asks waits for a reply"
    assert memory.max_blocked_tasks == 0
    assert (
        memory.final_state.retries > 0 == actor.final_state.retries == channels.final_state.retries
    )


def test_transaction_commits_only_without_conflicts() -> None:
    a, b = VersionedNumber(), VersionedNumber()
    first, second, other = Transaction(), Transaction(), Transaction()
    first.add(a, 1)
    second.add(a, 10)
    other.add(b, 100)
    assert first.try_commit()
    assert not second.try_commit()
    assert other.try_commit(), "another reference is no conflict"
    assert (a.value, b.value) == (1, 100)
    reader = Transaction()
    reader.get(a)
    late = Transaction()
    late.add(a, 1)
    assert late.try_commit()
    assert not reader.try_commit(), "what was only read must still be so"


def test_uncommitted_writes_are_visible_only_to_their_transaction() -> None:
    ref, attempt = VersionedNumber(), Transaction()
    attempt.add(ref, 2)
    attempt.add(ref, 3)
    assert (attempt.get(ref), ref.value) == (5, 0)


def test_endless_task_is_an_error_and_a_blocked_task_is_not() -> None:
    def restless() -> Task:
        while True:
            yield yield_now

    def waiting() -> Task:
        yield lambda: False
        raise AssertionError

    steps = StepScheduler(Random(1))
    steps.spawn(waiting())
    steps.run(lambda: None)
    assert steps.taken == 1
    steps.spawn(restless())
    with pytest.raises(StepLimitError):
        steps.run(lambda: None)
