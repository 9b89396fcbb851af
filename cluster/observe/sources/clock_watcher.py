"""Measures the nodes' clocks when their streams suggest that one of them is wrong.

A fact that arrives late looks like one from a clock that is behind. `NodeClocks` shifts the times of
both alike, but only a round trip can tell them apart, so only a round trip is reported.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Final

from cluster.analysis.clock_offsets import OffsetRange, proven_offsets
from cluster.analysis.node_clocks import NodeClocks, clock_skew_or_zero_us
from cluster.facts.observer import ClockCompared
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.members import Address, NodeId

REPEAT_S: Final = 5.0
"""Seconds between measurements while a node's stream and its reported offset disagree."""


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
        self._reported: dict[NodeId, int] = {}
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
        """Measure all clocks if any stream disagrees with its reported offset, and report changes."""
        addresses = self._addresses()
        if not any(self._is_news(node, self._streams.clock_ahead_us(node)) for node in addresses):
            return
        results = await asyncio.gather(*map(self._measure, addresses.values()))
        ranges = {node: each for node, each in zip(addresses, results, strict=True) if each}
        for node, ahead_us in proven_offsets(ranges).items():
            is_hidden_by_delay = not ahead_us and not ranges[node].is_conclusive
            if self._is_news(node, ahead_us) and not is_hidden_by_delay:
                self._reported[node] = ahead_us
                self._emit(ClockCompared(node, ahead_us))

    def _is_news(self, node: NodeId, ahead_us: int) -> bool:
        reported_us = self._reported.get(node, 0)
        if not (ahead_us and reported_us):
            return ahead_us != reported_us
        return bool(clock_skew_or_zero_us(ahead_us, reported_us))
