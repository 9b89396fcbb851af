"""Decides when the dashboard folds facts and paints frames, and uses the idle time between frames.

A clock ticks `FPS` times per second. A tick folds the facts that have waited long enough, and paints
only if the frame can have changed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from importlib import import_module
from threading import Thread
from typing import Final

from cluster.analysis.incidents.model import Incident
from cluster.observe.recording.timeline import has_state_to_draw
from cluster.observe.state.system import engine_info
from cluster.observe.traces.playback import ROW_US
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import ScreenName
from cluster.runtime import clock
from cluster.sim.workers import HAS_THREADS
from cluster.util.memo import IdentityCache
from tui.dashboard.feed import (
    FactFeed,
)
from tui.dashboard.heap import collect_garbage
from tui.dashboard.state import DashboardState
from tui.draw.themes import (
    IDLE_US,
)
from tui.scene import Scene
from tui.tabs.registry import PAINTERS

FPS: Final = 30
TICK_US: Final = 1_000_000 // FPS
FOLD_US: Final = 8_000
"""The part of a tick that is spent on folding facts. Later ticks catch up with a flood (40,000 facts per
second). A larger value would catch up sooner, but would delay key presses."""
STEP_US: Final = ROW_US // 2 - TICK_US // 2
"""The longest time between two frames of Overview. The highlight then stays on each arrow for two
frames. Half a tick is subtracted, because a frame waits for the next tick."""
CROWDED_STEP_US: Final = 400_000
"""`STEP_US` for a cluster with very many nodes, where a frame costs more."""
BATCH_US: Final = STEP_US // 2
"""The time for which facts accumulate if no frame is due, because batches are cheaper to fold."""
BATCH_FACTS_MAX: Final = 200
IMPORT_DELAY_US: Final = 3_000_000
"""The delay before the other painters are imported, which leaves the CPU to the starting nodes."""
FIGURES: Final[tuple[ScreenName, ...]] = ("overview", "ring")
"""The screens that are painted less often while only figures change."""
SLOW_MODULES: Final = ("plotext", "cluster.client.network.async_transport")
"""Slow modules that painters and the Keys tab's HTTP client import on first use."""


def import_screen_modules() -> None:
    """Import the modules that draw the screens, and their slow-loading dependencies.

    A painter takes up to 0.1 s and the chart library 0.3 s, which is too long after a key press.
    """
    for module in (*PAINTERS.values(), *SLOW_MODULES):
        import_module(module)


def precompute_charts(scene: Scene, width: int, height: int) -> None:
    """Compute and cache the charts of the next frame while the dashboard is idle."""
    from tui.tabs.metrics.screen import prerender_charts

    prerender_charts(scene, width, height)


def schedule_tick(callback: Callable[[float], None], previous_due_s: float) -> None:
    """Schedule the tick after the one that was due at `previous_due_s`, and skip those that are overdue.

    Textual's `set_interval` would run the event loop twice for each tick.
    """
    loop = asyncio.get_running_loop()
    due = previous_due_s + (1 + int(max(0.0, loop.time() - previous_due_s) * FPS)) / FPS
    loop.call_at(due, callback, due)


class FramePacer:
    def __init__(
        self, state: DashboardState, feed: FactFeed, on_view: Callable[[ClusterView], None] | None
    ) -> None:
        self._state, self._feed, self._on_view = state, feed, on_view
        self._painted = feed.view
        """The view of the last frame."""
        self._last_comparison = IdentityCache[bool](1)
        self._ticked_at = self._painted_at = self._folded_at = self._first_picture_at = 0
        self._painters_pending = HAS_THREADS
        self._facts_since_paint = False
        self._cleanup_pending = False
        """Whether a fold has left packing and garbage for the next tick, which rarely paints."""
        self._timeline_error = ""

    @property
    def frame_age_us(self) -> int:
        return clock.now() - self._painted_at

    def advance_view_and_playback(self) -> None:
        """Fold the facts that are due, and advance the playback by the time since the last tick."""
        state, playback = self._state, self._feed.playback
        if self._cleanup_pending:
            self._cleanup_pending = False
            playback.compress_pending()
            collect_garbage()
        if not state.closing and self._should_apply_facts():
            self._folded_at = clock.now()
            self._feed.apply_facts_until(self._folded_at + FOLD_US)
            if self._on_view is not None:
                self._on_view(self._feed.view)
            self._facts_since_paint = self._cleanup_pending = True
        at = clock.now()
        elapsed_us, self._ticked_at = at - (self._ticked_at or at), at
        if playback.player.playing and not state.closing:
            playback.advance(elapsed_us, self._feed.live_time())
            self._facts_since_paint = True
            state.dirty |= not playback.player.playing
        if playback.timeline.error != self._timeline_error:
            self._timeline_error = playback.timeline.error
            state.show_notice(self._timeline_error)

    def time_to_next_frame_us(self) -> int:
        """Return the time until a frame is due, which is at most 0 if one is due now."""
        return 0 if self._state.dirty else self._frame_interval_us() - self.frame_age_us

    def mark_frame_painted(self) -> None:
        self._state.dirty = self._facts_since_paint = False
        self._painted, self._painted_at = self._feed.view, clock.now()
        if not self._first_picture_at and has_state_to_draw(self._painted):
            self._first_picture_at = self._painted_at

    def preload_screen_modules(self) -> None:
        """Import the other painters in a thread, once the first screen has been shown for a while."""
        first = self._first_picture_at
        if self._painters_pending and first and clock.now() - first > IMPORT_DELAY_US:
            self._painters_pending = False
            Thread(target=import_screen_modules, name="imports", daemon=True).start()

    def _frame_interval_us(self) -> int:
        """Return how long a frame may stay on the screen if the user does nothing."""
        feed, appearance, screen = self._feed, self._state.appearance, self._state.selection.screen
        has_new_view = feed.view is not self._painted  # The talk folds the facts itself.
        has_new_facts = self._facts_since_paint or bool(feed.facts) or has_new_view
        large = bool(feed.view.sample)
        may_wait = screen in FIGURES and feed.playback.is_following_live
        figures = may_wait and self._only_metrics_changed()
        interval = appearance.frame_interval_us(
            has_new_events=has_new_facts, is_large_cluster=large, only_metrics_changed=figures
        )
        if figures and feed.view.events is self._painted.events and engine_info(feed.view):
            # An external system has no messages to replay, and its figures change once per poll.
            return max(interval, IDLE_US)
        if screen == "overview" and appearance.motion:
            return min(interval, CROWDED_STEP_US if large else STEP_US)
        return interval

    def _only_metrics_changed(self) -> bool:
        """Compare the current view with the painted one. Most ticks repeat the last comparison."""
        views = self._painted, self._feed.view
        return self._last_comparison.get_for_all(views, None, lambda: only_metrics_changed(*views))

    def _should_apply_facts(self) -> bool:
        """Return whether queued facts have waited long enough, are many, or are needed for a frame."""
        return bool(self._feed.facts) and (
            clock.now() - self._folded_at >= BATCH_US
            or len(self._feed.facts) >= BATCH_FACTS_MAX
            or self.frame_age_us >= self._frame_interval_us()
        )


def only_metrics_changed(painted: ClusterView, view: ClusterView) -> bool:
    """Return whether `view` differs from the `painted` view only in counters and rates.

    New log lines count as figures during an incident, because hints and repairs then add lines
    constantly. The result is False while a failure is being detected, because its countdown shows
    tenths of a second.
    """
    return (
        (view.events is painted.events or not all(each.ended for each in view.incidents))
        and view.marks == painted.marks
        and view.disagreements is painted.disagreements
        and view.adapter_findings is painted.adapter_findings
        and view.load_failed == painted.load_failed
        and not any(map(_is_detecting_failure, view.incidents))
        and (
            view.incidents is painted.incidents
            or _incident_fingerprints(view) == _incident_fingerprints(painted)
        )
    )


def _is_detecting_failure(incident: Incident) -> bool:
    is_open = incident.stage("silent").open or incident.stage("suspected").open
    return is_open and not incident.ended


def _incident_fingerprints(view: ClusterView) -> list[tuple[int, int, bool]]:
    stages = (stage for incident in view.incidents for stage in incident.stages)
    return [(stage.began, stage.ended, stage.skipped) for stage in stages]
