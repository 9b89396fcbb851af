"""Keeps a node from acting on options that its cluster hasn't accepted.

`cluster.protocol.membership.option_votes` makes the decision. A node that is out of service coordinates no
request, and its timers neither promote it to master nor move data according to its ring. It remains
a member, and still stores the replicas that its peers send.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.protocol.inputs import RequestId, RoomsQuery, TimerKey
from cluster.protocol.membership.option_votes import OptionVotes
from cluster.protocol.messages import Refusal, RoomRequest
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.operations import DataRequest, OpenOperations, ReplyTo


class ServiceGate:
    """The requests and timers that wait for the decision about this node's options."""

    def __init__(self, out: Outbox, options: OptionVotes, operations: OpenOperations) -> None:
        self._out = out
        self._options = options
        self._operations = operations
        self.is_holding = False
        """Whether any request or timer might be waiting."""
        self._requests: dict[ReplyTo, tuple[int, Callable[[], None]]] = {}
        """The arrival time and the handler of each postponed request."""
        self._timers: dict[TimerKey, None] = {}

    @property
    def _is_decision_near(self) -> bool:
        return self._options.state == "comparing" and self._options.is_starting

    def intercept(
        self,
        reply_to: ReplyTo,
        request: DataRequest | RoomRequest | RoomsQuery,
        retry: Callable[[], None],
    ) -> None:
        """Postpone or reject a request to a node that is out of service."""
        if self._is_decision_near and len(self._requests) < self._out.config.data.operations_max:
            self._requests[reply_to] = self._out.earliest_arrival(), retry
            self.is_holding = True
            return
        refusal = self.refusal("Use another node")
        if reply_to.relayed:  # The client's own node isn't the wrong one.
            refusal = Refusal(503, "no master", self._reason())
        elif isinstance(request, RoomRequest):
            self._out.count_error("rooms", refusal.error, request.room.encode())
        elif isinstance(request, DataRequest) and not (reply_to.node or reply_to.internal):
            self._out.count_error("keys", refusal.error, request.key)
        self._operations.send_response(reply_to, refusal)

    def describe_outage(self) -> str:
        """Return why requests are rejected, or an empty string while they are only postponed."""
        return "" if self._is_decision_near else self._options.error()

    def refusal(self, advice: str) -> Refusal:
        return Refusal(503, "wrong options", f"{self._reason()}. {advice}")

    def _reason(self) -> str:
        return f"not applied: {self._out.name} is out of service, because {self._options.error()}"

    def suspend(self, timer: TimerKey) -> None:
        """Fire an expired timer again when this node is in service."""
        self._timers[timer] = None
        self.is_holding = True

    def abandon(self, request: RequestId) -> None:
        self._requests.pop(ReplyTo(request), None)

    def release(self) -> None:
        """Resume the requests and the timers that no longer have to wait."""
        if self._is_decision_near:
            return
        requests, self._requests = self._requests, {}
        for arrived_at, retry in requests.values():
            self._out.backdate_input(arrived_at)
            retry()
        if self._options.state == "serving":
            for timer in self._timers:
                self._out.set_timer(timer, self._out.now)
            self._timers.clear()
            self.is_holding = False
