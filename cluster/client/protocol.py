"""The values that clients exchange with their transports."""

from __future__ import annotations

import re
from typing import Any, Final, Literal, NamedTuple

from cluster.client.failure_table import describe_failure
from cluster.values.observer.request_failures import RequestFailure

GOSSIP_PORT: Final = "gossip port"
"""The error code for a request that was sent to a node's gossip address instead of its HTTP address."""
DOES_NOT_FIT: Final = "does not fit"
"""The error code for a write that doesn't match the type of the key's value."""
REQUIRES_TLS: Final = "requires TLS"
"""The reason why an unencrypted request to a node with TLS fails. Facts store it, so it never changes."""

WRITE_ID_HEADER: Final = "X-Masterless-Write-Id"
"""The header with the identifier that all attempts of a write share."""
REPEAT_HEADER: Final = "X-Masterless-Repeat"
"""The header that marks a repeated write. It has the milliseconds since the first attempt."""
REPLACEABLE_HEADER: Final = "X-Masterless-Replaceable"
"""The header that lets a master apply a write although its context is outdated."""
Replaceable = Literal["any", "untyped"]
"""The newer values that such a write may replace."""


class Request(NamedTuple):
    """An HTTP request that any node can handle."""

    method: str
    path: str
    """The percent-encoded path and query."""
    body: bytes = b""
    headers: dict[str, str] | None = None


class HttpReply(NamedTuple):
    """A complete HTTP response."""

    status: int
    """The HTTP status code."""
    headers: dict[str, str]
    """The response headers. `header` looks one up regardless of case."""
    body: bytes
    """The response body."""

    def header(self, name: str) -> str:
        """Return the value of a header, or "" if it is absent. The name is case-insensitive."""
        name = name.lower()
        return next((value for key, value in self.headers.items() if key.lower() == name), "")

    def json(self) -> Any:
        import msgspec

        return msgspec.json.decode(self.body)


TransportErrorKind = Literal[
    "refused", "unreachable", "timeout", "closed", "tls", "protocol", "gossip-port"
]


_SSL_SOURCE_LOCATION: Final = r" \(_ssl\.c:\d+\)|_ssl\.c:\d+: "
_REASON_CHARS_MAX: Final = 200
"""Maximum length of a library's reason, which can quote whatever a server has sent."""


def error_reason(error: BaseException, default: str = "") -> str:
    """Return a library's description of an error, on one line."""
    reason = (error.strerror if isinstance(error, OSError) else "") or str(error)
    reason = re.sub(_SSL_SOURCE_LOCATION, "", " ".join(reason.split()))
    return reason[:_REASON_CHARS_MAX] or default or type(error).__name__


class ResponseTooLongError(OSError):
    """An error for a response that exceeds the size or duration of any valid response from a node."""


class TransportError(Exception):
    """An error that is raised when a request to one node receives no usable HTTP response."""

    def __init__(
        self,
        address: str,
        kind: TransportErrorKind,
        cause: BaseException,
        *,
        sent: bool,
        failure: RequestFailure | None = None,
    ) -> None:
        self.reason = error_reason(cause, kind)
        """The description of `cause`, on one line."""
        self.failure = failure or RequestFailure("unlisted", address, self.reason)
        message = f"no response from {address} ({self.reason})"
        if kind == "tls":
            message = f"cannot connect to {address}: {describe_failure(self.failure)}"
        elif self.failure.kind == "unreadable":
            message = f"request to {address} failed: {describe_failure(self.failure)}"
        super().__init__(message)
        self.address = address
        self.kind: TransportErrorKind = kind
        self.cause = cause
        self.sent = sent
        """Whether the node might have received the request."""
