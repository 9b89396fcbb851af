"""Reads acknowledged writes back through every node, and classifies those that aren't found."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from random import Random
from typing import Final

from msgspec import Struct

from cluster.lab.beam.driver import CALL_TIMEOUT_S, Reply
from cluster.lab.beam.workload.ledger import AcknowledgedWrite
from cluster.values.members import NodeId
from cluster.values.observer.writes import WriteState

READERS: Final = 24
"""The initial number of concurrent reads through each node."""
SLOW_READ_S: Final = CALL_TIMEOUT_S / 2
"""Each slower read removes a reader, so that the audit's own queue doesn't make reads time out."""
RETRY_EVERY_S: Final = 1.0

Read = Callable[[NodeId, int], Awaitable[Reply]]


class Reading(Struct, frozen=True):
    """The result of reading one write through every node."""

    write: AcknowledgedWrite
    state: WriteState | None
    failures: dict[NodeId, Reply]
    """The replies of the nodes that didn't find the write."""

    @property
    def is_new_failure(self) -> bool:
        return self.state is not None and self.state != self.write.state

    def update_write(self) -> None:
        """Store this result in the ledger's entry."""
        write = self.write
        write.state = self.state
        write.was_read = True
        write.is_due = False
        absent = tuple(node for node, reply in self.failures.items() if reply.status == "absent")
        if self.state == "missing":
            write.failed_on = absent
        else:
            write.failed_on = tuple(node for node in self.failures if node not in absent)


class Audit:
    def __init__(self, read: Read, nodes: Sequence[NodeId], *, has_all_nodes: bool) -> None:
        """`has_all_nodes` is false if a member is down or paused, and so might have any write."""
        self._read = read
        self._nodes = nodes
        self._has_all_nodes = has_all_nodes
        self._readers = READERS
        self._readings: dict[int, Reading] = {}

    async def run(self, writes: Sequence[AcknowledgedWrite], timeout_s: float) -> list[Reading]:
        """Read the writes for up to twice `timeout_s`, and then retry the failures for `timeout_s`.

        The result omits the writes that weren't reached. The writes that were never read come
        first, because a fault is most likely to lose them. Otherwise, the order is random.
        """
        loop = asyncio.get_running_loop()
        shuffled = Random(len(writes)).sample(writes, len(writes))
        shuffled.sort(key=lambda write: write.was_read)
        await self._read_all(shuffled, loop.time() + 2 * timeout_s)
        deadline = loop.time() + timeout_s
        while loop.time() < deadline:
            failed = [each.write for each in self._readings.values() if each.is_new_failure]
            if not failed:
                break
            await asyncio.sleep(min(RETRY_EVERY_S, timeout_s / 4))
            await self._read_all(failed, deadline)
        return list(self._readings.values())

    async def _read_all(self, writes: Sequence[AcknowledgedWrite], deadline: float) -> None:
        loop = asyncio.get_running_loop()
        remaining = iter(writes)

        async def read_remaining() -> None:
            for write in remaining:
                began = loop.time()
                if began >= deadline:
                    return
                self._readings[write.id] = await self._read_everywhere(write)
                if loop.time() - began > SLOW_READ_S and self._readers > 1:
                    self._readers -= 1
                    return

        await asyncio.gather(*(read_remaining() for _ in range(self._readers)))

    async def _read_everywhere(self, write: AcknowledgedWrite) -> Reading:
        replies = await asyncio.gather(*(self._read(node, write.id) for node in self._nodes))
        by_node = zip(self._nodes, replies, strict=True)
        failures = {node: reply for node, reply in by_node if reply.status != "ok"}
        return Reading(write, self._classify(write, replies), failures)

    def _classify(self, write: AcknowledgedWrite, replies: Sequence[Reply]) -> WriteState | None:
        statuses = {reply.status for reply in replies}
        if statuses == {"ok"}:
            return None
        if write.state == "lost" and "ok" not in statuses:
            return "lost"
        if statuses == {"absent"}:
            return "lost" if self._has_all_nodes else "missing"
        if statuses >= {"ok", "absent"}:
            return "missing"
        return "unreadable"
