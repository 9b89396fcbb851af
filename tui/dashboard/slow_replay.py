"""Replays the last failure in slow motion, and returns to where the viewer was."""

from __future__ import annotations

from typing import Final

from cluster.config import TimeUs
from cluster.observe.recording.playback import Notice, PlaybackController, Player
from cluster.observe.traces.last_failure import FAILURE_MARKS, last_failure_time
from cluster.observe.view.model import ClusterView

LEAD_US: Final = 400_000
"""Cluster time that is shown before the fault."""
SPEED: Final = 0.25
NO_FAILURE: Final = "There is no failure to replay yet."
TOO_OLD: Final = "The last failure is older than the history that the dashboard keeps."
BEFORE_START: Final = "A failure from before the dashboard opened can't be replayed."


class SlowMotionReplay:
    def __init__(self) -> None:
        self._origin: Player | None = None
        """The position in a recording from which the replay was started."""
        self._failure = 0

    def start(self, playback: PlaybackController, live_view: ClusterView, now: int) -> Notice:
        """Start a slow-motion replay from just before the last node failure. Return a message for
        the user.
        """
        timeline = playback.timeline
        failure = self._find_failure_time(playback, live_view, now)
        if failure is None:
            return NO_FAILURE
        if timeline.growing and failure < timeline.begin_us:
            return TOO_OLD if timeline.first else BEFORE_START
        if not timeline.growing and self._origin is None:
            self._origin = playback.player
        self._failure = failure
        playback.seek(failure - LEAD_US, now)
        playback.set_speed(SPEED, now)
        return (
            f"Replaying the last failure at {playback.player.speed_label} speed. Press L to return."
        )

    def try_restore_position(self, playback: PlaybackController) -> bool:
        """End the slow-motion replay by restoring the previous playback position in the recording.
        Return False if no position was saved.
        """
        origin, self._origin = self._origin, None
        if origin is not None:
            playback.restore_player(origin)
        return origin is not None

    def _find_failure_time(
        self, playback: PlaybackController, live_view: ClusterView, now: int
    ) -> TimeUs | None:
        """Return the time of the failure to replay, or None. For a live cluster, this is the latest
        failure. For a recording, it is the last failure before the playback position, or else the
        next one.
        """
        timeline = playback.timeline
        marks = [mark.t for mark in timeline.marks if mark.kind in FAILURE_MARKS]
        if timeline.growing:
            return last_failure_time(live_view, now) or max(marks, default=None)
        view, shown = playback.displayed_view_and_time(live_view, now)
        if self._origin is not None and self._failure - LEAD_US <= shown <= self._failure:
            return self._failure
        earlier = max((t for t in marks if t <= shown), default=None)
        return last_failure_time(view, shown) or earlier or min(marks, default=None)
