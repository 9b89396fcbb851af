"""Measure availability and outages from the outcomes of client operations."""

from __future__ import annotations

from collections import deque
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.history import HISTORY_CHECK, ClientOperation
from cluster.config import TimeUs


class OutcomeCounts(Struct, frozen=True):
    """The number of operations that succeeded, failed or had another outcome in one time interval.
    An operation belongs to the interval in which it began.
    """

    began: int
    ok: int = 0
    failed: int = 0
    """Number of operations that are known not to have taken effect."""
    maybe: int = 0
    """Number of operations whose outcome is unknown."""
    late: int = 0
    """Number of operations that succeeded, but exceeded the latency limit."""

    @property
    def attempted_count(self) -> int:
        return self.ok + self.failed + self.maybe + self.late

    @property
    def success_rate(self) -> float | None:
        """Fraction of the operations that succeeded in time, or None if there were no operations."""
        return self.ok / self.attempted_count if self.attempted_count else None


class Outage(Struct, frozen=True):
    """An interval in which at least one client was waiting and no operation succeeded.

    The interval begins with the first invocation after the last success, or with that success if
    another operation was in progress. It ends with the next success.
    """

    began: int
    ended: int

    @property
    def duration_us(self) -> int:
        return self.ended - self.began


_Outcome = Literal["ok", "failed", "maybe", "late"]
NO_OUTAGE: Final = Outage(0, 0)
OUTAGE_BOUND_US: Final = 500_000
"""The longest wait of the quiz workload that is shown as latency instead of as an outage."""


class AvailabilityTracker:
    """Computes availability and the longest outage incrementally, in bounded memory.

    The screens use this class while a cluster runs and `measure` uses it afterwards, so both report
    the same values. `bucket_us` is the width of a time bucket, and only the latest `buckets_max`
    buckets are retained. A response that takes longer than `latency_max_us` counts as late, unless
    `latency_max_us` is 0.
    """

    def __init__(
        self,
        began: TimeUs,
        bucket_us: int = HISTORY_CHECK.bucket_us,
        latency_max_us: int = 0,
        buckets_max: int = HISTORY_CHECK.buckets_max,
    ) -> None:
        self._bucket_us = bucket_us
        self._within_us = latency_max_us
        self._buckets: deque[OutcomeCounts] = deque([OutcomeCounts(began)])
        self._buckets_max = buckets_max
        self.total = OutcomeCounts(began)
        self.longest = NO_OUTAGE
        self._served_at = began
        self._waiting_since: int | None = None
        """Earliest start time of an operation that has failed since the last success."""

    def record_operation(self, op: ClientOperation, pending_since_us: int | None = None) -> None:
        """Record a completed operation. Operations must be added in order of end time.
        `pending_since_us` is the start time of the oldest operation that is still in progress.
        """
        is_late = op.outcome == "ok" and 0 < self._within_us < op.ended - op.invoked
        outcome = "late" if is_late else op.outcome
        self.total = _with_outcome_added(self.total, outcome)
        index = self._bucket_index(op.invoked)
        if index >= 0:
            self._buckets[index] = _with_outcome_added(self._buckets[index], outcome)
        since = op.invoked if self._waiting_since is None else self._waiting_since
        self._waiting_since = min(since, op.invoked)
        if outcome == "ok":
            self.longest = self.longest_outage(op.ended, pending_since_us)
            self._served_at, self._waiting_since = op.ended, None

    def counts_per_time_bucket(self) -> tuple[OutcomeCounts, ...]:
        """Return the retained time buckets, oldest first and without gaps."""
        return tuple(self._buckets)

    def current_outage(self, now: int, pending_since_us: int | None = None) -> Outage:
        """Return the current outage, which has zero length if there is none. `pending_since_us` is the
        start time of the oldest operation that is still in progress.
        """
        since = [at for at in (self._waiting_since, pending_since_us) if at is not None]
        return Outage(max(self._served_at, min(since)), now) if since else Outage(now, now)

    def longest_outage(self, now: int, waiting_since: int | None = None) -> Outage:
        """Return the longest outage so far, including the current one."""
        current = self.current_outage(now, waiting_since)
        return current if current.duration_us > self.longest.duration_us else self.longest

    def _bucket_index(self, at: TimeUs) -> int:
        """Return the index of the bucket for the time `at`, adding buckets as needed. Return -1 if
        that bucket has been discarded.
        """
        buckets, width = self._buckets, self._bucket_us
        index = (at - buckets[0].began) // width
        if index >= len(buckets) + self._buckets_max:  # Every existing bucket would be discarded.
            first = buckets[0].began + (index - self._buckets_max + 1) * width
            buckets.clear()
            buckets.append(OutcomeCounts(first))
            index = self._buckets_max - 1
        while index >= len(buckets):
            buckets.append(OutcomeCounts(buckets[-1].began + width))
            if len(buckets) > self._buckets_max:
                buckets.popleft()
                index -= 1
        return max(index, -1)


def _with_outcome_added(bucket: OutcomeCounts, outcome: _Outcome) -> OutcomeCounts:
    if outcome == "ok":  # This is the common case, and `replace` is slower.
        return OutcomeCounts(bucket.began, bucket.ok + 1, bucket.failed, bucket.maybe, bucket.late)
    return replace(bucket, **{outcome: getattr(bucket, outcome) + 1})
