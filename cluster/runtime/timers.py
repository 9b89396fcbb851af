"""A node's timers. They share one heap, and the event loop wakes up only for the earliest.

Timers are set and cancelled thousands of times per second but rarely fire, so cancellation only
removes the key. A stale heap entry is dropped when it reaches the top, or when most entries are stale.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from heapq import heapify, heappop, heappush
from typing import Final

from cluster.config import TimeUs
from cluster.protocol.inputs import TimerKey
from cluster.runtime import clock

STALE_SLACK: Final = 256


class Timers:
    def __init__(self, on_timer: Callable[[TimerKey, int], None]) -> None:
        self._fire = on_timer
        self._loop = asyncio.get_running_loop()
        self._due: dict[TimerKey, int] = {}
        self._heap: list[tuple[int, TimerKey]] = []
        self._wake: asyncio.TimerHandle | None = None
        self._wake_at = 0

    def set(self, timer: TimerKey, due: TimeUs) -> None:
        self._due[timer] = due
        heappush(self._heap, (due, timer))
        if self._wake is None or due < self._wake_at:
            self._schedule_wakeup(due)
        if len(self._heap) > 2 * len(self._due) + STALE_SLACK:
            self._heap = [(at, name) for name, at in self._due.items()]
            heapify(self._heap)

    def cancel(self, timer: TimerKey) -> None:
        self._due.pop(timer, None)

    def clear(self) -> None:
        self._due.clear()
        self._heap.clear()
        if self._wake is not None:
            self._wake.cancel()
            self._wake = None

    def _schedule_wakeup(self, due: TimeUs) -> None:
        if self._wake is not None:
            self._wake.cancel()
        self._wake_at = due
        self._wake = self._loop.call_later(max(0, due - clock.now()) / 1e6, self._on_wakeup)

    def _on_wakeup(self) -> None:
        self._wake = None
        now = clock.now()
        while self._heap and self._heap[0][0] <= now:
            due, timer = heappop(self._heap)
            if self._due.get(timer) == due:
                del self._due[timer]
                self._fire(timer, due)
        while self._heap and self._due.get(self._heap[0][1]) != self._heap[0][0]:
            heappop(self._heap)
        # A timer that was set by a callback may have scheduled a wake-up already. uvloop has
        # millisecond resolution, so a wake-up can also come early and must then be rescheduled.
        if self._heap and (self._wake is None or self._heap[0][0] < self._wake_at):
            self._schedule_wakeup(self._heap[0][0])
