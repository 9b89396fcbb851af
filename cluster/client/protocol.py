"""The values that clients exchange with their transports."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

if TYPE_CHECKING:
    from cluster.values.certificates import TlsFailure

GOSSIP_PORT: Final = "gossip port"
"""The error code for a request that was sent to a node's gossip address instead of its HTTP address."""
REQUIRES_TLS: Final = "requires TLS"  # verbatim
"""The reason why an unencrypted request to a node with TLS fails. Facts store it, so it never changes."""

WRITE_ID_HEADER: Final = "X-Masterless-Write-Id"
"""The header with the identifier that all attempts of a write share."""
REPEAT_HEADER: Final = "X-Masterless-Repeat"
"""The header that marks a repeated write. It has the milliseconds since the first attempt."""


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
    headers: dict[str, str]
    body: bytes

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


def describe_tls_failure(failure: TlsFailure, detail: str) -> str:
    """Return a clause about a failed handshake. `detail` is OpenSSL's description."""
    match failure:
        case "expired":
            return "the TLS certificate has expired"
        case "not-yet-valid":
            return "the TLS certificate is not valid yet"
        case "wrong-name":
            return "the TLS certificate is not valid for this address"
        case "untrusted":
            return f"the TLS certificate is not trusted ({detail})"
        case "no-tls":
            return "the HTTP address responds without TLS"
        case "unfinished":
            return "the connection was accepted, but the TLS handshake did not finish"
        case "other":
            return f"the TLS handshake failed ({detail})"
        case "":
            return ""


_SSL_SOURCE_LOCATION: Final = r" \(_ssl\.c:\d+\)|_ssl\.c:\d+: "


class TransportError(Exception):
    """An error that is raised when a request to one node receives no response. After a failed TLS
    handshake, `tls_problem` describes the cause.
    """

    def __init__(
        self,
        address: str,
        kind: TransportErrorKind,
        cause: BaseException,
        *,
        sent: bool,
        tls_problem: str = "",
    ) -> None:
        reason = (cause.strerror if isinstance(cause, OSError) else "") or str(cause) or kind
        self.reason = tls_problem or re.sub(_SSL_SOURCE_LOCATION, "", " ".join(reason.split()))
        """The description of `cause`, on one line."""
        message = f"no response from {address} ({self.reason})"
        if tls_problem:
            message = f"cannot connect to {address}: {tls_problem}"
        super().__init__(message)
        self.address = address
        self.kind: TransportErrorKind = kind
        self.cause = cause
        self.sent = sent
        """Whether the node might have received the request."""
