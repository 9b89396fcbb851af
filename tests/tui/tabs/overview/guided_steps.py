"""Follows the guided demo on simulated nodes, and counts the words and numbers of each step.

Run `python -m tests.tui.tabs.overview.guided_steps [WIDTH HEIGHT]` to print the counts. They cover
the whole screen, without the names of nodes.
"""

from __future__ import annotations

import re
import sys
from functools import cache
from statistics import median
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from cluster.observe.view.screen_names import ScreenName
from tests.support.idle_clock import run_on_idle_clock
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tui.draw.frame import Frame
from tui.guided import Narration
from tui.scene import Scene
from tui.tabs.registry import paint_screen

LARGE, SMALL = (120, 36), (80, 24)
_NODE_NAME = re.compile(r"\bn\d+\b")
_WORD = re.compile(r"\b[A-Za-z][A-Za-z'/-]*")
_NUMBER = re.compile(r"\d+(?:[,.:]\d+)*")


class GuidedStep(NamedTuple):
    screen: ScreenName
    scene: Scene

    @property
    def narration(self) -> Narration:
        return self.scene.narration

    def frame(self, size: tuple[int, int] = LARGE, **changes) -> Frame:
        return paint_screen(self.screen, replace(self.scene, **changes), *size)

    def text(self, size: tuple[int, int] = LARGE) -> str:
        return "\n".join(self.frame(size).lines())


class Density(NamedTuple):
    words: int
    numbers: int


def density_of(text: str) -> Density:
    text = _NODE_NAME.sub(" ", text)
    return Density(len(_WORD.findall(text)), len(_NUMBER.findall(text)))


@cache
def guided_steps() -> tuple[GuidedStep, ...]:
    """Return each step as it looks three seconds after it has offered the next one."""

    async def follow() -> tuple[GuidedStep, ...]:
        run, steps = ReaderRun(LARGE, operations_per_s=15), []
        await run.wait(4)
        while True:
            await run.next_frame(3_000_000)
            scene = replace(run.scene, capabilities=run.scene.capabilities | {"open tutorial"})
            steps.append(GuidedStep(*run.dashboard.guide.page(scene, *LARGE)))
            if steps[-1].narration.summary:
                return tuple(steps)
            assert len(steps) < 40, run.text
            await run.click()

    with pytest.MonkeyPatch.context() as monkeypatch:
        speed_up(monkeypatch)
        return run_on_idle_clock(follow())


def steps_of_experiment(name: str) -> list[GuidedStep]:
    return [step for step in guided_steps() if step.narration.experiment == name]


def main() -> None:
    size = tuple(map(int, sys.argv[1:])) or LARGE
    densities = [density_of(step.text(size)) for step in guided_steps()]
    print("words  numbers  step")
    for step, (words, numbers) in zip(guided_steps(), densities, strict=True):
        print(f"{words:5}  {numbers:7}  {step.narration.heading[0]}, step {step.narration.dots[0]}")
    for name, combine in (("median", median), ("maximum", max)):
        words, numbers = (combine(column) for column in zip(*densities, strict=True))
        print(f"{words:5g}  {numbers:7g}  {name}")


if __name__ == "__main__":
    main()
