"""Runs the workload's own invariant on each node, until it holds or the time is up."""

from __future__ import annotations

import asyncio
from typing import Final

from msgspec import Struct

from cluster.lab.beam.workload.file import INVARIANT
from cluster.lab.beam.workload.runner import Workload
from cluster.values.members import NodeId

RETRY_EVERY_S: Final = 0.5


class Violation(Struct, frozen=True):
    """A node on which the invariant never returned `:ok`, with the result of the last call."""

    node: NodeId
    error: str


async def find_violations(workload: Workload, timeout_s: float) -> list[Violation]:
    """Repeat the invariant on each running node until it returns `:ok`, for up to `timeout_s`."""
    if not workload.has_invariant:
        return []
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s

    async def repeat_on(node: NodeId) -> Violation | None:
        while True:
            is_last_call = loop.time() >= deadline
            reply = await workload.driver.set_up(node)
            if reply.status == "ok":
                reply = await workload.driver.call(node, "invariant")
            if reply.status == "ok":
                return None
            if is_last_call:
                return Violation(node, workload.file.describe_failure(INVARIANT, reply))
            await asyncio.sleep(RETRY_EVERY_S)

    results = await asyncio.gather(*map(repeat_on, workload.driver.running_nodes()))
    return [violation for violation in results if violation is not None]
