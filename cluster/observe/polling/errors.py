"""The ways in which polling one node of an external system can fail."""

from __future__ import annotations

import errno
import os
import ssl
from typing import Final, Literal, NamedTuple

from cluster.client.network.connection_log import current_connection_log

PollErrorKind = Literal[
    "refused", "timeout", "closed", "unreachable", "auth", "tls", "wrong-protocol", "other-cluster",
    "not-ready", "would-harm", "bad-option", "other",
]  # fmt: skip
"""The class of a failure.

- refused: the host is up, and nothing listens on the port.
- timeout: the node accepted the connection but didn't respond in time.
- closed: the node closed or reset the connection.
- unreachable: the host name doesn't resolve, or no connection could be established.
- auth: the node rejected the password, key or cookie, or a permission is missing.
- tls: the TLS handshake failed, or only one side uses TLS.
- wrong-protocol: the server is not the kind of system that the address specifies.
- other-cluster: the node belongs to a different cluster.
- not-ready: the node is running but can't respond yet, for example because it is loading data.
- would-harm: the adapter stays disconnected because its connection could affect the application.
- bad-option: an option in the address names something that the cluster doesn't have.
- other: any other failure.
"""
NO_SERVER_KINDS: Final[tuple[PollErrorKind, ...]] = (
    "refused", "unreachable", "closed", "timeout", "wrong-protocol",
)  # fmt: skip
"""The kinds of failure which suggest that no member runs at an address."""
UNRESPONSIVE: Final = "accepts connections but does not respond"
"""Describes a node whose failure has the kind `timeout`. It follows the node's name or address."""
_NAME_MISMATCHES: Final = (62, 64)
"""OpenSSL's codes for a certificate that lacks the host name or the IP address."""
_OUT_OF_DATE: Final = (9, 10)
"""OpenSSL's codes for a certificate that is not yet valid or has expired."""


class PollError(Exception):
    """An error that occurred while polling one node. `kind` is a category for code to test, and
    `detail` is a message for the user.
    """

    def __init__(self, kind: PollErrorKind, detail: str, *, retry: bool | None = None) -> None:
        super().__init__(detail)
        self.kind: PollErrorKind = kind
        self.detail = detail
        self.retry = kind != "auth" if retry is None else retry
        """Whether the poller may try the node again. By default, it doesn't after an authentication
        failure, because repeating a rejected password can lock the account.
        """


class ErrorMessageTerms(NamedTuple):
    """The wording that error messages use for one system, such as its server type and address
    scheme.
    """

    server: str
    """The kind of server, such as "etcd member"."""
    scheme: str
    """The address scheme without TLS."""
    tls: bool | None = None
    """Whether the connection uses TLS, or None if the system has no scheme for TLS."""

    @property
    def server_with_article(self) -> str:
        """Return `server` preceded by "a" or "an"."""
        return f"{'an' if self.server[0].lower() in 'aeiou' else 'a'} {self.server}"


def classify_errno(code: int) -> PollErrorKind:
    """Classify the error number of a failed socket operation."""
    if code == errno.ECONNREFUSED:
        return "refused"
    if code in (errno.ECONNRESET, errno.ECONNABORTED, errno.EPIPE):
        return "closed"
    return "unreachable"


def describe_os_error(error: OSError | UnicodeError) -> str:
    """Return the operating system's message for a connection error, without the text that asyncio
    adds.
    """
    if isinstance(error, UnicodeError):  # A label is empty or longer than 63 characters.
        return "invalid host name"
    if error.errno and error.errno > 0:
        return os.strerror(error.errno)
    return error.strerror or str(error)


def untrusted_certificate_advice(error: ssl.SSLCertVerificationError) -> str:
    """Return the next step for a server certificate that failed verification."""
    code = getattr(error, "verify_code", 0)
    if code in _NAME_MISMATCHES:
        return "use a name that the certificate contains"
    if code in _OUT_OF_DATE:
        return "renew the certificate or its CA, or correct this machine's clock"
    return "specify the CA that signed it with ?cacert=FILE"


def closed_connection_causes(terms: ErrorMessageTerms, limit: str = "connection limit") -> str:
    """Return a clause with the reasons why a node closes a new connection without a reply."""
    causes = ["be down behind a proxy or forwarded port", f"have reached its {limit}"]
    if terms.tls:  # With TLS 1.3, a reset can arrive before the alert that gives the reason.
        causes += ["require a client certificate", f"not use TLS ({terms.scheme}://)"]
    elif terms.tls is not None:
        causes.append(f"require TLS ({terms.scheme}s://)")
    return f"it might {', '.join(causes[:-1])}, or {causes[-1]}"


def classify_connection_error(
    address: str, error: Exception, terms: ErrorMessageTerms, *, connected: bool = True
) -> PollError:
    """Convert a socket, TLS or decoding exception to a `PollError`.

    Pass `connected=False` if the node has not accepted the connection.
    """
    no_server = f"no {terms.server} responds at {address}"
    if isinstance(error, TimeoutError):
        if not connected:
            return PollError("unreachable", f"{no_server} (connection timed out)")
        hint = ""
        if terms.tls and current_connection_log().certificate_expires_s is None:
            # A server without TLS can leave the handshake unanswered too.
            hint = f" (if it doesn't use TLS, use {terms.scheme}://)"
        return PollError("timeout", f"{address} {UNRESPONSIVE}{hint}")
    if isinstance(error, ssl.SSLCertVerificationError):
        reason = getattr(error, "verify_message", "") or "verification failed"
        detail = f"the TLS certificate of {address} is not trusted ({reason})"
        return PollError("tls", f"{detail}; {untrusted_certificate_advice(error)}")
    if isinstance(error, ssl.SSLError):
        advice = f"use {terms.scheme}://, or specify ?cert=FILE&key=FILE"
        return PollError("tls", f"the TLS handshake with {address} failed; {advice}")
    if isinstance(error, UnicodeError):
        return PollError("unreachable", f"{no_server} ({describe_os_error(error)})")
    is_reset = isinstance(error, OSError) and classify_errno(error.errno or 0) == "closed"
    if is_reset or isinstance(error, ConnectionResetError):
        causes = closed_connection_causes(terms)
        return PollError("closed", f"{address} closed the connection; {causes}")
    if isinstance(error, OSError) and error.errno:
        return PollError(classify_errno(error.errno), f"{no_server} ({describe_os_error(error)})")
    hint = f"; if it requires TLS, use {terms.scheme}s://" if terms.tls is False else ""
    return PollError(
        "wrong-protocol", f"{address} responded, but not as {terms.server_with_article}{hint}"
    )
