"""Tests that the linearizability checker treats conditions as observations."""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace

from cluster.analysis.history import ClientOperation
from cluster.analysis.linearizability.check import KeyVerdict, check_key_linearizable
from tests.cluster.analysis.histories import delete, expecting, failing, read, story, twice, write
from tests.cluster.analysis.linearizability.every_order import has_an_order


def check(*operations: ClientOperation, complete: bool = True) -> KeyVerdict:
    return check_key_linearizable("k", list(story(*operations)), has_all_writes=complete)


def test_condition_that_fails_because_of_a_write_that_never_applies_is_an_anomaly():
    ada, bob = expecting(write("ada", 1)), failing(write("bob", 5, 6))
    anomaly = check(ada, bob, read(10, 11)).anomaly
    assert anomaly.name == "condition failed without a write"
    assert {2, 3} <= {op.number for op in anomaly.operations}
    assert check(ada, bob, read(10, 11, "ada")).linearizable == "yes"


def test_write_that_is_never_read_explains_a_failed_condition():
    history = write("a", 1, 2), failing(write("x", 5, 6), "a"), write("c", 7, 8), read(9, 10, "c")
    assert check(*history).linearizable == "no"
    assert check(*history, write("b", 3)).linearizable == "yes"
    assert check(*history, complete=False).linearizable == "undecided"


def test_only_one_of_two_conditional_writes_of_a_version_can_succeed():
    first, rival = write("a", 1, 2), expecting(write("b", 3, 8), "a")
    assert check(first, rival, expecting(write("c", 4, 9), "a")).linearizable == "no"
    assert check(first, rival, failing(write("c", 4, 9), "a")).linearizable == "yes"


def random_operation(rng: Random) -> ClientOperation:
    began = rng.randrange(14)
    ended = began + rng.randint(1, 5)
    observed = rng.choice([(), (), ("a",), ("a",), ("b",), ("c",)])
    roll = rng.random()
    if roll < 0.2:
        return read(began, ended, *observed)
    if roll < 0.4:
        return failing(write("rejected", began, ended), *observed)
    known_end = rng.choice((0, ended))
    change = write(rng.choice("aabc"), began, known_end)
    if rng.random() < 0.25:
        change = delete(began, known_end)
    if known_end and rng.random() < 0.1:
        change = twice(change)
    return expecting(change, *observed) if roll < 0.7 else change


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_verdict_and_counterexample_match_brute_force_search(seed):
    rng = Random(seed)
    answers = set()
    for _ in range(150):
        history = story(*(random_operation(rng) for _ in range(rng.randint(2, 6))))
        verdict = check_key_linearizable("k", list(history))
        assert verdict.linearizable == ("yes" if has_an_order(history) else "no"), history
        if verdict.anomaly is not None:
            assert not has_an_order(verdict.anomaly.operations), history
        answers.add(verdict.linearizable)
    assert answers == {"yes", "no"}


@pytest.mark.slow
def test_late_anomaly_is_found_among_many_unknown_outcomes():
    history = [write("v0", 1, 2)]
    for number in range(1, 200):
        at, current = 10 * number, f"v{number - 1}"
        history += [
            expecting(write(f"unknown{number}", at), current),
            failing(write(f"rejected{number}", at, at + 3), current),
            expecting(write(f"v{number}", at, at + 4), current),
        ]
    assert check(*history).linearizable == "yes"
    rejected = failing(write("last", 3_000, 3_001), "v199")
    verdict = check(*history, rejected)
    assert verdict.linearizable == "no"
    assert verdict.states < 2_000
    assert len(verdict.anomaly.operations) < 5
    assert check(*history, replace(rejected, condition_failed=False)).linearizable == "yes"
