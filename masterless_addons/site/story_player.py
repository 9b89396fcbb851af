"""Plays a story on the live cluster, one caption at a time.

A story is a coroutine that acts on the cluster, waits for an effect, and describes it. Simulated time
runs only while the story waits, so a caption stays true until the reader continues.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from cluster.config import SECOND
from cluster.lab.lab_facts import LabError
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from masterless_addons.site.arrivals import ArrivalDelay, request_arrows
from masterless_addons.site.content import Card, highlight_data, plain_card
from tui.dashboard.app import MasterlessApp
from tui.draw.cluster_diagram import Arrow
from tui.explain.followed import followed_copies
from tui.scene import Scene
from tui.sources.simulated import SLICE_S, SimSource
from tui.status.details.key_copies import KeyCopies
from tui.status.stories.story import SETTLED_US
from tui.view.key_operation import KeyOperation

SPEED: Final = 3.0
"""Simulated seconds per real second between two captions."""
WAIT_MAX_US: Final = 15 * SECOND
"""Simulated time after which a story gives up waiting for an effect."""
DIVERGED: Final = "The story has stopped, because its next step did not happen. Try again."


class StoryDivergedError(Exception):
    """The cluster didn't reach the state that the next caption describes."""


class StoryPlayer:
    def __init__(
        self, app: MasterlessApp, source: SimSource, arrivals: ArrivalDelay, name: str
    ) -> None:
        self.card = Card()
        self.arrows: tuple[Arrow, ...] = ()
        """The messages that led to the state that the card describes."""
        self.request: KeyOperation | None = None
        """The story's write, from its start until the next caption."""
        self.next_label = ""
        """The label of the button that continues the story, or an empty string while time runs."""
        self.is_playing = False
        self._app, self._source, self._name = app, source, name
        self._arrivals = arrivals
        self._continued = asyncio.Event()
        self._captions_shown = 0
        self._task: asyncio.Task[None] | None = None

    # --- for the page ----------------------------------------------------------------------------

    def start(self, story: Callable[[StoryPlayer], Awaitable[None]]) -> None:
        async def play() -> None:
            try:
                await story(self)
            except (StoryDivergedError, LabError):
                self._app.state.show_notice(DIVERGED)
            self._release_clock()

        self.is_playing = self._source.paused = True
        self.announce(self._name)
        self._task = self._app.start_task(play(), name="story")

    def advance(self) -> None:
        self._continued.set()

    def stop(self) -> None:
        """End the story, and leave the cluster as it is."""
        if self._task is not None and self.is_playing:
            self._task.cancel()
            self._release_clock()

    def _release_clock(self) -> None:
        self.is_playing = self._source.paused = False
        self._source.turn(1)
        self._app.state.request_repaint()

    # --- for stories -----------------------------------------------------------------------------

    @property
    def scene(self) -> Scene:
        """The present of the cluster, including the facts that no frame has shown yet."""
        self._app.feed.apply_all_facts()
        return self._app.displayed_scene()

    @property
    def copies(self) -> KeyCopies:
        return followed_copies(self.scene)

    async def show(
        self, title: str, *texts: str, next_label: str, arrows: tuple[Arrow, ...] = ()
    ) -> None:
        """Show a caption until the reader presses the button with `next_label`."""
        while self._arrivals.receivers(self.copies):  # The caption must not precede its picture.
            self._app.state.request_repaint()
            await asyncio.sleep(SLICE_S)
        self._captions_shown += 1
        self._continued.clear()
        self._set_card(title, *texts)
        self.arrows, self.next_label, self.request = arrows, next_label, None
        await self._continued.wait()

    def announce(self, title: str, arrows: tuple[Arrow, ...] = ()) -> None:
        """Replace the caption before the cluster changes."""
        self._set_card(title)
        self.arrows, self.next_label = arrows, ""

    def _set_card(self, title: str, *texts: str) -> None:
        caption = f"{self._name} · step {max(1, self._captions_shown)}"
        card = plain_card(title, *texts, caption=caption, story=caption)
        self.card = highlight_data(card, self.copies)
        self._app.state.request_repaint()

    async def inject(self, fault: FaultAction) -> None:
        await self._source.apply_fault(fault)

    async def run_until(self, condition: Callable[[], object], speed: float = SPEED) -> None:
        """Let time run, and stop it in a state that meets `condition`."""
        deadline = self._source.now + WAIT_MAX_US
        self._source.turn(speed)
        while not condition():
            if self._source.now > deadline:
                raise StoryDivergedError
            self._source.paused = False
            await asyncio.sleep(SLICE_S)
        self._source.paused = True

    async def run_for(self, duration_us: int) -> None:
        end = self._source.now + duration_us
        await self.run_until(lambda: self._source.now >= end)

    async def write(self, value: str, *, through: NodeId) -> tuple[Arrow, ...]:
        """Write the followed key, and return the messages of the write once it is acknowledged."""
        operations, scene = self._app.keys.operations, self.scene
        self.request = KeyOperation("put", self.copies.key, value, through, scene.now)
        self._source.paused = False
        result = await operations.perform(self.request, scene.view)
        if result.outcome != "ok":
            raise StoryDivergedError
        await self.run_for(SETTLED_US)
        return request_arrows(self.scene, since=scene.now)
