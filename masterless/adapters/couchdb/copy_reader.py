"""Reads shard copies in the background, so that a slow disk doesn't delay a poll."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping
from itertools import islice
from typing import Final

from cluster.config import TimeUs
from cluster.observe.polling.errors import PollError
from cluster.runtime import clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import Address, NodeId
from masterless.adapters.couchdb.client import (
    read_replica_state,
    with_checkpoints,
    with_last_change_seq,
)
from masterless.adapters.couchdb.cluster_state import ClusterState
from masterless.adapters.couchdb.copies import (
    ROUND_RANGES,
    ReplicaState,
    ReplicaStates,
    ReplicaTracker,
    Shard,
    ShardReadPlan,
)
from masterless.adapters.couchdb.lost_documents import LostDocumentTracker
from masterless.adapters.http import HttpClient

COPY_TIMEOUT_S: Final = 10.0
"""Seconds after which a node's remaining copies are left out of a round."""
FIRST_ROUND_REQUESTS: Final = 2
"""Concurrent requests to each node in the first round, for which a one-shot command waits."""
DOUBT_US: Final = 15_000_000
"""Time for which a node stays unverified after the read of a copy has failed. It outlasts a
one-shot command, because the next read succeeds even if CouchDB has discarded a part of the file.
"""

Reader = Callable[[NodeId, Shard], Awaitable[ReplicaState]]


class ReplicaReader:
    """A reader that runs the polling rounds that a `ReplicaTracker` plans. After the first round,
    it sends one request at a time to each node.
    """

    def __init__(
        self, http: HttpClient, tracker: ReplicaTracker, losses: LostDocumentTracker
    ) -> None:
        self.failures: dict[NodeId, str] = {}
        """The reason why a copy on each node couldn't be read, in the last round that had copies or
        within `DOUBT_US` before it.
        """
        self._last_errors: dict[NodeId, tuple[Shard, TimeUs]] = {}
        self._http, self._tracker, self._losses = http, tracker, losses
        self._task: asyncio.Task[None] | None = None

    async def read_shards_if_due(self, state: ClusterState, max_wait_s: float) -> None:
        """Start a round if one is due, and wait up to `max_wait_s` seconds for the current round."""
        self._reap_finished_read_task()
        if self._task is None:
            plan = self._tracker.plan_shard_reads(state.maps, clock.now())
            if plan is None:
                return
            addresses = {name: reply.address for name, reply in state.replies.items()}
            self._task = asyncio.create_task(self._read_planned_shards(plan, addresses))
        await asyncio.wait([self._task], timeout=max_wait_s)
        self._reap_finished_read_task()

    def _reap_finished_read_task(self) -> None:
        """Release a finished round, and raise its exception if it has one."""
        if self._task is not None and self._task.done():
            task, self._task = self._task, None
            task.result()

    async def _read_planned_shards(
        self, plan: ShardReadPlan, addresses: Mapping[NodeId, Address]
    ) -> None:
        readings: dict[Shard, dict[NodeId, ReplicaState]] = {shard: {} for shard in plan}
        failures: dict[NodeId, str] = {}
        slow: set[NodeId] = set()
        incomplete: set[Shard] = set()

        async def read_all(shards: ShardReadPlan, read: Reader) -> None:
            queues = {
                n: iter([s for s, owners in shards.items() if n in owners]) for n in addresses
            }
            workers = [*queues.items()] * (1 if self._tracker.rounds else FIRST_ROUND_REQUESTS)
            await asyncio.gather(*(read_queue(node, queue, read) for node, queue in workers))

        async def read_queue(node: NodeId, queue: Iterator[Shard], read: Reader) -> None:
            for shard in queue:
                try:
                    if node not in slow:
                        async with asyncio.timeout(COPY_TIMEOUT_S):
                            readings[shard][node] = await read(node, shard)
                        continue
                except PollError as error:
                    failures[node] = error.detail
                except TimeoutError:
                    failures[node] = "a request timed out"
                    slow.add(node)
                    if not self._tracker.rounds:  # Later timeouts outlast a one-shot command.
                        self._last_errors[node] = shard, clock.now()
                incomplete.add(shard)

        async def counts(node: NodeId, shard: Shard) -> ReplicaState:
            files = [shard._replace(range=name) for name in plan[shard][node]]
            parts = [await read_replica_state(self._http, addresses[node], file) for file in files]
            first = max(parts, key=lambda part: (part.error, part.is_cut_off))
            return first._replace(documents=sum(part.documents for part in parts))

        def checkpoints(node: NodeId, shard: Shard) -> Awaitable[ReplicaState]:
            return with_checkpoints(self._http, addresses[node], shard, readings[shard][node])

        async def errors(node: NodeId, shard: Shard) -> ReplicaState:
            file, copy = shard._replace(range=plan[shard][node][0]), readings[shard][node]
            result = await with_last_change_seq(self._http, addresses[node], file, copy)
            return result if result.error else copy

        await read_all(plan, counts)
        uneven = self._tracker.most_uneven_shards(readings)
        changed = {
            shard: {node: plan[shard][node] for node in copies}
            for shard, copies in readings.items()
            if shard not in incomplete
            and all(parts == (shard.range,) for parts in plan[shard].values())
            and (shard in uneven or self._tracker.should_read_checkpoints(shard, copies))
        }
        await read_all(changed, checkpoints)
        # The counts come from a file's header, so damage behind it needs a request of its own.
        sample = islice(plan, 0 if self._tracker.rounds else ROUND_RANGES)
        suspects = {*sample, *self._tracker.faults}.difference(changed, incomplete)
        probed = {shard: owners for shard, owners in plan.items() if shard in suspects}
        await read_all(probed, errors)
        complete = {shard: copies for shard, copies in readings.items() if shard not in incomplete}
        self._tracker.record_shard_reads(plan, complete, clock.now())
        self._losses.record_shard_reads(plan, complete, clock.now())
        self._record_errors(readings)
        if plan:
            self.failures = self._recent_errors() | failures

    def _record_errors(self, readings: Mapping[Shard, ReplicaStates]) -> None:
        for shard, copies in readings.items():
            for node, copy in copies.items():
                if copy.error:
                    self._last_errors[node] = shard, clock.now()

    def _recent_errors(self) -> dict[NodeId, str]:
        """Describe each node's recent error, unless the tracker still reports it as a fault."""
        return {
            node: f"a read of database {shard.database} failed recently"
            for node, (shard, failed_at) in self._last_errors.items()
            if clock.now() - failed_at < DOUBT_US
            and node not in self._tracker.faults.get(shard, {})
        }

    async def close(self) -> None:
        task, self._task = self._task, None
        await cancel_and_wait(task)
