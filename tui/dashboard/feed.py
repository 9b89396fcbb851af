"""The dashboard's input: the interfaces of fact sources, and the views that their facts produce."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final, Protocol

from msgspec import Struct

from cluster.config import TimeUs
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.recording.playback import Notice, PlaybackController
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.state.observed import time_to_display
from cluster.observe.view.model import ClusterView, Simulated
from cluster.observe.view.trouble import TroubleList
from cluster.runtime import clock
from tui.action_names import Action

ViewClock = Callable[[ClusterView], int]
"""Returns the time to display for a view, in microseconds."""


def live_time_us(view: ClusterView) -> int:
    """Return the current time for a live dashboard. This is the wall-clock time, unless the latest
    event has a later timestamp or the route to the cluster is down.
    """
    return time_to_display(view, clock.now())


class SimulationClock(Protocol):
    """Controls the time of a simulation. A real cluster has no such clock."""

    @property
    def now(self) -> TimeUs:
        """The simulated time, in microseconds."""
        ...

    def state(self) -> Simulated: ...

    def turn(self, speed: float) -> Notice:
        """Set the simulation speed, and return a message for the user."""
        ...

    def press(self, action: Action, displayed_us: int) -> Notice | None:
        """Handle a keyboard shortcut that controls the simulation. `displayed_us` is the simulated time on
        the screen. Return a message for the user, or None for an unrelated shortcut.
        """
        ...


FactSink = Callable[[Fact], None]


class FactSource(Protocol):
    async def run(self, sink: FactSink) -> None:
        """Pass each fact to `sink`, until the task is cancelled or the source ends."""
        ...


class RecordedFacts:
    def __init__(self, facts: Iterable[Fact]) -> None:
        self._facts = facts

    async def run(self, sink: FactSink) -> None:
        """Pass all facts to `sink` immediately. The dashboard queues them and processes them over
        the following ticks.
        """
        for fact in self._facts:
            sink(fact)


FACTS_AT_ONCE: Final = 500
"""Facts per batch, which takes about 2 ms to fold. Larger batches save little."""
KEY_MARK: Final = "key"
"""The kind of the timeline marks of the user's reads and writes."""


class ShutdownSnapshot(Struct, frozen=True):
    """The state that stays on the screen during shutdown."""

    view: ClusterView
    now: int


class FactFeed:
    """Queues the facts of a source, folds them into the live view, and adds them to the timeline."""

    def __init__(
        self, now: ViewClock, simulation: SimulationClock | None, timeline: FactTimeline | None
    ) -> None:
        self.facts: deque[Fact] = deque()
        self.view = ClusterView()
        self.playback = PlaybackController(timeline)
        self.simulation = simulation
        self.ended = False
        """Whether the source has delivered its last fact."""
        self.trouble: TroubleList | None = None
        """The cluster's past trouble, or None if this dashboard keeps no history."""
        self._now = now

    def live_time(self) -> TimeUs:
        """Return the current time of the live view, in microseconds."""
        return self._now(self.view)

    def shown_view_and_time(self) -> tuple[ClusterView, int]:
        """Return the view that is shown, and its time."""
        return self.playback.displayed_view_and_time(self.view, self.live_time())

    def apply_facts_until(self, deadline_us: int) -> None:
        """Apply queued facts to the live view until the queue is empty or the deadline passes."""
        while self.facts and clock.now() < deadline_us:
            self._apply_batch()

    def apply_all_facts(self) -> None:
        """Apply every queued fact to the live view."""
        while self.facts:
            self._apply_batch()

    def _apply_batch(self) -> None:
        batch = [self.facts.popleft() for _ in range(min(len(self.facts), FACTS_AT_ONCE))]
        self.view = fold(self.view, batch)
        self.playback.append_facts(batch, self.view, self.live_time())

    def reset(self, view: ClusterView, keep_marks_until: TimeUs) -> None:
        """Start a new timeline at `view`. Marks of the user's reads and writes up to the time `keep_marks_until`
        are kept, because those operations will be replayed.
        """
        marks = self.playback.timeline.marks
        kept = [
            m for m in marks if m.kind == "user" or (m.kind == KEY_MARK and m.t <= keep_marks_until)
        ]
        self.facts.clear()
        self.view, self.playback = view, PlaybackController(initial_view=view, kept_marks=kept)
