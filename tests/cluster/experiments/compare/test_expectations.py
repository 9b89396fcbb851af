"""Tests of the expected behaviour of the five architectures on a sample of seeds.

`python -m tests.bench.architectures` runs a thousand seeds.
"""

from __future__ import annotations

from functools import cache

import pytest

from cluster.experiments.compare.results import ArchitectureResult
from cluster.experiments.compare.simulated import ComparisonJob, simulate_and_evaluate
from tests.cluster.experiments.compare.expectations import (
    EXPECTATIONS,
    KEPT_PROMISES,
    Expectation,
    make_job_for_expectation,
)


def held(expectation: Expectation, seeds: range) -> None:
    """Simulate each seed, and assert that the architecture behaves as expected in enough of the
    runs. Print each unexpected result.
    """
    short: dict[int, list[str]] = {}
    for seed in seeds:
        row = simulate_and_evaluate(make_job_for_expectation(expectation, seed))
        if lacks := expectation.shortfalls(row):
            short[seed] = lacks
            print(f"seed {seed}: {'; '.join(lacks)} ({row.verdict})")
    assert len(seeds) - len(short) >= expectation.share_min * len(seeds), short


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("expectation", EXPECTATIONS, ids=lambda expectation: expectation.name)
def test_an_expectation_is_met_on_some_seeds(expectation: Expectation) -> None:
    held(expectation, range(1, 4))


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.timeout(900)
@pytest.mark.parametrize("expectation", EXPECTATIONS, ids=lambda expectation: expectation.name)
def test_an_expectation_is_met_on_many_seeds(expectation: Expectation) -> None:
    held(expectation, range(101, 116))


@pytest.mark.slow
@pytest.mark.parametrize("expectation", KEPT_PROMISES, ids=lambda expectation: expectation.name)
def test_guarantees_hold_under_any_fault_schedule(expectation: Expectation) -> None:
    held(expectation, range(1, 2))


def test_seeds_of_an_expectation_vary_the_load_and_duration() -> None:
    orders = [make_job_for_expectation(EXPECTATIONS[1], seed) for seed in range(1, 13)]
    assert len({each.load for each in orders}) == len(orders)
    assert len({each.lasting_us for each in orders}) == len(orders)


# --- linearizability -----------------------------------------------------------------------------


@cache
def split(architecture: str, seed: int) -> ArchitectureResult:
    expectation = next(b for b in EXPECTATIONS if b.name == f"{architecture}/split-2-3")
    row = simulate_and_evaluate(make_job_for_expectation(expectation, seed))
    print(f"seed {seed}: {row.single}")
    return row


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_majority_is_linearizable_with_concurrent_writers(seed: int) -> None:
    found = split("majority", seed)
    assert found.single.answer == "yes"
    assert found.single.operations > 50
    assert found.commit_terms >= 2  # The partition must have caused a change of master.


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "name"), [(1, "two values at once"), (9, "stale read")])
def test_masterless_is_not_linearizable_during_a_partition(seed: int, name: str) -> None:
    """With sloppy quorums, each side misses the other's writes until the partition heals."""
    found = split("masterless", seed)
    assert found.single.answer == "no"
    assert found.single.anomaly == name
    assert found.single.sentence
    assert found.measures.stale_count > 0
    assert found.measures.lost_count == 0


@pytest.mark.slow
def test_masterless_is_linearizable_without_a_partition() -> None:
    """Control case: writers never overlap, so without a network partition there is no anomaly."""
    row = simulate_and_evaluate(ComparisonJob("kill-one", 1, "masterless"))
    assert row.single.answer == "yes"
    assert row.single.operations > 100


@pytest.mark.slow
def test_failover_reports_the_acknowledged_writes_that_it_discarded() -> None:
    found = split("failover", 2)
    assert found.measures.lost_count > 0
    assert found.measures.dual_master_us > 0
    assert sum(each.count for each in found.discards) >= found.measures.lost_count


@pytest.mark.slow
def test_wording_of_the_verdict_on_failover() -> None:
    found = split("failover", 2)
    assert "two masters for" in found.verdict
    assert "discarded" in found.verdict
