"""Runs the reads and writes that the user enters, one at a time and in order.

A dashboard can write only if it was given a `KeyStore`. Requests from browser viewers pass through
`KeyOperationRunner.perform` in the dashboard's own process, so the same checks apply to them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import nullcontext
from typing import Final

from msgspec.structs import replace

from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.sources.key_store import KeyStore
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.runtime.tasks import TaskSet
from cluster.values.key_names import is_text
from cluster.values.key_requests import KeyRequest, is_amount
from cluster.values.members import NodeId
from tui.actions.data import WORKLOAD_PREFIX
from tui.explain.stale_reads import annotate_stale_read
from tui.keymap import is_isolated
from tui.line_editor import LINE_MAX

PENDING_MAX: Final = 8
"""Operations that may be running or waiting, including those of browser viewers."""
FINISHED_MAX: Final = 256
"""Number of finished operations that are kept to recognize stale reads."""
QUORUM_MAX: Final = 999
"""Largest quorum that is sent. A node rejects any quorum above its number of replicas."""
READ_ONLY: Final = "Keys are read-only here. Only Python demos and simulations accept writes."


def choose_coordinator(
    view: ClusterView, now: int, key: str, selected: NodeId | None
) -> NodeId | None:
    """Choose the node to send a read or write to. Use the selected node, unless its process has
    exited or is paused. A node is often selected only because the user has just injected that fault.

    Otherwise, prefer a healthy replica of the key, because a replica doesn't have to forward a
    write.
    """
    running = {n.name: n for n in view.nodes.values() if n.process != "gone" and not n.departed}
    if selected in running and running[selected].process != "paused":
        return selected
    _, _, replicas = key_hash_partition_and_owners(key, most_common_ring(view.nodes, now))
    candidates = [name for name in (*replicas, *running) if name in running]
    healthy = (n for n in candidates if running[n].process != "paused" and not is_isolated(view, n))
    return next(healthy, candidates[0] if candidates else None)


def validation_error(request: KeyRequest) -> str:
    """Return the reason why a request can't be sent, or an empty string."""
    if not request.key:
        return "the key is empty"
    if max(len(request.key), len(request.value), len(request.write_id)) > LINE_MAX:
        return f"the dashboard accepts keys and values of up to {LINE_MAX} characters"
    if not is_text(request.key + request.value + request.write_id):
        return "the dashboard doesn't accept control characters"
    if request.verb == "increment" and not is_amount(request.value):
        return "the amount is not a whole number"
    if not (0 <= request.r <= QUORUM_MAX and 0 <= request.w <= QUORUM_MAX):
        return f"a quorum must be between 1 and {QUORUM_MAX}"
    if request.is_write and request.key.startswith(WORKLOAD_PREFIX):
        return f"keys that start with {WORKLOAD_PREFIX} are reserved for the quiz workload"
    return ""


class KeyOperationRunner:
    """Runs a dashboard's reads and writes one at a time. `on_change` is called when an operation
    starts and when it ends. `now` returns the time on the cluster's clock.
    """

    def __init__(
        self,
        store: KeyStore | None,
        on_change: Callable[[KeyOperation], None],
        now: Callable[[], int],
    ) -> None:
        self.store = store
        self.latest: KeyOperation | None = None
        self.finished: tuple[KeyOperation, ...] = ()
        """The latest finished operations, oldest first."""
        self.stepping = False
        """Whether step mode is on. Operations then overlap, because the user decides when each ends."""
        self._on_change, self._now = on_change, now
        self._lock = asyncio.Lock()
        self._pending = 0
        self._tasks = TaskSet()

    @property
    def busy(self) -> bool:
        return bool(self._tasks)

    def start(self, operation: KeyOperation, view: ClusterView) -> None:
        """Run an operation of this dashboard's user in the background."""

        async def run() -> None:
            self._notify_change(await self.perform(operation, view))

        self._notify_change(operation)
        self._tasks.spawn(run())

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        """Validate a read or write, run it after all earlier operations have finished, and return
        the operation with its result filled in.
        """
        if self.store is None:
            return replace(operation, outcome="failed", detail="this dashboard is read-only")
        if problem := validation_error(operation):
            return replace(operation, outcome="failed", detail=problem)
        if self._pending >= PENDING_MAX:
            return replace(operation, outcome="failed", detail="too many operations are waiting")
        self._pending += 1
        try:
            async with nullcontext() if self.stepping else self._lock:
                result = await self.store.perform(operation, view)
                if not result.ended_at:  # Only a simulation reports the time itself.
                    result = replace(result, ended_at=self._now())
                return self.add_to_history(result, view)
        finally:
            self._pending -= 1

    def add_to_history(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        """Add an operation to `finished` unless it is there, and return it with its annotations."""
        if not any(operation is other for other in self.finished):
            operation = annotate_stale_read(operation, self.finished, view)
            self.finished = (*self.finished, operation)[-FINISHED_MAX:]
        return operation

    def cancel(self) -> None:
        """Abandon the user's unfinished operations, and forget the finished ones."""
        self.latest, self.finished = None, ()
        for task in self._tasks:
            task.cancel()

    async def stop(self) -> None:
        self.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    def _notify_change(self, operation: KeyOperation) -> None:
        self.latest = operation
        self._on_change(operation)
