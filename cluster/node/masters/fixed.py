"""The architectures with a fixed master: `single` and `primary`.

All other nodes forward every request to the master. In `single`, the master stores all data. In
`primary`, it behaves like a GenServer that calls workers: it handles one request at a time, and the
other requests wait in its mailbox.

A bounded mailbox rejects requests when it is full. An unbounded mailbox accepts every request, and
the master keeps working on requests whose clients have timed out. The queue comes from real request
latency, not from a simulated service time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from cluster.config import ArchitectureConfig
from cluster.facts.node import MasterChosen, Outcome
from cluster.node.masters.forwarding import ForwardedRequests, ForwardingPolicy
from cluster.protocol.inputs import TimerKey
from cluster.protocol.messages import Relayed
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.operations import ClientResponse, OpenOperations, Operation
from cluster.protocol.store.policy import NO_KEYS, KeyPositions, PolicyMessage
from cluster.protocol.store.ring import fixed_master
from cluster.values.members import NodeId
from cluster.values.snapshot import FollowedMaster


class SingleMaster(ForwardingPolicy):
    """The policy of the `single` architecture, in which one master stores all data."""

    def __init__(self, out: Outbox, config: ArchitectureConfig, relays: ForwardedRequests) -> None:
        self._out = out
        self._config = config
        self._relays = relays
        self._master = fixed_master(config)

    @property
    def _is_master(self) -> bool:
        return self._out.name == self._master

    def boot(self) -> None:
        self._out.emit(MasterChosen(self._master, 0, "it is the fixed master"))

    def admit_operation(self, op: Operation) -> bool:
        if not self._is_master:
            self._relays.forward_to_master(op, self._master)
        return self._is_master

    def expired(self, op: Operation) -> None:
        self._relays.on_timeout(op)

    def timer(self, key: TimerKey) -> None:
        """Do nothing, because this policy sets no timers."""

    def on_message(self, body: PolicyMessage, sender: NodeId) -> None:
        if isinstance(body, Relayed):
            self._relays.on_master_response(body, sender)

    def damaged(self, keys: KeyPositions = NO_KEYS) -> None:
        """Do nothing, because there is no other replica to recover from."""

    def rule(self) -> FollowedMaster:
        return FollowedMaster(self._master, 0, self._is_master)


class PrimaryPolicy(SingleMaster):
    """The request handling of the `primary` architecture. A fixed master queues the requests and
    passes them to worker nodes, one at a time.
    """

    merges = True

    def __init__(
        self,
        out: Outbox,
        config: ArchitectureConfig,
        relays: ForwardedRequests,
        operations: OpenOperations,
        execute: Callable[[Operation], None],
    ) -> None:
        super().__init__(out, config, relays)
        self._operations = operations
        self._execute = execute
        self._queue: deque[Operation] = deque()
        self._serving: Operation | None = None
        """The request that is being processed."""
        self._suboperation = 0
        """Number of the worker operation for the current request, or 0 if there is none."""
        self._processing = False
        operations.on_suboperation = self._on_worker_result

    def admit_operation(self, op: Operation) -> bool:
        """Take over a client operation by queueing, forwarding or rejecting it. Always return
        False, which means that the caller must not execute the operation itself.
        """
        if not self._is_master:
            self._relays.forward_to_master(op, self._master)
        elif self._config.queue_max and len(self._queue) >= self._config.queue_max:
            reason = f"{len(self._queue)} requests are already queued at {self._out.name}"
            self._relays.refuse(op, "overload", reason)
        else:
            self._queue.append(op)
            self._process_queue()
        return False

    def _process_queue(self) -> None:
        """Start the next queued request unless one is in progress.

        An unbounded mailbox also processes requests whose clients have timed out. The worker gets
        the full timeout however long the request has waited. With the client's deadline, old
        requests would fail immediately and hide the growth of the queue.
        """
        if self._processing:
            return
        self._processing = True
        timeout = self._out.config.data.operation_timeout_us
        while self._queue and not self._suboperation:
            op = self._queue.popleft()
            if self._config.queue_max and self._out.now - op.started >= timeout:
                self._reject_expired(op)
                continue
            suboperation = self._operations.fork_background_operation(op)
            suboperation.traced, suboperation.causes = op.traced, op.causes
            self._serving, self._suboperation = op, suboperation.number
            self._execute(suboperation)
        self._processing = False

    def _on_worker_result(
        self, suboperation: Operation, response: ClientResponse, outcome: Outcome
    ) -> None:
        """Finish the current request with the worker's response or timeout, and start the next one."""
        request = self._serving
        if suboperation.number != self._suboperation or request is None:
            return
        self._serving, self._suboperation = None, 0
        if request.number in self._operations.open:
            request.done, request.primaries = suboperation.done, suboperation.primaries
            request.versions = suboperation.versions
            self._operations.finish(request, response, outcome)
        self._process_queue()

    def expired(self, op: Operation) -> None:
        """Handle the timeout of a request. If the master's queue has a size limit, the request is
        dropped. Otherwise it stays in the queue.
        """
        if not self._is_master:
            self._relays.on_timeout(op)
        elif op is self._serving:
            self._relays.finish_with_unknown_outcome(op, "the worker has not responded yet")
        elif self._config.queue_max:
            self._queue.remove(op)
            self._reject_expired(op)
        else:
            self._relays.finish_with_unknown_outcome(
                op, f"the request is still queued at {self._out.name}"
            )

    def _reject_expired(self, op: Operation) -> None:
        self._relays.refuse(
            op, "overload", f"the request timed out in the queue of {self._out.name}"
        )

    def queued(self) -> int:
        return len(self._queue)
