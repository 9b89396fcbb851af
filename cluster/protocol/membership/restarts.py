"""Counts the restarts of members, so that a single poll can reveal a crash loop.

A supervisor restarts a crashed node within seconds, and the new process knows nothing of the earlier
ones. Its peers do: each restart raises the member's boot epoch, which is its start time in
milliseconds. A restart after an announced stop is deliberate, and isn't counted. The count affects no
member's state.

A *run* lasts from a counted restart until the member is suspected or restarts again. A series of
restarts is a crash loop until a run lasts twice as long as the longest recent one, or until the member
announces a stop. A fixed time would be too long for a node that crashed at once, and too short for one
that crashes every minute.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from cluster.config import MS, SECOND
from cluster.values.members import MemberRecord, MemberState, NodeId
from cluster.values.snapshot import RepeatedRestarts

RESTARTS_MIN: Final = 3
RESTART_WINDOW_US: Final = 300 * SECOND
"""Microseconds in which `RESTARTS_MIN` restarts begin a series, and for which a run is recent."""


class _Run(NamedTuple):
    began: int
    ended: int | None = None

    def length_us(self, now: int) -> int:
        return (now if self.ended is None else self.ended) - self.began


class _Series(NamedTuple):
    restarts: int
    first_epoch: int
    last_epoch: int
    ends_at: int
    stable_after_us: int
    """Length from which the present run ends the crash loop."""


class _Member:
    def __init__(self) -> None:
        self.epochs: deque[int] = deque(maxlen=RESTARTS_MIN)
        self.series: _Series | None = None
        self.run: _Run | None = None
        """The latest run, or None if the member has announced a stop since."""
        self._earlier_runs: list[_Run] = []

    def record_restart(self, epoch: int, now: int) -> None:
        if self.run is not None:
            self._earlier_runs.append(
                _Run(self.run.began, self.run.began + self.run.length_us(now))
            )
        self._earlier_runs = [r for r in self._earlier_runs if r.began >= now - RESTART_WINDOW_US]
        self.run = _Run(now)
        epochs, series = self.epochs, self.series
        epochs.append(epoch)
        if series is not None and now < series.ends_at:
            restarts, first_epoch = series.restarts + 1, series.first_epoch
        elif len(epochs) == RESTARTS_MIN and (epoch - epochs[0]) * MS <= RESTART_WINDOW_US:
            restarts, first_epoch = RESTARTS_MIN, epochs[0]
        else:
            return
        longest_us = max((run.length_us(now) for run in self._earlier_runs), default=0)
        ends_at = now + max(RESTART_WINDOW_US, 3 * longest_us)  # The series outlasts its loop.
        self.series = _Series(restarts, first_epoch, epoch, ends_at, 2 * longest_us)

    def record_state(self, record: MemberRecord, now: int) -> None:
        if self.run is None or record.has_stopped or record.state is MemberState.LEFT:
            self.run = None
        elif record.state is MemberState.ALIVE:
            self.run = _Run(self.run.began)
        elif self.run.ended is None:
            self.run = _Run(self.run.began, now)


class RestartCounter:
    def __init__(self) -> None:
        self._members: dict[NodeId, _Member] = {}

    def on_member_updated(self, record: MemberRecord, old: MemberRecord, now: int) -> None:
        if record.epoch > old.epoch and not old.has_stopped:
            self._members.setdefault(record.name, _Member()).record_restart(record.epoch, now)
        if record.name in self._members:
            self._members[record.name].record_state(record, now)

    def forget(self, name: NodeId) -> None:
        self._members.pop(name, None)

    def status_rows(self, now: int) -> tuple[RepeatedRestarts, ...]:
        """Return the series that haven't ended."""
        rows: list[RepeatedRestarts] = []
        for name, member in self._members.items():
            series, run = member.series, member.run
            if series is None or now >= series.ends_at:
                continue
            span_us = (series.last_epoch - series.first_epoch) * MS
            is_loop = run is not None and run.length_us(now) < series.stable_after_us
            rows.append(RepeatedRestarts(name, series.restarts, span_us, is_loop))
        return tuple(rows)
