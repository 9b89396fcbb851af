"""Tests how a hold ends, and compares what the screen says about it with the simulated nodes."""

from __future__ import annotations

import re

import pytest

from cluster.config import SECOND
from cluster.observe.state.holds import held_timers
from cluster.observe.wording.incident_summary import summary
from cluster.protocol.inputs import HoldCommand
from cluster.sim.interactive.commands import Setup
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tests.tui.headless import see, shown
from tui.app import DEFAULT_APPEARANCE, attach_simulation, sim_dashboard_options
from tui.dashboard.app import MasterlessApp
from tui.dashboard.simulated_source import SimSource

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


async def waiting_hint(**options) -> ReaderRun:
    run = ReaderRun((120, 36), **options)
    await run.obey(until="so that it receives")
    return run


async def check_countdown(run: ReaderRun) -> None:
    """Check that n1 leaves the ring when the screen says that it will."""
    assert not re.search("on hold|[Tt]imers wait", run.text), run.text
    run.run(
        int(re.search(r"In (\d+)\.\d s: n1 (?:leaves the ring|will be removed)", run.text)[1]) - 1
    )
    assert "n1" in run.ring()
    assert "n1" not in run.run(3).ring()


async def test_escape_releases_the_removal_as_the_screen_says() -> None:
    run = ReaderRun((120, 36))
    await run.obey(until="will miss")
    assert "on hold" in run.text
    run.press("escape")
    await run.wait(1)
    await check_countdown(run)


@pytest.mark.parametrize("cause", ["explicit profile", "one node without a hold"])
async def test_removal_that_is_not_held_has_a_countdown_and_ends_the_experiment(cause) -> None:
    run = await waiting_hint(may_hold=cause != "explicit profile")
    run.world.ask("n3", HoldCommand(()), lambda _: None)
    run.world.host("n3").node._out.hold.renew = lambda _timers: None
    await run.wait(1)
    await check_countdown(run)
    await run.wait(2)
    assert "ended, because n1 left the ring" in run.strip
    assert "ended" not in run.dashboard.state.notice
    await run.wait(8)
    assert "ended, because" not in run.text


@pytest.mark.long
@pytest.mark.parametrize("is_own", [True, False])
async def test_other_fault_ends_the_experiment_but_removes_no_node(is_own) -> None:
    run = await waiting_hint()
    run.enter("kill n2") if is_own else run.run("kill n2")
    await run.wait(2)
    assert ("you took over" if is_own else "another fault occurred") in run.strip
    assert run.narration.caption is None
    await run.wait(30)
    assert "ended" not in run.strip
    assert "Timers wait for Esc, so n1 and n2 stay members." in run.strip
    assert len(run.ring()) == 5
    await run.obey(until="experiment 2")
    await run.wait(1)
    assert not run.held_timers()


async def test_fault_between_experiments_has_the_usual_timers() -> None:
    run = await waiting_hint()
    await run.obey(until="experiment 2")
    before = run.stored("n2")
    run.enter("kill n1")
    await run.wait(8)
    assert run.stored("n2") != before
    await check_countdown(run)


async def test_expired_hold_ends_the_experiment_even_if_it_has_been_renewed_since(monkeypatch):
    run = ReaderRun()
    run.choose("lost hint")
    await run.obey(until="read asks")
    with monkeypatch.context() as suspended:
        suspended.setattr(run.session.simulation.background, "_send_hold", lambda: None)
        assert not run.run(16).held_timers()
    await run.run(1).wait(2)
    assert "its hold expired." in run.strip
    assert not run.held_timers()


@pytest.mark.long
async def test_recovery_time_says_whether_it_includes_a_hold() -> None:
    run = await waiting_hint()
    await run.obey(until="experiment 2")
    assert re.search(r"hints were delivered [\d.]+ m?s after n1's return", run.text)
    run.choose("lost hint")
    await run.obey(until="compare their data")
    await run.wait(20)
    await run.click()
    took = float(re.search(r"Repairs took ([\d.]+) s", run.text)[1])
    assert 0 < took * SECOND <= run.now - run.pressed_at
    run.press("escape")
    await run.wait(1)
    assert re.search(r"recovered [\d.]+ s later \(including a hold\)", run.text)
    assert re.search(r"[\d.]+ s with hold|was held", run.text)
    _, *others = (summary(each, run.now) for each in run.feed.view.incidents)
    assert all("including a hold" in each for each in others)


async def test_nodes_with_lasting_data_are_never_wiped() -> None:
    run = ReaderRun()
    run.dashboard.experiments.attach_writer(run, may_wipe=False, may_hold=True)
    assert [each.wipes for each in run.progress.experiments(run.scene)] == [False] * 5


@pytest.mark.real
async def test_rewind_into_an_experiment_leaves_no_hold(monkeypatch) -> None:
    monkeypatch.setattr("tui.dashboard.demo.runner._POLL_S", 0.05)
    setup = Setup(1, 5, rooms=0, answers_per_s=4, profile="interactive", background_writes=True)
    source = SimSource(setup, speed=4)

    async def begin(_sink):
        return source, source

    options = sim_dashboard_options(source, DEFAULT_APPEARANCE, None)
    app = MasterlessApp(begin, options, now=lambda _: source.now, clockwork=source, environ={})
    attach_simulation(app, source, may_hold=True)
    try:
        async with app.run_test(size=(80, 24)) as pilot:
            await see(pilot, lambda: "to kill" in shown(app))
            await pilot.press("k")
            await see(pilot, lambda: "will miss" in shown(app))
            held_at = source.now
            await see(pilot, lambda: source.now > held_at + SECOND)
            await pilot.press("escape")
            await see(pilot, lambda: not held_timers(app.feed.view))
            source.rewind(held_at)
            await see(pilot, lambda: not source.rewinding_to and held_timers(app.feed.view))
            await pilot.press("space")
            await see(pilot, lambda: not held_timers(app.feed.view))
    finally:
        await source.stop()


@pytest.mark.parametrize("size", [(40, 12), (60, 16), (80, 24)])
async def test_small_window_names_the_hold(size) -> None:
    run = ReaderRun(size)
    run.press("k")
    await run.wait(4)
    pattern = "[Tt]imers wait.* (would remove n1|n1 stays a member)|on hold"
    assert re.search(pattern, run.text), run.text
