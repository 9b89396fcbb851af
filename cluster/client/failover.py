"""Chooses the node for each attempt of a request, and decides whether to try again.

A failed attempt has one of three outcomes:

- The request is invalid. Every node would reject it, so the client raises `RequestError`.
- The request was not applied, because the connection failed or the node is unavailable. The client
  tries the next node.
- The outcome is unknown. The client tries the next node only if the request is idempotent. Unless a
  later attempt succeeds, it raises `OutcomeUnknownError`.

A proxy adds two cases, both with an unknown outcome. Its own 502, 503 or 504 doesn't show whether a
node received the request. It can also repeat a `PUT` or a `DELETE` on a second node, whose 503 then
describes only that repeat.

All attempts of an idempotent change carry the same random identifier, so the cluster applies the
change once, even if an abandoned attempt arrives much later (see `cluster.protocol.records.receipts`).

This module does no I/O. An operation is a generator that yields attempts and pauses, and the client
sends back the result of each.
"""

from __future__ import annotations

import json
import math
import os
import re
from collections.abc import Callable, Collection, Generator, Iterable
from typing import TYPE_CHECKING, Final, Literal, NamedTuple, TypeVar

from cluster.client.arguments import check_type
from cluster.client.errors import ClientError, ErrorKind, OutcomeUnknownError, RequestError
from cluster.client.protocol import (
    GOSSIP_PORT,
    REPEAT_HEADER,
    WRITE_ID_HEADER,
    HttpReply,
    Request,
    TransportError,
)

if TYPE_CHECKING:
    from ssl import SSLContext

TIMEOUT_S: Final = 6.0
"""Default timeout of one attempt, in seconds. It exceeds a node's longest internal timeout, which
is 5 seconds.
"""
RETRY_FOR_S: Final = 5.0
FIRST_PAUSE_S: Final = 0.05
PAUSE_MAX_S: Final = 1.0

_ADDRESS: Final = r"(?:(https?)://)?((?:\[[\w:.%]+\]|[\w.-]+):(\d{1,5}))/?"
_KIND_OF_STATUS: Final[dict[int, ErrorKind]] = {
    401: "auth",
    403: "auth",
    404: "not-found",
    412: "condition-failed",
    502: "unavailable",
    503: "unavailable",
    504: "unavailable",
}
_METHODS_THAT_PROXIES_REPEAT: Final = ("PUT", "DELETE")
_ROOM_FAILURES: Final = ("crashed", "damaged")
"""Error codes with status 500 that guarantee that nothing was applied."""
_FENCED: Final = "fenced"
"""The error code of a write that one replica rejected after others might have stored it."""

Idempotency = Literal["read", "idempotent", "non-idempotent"]
T = TypeVar("T")


class SendAttempt(NamedTuple):
    """An instruction to send a request to one node."""

    address: str
    request: Request


Operation = Generator[SendAttempt | float, HttpReply | TransportError | None, T]
"""A client operation as a generator. It yields an attempt and receives its result, or yields a
pause in seconds and receives None.
"""


def join_addresses(addresses: str | Iterable[str]) -> str:
    """Return one or several addresses as a comma-separated list."""
    if isinstance(addresses, str):
        return addresses
    check_type("addresses", addresses, Iterable, "a HOST:PORT string or a list of them")
    listed = list(addresses)
    if not listed:
        raise ValueError("at least one address is required")
    for address in listed:
        check_type("an address", address, str, "a HOST:PORT string")
    return ",".join(listed)


def parse_addresses(
    addresses: str | Iterable[str], tls: bool | SSLContext
) -> tuple[tuple[str, ...], bool | SSLContext]:
    """Return the addresses as HOST:PORT, and the TLS setting that applies to all of them."""
    parsed: list[str] = []
    schemes: set[str | None] = set()
    for address in join_addresses(addresses).split(","):
        match = re.fullmatch(_ADDRESS, address.strip())
        if match is None or not 0 < int(match[3]) < 65_536:
            without_password = address.rpartition("@")[2]
            raise ValueError(f"invalid address {without_password!r}: use HOST:PORT")
        schemes.add(match[1])
        parsed.append(match[2])
    tls = tls or "https" in schemes
    if tls and "http" in schemes:
        raise ValueError("an http:// address can't be combined with TLS")
    return tuple(parsed), tls


class Failover:
    """Chooses the node to which a client sends each request, and moves on to another node after a
    failure. The node that responded most recently is tried first.
    """

    def __init__(
        self,
        addresses: tuple[str, ...],
        retry_for_s: float,
        clock: Callable[[], float],
        random_bytes: Callable[[int], bytes] = os.urandom,
    ) -> None:
        """`random_bytes` supplies write identifiers. The default has no state in the process, so a
        forked child never reuses the identifiers of its parent.
        """
        self.addresses = addresses
        self._retry_for_s = retry_for_s
        self._clock = clock
        self._random_bytes = random_bytes
        self._first = 0

    def deprioritize_node(self, address: str) -> None:
        """Try a node last, because it has failed outside a request."""
        if self.addresses[self._first] == address:
            self._first = (self._first + 1) % len(self.addresses)

    def send(
        self,
        request: Request,
        idempotency: Idempotency,
        ok_statuses: Collection[int] = (200,),
        required_header: str = "",
        *,
        retry: bool = True,
    ) -> Operation[HttpReply]:
        """Send a request to each node in turn until one succeeds. A successful response has a
        status in `ok_statuses` and contains `required_header`.

        A node might be reachable but unable to serve the request. In that case, if `retry` is true,
        all nodes are tried again until the retry period ends. A proxy's own error is retried even if
        `retry` is false.
        """
        began = self._clock()
        deadline = began + self._retry_for_s
        if idempotency == "idempotent":
            request = _with_header(request, WRITE_ID_HEADER, self._random_bytes(16).hex())
        pause_s = FIRST_PAUSE_S
        unknown: ClientError | None = None
        while True:
            failures: list[ClientError] = []
            first, count = self._first, len(self.addresses)
            for index in (*range(first, count), *range(first)):
                address = self.addresses[index]
                if unknown is not None:
                    age_ms = math.ceil((self._clock() - began) * 1_000)
                    request = _with_header(request, REPEAT_HEADER, str(age_ms))
                result = yield SendAttempt(address, request)
                assert result is not None
                self._first = index
                if isinstance(result, HttpReply):
                    has_header = not required_header or result.header(required_header)
                    if has_header and result.status in ok_statuses:
                        return result
                failure = _error_for_attempt(
                    address, result, ok_statuses, is_write=idempotency != "read"
                )
                if request.method in _METHODS_THAT_PROXIES_REPEAT:
                    failure = _allow_for_repeat_by_proxy(address, failure)
                if isinstance(failure, OutcomeUnknownError):
                    unknown = failure
                elif failure.kind not in ("unreachable", "tls", "protocol", "unavailable"):
                    raise unknown or failure
                self._first = (index + 1) % count
                if unknown is not None and idempotency == "non-idempotent":
                    raise unknown
                failures.append(failure)
            unavailable = next((error for error in failures if error.kind == "unavailable"), None)
            should_retry = unavailable is not None and (retry or not unavailable.code)
            if not should_retry or self._clock() + pause_s > deadline:
                # Any other failure is more informative than a connection error.
                raise unknown or unavailable or min(failures, key=lambda e: e.kind == "unreachable")
            yield pause_s
            pause_s = min(2 * pause_s, PAUSE_MAX_S)


def read_from_node(address: str, request: Request) -> Operation[HttpReply]:
    """Send a read to one particular node, once."""
    result = yield SendAttempt(address, request)
    assert result is not None
    if isinstance(result, HttpReply) and result.status == 200:
        return result
    raise _error_for_attempt(address, result, (200,), is_write=False)


def _with_header(request: Request, name: str, value: str) -> Request:
    return request._replace(headers={**(request.headers or {}), name: value})


def _allow_for_repeat_by_proxy(address: str, failure: ClientError) -> ClientError:
    """Return the error for a write, given that a proxy might have sent it to another node first."""
    response = failure.response
    if response is None or not isinstance(failure, RequestError) or failure.kind != "unavailable":
        return failure
    if response.header("Server") in ("", "masterless") and not response.header("Via"):
        return failure
    detail = (
        "the request might have been applied, because a proxy might have sent it to another node "
        f"first. The last node responded: {failure.detail}"
    )
    message = f"{address} returned {response.status} {failure.code}: {detail}"
    return OutcomeUnknownError(message, failure.kind, failure.code, detail, response)


def _wrong_port_error(address: str, advice: str, response: HttpReply | None) -> RequestError:
    message = f"{address} is a node's gossip port, so nothing was read or written. {advice}"
    return RequestError(message, "protocol", GOSSIP_PORT, advice, response)


def _error_for_attempt(
    address: str,
    result: HttpReply | TransportError,
    ok_statuses: Collection[int],
    *,
    is_write: bool,
) -> ClientError:
    """Return the error for a failed attempt. `is_write` is whether the request can change data."""
    code = detail = ""
    kind: ErrorKind
    if isinstance(result, TransportError):
        if result.kind == "gossip-port":
            return _wrong_port_error(address, "Use the node's HTTP address.", None)
        kind = result.kind if result.kind == "tls" or result.kind == "protocol" else "unreachable"
        message, uncertain, response = str(result), result.sent, None
    else:
        status, response = result.status, result
        kind = _KIND_OF_STATUS.get(status, "rejected")
        try:
            problem = {} if status in ok_statuses else json.loads(result.body)
            code, detail = str(problem["error"]), str(problem["detail"])
        except (ValueError, KeyError, TypeError, RecursionError):
            uncertain = not 400 <= status < 500
            if status not in ok_statuses and result.header("Server") == "masterless":
                detail = f"the status {status} is not one of the accepted statuses"
                message = f"{address} responded, but {detail}"
            elif kind == "unavailable":
                detail = f"a proxy returned the status {status} instead of a node's response"
                message = f"{address} is unavailable: {detail}"
            else:
                kind = "protocol"
                message = f"{address} is not a masterless node (HTTP status {status})"
        else:
            if code == GOSSIP_PORT:
                return _wrong_port_error(address, detail, response)
            if code in _ROOM_FAILURES:
                kind = "room-crashed"
            message = f"{address} returned {status} {code}: {detail}"
            uncertain = (
                bool(problem.get("may_still_land"))
                or code == _FENCED
                or (status >= 500 and status not in (501, 503) and kind != "room-crashed")
            )
    if is_write and uncertain:
        message = f"the request might have been applied: {message}"
        error: ClientError = OutcomeUnknownError(message, kind, code, detail, response)
    else:
        error = RequestError(message, kind, code, detail, response)
    if isinstance(result, TransportError):
        error.__cause__ = result
    return error
