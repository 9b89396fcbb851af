"""The dashboard on the Python cluster or the Elixir nodes of the running slide.

`ClusterHistory` and `BeamWatch` keep their timelines while the slides are displayed. A `SlideDashboard`
exists only while it is open. Its faults, reads and writes pass through `RunningTalk.change_cluster`,
which stops the slide's script. Nothing else that it does reaches the slide.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace
from textual.events import Key

from cluster.facts.envelope import Fact
from cluster.lab.processes import NODES_MAX
from cluster.observe.recording.playback import Notice
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.util.program import PROGRAM
from cluster.values.fault_actions import FaultRequest
from cluster.values.hot_key import HotKey
from cluster.values.members import NodeId
from talk.slideshow.backends.backend import ManualBackend
from talk.slideshow.beam.watch import BeamWatch
from talk.slideshow.performance import RunningTalk
from tui.dashboard.dashboard import Dashboard
from tui.dashboard.feed import FactFeed
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.options import DashboardOptions
from tui.dashboard.reset import ClusterShape, ResetOffer
from tui.draw.frame import Frame
from tui.draw.themes import Appearance
from tui.hosting import FromTalk
from tui.scene import Scene

TOGGLE_KEY: Final = "D"
"""The key that returns to the slide at once. The other return keys first close an open sheet."""
RETURN_KEYS: Final = (TOGGLE_KEY, "q")
PAGE_KEYS: Final = ("pageup", "pagedown")
"""The keys of a clicker."""
RECORDED: Final = "Read-only, because this is a recording."
REHEARSING: Final = "Read-only, because a rehearsal is being recorded."
AUDIENCE_PAGE_HINT: Final = "With talk --serve PORT, the audience page follows this dashboard."


class ClusterHistory:
    """The timeline of the talk's current cluster. It reuses the views that the talk has folded."""

    def __init__(self, talk: RunningTalk) -> None:
        self._talk = talk
        self._restart()
        talk.on_new_cluster, talk.on_facts = self._restart, self._append

    def _restart(self) -> None:
        self.feed = FactFeed(lambda view: max(view.at, self._talk.backend.now), None, None)
        self.feed.reset(self._talk.view, keep_marks_until=0)

    def _append(self, facts: Sequence[Fact]) -> None:
        feed = self.feed
        feed.view = self._talk.view
        feed.playback.compress_pending()
        feed.playback.append_facts(facts, feed.view, feed.live_time())


class _SlideCluster:
    """The slide's cluster, as the dashboard's fault injector and key store."""

    def __init__(self, talk: RunningTalk, backend: ManualBackend) -> None:
        self._talk, self._backend = talk, backend

    async def apply_fault(self, request: FaultRequest) -> Notice:
        return await self._talk.change_cluster(partial(self._backend.apply_fault, request))

    async def point_clients(self, hot: HotKey) -> Notice:
        return await self._talk.change_cluster(partial(self._backend.point_clients, hot))

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:  # noqa: ARG002
        """Send a write or a read. A read is a change too, because it can repair replicas."""

        async def follow_and_send() -> KeyOperation:
            self._backend.observe_key(operation.key)
            return await self._backend.send_operation(operation)

        return await self._talk.change_cluster(follow_and_send)

    def observe_key(self, key: str) -> None:
        """Follow another key, unless the slide's pictures and claims still read the followed key."""
        director = self._talk.director
        if director.is_off_script or director.slide.is_playground:
            self._backend.observe_key(key)

    async def read_replicas(self, key: str, _nodes: tuple[NodeId, ...]) -> tuple[KeyCopy, ...]:
        return await self._backend.read_replicas(key)

    async def stop(self) -> None:
        """Do nothing, because the talk owns the cluster."""


class _ElixirFaults:
    """The slide's Elixir nodes, as the dashboard's fault injector."""

    def __init__(self, talk: RunningTalk, watch: BeamWatch) -> None:
        self._talk, self._watch = talk, watch

    async def apply_fault(self, request: FaultRequest) -> Notice:
        return await self._talk.change_cluster(partial(self._watch.apply_fault, request))

    async def stop(self) -> None:
        """Do nothing, because the talk owns the nodes."""


class SlideshowHost(Struct, frozen=True):
    """The parts of the stage that its dashboard uses."""

    talk: RunningTalk
    appearance: Appearance
    widget: FrameView
    is_rehearsal: bool
    on_leave: Callable[[], None]
    """Called when the user returns to the slide."""
    on_reset: Callable[[ClusterShape], None]
    """Called when the user asks for another cluster on a playground."""
    release_hold: Callable[[], Notice]

    def dashboard_options(self) -> DashboardOptions:
        slide = self.talk.director.slide
        return DashboardOptions(
            f"question {slide.question}" if slide.question else f"slide {slide.number}",
            browser_urls=AUDIENCE_PAGE_HINT,
        )


class SlideDashboard(Dashboard):
    """The keys and the frames that the dashboards of both kinds of cluster share."""

    def __init__(self, host: SlideshowHost, options: DashboardOptions, feed: FactFeed) -> None:
        self._talk, self._on_leave = host.talk, host.on_leave
        self.visit = host.talk.director.visit
        """The visit of the slide on which the dashboard was opened."""
        self._last_paint: tuple[Scene, Frame] | None = None
        feed.playback.apply_command("live", feed.live_time())
        super().__init__(options, feed, host.appearance, host.widget)

    def _refuse_faults(self, reason: str) -> None:
        self.faults.refusal = reason
        self.state.show_notice(reason)

    def leave(self) -> None:
        self.state.closing = True
        self._on_leave()

    def copy_to_clipboard(self, text: str) -> None:
        self._widget.app.copy_to_clipboard(text)

    def action_suspend_process(self) -> None:
        self._widget.app.action_suspend_process()

    def on_key(self, event: Key) -> None:
        uses_page_keys = self.pointer.uses_page_keys or self._shows_walk
        is_clicker = event.key in PAGE_KEYS and not uses_page_keys
        if self._is_prompt_open() or not (is_clicker or event.key in RETURN_KEYS):
            super().on_key(event)
        elif self.has_open_sheet and event.key != TOGGLE_KEY:
            self.action_do("back")
        else:
            self.leave()

    def scene(self, now: int) -> Scene:
        return replace(super().scene(now), mode=FromTalk(self.options.title))

    def frame(self, scene: Scene, width: int, height: int) -> Frame:
        frame = super().frame(scene, width, height)
        self._last_paint = (scene, frame)
        return frame

    def audience_frame(self) -> Frame:
        """Return the latest frame without the text that the speaker has typed."""
        if self._last_paint is None:
            return Frame(0, 0)
        scene, frame = self._last_paint
        public = _without_typed_text(scene)
        return frame if public == scene else self.frame(public, frame.width, frame.height)


class PythonDashboard(SlideDashboard):
    def __init__(self, host: SlideshowHost, feed: FactFeed) -> None:
        backend = host.talk.backend
        cluster = _SlideCluster(host.talk, backend) if isinstance(backend, ManualBackend) else None
        options = replace(
            host.dashboard_options(),
            store=None if host.is_rehearsal else cluster,
            read_replicas=cluster.read_replicas if cluster else None,
        )
        if isinstance(backend, ManualBackend):
            options = replace(options, history=backend.history)
        director = host.talk.director
        if cluster and director.need and director.slide.is_playground and not host.is_rehearsal:
            reset = ResetOffer(
                current=ClusterShape(director.need.architecture, director.need.nodes),
                node_counts=range(1, NODES_MAX + 1),
                start=host.on_reset,
                larger_hint=f"For more, run {PROGRAM} sim.",
            )
            options = replace(options, reset=reset, release_hold=host.release_hold)
        super().__init__(host, options, feed)
        self.state.selection = replace(self.state.selection, is_enlarged=director.slide.follows_key)
        if cluster is None or host.is_rehearsal:
            self._refuse_faults(RECORDED if cluster is None else REHEARSING)
        else:
            self.faults.injector = cluster
            self.keys.attach_observer(cluster.observe_key)

    def scene(self, now: int) -> Scene:
        scene, backend = super().scene(now), self._talk.backend
        # A recording's clock stops between steps, which would leave an animation half played.
        is_waiting = backend.awaited_action is not None and not scene.frozen
        return replace(
            scene,
            simulated_nodes=backend.simulated,
            is_recorded=not backend.runs_clusters,
            live=scene.live and backend.runs_clusters,
            motion=scene.motion and not is_waiting,
        )


class ElixirDashboard(SlideDashboard):
    def __init__(self, host: SlideshowHost, watch: BeamWatch) -> None:
        options = replace(host.dashboard_options(), read_log=watch.nodes.read_log)
        super().__init__(host, options, watch.feed)
        if host.is_rehearsal:
            self._refuse_faults(REHEARSING)
        else:
            self.faults.injector = _ElixirFaults(host.talk, watch)


def _without_typed_text(scene: Scene) -> Scene:
    """Remove the prompt, and everything that can quote it, such as the notice about a typo."""
    timeline = scene.timeline
    if timeline is not None:
        marks = tuple(mark for mark in timeline.marks if mark.kind != "user")
        timeline = replace(timeline, marks=marks, label="")
    inspection = replace(scene.inspection, typing=None)
    return replace(
        scene,
        typing=None,
        notice="",
        filter="",
        timeline=timeline,
        inspection=inspection,
        selection=replace(scene.selection, term=""),
    )
