"""Counts the restarts of members, so that a single poll can reveal a crash loop.

A supervisor restarts a crashed node within seconds, and the new process knows nothing of the earlier
ones. Its peers do: each restart raises the member's boot epoch, which is its start time in
milliseconds. A restart after an announced stop is deliberate, and isn't counted. The count affects no
member's state.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from cluster.config import MS, SECOND
from cluster.values.members import NodeId
from cluster.values.snapshot import RepeatedRestarts

RESTARTS_MIN: Final = 3
RESTART_WINDOW_US: Final = 300 * SECOND
"""Microseconds in which `RESTARTS_MIN` restarts begin a series, and without a restart that end it."""


class _Series(NamedTuple):
    report: RepeatedRestarts
    first_epoch: int
    ends_at: int


class RestartCounter:
    def __init__(self) -> None:
        self._epochs: dict[NodeId, deque[int]] = {}
        self._series: dict[NodeId, _Series] = {}

    def record_restart(self, name: NodeId, epoch: int, now: int) -> None:
        epochs = self._epochs.setdefault(name, deque(maxlen=RESTARTS_MIN))
        epochs.append(epoch)
        series = self._series.get(name)
        if series is not None and now < series.ends_at:
            restarts, first_epoch = series.report.restarts + 1, series.first_epoch
        elif len(epochs) == RESTARTS_MIN and (epoch - epochs[0]) * MS <= RESTART_WINDOW_US:
            restarts, first_epoch = RESTARTS_MIN, epochs[0]
        else:
            return
        report = RepeatedRestarts(name, restarts, (epoch - first_epoch) * MS)
        self._series[name] = _Series(report, first_epoch, now + RESTART_WINDOW_US)

    def forget(self, name: NodeId) -> None:
        self._epochs.pop(name, None)
        self._series.pop(name, None)

    def status_rows(self, now: int) -> tuple[RepeatedRestarts, ...]:
        """Return the series that haven't ended."""
        return tuple(series.report for series in self._series.values() if now < series.ends_at)
