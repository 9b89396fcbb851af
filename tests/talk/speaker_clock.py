"""Plays a recording with the wall clock of the stage, which a test advances itself."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path

from cluster.config import MS
from cluster.observe.recording.reader import Recording
from cluster.observe.view.model import ClusterView
from talk.check import DeckReport, check_deck
from talk.deck.model import Deck
from talk.pacing import Pace
from talk.slideshow.backends.recorded import RecordedBackend, load_experiment_results
from talk.slideshow.backends.rehearsal_format import experiment_results_path
from talk.slideshow.performance import RunningTalk

FRAME_US = 33 * MS
LOADING_US = 200 * MS


class SpeakerPlayback(RecordedBackend):
    """Real-time playback on a busy machine: time passes at every look at the clock, and while a
    slide is loading.
    """

    def __init__(self, path: Path, deck: Deck) -> None:
        self._wall_us = 0
        results = load_experiment_results(experiment_results_path(path))
        super().__init__(Recording(path), deck, results, real_time=True, clock_ns=self._read_clock)

    def _read_clock(self) -> int:
        self._wall_us += FRAME_US
        return 1_000 * self._wall_us

    def beginning(self) -> ClusterView:
        self._wall_us += LOADING_US
        return super().beginning()

    async def pass_time(self, duration_us: int) -> None:
        self._wall_us += duration_us
        self._sync_to_wall_clock()
        await asyncio.sleep(0)


async def play_as_speaker(
    path: Path,
    deck: Deck,
    slide_index: int | None = None,
    on_step: Callable[[RunningTalk], None] | None = None,
) -> DeckReport:
    """Play the whole recording at speaking pace, or enter only the slide at `slide_index`."""
    return await check_deck(
        deck,
        SpeakerPlayback(path, deck),
        lambda _slide: None,
        only_slide_index=slide_index,
        on_step=on_step,
        pace=Pace(speaks=True),
        requires_pictures=True,
    )
