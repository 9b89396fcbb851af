"""Holds, which keep some of a node's timers from acting while the user of a demo reads.

A hold is a lease. It exists only in memory, and it expires unless its owner renews it. The node counts
the ticks of a timer instead of reading its clock, so the lease doesn't run while the process is paused
or its machine is suspended. A timer that has become due during the hold acts soon after the hold ends.
An owner that keeps its hold, but releases the removal, has decided that the dead nodes won't return.
The node then skips the rest of their timeout.

No held timer is needed for safety. In particular, a tombstone is removed only after every member has
confirmed it, so a hold of any length can't make a deleted key reappear.
"""

from __future__ import annotations

from cluster.config import HOLD_LEASE_US, DurationUs, HeldTimer, TimeUs


class TimerHold:
    """The timers that one node holds, and the lease of that hold."""

    def __init__(self) -> None:
        self.timers: tuple[HeldTimer, ...] = ()
        self.expired_at: TimeUs = 0
        """The time at which a hold last expired, or 0 if none has."""
        self._remaining_us = 0

    def releases_only_removal(self, timers: tuple[HeldTimer, ...]) -> bool:
        """Return whether a renewal with these timers would continue the hold without the removal."""
        return bool(timers) and set(self.timers) - set(timers) == {"removal"}

    def renew(self, timers: tuple[HeldTimer, ...]) -> None:
        """Hold exactly these timers for another lease. An empty tuple ends the hold."""
        self.timers = tuple(sorted(set(timers)))
        self._remaining_us = HOLD_LEASE_US

    def count_period(self, period_us: DurationUs, now: TimeUs) -> None:
        """Deduct one period of a timer from the lease, however late that timer has fired."""
        if not self.timers:
            return
        self._remaining_us -= period_us
        if self._remaining_us <= 0:
            self.timers = ()
            self.expired_at = now
