"""`talk --check`: run every slide and cue without a display, and verify every claim and
picture.

The check leaves a slide when its cues have finished and no claim has a pending deadline. Simulated
nodes run in virtual time, whereas real processes take as long as the cluster needs. Question and
appendix slides run last. When a recording is checked, slides that it lacks are skipped, so adding a
slide doesn't require a new recording.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.util.errors import ErrorText
from talk.deck.model import Deck, Slide
from talk.pacing import NO_PAUSES, Pace
from talk.picture_check import MissingPicture, capture_slide_scene, describe_missing_picture
from talk.pictures.beam import BeamStatus
from talk.slideshow.backends.backend import TalkBackend
from talk.slideshow.beam.processes import BeamAdapterLoader
from talk.slideshow.beam.slides import shows_detection_times
from talk.slideshow.claims import ClaimResult
from talk.slideshow.director import CueProgress
from talk.slideshow.performance import LOOK_US, RunningTalk, TalkListener

STEP_US: Final = 50 * MS
SLIDE_US_MAX: Final = 300 * SECOND
"""Maximum cluster time for one step of a slide, in microseconds. A step that takes longer is
reported as stuck. The speaker's pauses don't count.
"""
SLIDE_TIMEOUT_S: Final = 300.0
"""Maximum wall-clock time for one step of a slide, in seconds."""
CONDITION_WAIT_US: Final = 30 * SECOND
"""Microseconds to wait for a cue with an `at` trigger after everything else on the slide has
finished.
"""
STALLED_STEPS_MAX: Final = 200
"""Maximum number of consecutive steps in which the clock doesn't advance. This happens on a slide
without a cluster and at the end of a recording.
"""


class SlideReport(Struct, frozen=True):
    """The result of checking one slide."""

    slide: Slide
    results: tuple[ClaimResult, ...]
    runs: tuple[CueProgress, ...]
    took_us: int
    blocked_on: str = ""
    """Description of what the slide was waiting for when it timed out. Empty if the slide finished.
    """
    missing_pictures: tuple[MissingPicture, ...] = ()
    beam: BeamStatus = BeamStatus()
    """The detection times, if the slide's diagram shows them."""

    @property
    def failed_claims(self) -> tuple[ClaimResult, ...]:
        """The claims that failed or could not be measured."""
        return tuple(j for j in self.results if j.state != "held")

    @property
    def late_cues(self) -> tuple[CueProgress, ...]:
        """The cues that finished late or didn't finish."""
        return tuple(r for r in self.runs if r.state != "done" or r.late_by > 0)


class DeckReport(Struct, frozen=True):
    """The result of checking a deck."""

    deck: Deck
    slides: tuple[SlideReport, ...]
    backend: str
    """Description of the backend: "simulated nodes", "real processes" or "a recording"."""
    beam_recorded: bool = False
    """Whether the claims about BEAM nodes were evaluated against a recorded run."""
    requires_pictures: bool = False
    """Whether a step without its picture fails the check. Otherwise, it is only a warning."""

    @property
    def claims(self) -> tuple[ClaimResult, ...]:
        return tuple(j for slide in self.slides for j in slide.results)

    @property
    def exit_status(self) -> int:
        """The exit status: 0 on success, 1 if a claim failed or a required picture is missing, or 2
        if a cue was late or failed.
        """
        if any(slide.failed_claims for slide in self.slides):
            return 1
        if self.requires_pictures and any(slide.missing_pictures for slide in self.slides):
            return 1
        return 2 if any(slide.late_cues or slide.blocked_on for slide in self.slides) else 0


def slide_indexes_in_check_order(deck: Deck) -> list[int]:
    """Return the indexes of the slides in the order in which they are checked.

    The main slides come first, followed by the appendix and the slides that answer audience
    questions. Skipped slides are omitted.
    """
    shown = [index for index, slide in enumerate(deck.slides) if not slide.skipped]
    extra = [p for p in shown if deck.slides[p].question or deck.slides[p].appendix]
    return [p for p in shown if p not in extra] + extra


def experiments_with_claims(deck: Deck, only_slide_index: int | None = None) -> list[str]:
    """Return the names of the experiments whose results the slide deck makes claims about.

    If `only_slide_index` is given, consider only the slide at that index.
    """
    slides = deck.slides if only_slide_index is None else (deck.slides[only_slide_index],)
    return list(dict.fromkeys(c.pair for slide in slides for c in slide.claims if c.pair))


async def check_deck(
    deck: Deck,
    backend: TalkBackend,
    on_slide: Callable[[SlideReport], None],
    *,
    only_slide_index: int | None = None,
    on_step: Callable[[RunningTalk], None] | None = None,
    listeners: Sequence[TalkListener] = (),
    pace: Pace = NO_PAUSES,
    requires_pictures: bool = False,
    load_beam_adapter: BeamAdapterLoader | None = None,
) -> DeckReport:
    """Run the deck and return a report of its claims and cues.

    `on_slide` is called with each slide's report when the slide ends. `on_step` is called at each
    step of a slide, once the step is fully displayed. If `only_slide_index` is given, only the slide at that
    index runs. With `requires_pictures`, a step that ends without its picture fails the check.
    Real BEAM nodes need `load_beam_adapter`, and a backend with real nodes.
    """
    performance = RunningTalk(deck, backend, unattended=True, load_beam_adapter=load_beam_adapter)
    performance.listeners += listeners
    reports: list[SlideReport] = []
    indexes = [
        index
        for index in slide_indexes_in_check_order(deck)
        if deck.slides[index].number not in backend.missing
    ]
    if only_slide_index is not None:
        indexes = [only_slide_index]
    try:
        for index in indexes:
            performance.go_to_slide(index)
            stuck, missing_pictures = await _run_slide(performance, on_step, pace)
            director = performance.director
            runs, entered_at = tuple(director.runs), director.entered
            duration_us = backend.now - entered_at
            before = len(performance.shown)
            performance.finish_slide()
            shown = performance.shown[before:]
            results = _with_unmeasured_claims(
                deck.slides[index], shown[-1].results if shown else ()
            )
            stuck = f"no cluster: {director.prepare_error}" if director.prepare_error else stuck
            report = SlideReport(
                deck.slides[index], results, runs, duration_us, stuck, missing_pictures
            )
            if shows_detection_times(report.slide):
                report = replace(report, beam=performance.beam.cluster.status)
            reports.append(report)
            on_slide(report)
    finally:
        await performance.stop()
    kind = "simulated nodes" if backend.simulated else "real processes"
    beam = any(
        j.claim.predicate is not None and j.claim.predicate.beam for r in reports for j in r.results
    )
    recorded = beam and bool(performance.beam.cluster.status.recorded)
    return DeckReport(
        deck=deck,
        slides=tuple(reports),
        backend=kind if backend.runs_clusters else "a recording",
        beam_recorded=recorded,
        requires_pictures=requires_pictures,
    )


def _with_unmeasured_claims(
    slide: Slide, results: tuple[ClaimResult, ...]
) -> tuple[ClaimResult, ...]:
    """Return a slide's claim results, including results for experiments that never ran.

    A claim about such an experiment gets the result "unknown".
    """
    seen = {j.claim.pair for j in results}
    missing = [c for c in slide.claims if c.pair and c.pair not in seen]
    unknown = (ClaimResult(c, "unknown", f"the experiment {c.pair} did not run") for c in missing)
    return (*results, *unknown)


async def _run_slide(
    performance: RunningTalk, on_step: Callable[[RunningTalk], None] | None, pace: Pace
) -> tuple[ErrorText, tuple[MissingPicture, ...]]:
    """Run the current slide to its end.

    Return a description of the pending work if the slide times out, and the steps that ended without
    their picture.
    """
    director, backend = performance.director, performance.backend
    await performance.wait_until_idle()
    index, key_presses = director.place, 0
    missing: list[MissingPicture] = []
    while True:
        began = backend.now
        if stuck := await _run_step(performance):
            break
        if pause_us := pace.pause_us(director.slide, key_presses, backend.now - began):
            await _pause(performance, pause_us)
            if stuck := await _run_step(performance):  # A condition might have started a cue.
                break
        if shown := describe_missing_picture(capture_slide_scene(performance)):
            missing.append(MissingPicture(key_presses, shown))
        if on_step is not None:
            on_step(performance)
        if not director.has_more_steps:
            break
        performance.step_forward()
        key_presses += 1
        assert director.place == index, "revealing the next step must not change the slide"
    return stuck, tuple(missing)


async def _pause(performance: RunningTalk, duration_us: int) -> None:
    """Let the cluster run, and keep evaluating the claims, without pressing a key."""
    while duration_us > 0:
        interval_us = min(duration_us, LOOK_US)
        before = performance.backend.now
        await _pass_time(performance, interval_us)
        performance.tick()
        await performance.wait_until_idle()
        await asyncio.sleep(0)  # Virtual time never yields to the handler of Ctrl-C.
        duration_us -= max(interval_us, performance.backend.now - before)


async def _pass_time(performance: RunningTalk, duration_us: int) -> bool:
    """Advance the clocks. Return False if the cluster's clock is stopped."""
    before = performance.backend.now
    await performance.backend.pass_time(duration_us)
    if performance.backend.now != before:
        return True
    # After a recording ends, time must still advance for the BEAM nodes.
    performance.beam.cluster.advance_clock(duration_us)
    return False


async def _run_step(performance: RunningTalk) -> ErrorText:
    """Run until the slide needs a key press. On timeout, return a description of the pending work."""
    director, backend = performance.director, performance.backend
    loop = asyncio.get_running_loop()
    deadline = loop.time() + SLIDE_TIMEOUT_S
    began, idle_us, stalled_steps = backend.now, 0, 0
    while True:
        await performance.wait_until_idle()
        performance.tick()
        if performance.is_busy:
            idle_us = 0
            continue  # Process the effects of the action before deciding anything.
        waiting_for = director.wait_reason()
        if waiting_for not in ("key", "end") or _has_pending_deadline(performance):
            idle_us = 0
        elif (
            director.has_more_steps
            or not _slide_awaits_condition(performance)
            or idle_us >= CONDITION_WAIT_US
            or stalled_steps > STALLED_STEPS_MAX
        ):
            return ""
        else:
            idle_us += STEP_US
        timed_out = backend.now - began > SLIDE_US_MAX or loop.time() > deadline
        if timed_out or stalled_steps > STALLED_STEPS_MAX:
            pending_steps = [str(run.step) for run in director.runs if not run.has_ended]
            return "; ".join(pending_steps) or "a claim's deadline"
        stalled_steps = 0 if await _pass_time(performance, STEP_US) else stalled_steps + 1


def _has_pending_deadline(performance: RunningTalk) -> bool:
    return performance.slide_claims is not None and any(
        j.deadline for j in performance.slide_claims.undecided_claims
    )


def _slide_awaits_condition(performance: RunningTalk) -> bool:
    """Return whether the current slide is still waiting for a condition.

    This is the case if a scripted cue hasn't started because its `at` condition isn't true yet, or
    if a claim can't be evaluated yet.
    """
    if performance.slide_claims is not None and performance.slide_claims.has_undecided_end_claims:
        return True
    return any(
        run.state == "pending" and run.cue.trigger.kind == "at" for run in performance.director.runs
    )
