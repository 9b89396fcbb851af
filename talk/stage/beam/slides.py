"""Starts the BEAM nodes ahead of the slides that need them, and runs the actions of those slides."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Final

from talk.deck.model import Deck, Slide, diagrams_of, is_in_main_sequence, slide_actions
from talk.deck.vocabulary import BEAM, BEAM_FINAL_ACTS
from talk.pictures.beam import STARTING, STARTING_TEXT
from talk.stage.beam.cluster import RECORDED_FINAL, BeamCluster, BeamError

AHEAD: Final = 2
"""Number of slides in advance to start the BEAM nodes. Compiling can take a minute on a busy
machine.
"""
SEEN_US: Final = 10_000_000
"""Virtual time to advance before the paused node is first displayed, in microseconds."""
ENDS_US: Final = 90_000_000
"""Virtual time to advance before the paused node is last displayed, in microseconds. By then, its
peers have dropped it.
"""


class BeamSlideController:
    """Manages the Erlang (BEAM) nodes during a talk.

    The nodes start a few slides before they are needed, and are reset for each slide that acts on
    them.

    The default `beam` diagram shows failure detection times, so one node is killed and another is
    paused for it. The timer for the paused node keeps running until the last slide that has this
    diagram.

    The final design has its own nodes. They keep running up to the last slide that uses them, so
    that a later slide can audit the answers that they acknowledged.
    """

    def __init__(self, deck: Deck, *, use_real_nodes: bool, real_time: bool) -> None:
        self._earlier = BeamCluster(use_real_nodes=use_real_nodes, real_time=real_time)
        self._final = BeamCluster(
            use_real_nodes=use_real_nodes,
            real_time=real_time,
            recording_path=RECORDED_FINAL,
            final=True,
        )
        self.cluster = self._earlier
        """The nodes of the current slide."""
        self.is_restarting = False
        """Whether the next slide is being restarted, so that its comparison must run again."""
        self._compared = False
        self._task: asyncio.Task[None] | None = None
        self.use_deck(deck, -1)

    def use_deck(self, deck: Deck, current: int) -> None:
        """Find the slides that use the BEAM nodes. `current` is the index of the current slide."""
        commands = [
            {act.args[0] for act in slide_actions(slide) if act.verb == BEAM}
            for slide in deck.slides
        ]
        self._acting = [bool(each) for each in commands]
        self._final_slides = {
            place: "final" in each
            for place, each in enumerate(commands)
            if not each.isdisjoint(BEAM_FINAL_ACTS)
        }
        """For the index of each slide that uses the final design, whether it needs new nodes."""
        self._comparing = [_shows_comparison(slide) for slide in deck.slides]
        shows = zip(self._acting, self._comparing, deck.slides, strict=True)
        self._used = [
            place not in self._final_slides
            and (a or w or any(s.kind == BEAM for s in diagrams_of(slide)))
            for place, (a, w, slide) in enumerate(shows)
        ]
        main_indexes = (
            place for place, slide in enumerate(deck.slides) if is_in_main_sequence(slide)
        )
        self._last = max((place for place in main_indexes if self._comparing[place]), default=-1)
        self._place = current

    def enter_slide(self, slide_index: int) -> None:
        """Prepare the BEAM nodes for the slide at index `slide_index`."""
        is_restart, self.is_restarting, self._place = self.is_restarting, False, slide_index
        self._prepare_final_design(slide_index)
        self.cluster = self._final if slide_index in self._final_slides else self._earlier
        if self.cluster.final:
            return
        if self._comparing[slide_index] and not self._acting[slide_index]:
            if not self._compared or is_restart:
                self._compared = True
                self._enqueue_task(self._run_kill_and_pause_demo)
            if slide_index == self._last:
                self._enqueue_task(self._skip_to_pause_detection)
        elif self._acting[slide_index]:
            self._compared = False
            self._enqueue_task(self._earlier.reset_nodes)
        elif any(self._used[slide_index : slide_index + 1 + AHEAD]):
            self._earlier.start_in_background()

    def _prepare_final_design(self, slide_index: int) -> None:
        """Start, reset or stop the nodes of the final design, depending on the slide."""
        slides = self._final_slides
        upcoming = range(slide_index, slide_index + 1 + AHEAD)
        if any(slides.get(index) for index in upcoming):
            self._enqueue_task(self._final.reset_nodes)
        elif slides and not min(slides) <= slide_index <= max(slides):
            self._enqueue_task(self._final.stop)

    @property
    def footer_note(self) -> str:
        """A short status of the BEAM nodes for the slide's footer. It is empty if there is nothing
        to report or the slide already shows the `beam` diagram.
        """
        if not self._place >= 0 or self._comparing[self._place]:
            return ""
        result = self.cluster.result
        text = ""
        if self._acting[self._place]:
            text = STARTING_TEXT if result.state in STARTING else self.cluster.last
        elif self._compared and self._place < self._last and result.stop is not None:
            still = "still connected" if not result.stop.known else "now disconnected"
            text = f"real Erlang node frozen: {result.stop.after_s:.0f} s, {still}"
        return f"{text} (recorded)" if text and result.recorded else text

    async def perform(self, command: tuple[str, ...]) -> None:
        """Run a command after the nodes are prepared for the slide. Raise `BeamError` on failure."""
        await self.wait_until_prepared()
        await self.cluster.perform(command)

    async def wait_until_prepared(self) -> None:
        """Wait until the nodes are prepared for the current slide."""
        if self._task is not None:
            await asyncio.wait([self._task])

    async def _run_kill_and_pause_demo(self) -> None:
        await self._earlier.reset_nodes()
        await self._earlier.perform(("link",))
        await self._earlier.perform(("kill", "n3"))
        await self._earlier.wait_for_failure_detection()
        await self._earlier.perform(("pause", "n2"))
        self._earlier.pass_time(SEEN_US)

    async def _skip_to_pause_detection(self) -> None:
        """Advance the virtual clock until the other nodes consider the paused node disconnected."""
        self._earlier.pass_time(ENDS_US)

    def _enqueue_task(self, work: Callable[[], Coroutine[None, None, None]]) -> None:
        self._task = asyncio.create_task(self._run_after(self._task, work))

    async def _run_after(
        self,
        previous_task: asyncio.Task[None] | None,
        work: Callable[[], Coroutine[None, None, None]],
    ) -> None:
        """Run `work` after the task `previous_task` has finished. Store any error for the diagram to
        display.
        """
        if previous_task is not None:
            await asyncio.gather(previous_task, return_exceptions=True)
        try:
            await work()
        except (BeamError, OSError) as error:
            self.cluster.error_message = str(error)

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
        await asyncio.gather(self._earlier.stop(), self._final.stop())


def _shows_comparison(slide: Slide) -> bool:
    return any(live.kind == BEAM and not live.subject for live in diagrams_of(slide))
