"""Converts the errors of sockets, of OpenSSL and of HTTP clients into a `RequestFailure`."""

from __future__ import annotations

import socket
import ssl
from http.client import HTTPException
from typing import Final, Literal

from cluster.client.errors import ClientError
from cluster.client.network.routing import NO_ROUTE_CODES
from cluster.client.network.tls_errors import classify_tls_error, tls_error_detail
from cluster.client.protocol import GOSSIP_PORT, ResponseTooLongError, TransportError, error_reason
from cluster.values.observer.request_failures import FailureKind, RequestFailure

Stage = Literal["connect", "handshake", "request"]
"""The part of a request during which an error occurred."""

NOT_A_NODE: Final = "it is not in the format of a masterless node"
"""The detail of a complete HTTP response whose body can't be decoded."""
_IP_ADDRESS_MISMATCH: Final = 64
"""OpenSSL's verification code for a certificate that doesn't list the IP address."""
_TIMEOUT_AT: Final[dict[Stage, FailureKind]] = {
    "connect": "unreachable",
    "handshake": "unfinished",
    "request": "timeout",
}
_KIND_OF_CODE: Final[dict[str, FailureKind]] = {
    GOSSIP_PORT: "gossip-port",
    "overload": "overloaded",
    "wrong node": "wrong-node",
}
_KIND_OF_STATUS: Final[dict[int, FailureKind]] = {401: "token-rejected", 403: "token-scope"}
_UNRELATED_TO_TOKEN: Final = ("faults not allowed", "wrong host", "wrong origin")
"""The error codes of status 403 that no token can avoid."""


def failure_of_exception(address: str, error: BaseException, stage: Stage) -> RequestFailure:
    """Return the cause of a request that ended with an exception of the standard library."""
    if isinstance(error, ssl.SSLError):
        return _failure_of_tls_error(address, error, stage)
    if isinstance(error, ConnectionRefusedError):
        return RequestFailure("refused", address)
    if isinstance(error, TimeoutError):
        return RequestFailure(_TIMEOUT_AT[stage], address, "timed out")
    if isinstance(error, ConnectionResetError) and stage != "connect":
        return RequestFailure("closed" if stage == "request" else "unfinished", address)
    kind: FailureKind = "unlisted"
    if isinstance(error, socket.gaierror):
        kind = "unresolved"
    elif isinstance(error, HTTPException | ResponseTooLongError):
        kind = "unreadable"
    elif isinstance(error, OSError) and error.errno in NO_ROUTE_CODES:
        kind = "unreachable"
    return RequestFailure(kind, address, error_reason(error))


def _failure_of_tls_error(address: str, error: ssl.SSLError, stage: Stage) -> RequestFailure:
    if getattr(error, "verify_code", None) == _IP_ADDRESS_MISMATCH:
        return RequestFailure("wrong-ip", address, tls_error_detail(error))
    kind: FailureKind = classify_tls_error(error)
    if kind == "unfinished" and stage == "request":
        kind = "closed"
    return RequestFailure(kind, address, tls_error_detail(error))


def failure_of_status(
    address: str, status: int, *, is_node: bool, code: str = "", explanation: str = ""
) -> RequestFailure:
    """Return the cause of a response that has no usable result. `is_node` is whether a masterless
    node sent it, instead of a proxy or another server. `code` is the node's error code.
    """
    if code in _KIND_OF_CODE:
        return RequestFailure(_KIND_OF_CODE[code], address)
    if is_node and status in _KIND_OF_STATUS and code not in _UNRELATED_TO_TOKEN:
        return RequestFailure(_KIND_OF_STATUS[status], address)
    if status in (0, 200):
        return RequestFailure("unreadable", address, NOT_A_NODE)
    detail = f"{status} ({explanation.rstrip('.')})" if explanation else str(status)
    return RequestFailure("http-status", address, detail)


def failure_of_client_error(address: str, error: ClientError) -> RequestFailure:
    """Return the cause of an error that a client has raised for a request to one node."""
    if isinstance(error.__cause__, TransportError):
        return error.__cause__.failure
    return failure_of_status(
        address,
        error.status,
        is_node=error.kind != "protocol",
        code=error.code,
        explanation=error.detail,
    )
