"""Tests of a Ctrl-C that arrives before `mix` listens for signals."""

from __future__ import annotations

import asyncio

from masterless.mix.run import _run_until_signal


async def test_cancelled_command_stops_its_work_before_the_cleanup() -> None:
    """Until the command listens for signals, asyncio answers Ctrl-C by cancelling it."""
    started, stopped = asyncio.Event(), asyncio.Event()

    async def work() -> None:
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            stopped.set()

    command = asyncio.create_task(_run_until_signal(work()))
    await started.wait()
    command.cancel()
    await asyncio.wait([command])
    assert stopped.is_set()
