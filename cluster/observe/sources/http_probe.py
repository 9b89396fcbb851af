"""Probes the HTTP API of a masterless node with a new connection, as a client would."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

import msgspec

from cluster.client.network.connection_log import ConnectionLog, log_connections
from cluster.client.network.failure_causes import failure_of_status
from cluster.client.network.tls_port import with_port_check
from cluster.runtime.http_api.http_client import base_url, is_tls_enabled
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import Address
from cluster.values.observer.request_failures import RequestFailure

if TYPE_CHECKING:
    from aiohttp import ClientResponse, ClientSession

_ERROR_BYTES_MAX: Final = 65_536


async def probe_http_api(
    session: ClientSession, address: Address, timeout_s: float
) -> RequestFailure | None:
    """Send a health check without a token, and return the cause if new clients can't be served. A
    node that responds counts as serving, even if it isn't ready, unless it is overloaded. A proxy's
    own server error doesn't count, although a stream that the proxy has opened earlier can stay open.
    """
    from aiohttp import ClientError, ClientTimeout

    from cluster.client.network.aiohttp_failures import failure_of_aiohttp_error, logged_stage

    timeout = ClientTimeout(total=timeout_s, sock_connect=timeout_s / 2)
    log = ConnectionLog()
    try:
        with log_connections(log):
            async with session.get(
                f"{base_url(address)}/healthz?ready=1", timeout=timeout
            ) as reply:
                body = await _read_error_body(reply)
    except (ClientError, OSError) as error:
        failure = failure_of_aiohttp_error(address, error, logged_stage(log))
        return await asyncio.to_thread(with_port_check, failure, uses_tls=is_tls_enabled())
    failure = failure_of_status(address, reply.status, is_node=True, code=str(body.get("error")))
    # A proxy can replace the header of a node's response, but it keeps the body.
    is_from_node = reply.headers.get("Server") == "masterless" or "ready" in body
    if failure.kind in ("overloaded", "gossip-port") or (reply.status >= 500 and not is_from_node):
        return failure
    return None


async def _read_error_body(response: ClientResponse) -> dict[str, object]:
    """Return the JSON object in an error response, or an empty one for any other response."""
    if response.ok:
        return {}
    try:
        body = await response.content.readexactly(_ERROR_BYTES_MAX)
    except asyncio.IncompleteReadError as end:
        body = end.partial
    try:
        return msgspec.json.decode(body, type=dict[str, object])
    except UNDECODABLE:
        return {}
