"""Tests that small simulated clusters show the trends published for SWIM, Serf and Lifeguard.

`python -m tests.bench.swim_figures` prints the figures themselves.
"""

from __future__ import annotations

from math import e
from statistics import mean, median

import pytest

from cluster.config import LAN, MS
from tests.bench.swim_worlds import (
    Stress,
    accusations,
    lifeguard,
    load,
    periods_to_suspicion,
    serf_formula_s,
    spread_s,
)


@pytest.mark.parametrize(("members", "seconds"), [(30, 1.8), (100, 2.0), (1000, 2.2)])
def test_convergence_formula_matches_the_figures_published_by_serf(
    members: int, seconds: float
) -> None:
    assert serf_formula_s(members, 0.9999, LAN.membership) == pytest.approx(seconds)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("members", [30, 100])
def test_gossip_converges_within_the_time_that_serf_predicts(members: int) -> None:
    runs = [run[0] for seed in range(3) for run in spread_s(members, seed, (0.9999,), 3)]
    assert median(runs) <= serf_formula_s(members, 0.9999, LAN.membership), runs


@pytest.mark.slow
@pytest.mark.long
def test_death_is_first_detected_after_about_e_over_e_minus_one_periods() -> None:
    waits = [w for seed in range(8) for w in periods_to_suspicion(24, seed, 4)]
    assert mean(waits) == pytest.approx(e / (e - 1), abs=0.4), waits
    assert max(waits) <= 8, waits


@pytest.mark.slow
def test_load_per_member_does_not_grow_with_the_cluster() -> None:
    small, large = load(8, 1, 10), load(128, 1, 10)
    assert large.datagrams == pytest.approx(small.datagrams, rel=0.05)
    assert large.busiest <= 2 * large.datagrams


@pytest.mark.slow
@pytest.mark.long
def test_lifeguard_has_fewer_false_positives_than_swim() -> None:
    stress = Stress(24, 10, 16_384 * MS, 1 * MS, 120)
    tried = ("SWIM", "LHA-Suspicion", "Lifeguard")
    found = {v: [accusations(stress, lifeguard(v), seed) for seed in (1, 2)] for v in tried}
    wrong = {variant: sum(run.all for run in runs) for variant, runs in found.items()}
    believed = {variant: sum(run.healthy for run in runs) for variant, runs in found.items()}
    # Check the number of false failure reports: first from all nodes, then from healthy nodes only.
    for count in (wrong, believed):
        assert count["SWIM"] >= 100, count
        assert count["Lifeguard"] * 50 <= count["SWIM"], count
        assert count["LHA-Suspicion"] <= count["SWIM"], count


@pytest.mark.slow
@pytest.mark.long
def test_fully_paused_members_cause_no_false_positives_at_healthy_observers() -> None:
    stress = Stress(24, 10, 16_384 * MS, 1 * MS, 120, "stopped")
    found = accusations(stress, lifeguard("SWIM"), 1)
    assert found.all, found
    assert not found.healthy, found
