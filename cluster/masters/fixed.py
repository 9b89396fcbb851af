"""The first two architectures: one fixed master, `single` by itself or `primary` with workers.

All other nodes forward every request to it. Under `primary` the master is one process, like a GenServer that
calls its workers: it takes the next request when the one before is answered, and the others wait in its
mailbox. A bounded mailbox refuses requests when it is full. An unbounded one accepts everything, and goes on
working for clients that have given up. One request at a time makes the queue a real one: there is no invented
service time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from cluster.config import ArchitectureConfig
from cluster.facts import MasterChosen, Outcome
from cluster.inputs import TimerKey
from cluster.masters.policy import ForwardedRequests, PolicyMessage
from cluster.membership.members import NodeId
from cluster.messages import Relayed
from cluster.outbox import Outbox
from cluster.snapshot import FollowedMaster, VotingState
from cluster.store.operations import ClientResponse, Operation, Operations
from cluster.store.ring import fixed_master


class SingleMaster:
    """`single`: the master holds all data and takes requests as they come."""

    merges = False

    def __init__(self, out: Outbox, config: ArchitectureConfig, relays: ForwardedRequests) -> None:
        self._out = out
        self._config = config
        self._relays = relays
        self._master = fixed_master(config)

    @property
    def _leads(self) -> bool:
        return self._out.name == self._master

    def stores_vote(self) -> bool:
        return False

    def boot(self) -> None:
        self._out.emit(MasterChosen(self._master, 0, "founded so"))

    def takes(self, op: Operation) -> bool:
        if not self._leads:
            self._relays.pass_on(op, self._master)
        return self._leads

    def expired(self, op: Operation) -> None:
        self._relays.expired(op)

    def peer_lost(self, name: NodeId) -> None:
        self._relays.lost(name)

    def timer(self, words: TimerKey) -> None:
        """Sets none."""

    def heard(self, body: PolicyMessage, sender: NodeId) -> None:
        if isinstance(body, Relayed):
            self._relays.answered(body, sender)

    def damaged(self) -> None:
        """There is no second copy."""

    def voting_state(self) -> VotingState | None:
        return None

    def rule(self) -> FollowedMaster:
        return FollowedMaster(self._master, 0, self._leads)

    def queued(self) -> int:
        return 0


class Primary(SingleMaster):
    """`primary`: the master holds no data and asks one worker at a time."""

    merges = True

    def __init__(
        self,
        out: Outbox,
        config: ArchitectureConfig,
        relays: ForwardedRequests,
        operations: Operations,
        carry_out: Callable[[Operation], None],
    ) -> None:
        super().__init__(out, config, relays)
        self._operations = operations
        self._carry_out = carry_out
        self._queue: deque[Operation] = deque()
        self._serving: Operation | None = None
        """The request under way."""
        self._suboperation = 0
        """The number of the operation by which a worker is asked for it; 0: none."""
        self._turning = False
        operations.on_suboperation = self._back

    def takes(self, op: Operation) -> bool:
        """Always queued, so that requests are done one at a time."""
        if not self._leads:
            self._relays.pass_on(op, self._master)
        elif self._config.queue_max and len(self._queue) >= self._config.queue_max:
            full = f"{len(self._queue)} requests wait for {self._out.name} already"
            self._relays.refuse(op, "overload", full)
        else:
            self._queue.append(op)
            self._turn()
        return False

    def _turn(self) -> None:
        """Begin the next request if none is under way.

        An unbounded mailbox also takes requests whose clients have given up: it does not know. The worker
        has the full timeout to answer, however long the request has waited. With the client's own deadline
        old requests were given up as soon as they began, and the queue stopped growing.
        """
        if self._turning:
            return
        self._turning = True
        timeout = self._out.config.data.operation_timeout_us
        while self._queue and not self._suboperation:
            op = self._queue.popleft()
            if self._config.queue_max and self._out.now - op.started >= timeout:
                self._too_late(op)
                continue
            suboperation = self._operations.suboperation(op)
            self._serving, self._suboperation = op, suboperation.number
            self._carry_out(suboperation)
        self._turning = False

    def _back(self, suboperation: Operation, response: ClientResponse, outcome: Outcome) -> None:
        """The worker has answered, or has not in time."""
        served = self._serving
        if suboperation.number != self._suboperation or served is None:
            return
        self._serving, self._suboperation = None, 0
        if served.number in self._operations.open:
            served.done, served.primaries = suboperation.done, suboperation.primaries
            served.versions = suboperation.versions
            self._operations.finish(served, response, outcome)
        self._turn()

    def expired(self, op: Operation) -> None:
        """It has waited too long. A bounded mailbox drops the request, an unbounded one keeps it."""
        if not self._leads:
            self._relays.expired(op)
        elif op is self._serving:
            self._relays.doubt(op, "its worker has not answered yet")
        elif self._config.queue_max:
            self._queue.remove(op)
            self._too_late(op)
        else:
            self._relays.doubt(op, f"its turn at {self._out.name} has not come yet")

    def _too_late(self, op: Operation) -> None:
        self._relays.refuse(op, "overload", f"its turn at {self._out.name} did not come")

    def queued(self) -> int:
        return len(self._queue)
