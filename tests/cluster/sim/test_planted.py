"""Tests that the simulator detects eight injected bugs.

The seed that detects a bug must pass without it, which rules out false positives.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from cluster.config import SECOND
from cluster.sim.options import FaultProfile, options_from_seed
from tests.cluster.sim import planted
from tests.cluster.sim.trials import run_trial

pytestmark = pytest.mark.long

LASTING_US = 15 * SECOND
SEEDS_MAX = 200
"""Number of seeds within which each bug must be detected."""
Plant = Callable[[], AbstractContextManager[None]]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plant", "faults", "invariant", "known"),
    [
        (planted.acknowledge_before_fsync, "hell", "durability", 1),
        (planted.new_owner_readable_at_once, "churn", "readable", 1),
        (planted.dead_accepted_from_push_pull, "partitions", "membership", 1),
        (planted.version_actor_reused_after_a_wipe, "hell", "dots", 11),
        (planted.update_forwarded_twice, "pauses", "exact", 3),
        (planted.refused_connection_means_nothing, "kills", "detection", 6),
        (planted.hint_dropped_on_restart, "hell", "liveness", 2),
        (planted.write_identifiers_ignored, "pauses", "once", 2),
    ],
)
def test_injected_bug_is_detected_and_the_same_seed_passes_without_it(
    plant: Plant, faults: FaultProfile, invariant: str, known: int
) -> None:
    """Try the seed `known` first, because it has exposed the bug before, and then try
    other seeds.
    """
    for seed in (known, *range(1, SEEDS_MAX + 1)):
        with plant():
            sick = run_trial(options_from_seed(seed, faults, LASTING_US))
        if sick.broken is not None:
            assert sick.broken.check == invariant, f"seed {seed}: {sick.broken.message}"
            well = run_trial(options_from_seed(seed, faults, LASTING_US))
            assert well.broken is None, f"seed {seed}: {well.broken}"
            return
    pytest.fail(f"not found within {SEEDS_MAX} seeds of {faults}")


@pytest.mark.slow
def test_write_that_a_majority_cluster_applies_twice_is_detected() -> None:
    options = options_from_seed(2, "pauses", 30 * SECOND, use_majority=True)
    with planted.write_identifiers_ignored():
        broken = run_trial(options).broken
    assert broken is not None
    assert broken.code == "not-linearizable"
    assert run_trial(options).broken is None
