"""A small talk on a simulated cluster, with presenter controls, for tests."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from cluster.config import MS, SECOND
from masterless import load_beam_adapter
from talk.deck.model import Deck
from talk.deck.parser import read_deck
from talk.presenter.follower import TalkTimingTracker
from talk.presenter.model import PresenterCommand, PresenterSnapshot
from talk.presenter.server import PresenterViewServer
from talk.presenter.state import build_presenter_snapshot
from talk.presenter.timing import build_deck_outline
from talk.rehearsal import UNKNOWN, TalkTimings
from talk.slideshow.backends.simulated import RealTimeSimBackend, SimulatedBackend
from talk.slideshow.measures import MEASURES
from talk.slideshow.performance import RunningTalk

TICK_US = 50 * MS
TEXT = """\
---
title: A small talk
---
<!--
talk:
  duration: 10min
-->
What happens when a node dies?
===
<!--
talk:
  plan: 60s
-->
Nobody is in charge.
<!-- pause -->
So nobody can announce it.
```live
matrix
```
```cue
start nodes=3
on key as die
kill n3
wait believing-dead n3 = all within 10s
hold
freeze
say "All know it."
```
```claim
the others notice: believing-dead n3 = all within 10s of die
answers keep coming: answers > 10 within 30s
```
<!--
speaker_note: |
  Nobody is in charge. That is the whole point,
  and it is the problem.

  Let it run. Do not talk over the matrix <b>turning</b>.
-->
<!-- end_slide -->

The rumour spreads
===
<!--
talk:
  plan: 120s
-->
- One tells three.
- Three tell nine.
<!-- end_slide -->

The end
===
Thank you.
"""


def small(more: str = "") -> Deck:
    """Return a deck with a title and three slides. The second slide injects a fault."""
    text = TEXT.replace("```claim", f"{more}```claim")
    return read_deck(
        text, "small.md", measures=MEASURES, experiment_names=frozenset(), load=_nothing
    )


def _nothing(path: str) -> str:
    raise FileNotFoundError(2, "No such file or directory", path)


class Hand:
    """A fake of the app that presents the talk. It handles only the presenter's key presses."""

    def __init__(self, performance: RunningTalk) -> None:
        self.performance = performance
        self.black = False
        self.stilled = False
        self.pressed: list[tuple[PresenterCommand, int]] = []

    def press(self, do: PresenterCommand, slide: int = 0) -> None:
        """Apply a key press in the same way as the app that presents the talk."""
        self.pressed.append((do, slide))
        match do:
            case "next":
                self.performance.step_forward()
            case "back":
                self.performance.step_backward()
            case "go":
                self.performance.go_to_slide(slide - 1)
            case "again":
                self.performance.restart_slide()
            case "still":
                self.stilled = not self.stilled
            case "black":
                self.black = not self.black
            case "recording" | "skip":
                pass


class PresentedTalk:
    """A test harness that runs a slide deck on a simulated cluster. Its fake wall clock advances
    with the simulated time.
    """

    def __init__(self, pace: TalkTimings = UNKNOWN, deck: Deck | None = None) -> None:
        self.backend = SimulatedBackend(7)
        self.performance = RunningTalk(
            deck or small(), self.backend, load_beam_adapter=load_beam_adapter
        )
        self.hand = Hand(self.performance)
        self.pace = pace
        self.programme = build_deck_outline(self.performance.deck, pace)
        self.follower = TalkTimingTracker(len(self.performance.deck.slides))
        self.now_s = 1_000.0

    async def pass_time(self, us: int = TICK_US) -> None:
        """Advance the simulated cluster's clock and the fake wall clock together, in small steps."""
        for _ in range(max(1, us // TICK_US)):
            await self.performance.wait_until_idle()
            await self.backend.pass_time(TICK_US)
            self.now_s += TICK_US / SECOND
            self.performance.tick()
            self.follower.update_timings(self.performance.director, self.backend.now, self.now_s)

    def wait(self, seconds: float) -> None:
        """Advance only the wall clock."""
        self.now_s += seconds
        self.follower.update_timings(self.performance.director, self.backend.now, self.now_s)

    async def press(self, do: PresenterCommand, slide: int = 0) -> None:
        """Send a presenter's key press, and advance the talk by one clock tick."""
        self.hand.press(do, slide)
        await self.pass_time()

    def moment(self) -> PresenterSnapshot:
        """Return the data that the presenter view currently displays."""
        return build_presenter_snapshot(
            self.performance,
            self.follower,
            self.hand,
            self.programme,
            self.pace,
            self.now_s,
            machine_load="load 0.5 on 2 processors",
        )


@asynccontextmanager
async def presented(
    pace: TalkTimings = UNKNOWN, deck: Deck | None = None
) -> AsyncGenerator[PresentedTalk]:
    """Yield a talk at its first slide."""
    talk = PresentedTalk(pace, deck)
    try:
        talk.performance.go_to_slide(0)
        await talk.pass_time()
        yield talk
    finally:
        await talk.performance.stop()


@asynccontextmanager
async def served(host: str = "127.0.0.1") -> AsyncGenerator[tuple[PresenterViewServer, Hand]]:
    """Run the test deck from `small()` in real time, and serve its presenter view over HTTP."""
    performance = RunningTalk(small(), RealTimeSimBackend(SimulatedBackend(7)))
    hand = Hand(performance)
    notes = PresenterViewServer(performance, hand)
    performance.go_to_slide(0)

    async def run() -> None:
        while True:
            performance.tick()
            notes.update_timers()
            await asyncio.sleep(1 / 30)

    await notes.start(host, 0)
    running = asyncio.create_task(run())
    try:
        yield notes, hand
        assert not running.done(), "the stage has died"
    finally:
        running.cancel()
        await asyncio.wait([running])
        await notes.stop()
        await performance.stop()
