"""Tests of the event loop on which the tests without real processes run."""

import asyncio
import sys
import threading
import time
from time import monotonic

import pytest

from cluster.runtime.clock import now
from tests.support.idle_clock import IdleClockLoop, run_on_idle_clock
from tests.support.loopback import HOST, TcpServer, never_respond

DAY_S = 86_400


async def test_stalled_process_does_not_expire_a_timeout() -> None:
    async def respond_after_a_stall(_reader, writer) -> None:
        time.sleep(0.05)  # noqa: ASYNC251
        await asyncio.sleep(0.001)
        writer.write(b"ok")

    async with TcpServer(respond_after_a_stall) as server, asyncio.timeout(0.01):
        reader, writer = await asyncio.open_connection(HOST, server.port)
        assert await reader.read() == b"ok"
        writer.close()


async def test_unresponsive_server_expires_a_timeout_on_every_clock() -> None:
    async with TcpServer(never_respond) as server:
        reader, writer = await asyncio.open_connection(HOST, server.port)
        began_s, began_us = monotonic(), now()
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(reader.read(), DAY_S)
        writer.close()
    assert monotonic() - began_s == pytest.approx(DAY_S, abs=0.1)
    assert (now() - began_us) / 1e6 == pytest.approx(DAY_S, abs=0.1)


def test_clocks_are_real_after_the_loop_has_closed() -> None:
    run_on_idle_clock(asyncio.sleep(DAY_S))
    assert time.time_ns() / 1e9 == pytest.approx(time.time(), abs=600)  # noqa: TID251


async def test_clock_does_not_skip_while_a_thread_works() -> None:
    loop, finished = asyncio.get_running_loop(), asyncio.Event()
    thread = threading.Timer(0.05, loop.call_soon_threadsafe, [finished.set])
    async with asyncio.timeout(600):
        await asyncio.to_thread(time.sleep, 0.05)
        thread.start()
        await finished.wait()
    thread.join()


async def test_clock_does_not_skip_while_a_child_process_runs() -> None:
    async with asyncio.timeout(600):
        child = await asyncio.create_subprocess_exec(sys.executable, "-S", "-c", "")
        assert await child.wait() == 0


@pytest.mark.real
async def test_real_test_has_the_real_clock() -> None:
    assert not isinstance(asyncio.get_running_loop(), IdleClockLoop)
