"""Presses keys in the dashboard of a simulation whose time passes only on request."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from textual.pilot import Pilot

from cluster.config import MS
from cluster.sim.interactive.commands import Setup
from cluster.values.fault_actions import parse_fault, requested_fault
from tests.system.truth.runs.curious_user import SteppedSource
from tests.tui.headless import COLOUR, see, shown
from tui.app import DEFAULT_APPEARANCE, attach_simulation, sim_dashboard_options
from tui.dashboard.app import MasterlessApp

FIVE_NODES = Setup(1, 5, rooms=0, answers_per_s=4, profile="interactive", partitions=8)


@dataclass
class SimulatedUser:
    app: MasterlessApp
    pilot: Pilot[int]
    source: SteppedSource

    @property
    def recorded(self) -> list[str]:
        """The actions that a link to this run would contain."""
        return [requested_fault(action).text for _, action in self.source.session.timed_actions]

    def screen(self) -> str:
        self.app.paint(self.app.feed.live_time())
        return shown(self.app)

    async def wait(self, seconds: int) -> None:
        await see(self.pilot, lambda: not self.app.faults.is_injecting)
        for _ in range(2 * seconds):
            await self.source.advance(500 * MS)
            self.app.feed.apply_all_facts()
        self.app.tick()

    async def press(self, *keys: str, seconds: int = 3) -> None:
        await self.pilot.press(*keys)
        await self.wait(seconds)

    async def inject(self, *commands: str, seconds: int = 3) -> None:
        """Apply each command as a link does, and wait after each one."""
        for command in commands:
            await self.source.apply_fault(parse_fault(command))
            await self.wait(seconds)


@asynccontextmanager
async def simulated_user(
    size: tuple[int, int] = (80, 24), setup: Setup = FIVE_NODES
) -> AsyncIterator[SimulatedUser]:
    source = SteppedSource(setup)
    options = sim_dashboard_options(source, DEFAULT_APPEARANCE, None)
    app = MasterlessApp(source.begin, options, now=lambda _: source.now, environ=COLOUR)
    attach_simulation(app, source)
    async with app.run_test(size=size) as pilot:
        await see(pilot, lambda: app.faults.injector is not None)
        user = SimulatedUser(app, pilot, source)
        await user.wait(6)
        yield user
