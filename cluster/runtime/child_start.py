"""Starting a child process in a task that might be cancelled."""

from __future__ import annotations

import asyncio
import os
import signal
from asyncio.subprocess import Process
from contextlib import suppress
from typing import Any, Final

from cluster.runtime.process import send_signal

PIPES_CLOSE_WITHIN_S: Final = 5.0
"""Seconds to wait for the pipes of a killed child, which a descendant might keep open."""


async def start_child(*command: str, **options: Any) -> Process:
    """Start a process, with the arguments of `asyncio.create_subprocess_exec`.

    If that function is cancelled, it leaves the child's descendants running and their pipes open.
    This function finishes the start instead, and then kills the child before it lets the
    cancellation continue. If the child has its own session, its process group is killed too.
    """
    starting = asyncio.create_task(asyncio.create_subprocess_exec(*command, **options))
    try:
        return await asyncio.shield(starting)
    except asyncio.CancelledError:
        await asyncio.wait([starting])
        if not starting.cancelled() and starting.exception() is None:
            await _discard(starting.result(), leads_group=options.get("start_new_session", False))
        raise


async def _discard(process: Process, *, leads_group: bool) -> None:
    """Kill a child, and close its pipes by reading them to their end."""
    if leads_group:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
    else:
        send_signal(process, signal.SIGKILL)
    if process.stdin is not None:
        process.stdin.close()
    with suppress(TimeoutError):
        async with asyncio.timeout(PIPES_CLOSE_WITHIN_S):
            await process.communicate()
