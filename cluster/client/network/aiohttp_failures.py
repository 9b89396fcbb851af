"""Converts the errors of aiohttp, which wrap those of the standard library, into a `RequestFailure`."""

from __future__ import annotations

import aiohttp

from cluster.client.network.connection_log import ConnectionLog
from cluster.client.network.failure_causes import Stage, failure_of_exception, failure_of_status
from cluster.values.observer.request_failures import RequestFailure


def failure_of_aiohttp_error(address: str, error: Exception, stage: Stage) -> RequestFailure:
    if isinstance(error, aiohttp.WSServerHandshakeError):
        is_node = error.headers is not None and error.headers.get("Server") == "masterless"
        return failure_of_status(address, error.status, is_node=is_node)
    if isinstance(error, aiohttp.ClientResponseError | aiohttp.ClientPayloadError):
        return RequestFailure("unreadable", address, "it is not valid HTTP")
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return RequestFailure("closed", address)
    cause: BaseException = error
    if isinstance(error.__cause__, OSError):
        cause = error.__cause__
    elif isinstance(error, aiohttp.ClientConnectorError):
        cause = error.os_error
    return failure_of_exception(address, cause, stage)


def logged_stage(log: ConnectionLog) -> Stage:
    """Return the stage that the only request in a log has reached."""
    if not log.accepted:
        return "connect"
    return "handshake" if log.server_name and not log.was_verified else "request"
