"""Performs the user's reads, writes and scans on real nodes, through their HTTP API."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.client.errors import ClientError, OutcomeUnknownError, RequestError
from cluster.client.protocol import DOES_NOT_FIT
from cluster.client.results import KeyList, ReadResult
from cluster.observe.view.key_operation import TYPED_VALUE_DETAIL, KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.util.printable import format_stored_value
from cluster.util.text_files import SecretError
from cluster.values.members import NodeId
from cluster.values.typed_text import typed_text

LIST_TIMEOUT_S: Final = 3.0
"""Timeout of each request of a scan, in seconds."""


async def list_stored_keys(view: ClusterView, on_progress: Callable[[int, int], None]) -> KeyList:
    """List all keys, starting from the nodes that the dashboard is connected to. Raises RequestError."""
    from cluster.client.async_client import AsyncClient
    from cluster.runtime.http_api.http_client import is_tls_enabled, read_env_token

    seeds = [node.window for node in view.nodes.values() if node.connected and node.window]
    try:
        client = AsyncClient(
            seeds, token=read_env_token(), tls=is_tls_enabled(), timeout=LIST_TIMEOUT_S
        )
    except (SecretError, ValueError) as error:
        raise RequestError(str(error).removesuffix(".")) from None
    async with client:
        return await client.keys(partial=True, on_progress=on_progress)


def _value_texts(read: ReadResult) -> tuple[str, ...]:
    values = read.sibling_values
    if read.type is not None:
        values = (typed_text(read.type, str(read.json())).encode(),)
    return tuple(map(format_stored_value, values))


class HttpKeyStore:
    """An HTTP client that reads and writes keys for the demo. Each request goes to one node,
    without failover or retries.
    """

    def __init__(self, timeout_s: float = 6.0) -> None:
        self._timeout_s = timeout_s

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        # Import the client here, so that loading it doesn't delay the dashboard's first frame.
        from cluster.client.tracing import TracingClient
        from cluster.runtime.http_api.http_client import is_tls_enabled, read_env_token

        node = view.nodes.get(operation.node)
        if node is None or not node.window:
            return replace(operation, outcome="failed", detail="its HTTP address is not known yet")
        client = TracingClient(
            node.window,
            token=read_env_token(),
            tls=is_tls_enabled(),
            timeout=self._timeout_s,
            retry_for=0,
        )
        try:
            async with client:
                if operation.is_write:
                    result = await client.send_write(operation)
                    finished = replace(
                        operation,
                        outcome="ok",
                        siblings=result.siblings,
                        missed_read_quorum=result.missed_read_quorum,
                    )
                else:
                    result = await client.send_read(operation)
                    values = _value_texts(result)
                    finished = replace(
                        operation, outcome="ok" if values else "absent", values=values
                    )
        except ClientError as error:
            outcome = "unknown" if isinstance(error, OutcomeUnknownError) else "failed"
            unreachable = error.kind == "unreachable"
            detail = error.detail or (f"{node.name} did not respond" if unreachable else str(error))
            if error.code == DOES_NOT_FIT and operation.verb == "put":
                detail = TYPED_VALUE_DETAIL
            return replace(operation, outcome=outcome, detail=detail)
        return replace(finished, replicas=tuple(map(NodeId, result.replicas)))
