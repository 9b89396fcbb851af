"""Whole trials: under every named schedule of faults no invariant breaks, with rooms and without.

The long run is `test_sweep.py`, or `masterless sim --check --seeds 1..2000`.
"""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.facts import Fact, RoomStarted
from cluster.sim.options import NAMES, REPORTED_FAILURE_NODES, FaultsName, draw_options
from cluster.sim.room_invariants import running
from cluster.sim.schedules import REPORTED_FAILURES, draw_episodes
from cluster.sim.trial import Trial

LASTING_US = 12 * SECOND
ROOMS = 12


@pytest.mark.parametrize("faults", [name for name in NAMES if name != "voters"])
@pytest.mark.parametrize("seed", range(1, 9))
def test_no_invariant_breaks(faults: FaultsName, seed: int) -> None:
    rooms = ROOMS * (seed % 2)
    trial = Trial(draw_options(seed, faults, LASTING_US, rooms=rooms))
    result = trial.run()
    broken = result.broken and f"{result.broken.judge}: {result.broken.sentence}"
    assert not broken, "\n".join([*result.options.lines(), broken])
    assert result.operations["ok"] > 0
    assert all(result.checked[judge] for judge in ("answers", "dots", "exact", "facts", "outcomes"))
    if rooms:
        assert result.spoken["ok"] > 20
        assert all(result.checked[judge] for judge in ("names", "scores", "tokens"))
        assert len(trial.rooms.names.open) >= ROOMS // 2


def test_some_worlds_have_rooms_and_some_have_none_and_all_else_is_the_same() -> None:
    drawn = [draw_options(seed, "calm", LASTING_US) for seed in range(1, 41)]
    assert {bool(options.rooms.count) for options in drawn} == {True, False}
    for options in drawn:
        without = draw_options(options.seed, "calm", LASTING_US, rooms=0)
        assert (without.clients, without.conditions) == (options.clients, options.conditions)
        assert not without.rooms.count


def test_a_reported_failure_names_its_report_and_draws_its_own_faults() -> None:
    assert set(REPORTED_FAILURES) == set(REPORTED_FAILURE_NODES)
    plans = {name: draw_episodes(draw_options(1, name, 40 * SECOND)) for name in REPORTED_FAILURES}
    assert all(plans.values())
    assert len({str(found) for found in plans.values()}) == len(plans)
    for failure in REPORTED_FAILURES.values():
        assert failure.there
        assert all("/issues/" in report for report in failure.reports)


@pytest.mark.slow
def test_in_a_long_split_both_halves_run_the_same_rooms() -> None:
    # Else these worlds would pass because nothing happens in them.
    trial = Trial(draw_options(3, "twins", 25 * SECOND, rooms=ROOMS))
    twins: set[str] = set()

    def look(fact: Fact) -> None:
        if isinstance(fact.payload, RoomStarted):
            room = fact.payload.room
            serving = [p for _, p in running(trial.world, room) if p.status == "serving"]
            twins.update([room] if len(serving) > 1 else [])

    trial.world.watchers.append(look)
    assert trial.run().broken is None
    assert len(twins) > ROOMS // 2
