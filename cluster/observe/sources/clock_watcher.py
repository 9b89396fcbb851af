"""Measures the nodes' clocks when their streams suggest that one of them is wrong.

A fact that arrives late looks like one from a clock that is behind. `NodeClocks` shifts the times of
both alike, but only a round trip can tell them apart, so only a round trip is reported.
The correction of a system clock doesn't show in a stream, so a wrong clock is measured repeatedly.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Final

from cluster.analysis.clock_offsets import OffsetRange, compare_clocks
from cluster.analysis.node_clocks import NodeClocks, clock_skew_or_zero_us
from cluster.facts.observer import ClockCompared
from cluster.runtime import clock
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.members import Address, NodeId

REPEAT_S: Final = 5.0
"""Seconds between measurements while a clock is wrong, or a stream disagrees with its report."""


class ClockWatcher:
    def __init__(
        self,
        streams: NodeClocks,
        addresses: Callable[[], Mapping[NodeId, Address]],
        measure: Callable[[Address], Awaitable[OffsetRange | None]],
        emit: Callable[[ClockCompared], None],
    ) -> None:
        """`addresses` returns the connected nodes. `measure` returns None if its request fails."""
        self.wake = asyncio.Event()
        """Event to set when the shift of a stream has changed."""
        self._streams = streams
        self._addresses = addresses
        self._measure = measure
        self._emit = emit
        self._reported: dict[NodeId, ClockCompared] = {}
        self._tasks = TaskSet()

    def start(self) -> None:
        if not self._tasks:
            self._tasks.spawn(self._keep_checking())

    async def stop(self) -> None:
        await cancel_and_wait(*self._tasks)

    async def _keep_checking(self) -> None:
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(REPEAT_S):
                    await self.wake.wait()
            self.wake.clear()
            await self.check()

    async def check(self) -> None:
        """Measure all clocks if any report might be out of date, and report changes."""
        addresses = self._addresses()
        if not any(map(self._needs_measurement, addresses)):
            return
        results = await asyncio.gather(*map(self._measure, addresses.values()))
        ranges = {node: each for node, each in zip(addresses, results, strict=True) if each}
        for result in compare_clocks(ranges, clock.system_step_us()):
            is_hidden_by_delay = not result.ahead_us and not ranges[result.subject].is_conclusive
            if self._is_news(result) and not is_hidden_by_delay:
                self._reported[result.subject] = result
                self._emit(result)

    def _last_report(self, node: NodeId) -> ClockCompared:
        return self._reported.get(node, ClockCompared(node, 0))

    def _needs_measurement(self, node: NodeId) -> bool:
        last = self._last_report(node)
        if last.system_ahead_us:
            return True
        return _differ(self._streams.clock_ahead_us(node), last.ahead_us)

    def _is_news(self, result: ClockCompared) -> bool:
        last = self._last_report(result.subject)
        if _differ(result.system_ahead_us, last.system_ahead_us):
            return True
        return _differ(result.ahead_us, last.ahead_us)


def _differ(ahead_us: int, reported_us: int) -> bool:
    if not (ahead_us and reported_us):
        return ahead_us != reported_us
    return bool(clock_skew_or_zero_us(ahead_us, reported_us))
