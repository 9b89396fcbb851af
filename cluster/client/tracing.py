"""A client that enables tracing of its operations, so that the dashboard can draw the resulting
messages.
"""

from __future__ import annotations

from typing import Final, TypeVar

from cluster.client import operations
from cluster.client.async_client import AsyncClient, _run_operation
from cluster.client.failover import Operation
from cluster.client.protocol import HttpReply, Request
from cluster.client.results import WriteResult

TRACE_HEADER: Final = "X-Masterless-Trace"
T = TypeVar("T")


class TracingClient(AsyncClient):
    """An `AsyncClient` that enables tracing for requests with the HTTP method `traced_method`."""

    traced_method = "PUT"
    """Only one HTTP method is traced, so that the read before a write doesn't appear as an operation."""

    async def read_and_put(
        self, key: str, value: str, *, replace: bool, r: int | None, w: int | None
    ) -> WriteResult:
        """Write a value as `put` does, but read the values that it replaces from `r` replicas."""
        return await self._run(operations.put(self._nodes, key, value, replace=replace, w=w, r=r))

    async def _run(self, operation: Operation[T]) -> T:
        transport = self._get_transport()

        async def send(address: str, request: Request) -> HttpReply:
            header_value = "1" if request.method == self.traced_method else "0"
            headers = {**(request.headers or {}), TRACE_HEADER: header_value}
            return await transport.send(address, request._replace(headers=headers))

        return await _run_operation(operation, send)
