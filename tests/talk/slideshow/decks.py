"""Builders of slide decks, and a fake environment for the `DeckRunner`, the state machine that runs a
deck. The environment records and completes the director's commands.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.config import MS, SECOND
from talk.deck.model import Act, ClusterSpec, Cue, CueTrigger, Deck, Diagram, Predicate, Slide, Step
from talk.slideshow.director import (
    DeckRunner,
    PerformAction,
    PrepareCluster,
    SlideshowCommand,
    SwitchToRecording,
    TimeAndState,
)

KEY = CueTrigger("key")


def deck(*slides: Slide) -> Deck:
    """Return a deck of these slides."""
    return Deck("a deck", slides)


def slide(
    number: int, *cues: Cue, steps: int = 0, need: ClusterSpec | None = None, live: bool = False
) -> Slide:
    """Return a slide with the given scripted actions (cues)."""
    lives = (Diagram("matrix"),) if live else ()
    return Slide(number, f"slide {number}", steps=steps, cues=cues, need=need, diagrams=lives)


def cue(*steps: Step, on: CueTrigger | None = None, alias: str = "") -> Cue:
    """Return a sequence of scripted actions (a cue). By default, it starts when its slide opens."""
    return Cue(on or CueTrigger("enter"), steps, alias)


def so(name: str) -> Predicate:
    """Return a condition that a test can make true by adding its name to `Board.true`."""
    return Predicate(name, text=name)


class Board:
    """A test harness for `DeckRunner`, with a fake clock, a set of conditions that are currently
    true, and a log of the commands that the director returned.
    """

    def __init__(self, slide_deck: Deck, *, unattended: bool = False) -> None:
        self.director = DeckRunner(slide_deck, unattended=unattended)
        self.now = 1_000 * SECOND
        self.true: set[str] = set()
        self.orders: list[SlideshowCommand] = []
        self.stretch = 1.0
        self.awaited_action: str | None = None

    @property
    def moment(self) -> TimeAndState:
        """The input for `DeckRunner`: the current time and the conditions that are true."""
        return TimeAndState(
            self.now,
            lambda predicate: predicate.measure in self.true,
            self.stretch,
            self.awaited_action,
        )

    def take(self, orders: Sequence[SlideshowCommand]) -> None:
        """Record the commands that `DeckRunner` returned."""
        self.orders += orders

    def go(self, place: int = 0) -> None:
        """Go to a slide."""
        self.take(self.director.go_to_slide(place, self.moment))

    def space(self) -> None:
        """Press the forward key."""
        self.take(self.director.step_forward(self.moment))

    def back(self) -> None:
        """Press the back key."""
        self.take(self.director.step_backward(self.moment))

    def again(self) -> None:
        """Restart the current slide with a new cluster."""
        self.take(self.director.restart_slide(self.moment))

    def passes(self, us: int = 40 * MS) -> None:
        """Advance the clock."""
        self.now += us
        self.take(self.director.tick(self.moment))

    def prepared(self, error: str = "") -> None:
        """Notify `DeckRunner` that the cluster has started or, if `error` is given, that it failed to
        start.
        """
        self.take(self.director.on_cluster_prepared(self.moment, error))

    def did(self, *, done: bool = True, message: str = "did it") -> None:
        """Complete the oldest pending action."""
        run = next(
            number
            for number, run in enumerate(self.director.runs)
            if run.state == "running" and isinstance(run.step, Act)
        )
        self.take(self.director.on_action_result(run, self.moment, message, succeeded=done))

    def obey(self) -> None:
        """Complete all pending cluster preparations and actions."""
        for _ in range(100):
            if self.director.preparing:
                self.prepared()
            elif any(r.state == "running" and isinstance(r.step, Act) for r in self.director.runs):
                self.did()
            else:
                return
        raise AssertionError("orders without end")

    @property
    def acts(self) -> list[str]:
        """The cluster actions, such as `kill n4`, that `DeckRunner` has requested so far, in order."""
        return [
            " ".join((o.act.verb, *o.act.args)) for o in self.orders if isinstance(o, PerformAction)
        ]

    @property
    def prepares(self) -> list[PrepareCluster]:
        """The commands with which `DeckRunner` has requested a cluster."""
        return [order for order in self.orders if isinstance(order, PrepareCluster)]

    @property
    def fallbacks(self) -> list[str]:
        """The reasons that the director gave for switching from the live cluster to the
        recording.
        """
        return [order.reason for order in self.orders if isinstance(order, SwitchToRecording)]

    @property
    def states(self) -> list[str]:
        """The state of each scripted action sequence (cue) on the current slide."""
        return [run.state for run in self.director.runs]
