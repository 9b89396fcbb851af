"""A second `pause` or `isolate` ends the fault at the prompt, in links and in `--inject`, but not
in cues.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.config import SECOND
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import AdvanceTime, Replay, Setup
from cluster.sim.interactive.links import parse_link
from cluster.sim.interactive.session import InteractiveSim, WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import FaultRequest, parse_fault
from masterless.api.recording import Recording
from masterless.cli.commands.sim_recording import PlannedFault, record_simulation
from talk.deck.model import Act, ClusterSpec
from talk.slideshow.backends.backend import TalkBackendError
from talk.slideshow.backends.simulated import SimulatedBackend
from tui.dashboard.actions import FaultQueue

pytestmark = pytest.mark.parametrize("verb", ["pause", "isolate"])
SETUP = Setup(seed=1, nodes=3, rooms=0, answers_per_s=0)


async def test_dashboard_toggles_before_its_view_shows_the_fault(verb: str) -> None:
    simulation, results = InteractiveSim(SETUP), asyncio.Queue[str]()

    class Injector:
        async def apply_fault(self, request: FaultRequest) -> str:
            simulation.apply_action(request)
            return "active" if simulation.faults.active_episodes() else "ended"

    queue = FaultQueue(lambda _notice: None, results.put_nowait)
    queue.injector = Injector()
    queue.submit_fault(parse_fault(f"{verb} n2"), ClusterView())
    queue.submit_fault(parse_fault(f"{verb} n2"), ClusterView())
    async with asyncio.timeout(10):
        assert [await results.get(), await results.get()] == ["active", "ended"]


@pytest.mark.slow
def test_link_toggles(verb: str) -> None:
    link, session = parse_link(f"#do=0.1+{verb}+n2&do=0.2+{verb}+n2"), WatchSession()
    session.handle_command(Replay(SETUP, link.actions, START))
    session.handle_command(AdvanceTime(START + SECOND, 60 * SECOND))
    assert len(session.simulation.done) == 2
    assert session.simulation.faults.active_episodes() == ()


@pytest.mark.slow
def test_inject_toggles(verb: str, tmp_path: Path) -> None:
    planned = [PlannedFault(SECOND // 4, f"{verb} n2"), PlannedFault(SECOND // 2, f"{verb} n2")]
    record_simulation(SETUP, tmp_path / "twice.rec", SECOND, planned, "masterless")
    with Recording(tmp_path / "twice.rec") as recording:
        kinds = [type(fact.payload) for fact in recording.facts()]
    assert (kinds.count(FaultInjected), kinds.count(FaultHealed)) == (1, 1)


@pytest.mark.slow
async def test_cue_does_not_toggle(verb: str) -> None:
    backend = SimulatedBackend(1)
    await backend.prepare(ClusterSpec(nodes=3, rooms=0), fresh=True, progress=len)
    await backend.perform(Act(verb, ("n2",)), len)
    with pytest.raises(TalkBackendError):
        await backend.perform(Act(verb, ("n2",)), len)
    await backend.stop()
