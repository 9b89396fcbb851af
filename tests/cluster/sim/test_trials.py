"""Tests that no invariant is violated under any named fault schedule, with or without rooms.

For a longer run, use `test_sweep.py` or `masterless sim --check --seeds 1..2000`.
"""

from __future__ import annotations

from typing import get_args

import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import RoomStarted
from cluster.sim.invariants.rooms import room_processes
from cluster.sim.options import REPORTED_FAILURE_NODES, FaultProfile, options_from_seed
from cluster.sim.schedules import REPORTED_FAILURES, generate_faults
from cluster.sim.trial import Trial

LASTING_US = 12 * SECOND
ROOMS = 12


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    "faults", [name for name in get_args(FaultProfile) if name not in ("voters", "restarts")]
)
@pytest.mark.parametrize("seed", range(1, 9))
def test_no_invariant_breaks(faults: FaultProfile, seed: int) -> None:
    rooms = ROOMS * (seed % 2)
    trial = Trial(options_from_seed(seed, faults, LASTING_US, rooms=rooms))
    result = trial.run()
    broken = result.broken and f"{result.broken.check}: {result.broken.message}"
    assert not broken, "\n".join([*result.options.format_lines(), broken])
    assert result.operations["ok"] > 0
    assert all(
        result.checked[invariant] for invariant in ("answers", "dots", "exact", "facts", "outcomes")
    )
    if rooms:
        assert result.room_operations["ok"] > 20
        assert all(result.checked[invariant] for invariant in ("names", "scores", "tokens"))
        assert len(trial.rooms.names.open_room_names) >= ROOMS // 2


def test_rooms_are_drawn_independently_of_other_options() -> None:
    drawn = [options_from_seed(seed, "calm", LASTING_US) for seed in range(1, 41)]
    assert {bool(options.rooms.count) for options in drawn} == {True, False}
    for options in drawn:
        without = options_from_seed(options.seed, "calm", LASTING_US, rooms=0)
        assert (without.clients, without.conditions) == (options.clients, options.conditions)
        assert not without.rooms.count


def test_reported_failure_links_its_issue_and_has_a_distinct_schedule() -> None:
    assert set(REPORTED_FAILURES) == set(REPORTED_FAILURE_NODES)
    plans = {
        name: generate_faults(options_from_seed(1, name, 40 * SECOND)) for name in REPORTED_FAILURES
    }
    assert all(plans.values())
    assert len({str(found) for found in plans.values()}) == len(plans)
    for failure in REPORTED_FAILURES.values():
        assert failure.summary
        assert all("/issues/" in report for report in failure.reports)


@pytest.mark.slow
@pytest.mark.long
def test_long_partition_runs_the_same_rooms_on_both_sides() -> None:
    # Check that the partition really creates duplicate room processes. If it didn't, the other
    # tests could pass without ever merging two processes.
    trial = Trial(options_from_seed(3, "twins", 25 * SECOND, rooms=ROOMS))
    twins: set[str] = set()

    def on_fact(fact: Fact) -> None:
        if isinstance(fact.payload, RoomStarted):
            room = fact.payload.room
            serving = [p for _, p in room_processes(trial.world, room) if p.status == "serving"]
            twins.update([room] if len(serving) > 1 else [])

    trial.world.watchers.append(on_fact)
    assert trial.run().broken is None
    assert len(twins) > ROOMS // 2
