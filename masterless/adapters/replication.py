"""Decides from successive readings whether a replica is current. This module does no I/O.

A replica always trails its leader while clients write, and the two are never read at the same
instant. The size of the gap therefore proves nothing. Instead, a replica is compared with the
positions that the leader had earlier, which measures its lag in time at any rate of writes.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.values.observer.evidence import ReplicaCondition

REPLICATION_WINDOW_US: Final = 5_000_000
"""A current replica has all writes that are older than this."""
WINDOW_TEXT: Final = f"{REPLICATION_WINDOW_US // 1_000_000} s"
DIVERGED_US: Final = 2_000_000
"""Time for which two replicas must differ, because one reading can be inconsistent."""
MISMATCHES_MIN: Final = 3
"""Number of comparisons in which two replicas must differ."""
READINGS_MAX: Final = 128
MEASURING: Final = "it is still being measured"
"""The reason for the state "unknown" before a tracker has enough readings."""


class Reading(NamedTuple):
    """A position in a replication log, and the time at which it was read."""

    at: TimeUs
    position: int


class LagTracker:
    """The state of one replica, according to its position in the leader's log."""

    def __init__(self) -> None:
        self.state: ReplicaCondition = "unknown"
        self._unreached: deque[Reading] = deque()
        """The leader's readings that the replica hasn't reached, oldest first."""

    def update(self, leader: Reading, replica: Reading) -> ReplicaCondition:
        """Record a pair of readings. The state stays the same unless they prove another one."""
        unreached = self._unreached
        while unreached and unreached[-1].position > leader.position:
            unreached.pop()  # A new leader can have a shorter log.
        if len(unreached) == READINGS_MAX:
            del unreached[READINGS_MAX // 2]
        if not unreached or unreached[-1] != leader:
            unreached.append(leader)
        # A replica that lags by about the window must not raise and end an alarm in every poll.
        allowed_us = REPLICATION_WINDOW_US // 2 if self.state == "behind" else REPLICATION_WINDOW_US
        while unreached and unreached[0].position <= replica.position:
            reached = unreached.popleft()
            if not unreached or replica.at - reached.at <= allowed_us:
                self.state = "current"
        if unreached and replica.at - unreached[0].at >= REPLICATION_WINDOW_US:
            self.state = "behind"
        return self.state


class DivergenceTracker:
    """The state of one replica, according to comparisons of its content with another replica's."""

    def __init__(self, patience_us: int = 0) -> None:
        """`patience_us` is the time to wait for the first conclusive comparison. After that, the
        replica is assumed to be equal.
        """
        self.state: ReplicaCondition = "unknown"
        self._patience_us = patience_us
        self._began = 0
        self._mismatches: deque[TimeUs] = deque(maxlen=READINGS_MAX)

    def update(self, is_equal: bool | None, at: TimeUs) -> ReplicaCondition:
        """Record a comparison. `is_equal` is None if the readings allow no conclusion."""
        self._began = self._began or at
        mismatches = self._mismatches
        if is_equal:
            mismatches.clear()
            self.state = "current"
        elif is_equal is False:
            if at not in mismatches:
                mismatches.append(at)
            if len(mismatches) >= MISMATCHES_MIN and at - mismatches[0] >= DIVERGED_US:
                self.state = "diverged"
        elif self.state != "diverged":
            if mismatches and at - mismatches[-1] >= REPLICATION_WINDOW_US:
                mismatches.clear()
            if not mismatches and at - self._began >= self._patience_us:
                self.state = "current"
        return self.state
