"""Draws conclusions from a server's cumulative counter of errors. This module does no I/O.

A fault that lasts less than a poll leaves only a higher counter. A watcher sees when the counter
rises, so it can tell that the fault recurs. A first reading has no times, but the errors can't be
older than the process, so they are recent if the process is young.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.config import SECOND, TimeUs

EPISODE_US: Final = 20 * SECOND
"""Microseconds within which events count as one episode."""
EPISODES_MIN: Final = 3
"""Number of episodes from which a fault counts as recurring."""
SERIES_GAP_US: Final = 300 * SECOND
"""Microseconds without an event after which earlier episodes are forgotten."""
YOUNG_US: Final = 3_600 * SECOND
"""Uptime below which all errors of a process are recent. The messages call it "the last hour"."""


class Recurrence:
    """The episodes of one fault. The fault is over after twice its longest pause."""

    def __init__(self) -> None:
        self._episodes = 0
        self._episode_at = self._event_at = 0
        self._longest_gap_us = 0

    def record_event(self, now: TimeUs) -> None:
        if not self._episodes or now - self._event_at >= SERIES_GAP_US:
            self._episodes, self._episode_at, self._longest_gap_us = 1, now, 0
        elif now - self._episode_at >= EPISODE_US:
            self._longest_gap_us = max(self._longest_gap_us, now - self._episode_at)
            self._episodes, self._episode_at = self._episodes + 1, now
        self._event_at = now

    def is_recurring(self, now: TimeUs) -> bool:
        calm_us = min(2 * self._longest_gap_us, SERIES_GAP_US)
        return self._episodes >= EPISODES_MIN and now - self._event_at < calm_us


class Trouble(NamedTuple):
    """The conclusions from one counter."""

    is_recurring: bool = False
    earlier_errors: int = 0
    """Number of errors in the first reading, or 0 if they might be older than `YOUNG_US`."""


class TroubleCounter:
    """The readings of one counter on one node."""

    def __init__(self) -> None:
        self._recurrence = Recurrence()
        self._total: int | None = None
        self._first_total = 0

    def update(self, total: int, *, started_at: TimeUs, now: TimeUs) -> Trouble:
        """Record a reading. `started_at` is the start time of the server's process."""
        if self._total is None:
            self._first_total = total
        elif total > self._total:
            self._recurrence.record_event(now)
        elif total < self._total:
            self._first_total = 0  # The process has restarted.
        self._total = total
        is_young = now - started_at < YOUNG_US
        return Trouble(self._recurrence.is_recurring(now), self._first_total if is_young else 0)
