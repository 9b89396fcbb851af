"""The synchronous HTTP transport.

A transport sends one request to one node, exactly once. If no response arrives, it reports whether
the node could have received the request. Failover depends on that distinction.
"""

from __future__ import annotations

import os
import select
import socket
import ssl
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from io import BufferedReader, RawIOBase
from os import getpid
from threading import RLock
from time import monotonic, sleep
from typing import Any, Final

from cluster.client.network.connection_log import current_connection_log, log_handshake
from cluster.client.network.failure_causes import Stage, failure_of_exception
from cluster.client.network.forking import disable_after_fork
from cluster.client.network.gossip_port import is_gossip_port, is_plaintext_response
from cluster.client.network.heartbeat import LAST_CHANCE_S, StreamIdleTimer
from cluster.client.network.hostnames import is_name_mismatch, names_to_verify, prefer_name
from cluster.client.network.routing import open_blocking_socket
from cluster.client.network.tls import client_context, record_expiry
from cluster.client.protocol import (
    HttpReply,
    Request,
    ResponseTooLongError,
    TransportError,
    TransportErrorKind,
)
from cluster.values.observer.request_failures import RequestFailure

SLOWEST_BYTES_PER_S: Final = 10_000
"""Minimum transfer rate in bytes per second. A slower response times out."""
ANSWER_WITHIN_S: Final = 30.0
ANSWER_BYTES_MAX: Final = 64 * 1_048_576
"""Maximum size of a response in bytes. No valid response from a node is larger, or takes longer
than `ANSWER_WITHIN_S`.
"""
IDLE_CONNECTIONS_MAX: Final = 8
"""Maximum number of idle connections per node that stay open for reuse."""


class DeadlineReader(RawIOBase):
    """Reads a response within a deadline, because a socket's own timeout restarts with every byte.

    Each byte extends the deadline slightly, but never beyond `timeout_s` seconds from now. Reading
    raises TimeoutError or ResponseTooLongError.
    """

    def __init__(self, sock: socket.socket, timeout_s: float) -> None:
        super().__init__()
        self._socket = sock
        self._received = sock.makefile("rb", buffering=0)
        self._timeout_s = timeout_s
        self._deadline = monotonic() + timeout_s
        self._final_deadline = monotonic() + ANSWER_WITHIN_S
        self._bytes_left = ANSWER_BYTES_MAX

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        remaining_s = self._deadline - monotonic()
        if remaining_s <= 0:
            raise TimeoutError("timed out")
        self._socket.settimeout(remaining_s)
        count = self._received.readinto(buffer)
        self._bytes_left -= count or 0
        if self._bytes_left < 0 or (count and monotonic() > self._final_deadline):
            raise ResponseTooLongError("the response exceeds the size or time limit")
        extended = self._deadline + (count or 0) / SLOWEST_BYTES_PER_S
        self._deadline = min(extended, monotonic() + self._timeout_s)
        return count

    def close(self) -> None:
        if hasattr(self, "_received"):  # Python also closes an object whose constructor failed.
            self._received.close()
        super().close()


class LineStream:
    """A streaming HTTP response that is read line by line."""

    def __init__(
        self,
        connection: HTTPConnection,
        sock: socket.socket,
        response: HTTPResponse,
        idle_timer: StreamIdleTimer,
    ) -> None:
        self._connection = connection
        self._socket = sock
        self._response = response
        self._idle_timer = idle_timer
        self._reading = RLock()
        self._pid = getpid()

    def read_line(self, deadline: float) -> bytes:
        """Return the next line, or b"" if the connection has ended, the node hangs, or the stream
        was inherited through a fork.

        Raises TimeoutError if no line begins before `deadline`. The stream then remains usable, which
        it would not be if the timeout occurred inside `http.client`.
        """
        if self._pid != getpid():
            return b""
        with self._reading:
            if not self._wait_for_data(self._idle_timer.read_timeout_s(deadline)):
                if not self._idle_timer.has_expired:
                    raise TimeoutError("no message arrived in time")
                if not self._wait_for_data(LAST_CHANCE_S):
                    return b""
            try:
                line = self._response.readline(ANSWER_BYTES_MAX)
            except (OSError, HTTPException):
                return b""
        self._idle_timer.reset()
        return line if line.endswith(b"\n") else b""

    def _wait_for_data(self, timeout_s: float | None) -> bool:
        return self._has_buffered_data() or _is_readable(self._socket, timeout_s)

    def _has_buffered_data(self) -> bool:
        if self._response.isclosed() or (
            isinstance(self._socket, ssl.SSLSocket) and self._socket.pending()
        ):
            return True
        self._socket.setblocking(False)
        try:
            return self._response.fp.peek(1) not in (b"", b"\r\n")  # CRLF ends the previous chunk.
        except OSError as error:
            return not isinstance(error, ssl.SSLWantReadError)
        finally:
            self._socket.settimeout(self._connection.timeout)

    def close(self) -> None:
        """Close the stream. This also unblocks a `read_line` call in another thread."""
        if self._pid != getpid():
            # A thread that doesn't exist in this process might hold the locks of the stream.
            if (descriptor := self._socket.detach()) >= 0:
                socket.close(descriptor)
            return
        with suppress(OSError):
            # SSLSocket.shutdown would discard the TLS state that the reading thread still uses.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)
        with self._reading:
            self._response.close()
            self._connection.close()


def _read_reply(response: HTTPResponse) -> HttpReply:
    """Read the whole response body. Check its size first, because `http.client` would allocate any
    length that the server announces.
    """
    if (response.length or 0) > ANSWER_BYTES_MAX:
        raise ResponseTooLongError("the response exceeds the size limit")
    body = response.read(ANSWER_BYTES_MAX) if response.chunked else response.read()
    return HttpReply(response.status, dict(response.getheaders()), body)


class Transport:
    """A synchronous HTTP transport that reuses its connections. Several threads can share one
    transport, and a forked child opens connections of its own.
    """

    def __init__(
        self, timeout_s: float, *, token: str = "", tls: bool | ssl.SSLContext = False
    ) -> None:
        self._idle: dict[tuple[int, str], list[HTTPConnection]] = {}
        """The idle connections by process and address. Some application servers fork without running
        the hook of `forking`.
        """
        self._busy: set[HTTPConnection] = set()
        self._closed = False
        self._timeout_s = timeout_s
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}
        self._tls = client_context() if tls is True else tls or None

        class TimedResponse(HTTPResponse):
            def __init__(self, sock: socket.socket, *args: Any, **kwargs: Any) -> None:
                super().__init__(sock, *args, **kwargs)
                self.fp.close()
                self.fp = BufferedReader(DeadlineReader(sock, timeout_s))

        self._response_class = TimedResponse

    def random_bytes(self, size: int) -> bytes:
        """Return random bytes that no other process returns, not even after a fork."""
        return os.urandom(size)

    def now(self) -> float:
        """Return the time in seconds on the clock that `sleep` uses."""
        return monotonic()

    def sleep(self, seconds: float) -> None:
        sleep(seconds)

    def check_open(self) -> None:
        if self._closed:
            raise RuntimeError("the client is closed")

    def send(self, address: str, request: Request) -> HttpReply:
        """Send a request and read the whole response. Raises TransportError."""
        if self._closed:
            raise client_closed_error(address)
        connection = self._take_idle_connection(address) or self._connect(address)
        connection.response_class = self._response_class
        self._busy.add(connection)
        reusable = False
        try:
            if self._closed:  # Another thread closed the transport while this one connected.
                raise client_closed_error(address)
            with self._send_request(connection, request) as response:
                reply = _read_reply(response)
            reusable = connection.sock is not None
        except (OSError, HTTPException) as error:
            raise _to_transport_error(address, error, "request") from error
        finally:
            self._busy.discard(connection)
            idle = self._idle.setdefault((getpid(), address), [])
            if reusable and not self._closed and len(idle) < IDLE_CONNECTIONS_MAX:
                idle.append(connection)
            else:
                connection.close()
        return reply

    def open_stream(self, address: str, request: Request) -> tuple[HttpReply, LineStream | None]:
        """Send a request for a streaming response. Return the response and a stream of its lines.
        The stream is None unless the status is 200. Raises TransportError.
        """
        connection = self._connect(address)
        sock, stream = connection.sock, None
        try:
            response = self._send_request(connection, request)
            headers = dict(response.getheaders())
            if response.status == 200:
                reply = HttpReply(200, headers, b"")
                stream = LineStream(
                    connection, sock, response, StreamIdleTimer(reply, self._timeout_s)
                )
                return reply, stream
            with response:
                return HttpReply(response.status, headers, response.read(ANSWER_BYTES_MAX)), None
        except (OSError, HTTPException) as error:
            raise _to_transport_error(address, error, "request") from error
        finally:
            if stream is None:
                connection.close()

    def close(self) -> None:
        """Close idle connections, and make the requests of other threads fail."""
        self._closed = True
        for connection in list(self._busy):
            if (sock := connection.sock) is not None:
                with suppress(OSError):
                    sock.shutdown(socket.SHUT_RDWR)
        while self._idle:
            for connection in self._idle.popitem()[1]:
                connection.close()

    def __del__(self) -> None:
        self.close()

    def _send_request(self, connection: HTTPConnection, request: Request) -> HTTPResponse:
        connection.sock.settimeout(self._timeout_s)
        headers = {**self._headers, **(request.headers or {})}
        connection.request(request.method, request.path, request.body or None, headers)
        return connection.getresponse()

    def _connect(self, address: str) -> HTTPConnection:
        if self._tls is None:
            connection = HTTPConnection(address, timeout=self._timeout_s)
        else:
            connection = HTTPSConnection(address, timeout=self._timeout_s, context=self._tls)
        try:
            if self._tls is None:
                self._open_socket(connection)
            else:
                self._open_tls_socket(connection, self._tls)
        except OSError as error:
            stage: Stage = "connect" if connection.sock is None else "handshake"
            connection.close()
            if is_plaintext_response(error) and is_gossip_port(address):
                raise gossip_port_error(address, error) from error
            raise _to_transport_error(address, error, stage) from error
        disable_after_fork(connection.sock)
        return connection

    def _open_socket(self, connection: HTTPConnection) -> None:
        connection.sock = open_blocking_socket(connection.host, connection.port, self._timeout_s)
        if connection.sock.family != socket.AF_UNIX:  # An SSH route uses a Unix socket.
            connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def _open_tls_socket(self, connection: HTTPConnection, tls: ssl.SSLContext) -> None:
        names = names_to_verify(connection.host, connection.port)
        for name in names:
            self._open_socket(connection)
            try:
                with log_handshake(name):
                    sock = connection.sock = tls.wrap_socket(connection.sock, server_hostname=name)
            except ssl.SSLError as error:
                if name == names[-1] or not is_name_mismatch(error):
                    raise
                connection.close()
                continue
            prefer_name(connection.host, connection.port, name)
            log = current_connection_log()
            if log.certificate_expires_s is None:  # A caller's own context records nothing.
                record_expiry(log, [sock.getpeercert() or {}])
            return

    def _take_idle_connection(self, address: str) -> HTTPConnection | None:
        """Return an idle connection that is still open, or None if there is none.

        Closed connections are skipped, because a request sent on one would be reported as having an
        unknown outcome even though the node never received it.
        """
        while True:
            try:
                connection = self._idle[getpid(), address].pop()
            except LookupError:
                return None
            if not _is_readable(connection.sock, 0):
                return connection
            connection.close()


def client_closed_error(address: str) -> TransportError:
    """Return the error for an attempt after the client was closed. Failover handles it like any other
    failure, so it still reports an earlier attempt whose outcome is unknown.
    """
    cause = ConnectionAbortedError("the client is closed")
    return TransportError(address, "closed", cause, sent=False)


def gossip_port_error(address: str, cause: BaseException) -> TransportError:
    """Return the error for a TLS handshake that failed because the address is a gossip port."""
    failure = RequestFailure("gossip-port", address)
    return TransportError(address, "gossip-port", cause, sent=False, failure=failure)


def _is_readable(sock: socket.socket, timeout_s: float | None) -> bool:
    """Wait until the socket has data or is closed."""
    poller = select.poll()
    poller.register(sock, select.POLLIN)
    return bool(poller.poll(None if timeout_s is None else timeout_s * 1_000))


def _to_transport_error(address: str, error: Exception, stage: Stage) -> TransportError:
    sent = stage == "request"
    kind: TransportErrorKind = "closed" if sent else "unreachable"
    if isinstance(error, ConnectionRefusedError):
        kind = "refused"
    elif isinstance(error, TimeoutError):
        kind = "timeout"
    elif isinstance(error, ssl.SSLError) and not sent:
        kind = "tls"
    elif isinstance(error, ResponseTooLongError | HTTPException):
        kind = "closed" if isinstance(error, ConnectionError) else "protocol"
    failure = failure_of_exception(address, error, stage)
    return TransportError(address, kind, error, sent=sent, failure=failure)
