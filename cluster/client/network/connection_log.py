"""Records what the connections to one node reveal before any request is sent.

A timeout doesn't show whether the host accepted the connection, and libraries hide their sockets.
`open_socket` and the contexts of `cluster.client.network.tls` therefore write to the current task's log.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from ssl import SSLContext, SSLError
from typing import Final


class ConnectionLog:
    """The results of the latest connection to one node."""

    def __init__(self) -> None:
        self.accepted: bool | None = None
        """Whether the host accepted the TCP connection, or None before the first attempt."""
        self.ip = ""
        """The IP address that accepted it, or an empty string if a route resolved the host."""
        self.address = "", 0
        """The host and the port."""
        self.handshake: tuple[str, int, SSLContext] | None = None
        """The host, the port and the context with which to repeat the TLS handshake."""
        self.handshake_s = 0.0
        """The time of that handshake, in seconds since 1970."""
        self.certificate_expires_s: float | None = None
        """The end of the validity of the server's certificate, in seconds since 1970."""
        self.certificate_lifetime_s = 0.0
        """The whole period of validity of the certificate in the chain that expires first."""
        self.is_ca_expiring_first = False
        self.certificate_expired = False
        """Whether the certificate had already expired when the server presented it."""
        self.was_verified = False
        """Whether any certificate of the server has ever passed verification."""
        self.certificate_rejection = ""
        """The reason why the latest certificate failed verification, unless it had only expired."""
        self.server_name = ""
        """The name that the latest handshake of an HTTP client verified, or tried to verify."""
        self.tls_error: SSLError | None = None
        """The error with which that handshake failed."""


_current: Final[ContextVar[ConnectionLog | None]] = ContextVar("connection_log", default=None)


def current_connection_log() -> ConnectionLog:
    """Return the log of the current task, or a temporary log if the task has none."""
    return _current.get() or ConnectionLog()


@contextmanager
def log_connections(log: ConnectionLog) -> Generator[None]:
    """Record the connections that the block opens in `log`."""
    token = _current.set(log)
    try:
        yield
    finally:
        _current.reset(token)


@contextmanager
def log_handshake(server_name: str) -> Generator[None]:
    """Record the result of the block's TLS handshake, whichever context performs it."""
    log = current_connection_log()
    log.server_name, log.tls_error = server_name, None
    try:
        yield
    except SSLError as error:
        log.tls_error = error
        raise
    log.was_verified = True
