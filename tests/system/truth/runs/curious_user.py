"""Plays the demo like a curious user: with the README's keys, the menu, and long waits."""

from __future__ import annotations

from collections.abc import AsyncIterator
from random import Random
from typing import Final

from msgspec.structs import replace
from textual.pilot import Pilot

from cluster.config import MS, SECOND
from cluster.sim.interactive.commands import AdvanceTime, ObserveKey, Setup, SimCommand, SimResponse
from cluster.sim.interactive.session import WatchSession
from tests.system.truth.runs.delivery import Delivery
from tests.tui.headless import COLOUR, letters, see
from tui.app import DEFAULT_APPEARANCE, attach_simulation, sim_dashboard_options
from tui.dashboard.app import MasterlessApp
from tui.dashboard.feed import RecordedFacts
from tui.dashboard.simulated_source import SimSource

PLAY_US: Final = 300 * SECOND
SPLIT: Final = "split"
_WAITS_S: Final = (1, 2, 3, 5, 8, 12, 20, 20, 30)
_LONG_WAITS_S: Final = (50, 90)


class SteppedSource(SimSource):
    """The dashboard's simulation in this process. Its time passes only in `advance`."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        self.session = WatchSession(setup)
        self._worker = self

    async def request_async(self, command: SimCommand) -> SimResponse:
        return self.respond_to(command)

    def respond_to(self, command: SimCommand) -> SimResponse:
        return self.session.handle_command(command)

    def observe_key(self, key: str) -> None:
        for fact in self.respond_to(ObserveKey(key)).facts:
            self._on_fact(fact)

    async def begin(self, sink) -> tuple[RecordedFacts, SimSource]:
        self._on_fact = sink
        return RecordedFacts(()), self

    async def advance(self, span_us: int) -> None:
        command = AdvanceTime(self.session.simulation.world.now + span_us, 10 * SECOND)
        while (await self._request(command)).behind:
            pass

    async def stop(self) -> None:
        pass


class StreamedSource(SteppedSource):
    """A stepped simulation whose facts arrive as from real nodes. It can't be rewound."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        self._delivery = Delivery(self.session.simulation.world)

    def respond_to(self, command: SimCommand) -> SimResponse:
        response = super().respond_to(command)
        return replace(response, facts=self._delivery.deliver(response.facts))


class CuriousUser:
    def __init__(self, seed: int) -> None:
        setup = Setup(
            seed, 5, rooms=0, answers_per_s=8, profile="interactive", partitions=8,
            background_writes=True, rotate_writes=True,
        )  # fmt: skip
        self._rng = Random(seed)
        self._source = source = StreamedSource(setup)
        self.world = source.session.simulation.world
        options = sim_dashboard_options(source, DEFAULT_APPEARANCE, None)
        self.app = MasterlessApp(
            source.begin, options, now=lambda _: self.world.now, environ=COLOUR
        )
        attach_simulation(self.app, source, may_hold=True)
        self.faults: dict[str, int] = {}
        """The start of each fault in the simulator, oldest first, by its node or `SPLIT`."""
        self.repaired_at = 0
        self.key = ""
        self.values: set[bytes] = set()
        self.wrote_at = 0
        self.actions: list[str] = []

    @property
    def running(self) -> list[str]:
        return [name for name, host in self.world.hosts.items() if host.running]

    @property
    def killed(self) -> list[str]:
        return [name for name, host in self.world.hosts.items() if host.node is None]

    async def play(self, pilot: Pilot[int]) -> AsyncIterator[None]:
        """Act and wait in turn, and yield after each simulated second."""
        await see(pilot, lambda: self.app.faults.injector is not None)
        await self._wait(6 * SECOND)
        end, long_waits = self.world.now + PLAY_US, list(_LONG_WAITS_S)
        while self.world.now < end:
            action = self._rng.choice(self._possible_actions())
            await action(pilot)
            await self._notice_faults(pilot)
            seconds = self._rng.choice(_WAITS_S)
            if self.faults and self.running and long_waits and self._rng.random() < 0.25:
                seconds = long_waits.pop()
            self.actions.append(f"{action.__name__} {list(self.faults)} {seconds} s")
            for _ in range(min(seconds, (end - self.world.now) // SECOND + 1)):
                await self._wait(SECOND)
                yield

    async def _wait(self, span_us: int) -> None:
        for _ in range(span_us // (250 * MS)):
            await self._source.advance(250 * MS)
            self.app.feed.apply_all_facts()
            self.app.keys.save_message_traces(self.world.now)

    async def _notice_faults(self, pilot: Pilot[int]) -> None:
        await see(pilot, lambda: not self.app.faults.is_injecting)
        hosts = self.world.hosts
        active = [name for name in hosts if name not in self.running]
        if any(self.world.network.is_cut("n1", name) for name in hosts):
            active.append(SPLIT)
        for ended in self.faults.keys() - active:
            del self.faults[ended]
            self.repaired_at = self.world.now
        for name in active:
            self.faults.setdefault(name, self.world.now)

    def _possible_actions(self) -> list:
        actions = [self._start] * len(self.killed)
        if len(self.killed) >= 3:
            actions += [self._start_three] * 6
        if len(self.running) >= 3:
            actions += [self._kill, self._kill, self._split_or_heal, self._pause_or_resume]
            actions += [self._write] * (1 if self.key else 6)
        if 0 < len(self.running) <= 3:
            actions.append(self._kill_all)
        return actions + [self._split_or_heal] * 2 * (SPLIT in self.faults)

    async def _select(self, pilot: Pilot[int], name: str) -> None:
        for _ in self.world.hosts:
            if self.app.state.selection.selected != name:
                await pilot.press("down")
        assert self.app.state.selection.selected == name

    async def _choose_in_menu(self, pilot: Pilot[int], offer_id: str) -> None:
        await pilot.press("o")
        offered = [offer.id for offer in self.app.offers(self.app.displayed_scene())]
        assert offer_id in offered, offered
        while self.app.action_menu.highlighted != offer_id:
            await pilot.press("down")
        await pilot.press("enter")

    async def _kill(self, pilot: Pilot[int]) -> None:
        await self._select(pilot, self._rng.choice(self.running))
        await pilot.press("k")

    async def _kill_all(self, pilot: Pilot[int]) -> None:
        for _ in self.running:
            await self._kill(pilot)
            await self._notice_faults(pilot)
            await self._wait(500 * MS)

    async def _start(self, pilot: Pilot[int]) -> None:
        await pilot.press("s")

    async def _start_three(self, pilot: Pilot[int]) -> None:
        killed = len(self.killed)
        for _ in range(3):  # No frame separates the presses.
            self.app.perform_action("start")
        await self._notice_faults(pilot)
        assert len(self.killed) == killed - 3

    async def _split_or_heal(self, pilot: Pilot[int]) -> None:
        await self._choose_in_menu(pilot, "undo" if SPLIT in self.faults else "split")

    async def _pause_or_resume(self, pilot: Pilot[int]) -> None:
        paused = [name for name, host in self.world.hosts.items() if host.paused]
        name = self._rng.choice(paused or self.running)
        await self._select(pilot, name)
        await self._choose_in_menu(pilot, f"pause {name}")

    async def _write(self, pilot: Pilot[int]) -> None:
        value = f"v{len(self.values)}"
        await self._select(pilot, self._rng.choice(self.running))
        await pilot.press("w", "enter", *letters(value), "enter")
        self.values.add(value.encode())
        self.wrote_at = self.world.now
        while self.app.keys.operations.busy:
            await self._wait(250 * MS)
            await pilot.pause()
        self.key = self.key or self.app.displayed_scene().followed_key
        assert self.key
