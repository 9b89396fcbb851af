"""The base class of simulated clients, which retry each operation and record its outcome.

`Clients` implements retries and timeouts, and a subclass defines the workload: see `keys`, `rooms`,
`quiz` and `cluster.experiments.compare.schedules`. A workload runs on any implementation of `Nodes`,
whether simulated or real. `public` replaces the retries with those of the public client.

An operation's outcome is `ok` if any attempt was acknowledged, `failed` if every attempt was
definitely rejected, and `maybe` otherwise. An acknowledgement counts even if it arrives after the
client timed out. The invariants read the same log to check that the responses are correct.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any, Final, Generic, Literal, Protocol, TypeVar

from msgspec import Struct

from cluster.analysis.history import ClientOperation, OperationLog
from cluster.config import MS, SECOND, DurationUs, TimeUs
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.sim.simulator import RandomStreams
from cluster.values.members import NodeId

REFUSED_US: Final = MS
"""Time until a client sees that a connection is refused."""
PAUSE_MAX_US: Final = SECOND // 5
"""Maximum pause between two attempts."""


class Nodes(Protocol):
    """The clients' view of a cluster and its clock. The simulator's `World` implements it."""

    @property
    def now(self) -> TimeUs: ...

    def at(self, due: TimeUs, action: Callable[[], None]) -> None: ...

    def after(self, delay: DurationUs, action: Callable[[], None]) -> None: ...

    def takes(self, name: str) -> bool:
        """Return whether a node accepts connections. A paused node still accepts them."""
        ...

    def ask(self, name: str, request: Any, then: Callable[[Response | None], None]) -> None:
        """Send a request. `then` receives the response, or None if the connection breaks."""
        ...


class SeededNodes(Nodes, Protocol):
    """A cluster that also provides seeded random streams for its clients."""

    @property
    def random(self) -> RandomStreams: ...


class RetryableOperation(ClientOperation):
    """An operation that can be attempted on several nodes."""

    repeatable: bool = True
    """Whether the operation is idempotent, so that it can be retried after an unknown outcome."""
    tries: int = 0
    unrejected_tries: int = 0
    """Number of attempts that were sent and not definitely rejected."""
    refused: bool = False
    """Whether the latest response was a rejection."""
    gave_up_at: int = 0
    """Time when the client gave up. It is set only if an acknowledgement arrived later."""


class NoResponse(Struct, frozen=True):
    """The result of an attempt that received no response."""

    kind: Literal["refused", "timeout", "closed"]


OperationT = TypeVar("OperationT", bound=RetryableOperation)


class Clients(Generic[OperationT]):
    """Base class for the clients of one run. A subclass defines the workload."""

    tries_max = 4
    keeps_trying = False
    """Whether a scheduled retry still runs after `stop`. Changing this for an existing workload
    changes the results of its seeds.
    """

    def __init__(
        self, nodes: Nodes, names: list[str], log: OperationLog[OperationT] | None = None
    ) -> None:
        self.nodes = nodes
        self.names = names
        """Names of the nodes. The list is shared, so clients see nodes that are added later."""
        self.log = OperationLog[OperationT]() if log is None else log
        self.unanswered = 0
        """Number of attempts without a response, including those that have timed out."""
        self.stopped = False
        self.public_client: (
            Callable[[OperationT, Request, Random, Callable[[OperationT], None]], None] | None
        ) = None
        """Function that runs an operation in place of `attempt`, with the public client's logic."""

    def stop(self) -> None:
        """Stop starting new operations. Operations in progress continue."""
        self.stopped = True

    @property
    def now(self) -> TimeUs:
        return self.nodes.now

    # --- hooks for subclasses --------------------------------------------------------------------

    def choose_node(self, rng: Random) -> str:
        """Return the node for the next attempt, or "" if no node is available."""
        return rng.choice(self.names)

    def timeout_us(self, operation: OperationT) -> int:
        """Return the timeout for one attempt, in microseconds."""
        raise NotImplementedError

    def retry_delay_us(self, rng: Random, operation: OperationT) -> int:  # noqa: ARG002
        """Return the pause before the next attempt, in microseconds."""
        return rng.randrange(PAUSE_MAX_US)

    def before_request(self, node: str, operation: OperationT) -> object:  # noqa: ARG002
        """A hook that runs just before a request is sent to a node. Its return value is later
        passed to `on_response`, together with the response.
        """
        return None

    def on_response(
        self, operation: OperationT, response: Response | None, attempt_state: object
    ) -> None:
        """Handle a response, which may be late. `response` is None if the node died first."""
        raise NotImplementedError

    def on_timeout(self, node: str) -> None:
        """Handle a timeout of an attempt on the node `node`."""

    def give_up(self, operation: OperationT) -> None:
        """Record that the client abandoned an operation without an acknowledgement."""
        self.log.end(operation, "maybe" if operation.unrejected_tries else "failed", self.now)

    # --- attempts --------------------------------------------------------------------------------

    def send_with_retries(
        self,
        operation: OperationT,
        request: Request,
        rng: Random,
        on_done: Callable[[OperationT], None],
    ) -> None:
        """Send a request, and retry it after failures. `on_done` is called once, when the request has
        succeeded or can no longer be retried.
        """
        if self.public_client is not None:
            self.public_client(operation, request, rng, on_done)
            return

        def after_attempt(_operation: OperationT) -> None:
            may_repeat = operation.repeatable or not operation.unrejected_tries
            should_retry = operation.tries < self.tries_max and may_repeat and not self.stopped
            if operation.outcome != "ok" and should_retry:
                if pause_us := self.retry_delay_us(rng, operation):
                    self.nodes.after(pause_us, try_next_node)
                else:
                    try_next_node()
                return
            if not operation.ended:
                self.give_up(operation)
            on_done(operation)

        def try_next_node() -> None:
            if self.stopped and operation.tries and not self.keeps_trying:
                self.give_up(operation)
                on_done(operation)
            else:
                self.send_request(self.choose_node(rng), operation, request, after_attempt)

        try_next_node()

    def send_request(
        self, name: str, operation: OperationT, request: Request, then: Callable[[OperationT], None]
    ) -> None:
        """Send a request to one node, without retries. `then` is called once, when the response
        arrives or the request times out.
        """
        self.send_attempt(name, operation, request, lambda _result: then(operation))

    def send_attempt(
        self,
        node: str,
        operation: OperationT,
        request: Request,
        on_done: Callable[[Response | NoResponse], None],
    ) -> None:
        """Send a request to one node, and pass the result that the client sees to `on_done`."""
        finished = False

        def finish(result: Response | NoResponse) -> None:
            nonlocal finished
            if not finished:
                finished = True
                on_done(result)

        def on_timeout() -> None:
            if not finished:
                self.on_timeout(node)
                finish(NoResponse("timeout"))

        def on_response(response: Response | None) -> None:
            self.unanswered -= 1
            self.on_response(operation, response, attempt_state)
            finish(NoResponse("closed") if response is None else response)

        attempt_state = self.before_request(node, operation)
        operation.tries += 1
        operation.node = NodeId(node)
        if not node or not self.nodes.takes(node):
            self.nodes.after(REFUSED_US, lambda: finish(NoResponse("refused")))
            return
        operation.unrejected_tries += 1
        self.unanswered += 1
        self.nodes.after(self.timeout_us(operation), on_timeout)
        self.nodes.ask(node, request, on_response)
