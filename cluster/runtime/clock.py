"""The node's clock: monotonic time in microseconds since the Unix epoch.

The wall clock is read once at startup, and a monotonic clock advances the time from then on.
Setting the system time therefore doesn't move a node's deadlines. The clock includes time spent in
suspend, so the nodes on a laptop don't fall behind overnight. The clocks of long-running nodes can
drift apart, but the protocol never compares them.

A process that started before the system time was corrected keeps the wrong time until it restarts.
A node therefore reports `system_step_us`, so that an observer doesn't blame its host's clock.
"""

from __future__ import annotations

import time
from typing import Final

from cluster.config import DurationUs, TimeUs


def _monotonic_clock_id() -> int:
    """Return the ID of a clock that advances during suspend, if the system has one.

    `CLOCK_MONOTONIC` does so on macOS, but not on Linux. A browser defines `CLOCK_BOOTTIME`, but
    can't read it.
    """
    clock_id: int = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
    try:
        time.clock_gettime_ns(clock_id)
    except OSError:
        return time.CLOCK_MONOTONIC
    return clock_id


_CLOCK_ID: Final = _monotonic_clock_id()
_ANCHOR_NS: Final = time.time_ns() - time.clock_gettime_ns(_CLOCK_ID)


def now() -> TimeUs:
    """Return the time in microseconds since the Unix epoch. The result never decreases."""
    return (_ANCHOR_NS + time.clock_gettime_ns(_CLOCK_ID)) // 1_000


def system_step_us() -> DurationUs:
    """Return how far the system time has been set forward since startup, in microseconds."""
    return time.time_ns() // 1_000 - now()


def wall_ms() -> int:
    """Return the system time in milliseconds, for values that must increase across restarts."""
    return time.time_ns() // 1_000_000
