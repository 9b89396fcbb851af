"""Fuzz tests that send random keys, mouse events and resizes to a replay and to a simulation."""

from __future__ import annotations

import os
from pathlib import Path
from random import Random

import pytest

from cluster.config import SECOND
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.writer import Recorder
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault
from tests.tui.headless import (
    COLOUR,
    see,
    see_screen,
)
from tests.tui.monkey import Kept, play
from tui.dashboard.actions import FaultInjector
from tui.dashboard.feed import FactSink, FactSource, RecordedFacts
from tui.dashboard.options import DashboardOptions
from tui.dashboard.simulated_source import SimSource

FEW, MANY = 600, 2_500
SLICE_US = SECOND // 10
ACTS = {
    60: parse_fault("kill n4"),
    130: parse_fault("start n4"),
    170: parse_fault("isolate n2"),
    200: parse_fault("heal"),
    230: parse_fault("pause n1"),
    250: parse_fault("resume n1"),
}
"""The faults to inject, keyed by injection time in tenths of a second."""
WHOLE = 280
STARTS_WITHIN = 300
"""Time allowed for the simulator to start, in tenths of a second."""


@pytest.fixture(scope="module")
def incident(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Record a simulation with a killed and restarted node, a cut link and a paused node."""
    path = tmp_path_factory.mktemp("fuzz") / "incident.rec"
    watched = InteractiveSim(Setup(11, 5))
    world = watched.world
    facts = watched.take_facts()
    start = facts[0].at if facts else 0
    with Recorder(path, "sim", start, "sim") as recorder:
        recorder.record_facts(facts, start)
        for tenth in range(WHOLE):
            if tenth in ACTS:
                watched.apply_action(ACTS[tenth])
            until = world.now + SLICE_US
            while not watched.try_advance(AdvanceTime(until, 10 * SECOND)):
                recorder.record_facts(watched.take_facts(), world.now)
            recorder.record_facts(watched.take_facts(), world.now)
    return path


def seed() -> int:
    """Return the random seed. The environment variable FUZZ_SEED overrides the default."""
    return int(os.environ.get("FUZZ_SEED", "1"))


async def over_the_incident(path: Path, number: int, times: int) -> None:
    async def nothing(_take: FactSink) -> tuple[FactSource, None]:
        return RecordedFacts(()), None

    run_label = f"FUZZ_SEED={number} over the incident"
    print(run_label)
    with Recording(path) as timeline:
        app = Kept(
            nothing,
            DashboardOptions(title="fuzz"),
            now=lambda _: timeline.end_us,
            timeline=timeline,
            environ=COLOUR,
        )
        async with app.run_test(size=(120, 36)) as pilot:
            await see(pilot, lambda: bool(app.displayed_scene().view.nodes))
            await play(pilot, Random(number), times, run_label)


async def over_a_world(number: int, times: int) -> None:
    source = SimSource(Setup(number, 5), 8.0)

    async def begin(_take: FactSink) -> tuple[FactSource, FaultInjector]:
        return source, source

    run_label = f"FUZZ_SEED={number} over a world"
    print(run_label)
    app = Kept(
        begin, DashboardOptions(title="sim"), now=lambda view: max(source.now, view.at), clockwork=source,
        environ=COLOUR,
    )  # fmt: skip
    source.on_again = app.reset_history
    try:
        async with app.run_test(size=(120, 36)) as pilot:
            for _ in range(STARTS_WITHIN):  # Wait for the simulator's process to start.
                if app.feed.view.nodes and not app.feed.facts:
                    break
                await pilot.pause(0.1)
            await see_screen(pilot, "overview")
            await play(pilot, Random(number), times, run_label)
    finally:
        await source.stop()


@pytest.mark.slow
@pytest.mark.long
async def test_replay_survives_hundreds_of_random_inputs(
    incident: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    await over_the_incident(incident, seed(), FEW)


@pytest.mark.slow
@pytest.mark.long
async def test_simulation_survives_hundreds_of_random_inputs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    await over_a_world(seed(), FEW // 2)


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.timeout(900)
async def test_replay_survives_thousands_of_random_inputs(
    incident: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    await over_the_incident(incident, 2, MANY)


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.timeout(900)
async def test_simulation_survives_thousands_of_random_inputs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    await over_a_world(4, MANY)
