"""The pauses that `talk --check` makes in place of a speaker.

A cluster keeps running while the speaker talks, so a timer can remove what the notes are about to
point out. The `[Space]` marks divide a slide's notes into one passage for each step. The speaker
starts a passage with the key press, and talks while the cue runs.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.config import MS, SECOND
from talk.deck.lint import speaking_time_s, speaking_times_by_step_s
from talk.deck.model import Slide
from talk.deck.notes import step_count


class Pace(Struct, frozen=True):
    """How long a check stays on each step of a slide."""

    speaks: bool = False
    """Whether each step lasts at least as long as its notes take to read aloud."""
    interruption_us: int = 0
    """An additional pause before each key press, in microseconds."""
    margin_us: int = 0
    """The shortest pause after a step that had to wait for the cluster, in microseconds."""

    def pause_us(self, slide: Slide, key_presses: int, elapsed_us: int) -> int:
        """Return the time to wait before the next key press.

        The step after `key_presses` presses on this slide has already lasted for `elapsed_us`.
        """
        pause_us, passages_s = self.interruption_us, _passage_times_s(slide)
        if self.speaks and key_presses < len(passages_s):
            pause_us += max(0, round(passages_s[key_presses] * SECOND) - elapsed_us)
        if elapsed_us >= DISPLAY_STEP_US:
            return max(pause_us, self.margin_us)
        return pause_us


NO_PAUSES: Final = Pace()
RECORDING_MARGIN_US: Final = SECOND // 2
"""The margin of a check that records a rehearsal. Playback can't go beyond the recorded time, and a
speaker's clock doesn't tick at the same moments as the check's clock did.
"""
DISPLAY_STEP_US: Final = 50 * MS
"""Time within which a step ends if it only changes the display."""


def _passage_times_s(slide: Slide) -> list[float]:
    """Return the speaking time of each step. If the notes don't mark every key press, the steps
    share the time equally.
    """
    steps, marked = step_count(slide), speaking_times_by_step_s(slide)
    if len(marked) == steps:
        return marked
    return [speaking_time_s(slide) / steps] * steps
