"""Follows the guided demo on simulated nodes, from its first screen to the result of experiment 1.

A recording can't supply these frames, because it has no guide strip.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from cluster.client.demo_key.writer import REAL_PREFIX, DemoKeyWriter
from cluster.config import SECOND
from cluster.sim.interactive.session import WatchSession
from tests.support.idle_clock import run_on_idle_clock
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up, strip_rows
from tests.tui.tabs.overview.reading_time import CHARACTERS_PER_SECOND
from tui.draw.frame import Frame
from tui.export.files import render_animated_svg
from tui.scene import Scene

ROOT = Path(__file__).parents[3]
PICTURE = ROOT / "docs" / "images" / "overview.svg"
SIZE = (120, 36)
_STEPS_MAX = 12


class ShownStep(NamedTuple):
    timed_frames: list[tuple[float, Frame]]
    """Two frames per second, from the key press until the next one."""

    @property
    def result(self) -> Frame:
        return self.timed_frames[-1][1]


def use_keys_of_real_demo(session: WatchSession) -> None:
    simulation = session.simulation
    setup = simulation.setup
    writer = DemoKeyWriter(REAL_PREFIX, setup.profile, rotates=setup.rotate_writes)
    simulation.background.writer = writer
    simulation.copies.follow(writer.key)


class _Presenter(ReaderRun):
    """Presses `c` as soon as the audience can have read the strip, at the speed of subtitles."""

    def __init__(self) -> None:
        super().__init__(SIZE, operations_per_s=20)
        use_keys_of_real_demo(self.session)

    @property
    def scene(self) -> Scene:
        return replace(super().scene, simulated_nodes=True, motion=False)

    async def present(self, first_key: str) -> tuple[ShownStep, ...]:
        await self.wait(2)
        began, steps = self.now, list[ShownStep]()

        def keep_frame() -> None:
            steps[-1].timed_frames.append(((self.now - began) / SECOND, self.frame))

        self.on_frame = keep_frame
        steps.append(ShownStep([(0.0, self.frame)]))
        await self._let_audience_read()
        while "for experiment 2" not in self.line:
            assert len(steps) < _STEPS_MAX, self.text
            steps.append(ShownStep([]))
            await self.click("c" if len(steps) > 2 else first_key)
            await self._let_audience_read()
        return tuple(steps)

    async def _let_audience_read(self) -> None:
        _heading, event, rule, _step = strip_rows(self.lines)
        end = self.now + len(event + rule + self.line) * SECOND / CHARACTERS_PER_SECOND
        while self.now < end:
            await self.next_frame()


@cache
def presented_steps(first_key: str) -> tuple[ShownStep, ...]:
    """Return the steps after `c`, which starts the introduction, or after `k`, which skips it."""

    async def present() -> tuple[ShownStep, ...]:
        return await _Presenter().present(first_key)

    with pytest.MonkeyPatch.context() as monkeypatch:
        speed_up(monkeypatch)
        return run_on_idle_clock(present())


def stale_read_frame() -> Frame:
    """Return the step in which a client reads on the other side of the split."""

    async def present() -> Frame:
        run = _Presenter()
        await run.obey(until="write another value")
        await run.wait(2)
        return run.frame

    with pytest.MonkeyPatch.context() as monkeypatch:
        speed_up(monkeypatch)
        return run_on_idle_clock(present())


def readme_frames() -> list[tuple[float, Frame]]:
    return [timed for step in presented_steps("k") for timed in step.timed_frames]


def readme_animation() -> str:
    return render_animated_svg(readme_frames(), "dark")
