"""Follows a performance, and records how long its slides, cue steps and cluster starts take."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from talk.deck.model import is_in_main_sequence
from talk.slideshow.director import CueProgress, DeckRunner

STARTUP_SAMPLES_MAX: Final = 20
"""Number of recent cluster startup times to keep. Their median estimates the next startup."""


class StepTiming(Struct, frozen=True):
    """The timing of a cue step that has started."""

    began_s: float
    """Start time on the talk's timer, in seconds."""
    took_us: int = -1
    """Duration on the cluster's clock in microseconds, or a negative value if the step hasn't
    finished.
    """


class TalkTimingTracker:
    """Tracks how long the slides, cue steps and cluster startups of a performance take.

    The timer starts when the second slide is entered, because the title slide is displayed while
    the audience arrives. Step durations use the cluster's clock. If several steps finish within one
    tick, the time is attributed to the first.
    """

    def __init__(self, slide_count: int) -> None:
        self.spent = [0.0] * slide_count
        """Seconds spent on each slide."""
        self.readies: list[float] = []
        """Recent cluster startup times, in seconds."""
        self.steps: list[dict[int, StepTiming]] = []
        """For each cue of the current slide, the steps that have started, by index."""
        self.first = 1
        """Index of the slide at which the talk started. This is the second slide unless the speaker
        started later.
        """
        self._first_known = False
        self._started_s: float | None = None
        self._observed_s: float | None = None
        self._preparing_since_s: float | None = None
        self._current_visit: tuple[int, int] = (-1, -1)
        self._runs: list[CueProgress] = []

    @property
    def running(self) -> bool:
        return self._started_s is not None

    def elapsed_s(self, now_s: float) -> float:
        """Return the seconds since the timer started, or 0 if it hasn't started."""
        return now_s - self._started_s if self._started_s is not None else 0.0

    def resume_at(self, elapsed_s: float, now_s: float) -> None:
        """Continue the timer of an interrupted talk, which has already passed the earlier slides."""
        self._started_s = now_s - elapsed_s
        self.first, self._first_known = 1, True

    def update_timings(self, director: DeckRunner, now_us: int, now_s: float) -> None:
        """Update the timings after a tick. `now_us` is the cluster's clock, and `now_s` is
        wall-clock time.
        """
        place = director.place
        if place < 0:
            return
        if self._started_s is None and place > 0:
            self._started_s = now_s
        if place > 0 and not self._first_known and is_in_main_sequence(director.slide):
            self.first, self._first_known = place, True
        if (
            self._observed_s is not None
            and self._started_s is not None
            and self._current_visit[0] == place
        ):
            self.spent[place] += now_s - self._observed_s
        self._observed_s = now_s
        self._record_startup_duration(now_s, preparing=director.preparing)
        if self._current_visit != (place, director.visit):
            # After a backend switch, the slide continues and keeps its step timings.
            begun = self._current_visit[0] == place and any(
                run.state != "pending" for run in director.runs
            )
            if not begun:
                self.steps, self._runs = [{} for _ in director.runs], []
            self._current_visit = (place, director.visit)
        for index, run in enumerate(director.runs):
            before = self._runs[index] if index < len(self._runs) else None
            if run is not before:
                self._record_step_durations(index, before, run, now_us, now_s)
        self._runs = list(director.runs)

    def _record_startup_duration(self, now_s: float, *, preparing: bool) -> None:
        if preparing and self._preparing_since_s is None:
            self._preparing_since_s = now_s
        elif not preparing and self._preparing_since_s is not None:
            self.readies = [*self.readies, now_s - self._preparing_since_s][-STARTUP_SAMPLES_MAX:]
            self._preparing_since_s = None

    def _record_step_durations(
        self,
        cue_index: int,
        previous_run: CueProgress | None,
        run: CueProgress,
        now_us: int,
        now_s: float,
    ) -> None:
        steps = self.steps[cue_index]
        if run.state == "pending":
            steps.clear()
            return
        step_started_s = self.elapsed_s(now_s) - max(0, now_us - run.step_began) / 1e6
        first = (
            previous_run.at if previous_run is not None and previous_run.state != "pending" else 0
        )
        since = (
            previous_run.step_began
            if previous_run is not None and previous_run.state != "pending"
            else run.began
        )
        for index in range(first, run.at):
            started_s = steps[index].began_s if index in steps else step_started_s
            steps[index] = StepTiming(
                started_s, max(0, run.step_began - since) if index == first else 0
            )
        if run.at < len(run.cue.steps):
            started_s = steps[run.at].began_s if run.at in steps else step_started_s
            duration_us = max(0, run.ended - run.step_began) if run.has_ended else -1
            steps[run.at] = StepTiming(started_s, duration_us)
