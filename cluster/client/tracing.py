"""A client that enables tracing of its operations, so that the dashboard can draw the resulting
messages.
"""

from __future__ import annotations

from hashlib import sha256
from typing import Final, TypeVar

from cluster.client import operations
from cluster.client.async_client import AsyncClient, _run_operation
from cluster.client.failover import Operation
from cluster.client.protocol import WRITE_ID_HEADER, HttpReply, Request
from cluster.client.results import ReadResult, WriteResult
from cluster.values.key_requests import KeyRequest

TRACE_HEADER: Final = "X-Masterless-Trace"
T = TypeVar("T")


class TracingClient(AsyncClient):
    """An `AsyncClient` that sends a user's `KeyRequest`, and asks the node to trace it."""

    _traced_method = "PUT"
    """Only one HTTP method is traced, so that the read before a write doesn't appear as an operation."""
    _write_id = ""

    async def send_read(self, request: KeyRequest) -> ReadResult:
        self._traced_method, self._write_id = "GET", ""
        return await self.get(request.key, r=request.r or None)

    async def send_write(self, request: KeyRequest) -> WriteResult:
        """Send a write. A put or a delete reads the values that it replaces from `r` replicas."""
        nodes, key, r, w = self._nodes, request.key, request.r or None, request.w or None
        self._write_id = request.write_id
        if request.update is not None:
            self._traced_method = "POST"
            return await self.update(key, *request.update, w=w)
        if request.verb == "delete":
            self._traced_method = "DELETE"
            return await self._run(operations.delete(nodes, key, None, False, w, r=r))
        self._traced_method = "PUT"
        replace = request.replaces_typed
        return await self._run(operations.put(nodes, key, request.value, replace=replace, w=w, r=r))

    async def _run(self, operation: Operation[T]) -> T:
        transport = self._get_transport()

        async def send(address: str, request: Request) -> HttpReply:
            header_value = "1" if request.method == self._traced_method else "0"
            headers = {**(request.headers or {}), TRACE_HEADER: header_value}
            if self._write_id:
                headers[WRITE_ID_HEADER] = sha256(self._write_id.encode()).hexdigest()
            return await transport.send(address, request._replace(headers=headers))

        return await _run_operation(operation, send)
