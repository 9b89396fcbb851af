"""Sends the operations of simulated clients through the public client's own logic.

`cluster.client.operations` builds each request, `Failover` decides whether and where to repeat it,
and the HTTP routes translate it for the node. Only the sockets are simulated. An attempt that the
client abandons stays with its node, as it would in a real socket buffer.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator
from random import Random
from typing import Any, Final, cast

from cluster.client import operations
from cluster.client.errors import ClientError
from cluster.client.failover import Failover, Operation, SendAttempt
from cluster.client.protocol import HttpReply, TransportError
from cluster.config import SECOND, Config
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import DeleteRequest, GetRequest, PutRequest, UpdateRequest
from cluster.protocol.records.crdt import CounterAdd, SetAdd, SetRemove
from cluster.runtime.http_api.http import ServedNode
from cluster.runtime.http_api.routes_kv import encode_context_header
from cluster.sim.clients.base import NoResponse
from cluster.sim.clients.keys import KeyClients, KeyOperation
from cluster.sim.http_routes import serve

ADDRESSES_MAX: Final = 4
"""Number of nodes that a client knows for each operation."""
RETRY_FOR_S: Final = 0.5
TIMEOUTS_US: Final = (SECOND // 2, SECOND, 3 * SECOND)
"""The timeouts that an operation chooses from. Short timeouts abandon more attempts."""


class _SuspendingNode:
    """A stand-in for `ServedNode` that suspends a route handler and yields its request."""

    def __init__(self, config: Config) -> None:
        self.config = config

    def request(self, request: Request, /) -> _SuspendedRequest:
        return _SuspendedRequest(request)


class _SuspendedRequest:
    def __init__(self, request: Request) -> None:
        self._request = request

    def __await__(self) -> Generator[Request, Response, Response]:
        return (yield self._request)


class PublicClient:
    """Runs the operations of `clients` as `Client` and `AsyncClient` do."""

    def __init__(self, clients: KeyClients, config: Config) -> None:
        self._clients = clients
        self._node = cast("ServedNode", _SuspendingNode(config))

    def run(
        self,
        op: KeyOperation,
        request: Request,
        rng: Random,
        on_done: Callable[[KeyOperation], None],
    ) -> None:
        """Run an operation, and call `on_done` when the client returns or raises an error."""
        clients = self._clients
        names = rng.sample(clients.names, min(ADDRESSES_MAX, len(clients.names)))
        failover = Failover(tuple(names), RETRY_FOR_S, lambda: clients.now / SECOND, rng.randbytes)
        steps = _client_operation(failover, request)
        op.timeout_us = rng.choice(TIMEOUTS_US)
        clients.unanswered += 1  # The operation can send another attempt until it ends.

        def resume_operation(result: HttpReply | TransportError | None) -> None:
            try:
                step = steps.send(result)
            except (StopIteration, ClientError):
                clients.unanswered -= 1
                if not op.ended:
                    clients.give_up(op)
                on_done(op)
                return
            if isinstance(step, SendAttempt):
                self._send(op, step, resume_operation)
            else:
                clients.nodes.after(int(step * SECOND), lambda: resume_operation(None))

        resume_operation(None)

    def _send(
        self,
        op: KeyOperation,
        attempt: SendAttempt,
        on_done: Callable[[HttpReply | TransportError], None],
    ) -> None:
        handler: Coroutine[Any, Any, HttpReply] = serve(self._node, attempt.request)

        def on_result(result: Response | NoResponse) -> None:
            if isinstance(result, NoResponse):
                handler.close()
                sent = result.kind != "refused"
                on_done(TransportError(attempt.address, result.kind, OSError(), sent=sent))
                return
            try:
                handler.send(result)
            except StopIteration as end:
                on_done(end.value)
            else:
                raise AssertionError("a route handler sent a second request to the node")

        self._clients.send_attempt(attempt.address, op, handler.send(None), on_result)


def _client_operation(failover: Failover, request: Request) -> Operation[Any]:
    """Return the client operation that makes a request."""
    match request:
        case GetRequest(key):
            return operations.get(failover, key, None)
        case PutRequest(key, value, content_type):
            headers = {**_context_headers(request), "Content-Type": content_type}
            return operations.send_put(failover, key, value, headers)
        case DeleteRequest(key):
            return operations.send_delete(failover, key, _context_headers(request))
        case UpdateRequest(key, CounterAdd(amount)):
            return operations.update(failover, key, "counter", {"add": amount}, None)
        case UpdateRequest(key, SetAdd(elements)):
            return operations.update(failover, key, "set", {"add": elements}, None)
        case UpdateRequest(key, SetRemove(elements)):
            return operations.update(failover, key, "set", {"remove": elements}, None)
        case _:
            raise AssertionError(f"no simulated client sends {request}")


def _context_headers(request: PutRequest | DeleteRequest) -> dict[str, str]:
    """Return the headers of a plain write. If the request has a condition, return those of a write
    whose caller has passed the context.
    """
    replaceable = "any" if request.condition is None else None
    return operations.context_headers(encode_context_header(request.context), replaceable)
