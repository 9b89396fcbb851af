"""Polling for a condition with a deadline."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from time import monotonic

DEADLINE_S = 60.0


async def soon(condition: Callable[[], object], description: str = "the condition") -> None:
    """Return as soon as the condition holds, or fail at the deadline."""
    deadline = monotonic() + DEADLINE_S
    while not condition():
        if monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {description}")
        await asyncio.sleep(0.002)
