"""Lets a key press finish the running step of a recording or a simulation.

A seek omits nothing. It advances the clocks of the cluster and of the BEAM nodes together, one frame
at a time, and the talk evaluates its waits and claims after each frame. Real nodes can't be hurried,
so a slide that uses any keeps its pace.
"""

from __future__ import annotations

from collections.abc import Iterator
from time import monotonic
from typing import Final

from cluster.config import MS, SECOND
from talk.deck.model import Act, Slide, Wait, diagrams_of, slide_actions
from talk.deck.vocabulary import BEAM
from talk.slideshow.backends.backend import SkippingBackend, TalkBackend
from talk.slideshow.beam.slides import BeamSlideController
from talk.slideshow.director import DeckRunner

FRAME_US: Final = 33 * MS
"""Interval at which the stage evaluates claims, and therefore the precision of their times."""
BURST_S: Final = 0.1
"""Longest time for which a seek delays key presses, in seconds."""
SEEK_MAX_US: Final = 300 * SECOND
"""Most time that one seek skips. A wait can't time out after its slide's recording has ended."""
RESULT_GUARD_S: Final = 0.7
"""Seconds after the end of a step in which a key press was probably meant to finish that step."""
NOTICEABLE_S: Final = 0.25
"""Shortest duration of a step to which a reader can react, in seconds."""


class StepSeeker:
    """Advances the clocks after a key press during a step, until that step has its result."""

    def __init__(self, director: DeckRunner, beam: BeamSlideController) -> None:
        self._director = director
        self._beam = beam
        self._skipped_us = 0

    def can_seek(self, backend: TalkBackend) -> bool:
        """Return whether a step is running, and skipping time would bring it closer to its end."""
        run = self._director.awaited_cue
        if run is None or run.state == "late" or not isinstance(backend, SkippingBackend):
            return False
        if _uses_beam_nodes(self._director.slide):
            return not self._beam.cluster.live
        if isinstance(run.step, Act):
            return run.step.verb != "play"  # An experiment already runs as fast as it can.
        return backend.awaited_action is None

    def is_seeking(self, backend: TalkBackend) -> bool:
        return self._director.was_key_early and self.can_seek(backend)

    def skip_frames(self, backend: TalkBackend) -> Iterator[None]:
        """Continue a seek, if there is one. Yield after each frame, for the caller to evaluate it."""
        if not (self._director.was_key_early and isinstance(backend, SkippingBackend)):
            self._skipped_us = 0
            return
        deadline_s = monotonic() + BURST_S
        while self.is_seeking(backend) and self._awaits_only_time(backend):
            backend.skip_time(FRAME_US)
            self._beam.cluster.skip_time(FRAME_US)
            self._skipped_us += FRAME_US
            if self._skipped_us >= SEEK_MAX_US:
                self._director.was_key_early = False
            yield
            if monotonic() >= deadline_s:
                return

    def _awaits_only_time(self, backend: SkippingBackend) -> bool:
        """Return False if a task must run first. Time that passed meanwhile would be measured."""
        director, beam = self._director, self._beam
        verbs = {action.verb for action in director.next_automatic_actions}
        awaits_beam = BEAM in verbs or (beam.is_preparing and _uses_beam_nodes(director.slide))
        if awaits_beam and not beam.cluster.is_replaying_command:
            return False
        return verbs <= {BEAM} or backend.is_replaying_action


def _uses_beam_nodes(slide: Slide) -> bool:
    predicates = [claim.predicate for claim in slide.claims]
    for cue in slide.cues:
        predicates += [step.predicate for step in cue.steps if isinstance(step, Wait)]
    return (
        any(action.verb == BEAM for action in slide_actions(slide))
        or any(diagram.kind == BEAM for diagram in diagrams_of(slide))
        or any(predicate is not None and predicate.beam for predicate in predicates)
    )


class ResultGuard:
    """Protects a step's result from a key press that was meant to finish that step."""

    def __init__(self, director: DeckRunner) -> None:
        self._director = director
        self._step = (0, 0)
        """The visit and the number of key presses that identify the observed step."""
        self._began_s = 0.0
        self._expects_key = False
        self._guards_until_s = 0.0

    def observe(self, now_s: float, *, can_seek: bool) -> None:
        director = self._director
        step = (director.visit, director.key_presses)
        if step != self._step:
            self._step, self._began_s = step, now_s
            self._expects_key, self._guards_until_s = False, 0.0
        if director.awaited_cue is not None:
            is_noticed = now_s - self._began_s >= NOTICEABLE_S
            self._expects_key |= director.was_key_early or (can_seek and is_noticed)
        elif self._expects_key:
            self._expects_key, self._guards_until_s = False, now_s + RESULT_GUARD_S

    def is_guarding(self, now_s: float) -> bool:
        return now_s < self._guards_until_s
