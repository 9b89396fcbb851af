"""Starts the BEAM nodes ahead of the slides that need them, and runs the actions of those slides."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from cluster.runtime.tasks import cancel_and_wait
from talk.deck.model import Deck, Slide, diagrams_of, is_in_main_sequence, slide_actions
from talk.deck.vocabulary import BEAM, BEAM_FINAL_ACTS, BEAM_MERGE_ACTS, BEAM_STARTING_ACTS
from talk.pictures.beam import STARTING, STARTING_TEXT
from talk.slideshow.beam.cluster import RECORDED_FINAL, BeamCluster, BeamError
from talk.slideshow.beam.processes import BeamAdapterLoader
from talk.slideshow.beam.watch import BeamWatch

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
STALL_MAX_US: Final = 10_000_000
"""Longest suspension of the talk that a measurement of real links tolerates, in microseconds."""
STILL_FROZEN: Final = "meanwhile, a real Erlang node is still frozen"
"""The footer's reminder. It has no time, because a later slide asks for that."""


class BeamSlideController:
    """Manages the Erlang (BEAM) nodes during a talk.

    The nodes start a few slides before they are needed, and are reset for each slide that acts on
    them.

    The default `beam` diagram shows failure detection times, so one node is killed and another is
    paused for it. It has its own nodes, which are connected and lose their first node a few slides
    earlier, so that the timer for the paused node starts as soon as the diagram appears.

    The final design has its own nodes. They keep running up to the last slide that uses them, so
    that a later slide can audit the answers that they acknowledged.

    A slide that merges a room has five more nodes. Their start takes enough CPU time to delay another
    cluster's probes, so they don't start before the last earlier slide with claims has ended. A slide
    with the profile `lesson` doesn't delay them, because its suspicions outlast such a delay.

    A playground has five nodes with players too. They start only when the speaker asks for their
    dashboard, and stop with the slide.

    With `has_dashboards`, each cluster of five nodes has a dashboard. The clusters of three nodes have
    none, because only their script connects them, so a restarted node would stay isolated.
    """

    def __init__(
        self,
        deck: Deck,
        *,
        load_adapter: BeamAdapterLoader | None,
        real_time: bool,
        has_dashboards: bool = False,
    ) -> None:
        new_cluster = partial(BeamCluster, load_adapter=load_adapter, real_time=real_time)
        self._earlier, self._timed = new_cluster(), new_cluster()
        five_nodes = partial(
            new_cluster, recording_path=RECORDED_FINAL, final=True, is_watched=has_dashboards
        )
        self._final = five_nodes(decodes_messages=False)
        self._merging = five_nodes()
        self._playground = five_nodes(decodes_messages=False)
        self._has_opened_playground = False
        self._has_discarded_final = False
        """Whether the final design's nodes were discarded since a slide last began with new ones."""
        self.cluster = self._earlier
        """The nodes of the current slide."""
        self.is_restarting = False
        """Whether the next slide is being restarted, which repeats its comparison or a failed start."""
        self._compared = False
        self._compared_on = 0
        """The index of the slide that last showed the comparison."""
        self._is_comparison_prepared = False
        self._tasks: dict[BeamCluster, asyncio.Task[None]] = {}
        """The latest task of each cluster, which runs after that cluster's previous task."""
        self.use_deck(deck, -1)

    def use_deck(self, deck: Deck, slide_index: int) -> None:
        """Find the slides that use the BEAM nodes. `slide_index` is the index of the current slide."""
        commands = [
            {act.args[0] for act in slide_actions(slide) if act.verb == BEAM}
            for slide in deck.slides
        ]
        self._slides = deck.slides
        self._acting = [bool(each) for each in commands]
        self._final_slides = {
            place: not each.isdisjoint(BEAM_STARTING_ACTS)
            for place, each in enumerate(commands)
            if not each.isdisjoint(BEAM_FINAL_ACTS)
        }
        """For the index of each slide that uses the final design, whether it needs new nodes."""
        self._merge_slides = {
            place for place, each in enumerate(commands) if not each.isdisjoint(BEAM_MERGE_ACTS)
        }
        self._needs_cpu = [_has_timed_claims(slide) for slide in deck.slides]
        self._comparing = [shows_detection_times(slide) for slide in deck.slides]
        self._timing = [c and not a for c, a in zip(self._comparing, self._acting, strict=True)]
        """For each slide, whether it shows the comparison without injecting its own faults."""
        self._used = [
            place not in self._final_slides
            and place not in self._merge_slides
            and not self._timing[place]
            and uses_beam_nodes(slide)
            for place, slide in enumerate(deck.slides)
        ]
        self._is_main = [is_in_main_sequence(slide) for slide in deck.slides]
        main_indexes = (place for place, is_main in enumerate(self._is_main) if is_main)
        self._last = max((place for place in main_indexes if self._comparing[place]), default=-1)
        self._place = slide_index

    def cluster_of(self, slide_index: int) -> BeamCluster:
        """Return the nodes that the slide at index `slide_index` displays or acts on."""
        if self._slides[slide_index].is_playground:
            return self._playground
        if slide_index in self._merge_slides:
            return self._merging
        if slide_index in self._final_slides:
            return self._final
        if self._acting[slide_index]:
            return self._earlier
        return self._timed if self._timing[slide_index] or self._compared else self._earlier

    def enter_slide(self, slide_index: int) -> None:
        """Prepare the BEAM nodes for the slide at index `slide_index`."""
        is_restart, self.is_restarting, self._place = self.is_restarting, False, slide_index
        self.cluster = self.cluster_of(slide_index)
        has_nodes = uses_beam_nodes(self._slides[slide_index]) or self.cluster is self._playground
        if is_restart and self.cluster.start_error and has_nodes:
            self._retry_real_nodes()
        if self._has_opened_playground:
            self._has_opened_playground = False
            self._enqueue_task(self._playground, self._playground.stop)
        self._prepare_final_demo_nodes(slide_index)
        self._prepare_merge_nodes(slide_index)
        upcoming = self._upcoming_indexes(slide_index)
        if self._acting[slide_index] and self.cluster is self._earlier:
            self._compared = False
            self._enqueue_task(self._earlier, self._earlier.reset_nodes)
        elif self._timing[slide_index]:
            self._compared_on = slide_index
            if not self._compared or is_restart:
                self._prepare_failure_detection_demo()
                self._compared, self._is_comparison_prepared = True, False
                self._timed.is_awaited = True
                self._enqueue_task(self._timed, self._pause_node)
            if slide_index == self._last:
                self._enqueue_task(self._timed, self._skip_to_pause_detection)
        elif not self._acting[slide_index] and any(self._used[index] for index in upcoming):
            self._earlier.start_in_background()
        if not self._compared and any(self._timing[index] for index in upcoming):
            self._prepare_failure_detection_demo()

    def await_dashboard(self) -> BeamWatch | None:
        """Start the current slide's nodes if necessary, and return their watch once they are ready."""
        if self.cluster is self._playground and not self._has_opened_playground:
            self._has_opened_playground = True
            self._enqueue_task(self._playground, self._start_playground)
        return None if self.is_preparing else self.cluster.await_nodes()

    async def _start_playground(self) -> None:
        await self._playground.run_command(("final",))
        if (watch := self._playground.await_nodes()) is not None:
            watch.start_audits()

    def discard_changed_nodes(self) -> None:
        """Stop the nodes of a slide that the speaker has changed, so that no later slide uses them."""
        if self.cluster.has_dashboard:
            self._has_discarded_final |= self.cluster is self._final
            self._enqueue_task(self.cluster, self.cluster.stop)

    @property
    def has_replaced_nodes(self) -> bool:
        """Whether the current slide would have continued with nodes that were discarded."""
        return self._has_discarded_final and self.cluster is self._final

    def _upcoming_indexes(self, slide_index: int) -> list[int]:
        """Return `slide_index`, and the indexes of the next `AHEAD` slides that aren't skipped."""
        later = range(slide_index + 1, len(self._slides))
        presented = [index for index in later if not self._slides[index].skipped]
        return [slide_index, *presented[:AHEAD]]

    def _retry_real_nodes(self) -> None:
        self._enqueue_task(self.cluster, self.cluster.retry_real_nodes)
        if self.cluster is self._timed:
            self._is_comparison_prepared = False

    def on_resumed(self, suspended_us: int, slide: Slide) -> bool:
        """Handle a suspension of the talk, which also stalls the proxies between the nodes.

        Return whether it has spoiled what the current slide measures, because Erlang drops a
        stalled link.
        """
        if suspended_us <= STALL_MAX_US or not self.cluster.live:
            return False
        if self._is_comparison_prepared:
            self._enqueue_task(self._timed, self._connect_and_kill_node)
        return any(d.kind == BEAM and d.subject in ("", "links") for d in diagrams_of(slide))

    def _prepare_failure_detection_demo(self) -> None:
        if not self._is_comparison_prepared:
            self._is_comparison_prepared = True
            self._enqueue_task(self._timed, self._connect_and_kill_node)

    def _prepare_final_demo_nodes(self, slide_index: int) -> None:
        """Start, reset or stop the nodes of the final design, depending on the slide."""
        slides = self._final_slides
        upcoming = self._upcoming_indexes(slide_index)
        if slides.get(slide_index):
            self._has_discarded_final = False
        needs_replacement = self._has_discarded_final and any(index in slides for index in upcoming)
        if needs_replacement or any(slides.get(index) for index in upcoming):
            self._enqueue_task(self._final, self._final.reset_nodes)
        elif (
            slides and self._is_main[slide_index] and not min(slides) <= slide_index <= max(slides)
        ):
            self._enqueue_task(self._final, self._final.stop)

    def _prepare_merge_nodes(self, slide_index: int) -> None:
        """Start or reset the nodes if a merge is the next demonstration. Otherwise, stop them."""
        for index in self._upcoming_indexes(slide_index):
            if index in self._merge_slides:
                self._enqueue_task(self._merging, self._merging.reset_nodes)
                return
            if self._needs_cpu[index]:
                break
        if self._merging in self._tasks:
            self._enqueue_task(self._merging, self._merging.stop)

    @property
    def footer_note(self) -> str:
        """A short status of the BEAM nodes for the slide's footer. It is empty if there is nothing
        to report or the slide already shows the `beam` diagram.
        """
        if not self._place >= 0 or self._comparing[self._place]:
            return ""
        result = self.cluster.status
        awaits_result = self._compared_on < self._place < self._last
        text = ""
        if self._acting[self._place]:
            text = STARTING_TEXT if result.state in STARTING else self.cluster.last_command_status
        elif self._compared and awaits_result and result.stop is not None:
            text = STILL_FROZEN
        return f"{text} (recorded)" if text and result.recorded else text

    async def run_command(self, command: tuple[str, ...]) -> None:
        """Run a command after the nodes are prepared for the slide. Raise `BeamError` on failure."""
        await self.wait_until_prepared()
        await self.cluster.run_command(command)

    @property
    def is_preparing(self) -> bool:
        """Whether the nodes are still being reset or prepared for the current slide."""
        task = self._tasks.get(self.cluster)
        return task is not None and not task.done()

    async def wait_until_prepared(self) -> None:
        """Wait until the nodes are prepared for the current slide."""
        if task := self._tasks.get(self.cluster):
            await asyncio.wait([task])

    async def _connect_and_kill_node(self) -> None:
        await self._timed.reset_nodes()
        await self._timed.run_command(("link",), is_prefetch=not self._compared)
        await self._timed.run_command(("kill", "n3"))
        await self._timed.wait_for_failure_detection()

    async def _pause_node(self) -> None:
        await self._timed.run_command(("pause", "n2"))
        self._timed.advance_clock(SEEN_US)

    async def _skip_to_pause_detection(self) -> None:
        """Advance the virtual clock until the other nodes consider the paused node disconnected."""
        self._timed.advance_clock(ENDS_US)

    def _enqueue_task(self, cluster: BeamCluster, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work` after the cluster's previous task. Store any error for the diagram to display."""
        previous = self._tasks.get(cluster)

        async def run() -> None:
            if previous is not None:
                await asyncio.gather(previous, return_exceptions=True)
            try:
                await work()
            except (BeamError, OSError) as error:
                cluster.error_message = str(error)

        self._tasks[cluster] = asyncio.create_task(run())

    async def stop(self) -> None:
        await cancel_and_wait(*self._tasks.values())
        clusters = (self._earlier, self._timed, self._final, self._merging, self._playground)
        await asyncio.gather(*(cluster.stop() for cluster in clusters))


def _has_timed_claims(slide: Slide) -> bool:
    return bool(slide.claims) and (slide.need is None or slide.need.profile != "lesson")


def uses_beam_nodes(slide: Slide) -> bool:
    """Return whether a slide displays the BEAM nodes or acts on them."""
    acts = any(action.verb == BEAM for action in slide_actions(slide))
    return acts or any(diagram.kind == BEAM for diagram in diagrams_of(slide))


def shows_detection_times(slide: Slide) -> bool:
    return any(live.kind == BEAM and not live.subject for live in diagrams_of(slide))
