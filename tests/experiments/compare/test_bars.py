"""What must be seen of the five architectures: on a few seeds here, a hundred where there is time, and
a thousand by `python -m tests.bench.architectures`."""

from __future__ import annotations

from functools import cache

import pytest

from cluster.experiments.compare import (
    EXPECTATIONS,
    KEPT_PROMISES,
    ComparisonOrder,
    Expectation,
    expectation_order,
    play,
)
from cluster.experiments.compare_record import ArchitectureResult


def held(bar: Expectation, seeds: range) -> None:
    """The bar is met by these seeds; what each falls short of is printed."""
    short: dict[int, list[str]] = {}
    for seed in seeds:
        row = play(expectation_order(bar, seed))
        if lacks := bar.short(row):
            short[seed] = lacks
            print(f"seed {seed}: {'; '.join(lacks)} ({row.verdict})")
    assert len(seeds) - len(short) >= bar.least * len(seeds), short


@pytest.mark.slow
@pytest.mark.parametrize("bar", EXPECTATIONS, ids=lambda bar: bar.name)
def test_an_expectation_is_met_on_some_seeds(bar: Expectation) -> None:
    held(bar, range(1, 4))


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("bar", EXPECTATIONS, ids=lambda bar: bar.name)
def test_an_expectation_is_met_on_many_seeds(bar: Expectation) -> None:
    held(bar, range(101, 116))


@pytest.mark.slow
@pytest.mark.parametrize("bar", KEPT_PROMISES, ids=lambda bar: bar.name)
def test_what_is_promised_is_kept_whatever_is_done(bar: Expectation) -> None:
    held(bar, range(1, 2))


def test_the_worlds_of_an_expectation_differ() -> None:
    orders = [expectation_order(EXPECTATIONS[1], seed) for seed in range(1, 13)]
    assert len({each.load for each in orders}) == len(orders)
    assert len({each.lasting_us for each in orders}) == len(orders)


# --- one register or not -------------------------------------------------------------------------


@cache
def split(architecture: str, seed: int) -> ArchitectureResult:
    bar = next(b for b in EXPECTATIONS if b.name == f"{architecture}/split-2-3")
    row = play(expectation_order(bar, seed))
    print(f"seed {seed}: {row.single}")
    return row


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_majority_is_one_register_although_its_clients_write_at_once(seed: int) -> None:
    found = split("majority", seed)
    assert found.single.answer == "yes"
    assert found.single.operations > 50
    assert found.commit_terms >= 2  # the split took its master away


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "name"), [(1, "two values at once"), (10, "stale read")])
def test_masterless_is_no_register_under_a_split_and_the_anomaly_has_a_name(
    seed: int, name: str
) -> None:
    """Sloppy quorums on both sides: what one side acknowledged the other does not show, and after
    the heal both are there."""
    found = split("masterless", seed)
    assert found.single.answer == "no"
    assert found.single.anomaly == name
    assert found.single.sentence
    assert found.measures.stale_count > 0
    assert found.measures.lost_count == 0


@pytest.mark.slow
def test_masterless_is_one_register_while_nothing_is_cut() -> None:
    """So the anomaly above is the split's, not the clients': their writers take turns."""
    row = play(ComparisonOrder("kill-one", 1, "masterless"))
    assert row.single.answer == "yes"
    assert row.single.operations > 100


def test_failover_tells_that_it_threw_away_what_it_had_acknowledged() -> None:
    found = split("failover", 2)
    assert found.measures.lost_count > 0
    assert found.measures.dual_master_us > 0
    assert sum(each.count for each in found.discards) >= found.measures.lost_count


@pytest.mark.wording
def test_wording_of_the_verdict_on_failover() -> None:
    found = split("failover", 2)
    assert "two masters for" in found.verdict
    assert "discarded" in found.verdict
