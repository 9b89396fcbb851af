"""Tests that `majority` is linearizable under random faults, and that the checker detects bugs."""

from __future__ import annotations

from collections import defaultdict

import pytest

from cluster.analysis.linearizability.check import (
    HistoryVerdict,
    check_linearizable,
    with_final_reads,
)
from cluster.node.masters.majority import Election
from cluster.node.masters.replication import MasterWrites
from cluster.values.members import NodeId
from tests.cluster.node.masters.register_storm import Storm

NORMAL = range(1, 9)
SLOW = range(9, 69)


def judged(storm: Storm) -> HistoryVerdict:
    """Run the simulation, and check the clients' history together with the final values."""
    storm.run()
    return check_linearizable(with_final_reads(storm.operations, storm.final, storm.world.now + 1))


def shared_terms(storm: Storm) -> list[int]:
    """Return the terms that had more than one master."""
    terms: dict[int, set[str]] = defaultdict(set)
    for node, term in storm.reigns:
        terms[term].add(node)
    return [term for term, nodes in terms.items() if len(nodes) > 1]


def check(seed: int) -> None:
    storm = Storm(seed, "majority")
    found = judged(storm)
    assert found.result == "yes", f"seed {seed}: {found.anomalies[:1]}"
    assert not shared_terms(storm), f"seed {seed}: terms {shared_terms(storm)} had two masters"


@pytest.mark.slow
@pytest.mark.parametrize("seed", NORMAL)
def test_majority_is_linearizable_under_random_faults(seed: int) -> None:
    check(seed)


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.parametrize("seed", SLOW)
def test_majority_is_linearizable_on_many_more_seeds(seed: int) -> None:
    check(seed)


@pytest.mark.slow
def test_checker_detects_writes_lost_by_failover() -> None:
    storm = Storm(1, "failover")
    found = judged(storm)
    assert found.result == "no"
    assert {a.name for a in found.anomalies} & {
        "stale read",
        "lost write",
        "read went back in time",
    }
    assert shared_terms(storm)


@pytest.mark.slow
def test_checker_reports_siblings_as_two_values_at_once() -> None:
    found = judged(Storm(1, "masterless"))
    assert found.result == "no"
    assert "two values at once" in {a.name for a in found.anomalies}


def seen_within(limit: int, first: int = 1) -> int:
    """Run simulations with consecutive random seeds. `limit` is the number of seeds to try. Return
    the first seed that reveals a bug, or 0 if none does.
    """
    for seed in range(first, first + limit):
        storm = Storm(seed, "majority")
        try:
            if judged(storm).result == "no" or shared_terms(storm):
                return seed
        except AssertionError:
            return seed
    return 0


@pytest.mark.slow
def test_checker_detects_a_master_that_commits_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    def alone(self: MasterWrites, number: int, holder: NodeId) -> None:
        self._is_committed = bool
        stored(self, number, holder)

    stored = MasterWrites.on_persisted
    monkeypatch.setattr(MasterWrites, "on_persisted", alone)
    assert seen_within(5)


@pytest.mark.slow
def test_checker_detects_a_voter_that_forgets_its_promise_on_restart(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def forgets(self: Election) -> None:
        self._save(self._promise)

    monkeypatch.setattr(Election, "boot", forgets)
    assert seen_within(60)
