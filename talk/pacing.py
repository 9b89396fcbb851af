"""The pauses that `talk --check` makes in place of a speaker.

A cluster keeps running while the speaker talks, so a timer can remove what the notes are about to
point out. The `[Space]` marks divide a slide's notes into one passage for each step. The speaker
starts a passage with the key press, and talks while the cue runs.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.config import SECOND
from talk.deck.lint import speaking_time_s, speaking_times_by_step_s
from talk.deck.model import Hold, Slide


class Pace(Struct, frozen=True):
    """How long a check stays on each step of a slide."""

    speaks: bool = False
    """Whether each step lasts at least as long as its notes take to read aloud."""
    interruption_us: int = 0
    """An additional pause before each key press, in microseconds."""

    def pause_us(self, slide: Slide, key_presses: int, elapsed_us: int) -> int:
        """Return the time to wait before the next key press.

        The step after `key_presses` presses on this slide has already lasted for `elapsed_us`.
        """
        passages_s = _passage_times_s(slide)
        if not self.speaks or key_presses >= len(passages_s):
            return self.interruption_us
        speech_left_us = max(0, round(passages_s[key_presses] * SECOND) - elapsed_us)
        return speech_left_us + self.interruption_us


NO_PAUSES: Final = Pace()


def step_count(slide: Slide) -> int:
    """Return the number of key presses on a slide, including the one that leaves it."""
    key_cues = sum(cue.trigger.kind == "key" for cue in slide.cues)
    return 1 + slide.steps + len(slide.cue_steps(Hold)) + key_cues


def _passage_times_s(slide: Slide) -> list[float]:
    """Return the speaking time of each step. If the notes don't mark every key press, the steps
    share the time equally.
    """
    steps, marked = step_count(slide), speaking_times_by_step_s(slide)
    if len(marked) == steps:
        return marked
    return [speaking_time_s(slide) / steps] * steps
