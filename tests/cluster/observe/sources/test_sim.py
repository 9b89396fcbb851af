"""Tests of the dashboard on a simulation, which can be paused, stepped and rewound."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import pytest
from textual.pilot import Pilot

from cluster.config import SECOND
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import STILL_REWINDING
from cluster.sim.simulator import START
from tests.tui.dashboard.test_app import see, see_text, shown
from tui.dashboard.actions import FaultInjector
from tui.dashboard.app import MasterlessApp
from tui.dashboard.feed import FactSink, FactSource
from tui.dashboard.options import DashboardOptions
from tui.dashboard.simulated_source import SimSource
from tui.keymap import KEYS, is_available


@asynccontextmanager
async def watching(setup: Setup, speed: float) -> AsyncGenerator[tuple[Pilot[int], SimSource]]:
    """Return a dashboard that shows a simulation."""
    source = SimSource(setup, speed)

    async def begin(_take: FactSink) -> tuple[FactSource, FaultInjector]:
        return source, source

    app = MasterlessApp(
        begin,
        DashboardOptions(title="sim"),
        now=lambda view: max(source.now, view.at),
        clockwork=source,
        environ={},
    )
    source.on_again = app.reset_history
    try:
        async with app.run_test(size=(120, 36)) as pilot:
            yield pilot, source
    finally:
        await source.stop()


@pytest.mark.slow
@pytest.mark.long
async def test_simulation_supports_faults_pause_step_and_rewind() -> None:
    async with watching(Setup(7, 5), 20.0) as (pilot, source):
        app = pilot.app
        assert isinstance(app, MasterlessApp)
        await see(pilot, lambda: app.feed.view.load is not None)
        assert "SIMULATED" in shown(app)
        await pilot.press("down", "down", "k")
        await see(pilot, lambda: any(incident.removed for incident in app.feed.view.incidents))
        await pilot.press("space")
        await see(pilot, lambda: source.paused and "FROZEN" not in shown(app))
        await see(pilot, lambda: not app.feed.facts)
        stood, facts = source.now, app.feed.view.facts
        await pilot.press("full_stop")
        await see(pilot, lambda: app.feed.view.facts > facts)
        assert stood <= source.now < stood + SECOND
        killed = next(i.began for i in app.feed.view.incidents)

        await pilot.press("comma")
        await see_text(pilot, "FROZEN")
        await pilot.press("L")
        await see(pilot, lambda: source.paused and "FROZEN" not in shown(app))

        source.rewind(killed - SECOND)
        await see(pilot, lambda: not source.rewinding_to and not app.feed.facts)
        assert not app.feed.view.incidents, "in this past nobody was killed yet"
        assert killed - 2 * SECOND <= source.now < killed
        await pilot.press("space")
        await see(pilot, lambda: source.now > killed + SECOND and not app.feed.facts)
        assert not app.feed.view.incidents, "and nobody will be"


@pytest.mark.slow
async def test_resume_and_fault_keys_are_ignored_during_a_rewind() -> None:
    async with watching(Setup(5, 4), 20.0) as (pilot, source):
        app = pilot.app
        assert isinstance(app, MasterlessApp)
        await see(pilot, lambda: source.now > START + 8 * SECOND)
        source.press("rewind", source.now)
        assert source.rewinding_to
        back = app.scene(source.now)
        assert back.simulated is not None
        assert back.simulated.rewind_progress == 0, "nothing is played again yet"
        shown_by = {key.action for key in KEYS if is_available(key, back)}
        assert not shown_by & {key.action for key in KEYS if key.injects_fault or key.present}
        for action in (key.action for key in KEYS if key.present):
            assert source.press(action, source.now) == STILL_REWINDING
        assert source.paused, "and it stands still when it is there"
        await see(pilot, lambda: not source.rewinding_to)
        there = source.now
        source.press("freeze", there)
        assert not source.paused
        await see(pilot, lambda: source.now > there)


@pytest.mark.slow
async def test_simulation_keys_are_not_offered_without_a_simulation() -> None:
    async def begin(_take: FactSink) -> tuple[FactSource, None]:
        from tui.dashboard.feed import RecordedFacts

        return RecordedFacts(()), None

    app = MasterlessApp(begin, DashboardOptions(), environ={})
    async with app.run_test(size=(120, 36)) as pilot:
        await pilot.press("full_stop", "r", "question_mark")
        await pilot.pause()
        assert "take the world back" not in shown(app)
