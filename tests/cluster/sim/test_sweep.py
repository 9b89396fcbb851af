"""Runs the harshest fault schedule (`hell`) for a minute on many seeds, twice each.

Set MASTERLESS_SEEDS=1..2000 for more seeds, or run `masterless sim --check --seeds 1..2000` to see
progress.
"""

from __future__ import annotations

import os

import pytest

from cluster.config import SECOND
from cluster.sim.trial import SeedSweep, TrialSpec

SEEDS = "1..16"


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.timeout(4 * 3_600)
def test_hell_schedule_violates_no_invariant_on_many_seeds() -> None:
    first, last = os.environ.get("MASTERLESS_SEEDS", SEEDS).split("..")
    orders = [TrialSpec(seed, "hell", 60 * SECOND) for seed in range(int(first), int(last) + 1)]
    failures: list[str] = []
    with SeedSweep(os.cpu_count() or 1, check_determinism=True) as crew:
        for order, answer, differ in crew.run_all(orders):
            if answer.result.broken is not None:
                failures.append(f"seed {order.seed}: {answer.result.broken.message}")
            if differ is not None:
                failures.append(f"seed {order.seed} is not deterministic at input {differ.index}")
    assert failures == []
