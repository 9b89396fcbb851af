"""Detects a slow disk from the latency histograms of an etcd member. This module does no I/O.

The histograms are cumulative, so a disk that became slow recently shows only in the difference
between two readings. A conclusion needs a few disk operations, and it remains valid until the next
conclusion. An idle member therefore keeps its last result.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from cluster.config import TimeUs
from masterless.adapters.etcd.replies import SLOW_DISK_BOUNDS_S

SAMPLES_MIN: Final = 3
"""Number of disk operations that allow a conclusion. Two operations suffice if both are slow."""
MEASURE_US: Final = 2_000_000
"""Microseconds to watch a disk that has been slow at some time since the member started."""


class _HistogramTotals(NamedTuple):
    operations: float = 0.0
    slow: float = 0.0
    seconds: float = 0.0


class DiskLatency:
    """The recent latency of one kind of disk operation on one member."""

    def __init__(self, metric_name: str) -> None:
        self.slow_us = 0
        """The mean latency in microseconds if most recent operations were slow, and 0 otherwise."""
        self._histogram = metric_name
        self._baseline = _HistogramTotals()
        self._first_read_at = 0
        self._measure_until = 0

    def update(self, metrics: Mapping[str, float], now: TimeUs) -> None:
        """Record a reading of the member's metrics."""
        count = metrics.get(f"{self._histogram}_count", 0.0)
        if not count:
            return
        seconds = metrics.get(f"{self._histogram}_sum", 0.0)
        is_slow_on_average = seconds / count > SLOW_DISK_BOUNDS_S[self._histogram]
        fast = metrics.get(f"{self._histogram}_bucket", 0.0 if is_slow_on_average else count)
        totals = _HistogramTotals(count, count - fast, seconds)
        if count < self._baseline.operations:  # The member has restarted.
            self._baseline, self.slow_us = _HistogramTotals(), 0
        recent = _HistogramTotals(
            *(new - old for new, old in zip(totals, self._baseline, strict=True))
        )
        if recent.operations >= SAMPLES_MIN or recent.slow > 1:
            is_slow = 2 * recent.slow > recent.operations
            self.slow_us = round(recent.seconds / recent.operations * 1e6) if is_slow else 0
            self._baseline, self._measure_until = totals, 0
        elif recent.slow and self._measure_until:
            self._measure_until = self._first_read_at + 3 * MEASURE_US
        if not self._first_read_at:
            self._first_read_at = now
            self._measure_until = now + MEASURE_US if totals.slow > 1 else 0

    def is_slowness_unconfirmed(self, now: TimeUs) -> bool:
        """Return whether the disk might be slow and is still being measured.

        A one-shot command should wait until the measurement is complete.
        """
        return now < self._measure_until
