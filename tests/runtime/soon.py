"""Polling for a condition with a deadline."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from time import monotonic

DEADLINE_S = 60.0


async def soon(is_so: Callable[[], object], what: str = "it") -> None:
    """Return as soon as the condition holds, or fail at the deadline."""
    deadline = monotonic() + DEADLINE_S
    while not is_so():
        if monotonic() > deadline:
            raise AssertionError(f"{what} did not come to be")
        await asyncio.sleep(0.002)
