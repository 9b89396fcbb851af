"""A client that enables tracing of its operations, so that the dashboard can draw the resulting
messages.
"""

from __future__ import annotations

from typing import Final, TypeVar

from cluster.client.async_client import AsyncClient, _run_operation
from cluster.client.failover import Operation
from cluster.client.protocol import HttpReply, Request

TRACE_HEADER: Final = "X-Masterless-Trace"
T = TypeVar("T")


class TracingClient(AsyncClient):
    """An `AsyncClient` that enables tracing for requests with the HTTP method `traced_method`."""

    traced_method = "PUT"
    """Only one HTTP method is traced, so that the read before a write doesn't appear as an operation."""

    async def _run(self, operation: Operation[T]) -> T:
        transport = self._get_transport()

        async def send(address: str, request: Request) -> HttpReply:
            header_value = "1" if request.method == self.traced_method else "0"
            headers = {**(request.headers or {}), TRACE_HEADER: header_value}
            return await transport.send(address, request._replace(headers=headers))

        return await _run_operation(operation, send)
