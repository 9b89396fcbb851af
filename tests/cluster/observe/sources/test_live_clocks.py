"""Tests that an open dashboard tells a wrong clock from late facts."""

from __future__ import annotations

import asyncio

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from cluster.analysis.clock_offsets import OffsetRange
from cluster.analysis.node_clocks import NodeClocks
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import StallNoticed
from cluster.facts.observer import ClockCompared
from cluster.observe.sources.clock_watcher import ClockWatcher
from cluster.observe.sources.live import LiveSource
from cluster.values.members import Address, NodeId

N1 = NodeId("n1")
START = 1_000 * SECOND


@pytest.mark.parametrize(
    ("ahead_us", "delay_us"), [(0, 2 * SECOND), (-2 * SECOND, 0), (2 * SECOND, 0)]
)
async def test_late_facts_are_not_reported_as_a_clock(ahead_us: int, delay_us: int) -> None:
    now = START
    measured = asyncio.Event()

    def stamp() -> Fact:
        nonlocal now
        at, now = now + ahead_us, now + delay_us
        return Fact(N1, 1, 1, at, at, StallNoticed(1))

    async def stream(request: web.Request) -> web.WebSocketResponse:
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        await socket.send_bytes(msgspec.msgpack.encode([stamp()]))
        await socket.receive()
        return socket

    async def snapshot(_request: web.Request) -> web.Response:
        measured.set()
        return web.Response(body=msgspec.msgpack.encode(stamp()))

    app = web.Application()
    app.add_routes([web.get("/facts", stream), web.get("/snapshot", snapshot)])
    async with TestServer(app) as server:
        source = LiveSource([Address(f"127.0.0.1:{server.port}")], now=lambda: now)
        source.start()
        try:
            await asyncio.wait_for(measured.wait(), 10)
            await source.clock_watcher.check()
        finally:
            await source.close()
    reports = [fact.payload for fact in source.drain() if isinstance(fact.payload, ClockCompared)]
    assert reports == ([ClockCompared(N1, ahead_us)] if ahead_us else [])


async def test_only_a_conclusive_measurement_clears_an_offset() -> None:
    behind, slow = OffsetRange(-2 * SECOND, -2 * SECOND), OffsetRange(-2 * SECOND, 0)
    results = iter([behind, None, slow, OffsetRange(0, 0)])

    async def measure(_address: Address) -> OffsetRange | None:
        return next(results)

    streams, reports = NodeClocks(), list[ClockCompared]()
    watcher = ClockWatcher(streams, lambda: {N1: Address("h:1")}, measure, reports.append)
    streams.update_offset(N1, START - 2 * SECOND, START)
    await watcher.check()
    streams.update_offset(N1, START, START)
    for expected in ([-2 * SECOND], [-2 * SECOND], [-2 * SECOND, 0], [-2 * SECOND, 0]):
        await watcher.check()
        assert [each.ahead_us for each in reports] == expected


async def test_correction_is_noticed_although_the_stream_keeps_its_offset() -> None:
    hour = 3_600 * SECOND
    results = iter([OffsetRange(-hour, -hour), OffsetRange(-hour, -hour, step_us=hour)])

    async def measure(_address: Address) -> OffsetRange | None:
        return next(results)  # A third measurement would fail.

    streams, reports = NodeClocks(), list[ClockCompared]()
    watcher = ClockWatcher(streams, lambda: {N1: Address("h:1")}, measure, reports.append)
    streams.update_offset(N1, 2 * hour, 3 * hour)
    for _ in range(3):
        await watcher.check()
    offsets = [(each.ahead_us, each.system_ahead_us) for each in reports]
    assert offsets == [(-hour, -hour), (-hour, 0)]
