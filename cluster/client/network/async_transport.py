"""The asynchronous HTTP transport. It has the same contract as `cluster.client.network.transport`."""

from __future__ import annotations

import asyncio
from ssl import SSLContext
from typing import Final

import aiohttp
from yarl import URL

from cluster.client.network.aiohttp_failures import failure_of_aiohttp_error, logged_stage
from cluster.client.network.connection_log import ConnectionLog, log_connections
from cluster.client.network.connector import RoutedConnector, verify_member_names
from cluster.client.network.gossip_port import is_gossip_port, is_plaintext_response
from cluster.client.network.heartbeat import LAST_CHANCE_S, StreamIdleTimer
from cluster.client.network.tls import client_context
from cluster.client.network.transport import (
    ANSWER_BYTES_MAX,
    client_closed_error,
    gossip_port_error,
)
from cluster.client.protocol import (
    HttpReply,
    Request,
    ResponseTooLongError,
    TransportError,
    TransportErrorKind,
)

FAILURES: Final = (aiohttp.ClientError, TimeoutError, OSError)
LINE_BYTES_MAX: Final = 1_048_576
"""Maximum length of a line in a stream, in bytes. It exceeds the size of any topic message, even if
JSON escapes every byte.
"""
CONNECTIONS_MAX: Final = 100
"""Maximum number of requests in progress. Subscriptions don't count."""
CONNECT_SHARE: Final = 0.9
"""Fraction of the timeout that is allowed for connecting. The connect timeout expires first, which
proves that nothing was sent.
"""


class AsyncLineStream:
    """A streaming HTTP response that is read line by line."""

    def __init__(self, response: aiohttp.ClientResponse, idle_timer: StreamIdleTimer) -> None:
        self._response = response
        self._idle_timer = idle_timer
        self._buffer = bytearray()

    async def read_line(self, deadline: float) -> bytes:
        """Return the next line, or b"" if the connection has ended or the node hangs.

        Raises TimeoutError at `deadline`. The stream remains usable after a timeout or a cancellation.
        """
        try:
            return await self._read_line(self._idle_timer.read_timeout_s(deadline))
        except TimeoutError:
            if not self._idle_timer.has_expired:
                raise
        try:
            return await self._read_line(LAST_CHANCE_S)
        except TimeoutError:
            return b""

    async def _read_line(self, timeout_s: float | None) -> bytes:
        async with asyncio.timeout(timeout_s):
            while (end := self._buffer.find(b"\n") + 1) == 0:
                try:
                    data = await self._response.content.readany()
                except FAILURES:
                    return b""
                if not data or len(self._buffer) > LINE_BYTES_MAX:
                    return b""
                self._buffer += data
                self._idle_timer.reset()
        line = bytes(self._buffer[:end])
        del self._buffer[:end]
        return line

    def close(self) -> None:
        self._response.close()


class AsyncTransport:
    """An asynchronous HTTP transport that reuses its connections. It must be created inside the
    event loop.
    """

    def __init__(
        self, timeout_s: float, *, token: str = "", tls: bool | SSLContext = False
    ) -> None:
        self._timeout_s = timeout_s
        self._scheme = "https" if tls else "http"
        self._tls = client_context() if tls is True else tls or None
        self._stream_session: aiohttp.ClientSession | None = None
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        self.session = aiohttp.ClientSession(
            connector=RoutedConnector(self._tls, limit=CONNECTIONS_MAX),
            timeout=aiohttp.ClientTimeout(total=timeout_s, connect=timeout_s * CONNECT_SHARE),
            headers=headers,
            auto_decompress=False,  # A value is returned as it was stored.
            middlewares=(verify_member_names,),
        )

    def url(self, address: str, path: str) -> URL:
        return URL(f"{self._scheme}://{address}{path}", encoded=True)

    async def send(self, address: str, request: Request, *, at_most_once: bool = True) -> HttpReply:
        """Send a request and read the whole response. Raises TransportError.

        With `once=False`, aiohttp may repeat a GET, PUT or DELETE after a connection breaks, so
        `TransportError.sent` describes only the last attempt.
        """
        if at_most_once:
            # The event loop needs two iterations to notice that a node closed an idle connection.
            await asyncio.sleep(0)
            await asyncio.sleep(0)
        if self.session.closed:
            raise client_closed_error(address)
        log = ConnectionLog()
        try:
            with log_connections(log):
                async with self.session.request(
                    request.method,
                    self.url(address, request.path),
                    data=request.body or None,
                    headers=request.headers,
                    allow_redirects=False,
                    middlewares=(_prevent_retry, verify_member_names) if at_most_once else None,
                ) as response:
                    return await _read_reply(response)
        except _NoRetryError as wrapper:
            raise await _to_transport_error(address, wrapper.error, log) from wrapper.error
        except FAILURES as error:
            raise await _to_transport_error(address, error, log) from error

    async def open_stream(
        self, address: str, request: Request
    ) -> tuple[HttpReply, AsyncLineStream | None]:
        """Send a request for a streaming response. Return the response and a stream of its lines.
        The stream is None unless the status is 200. Raises TransportError.
        """
        log = ConnectionLog()
        try:
            with log_connections(log):
                async with asyncio.timeout(self._timeout_s):
                    response = await self._get_stream_session().get(
                        self.url(address, request.path),
                        headers=request.headers,
                        timeout=aiohttp.ClientTimeout(),
                        allow_redirects=False,
                    )
                    if response.status == 200:
                        reply = HttpReply(200, dict(response.headers), b"")
                        return reply, AsyncLineStream(
                            response, StreamIdleTimer(reply, self._timeout_s)
                        )
                    async with response:
                        return await _read_reply(response), None
        except FAILURES as error:
            raise await _to_transport_error(address, error, log) from error

    async def close(self) -> None:
        await self.session.close()
        if self._stream_session is not None:
            await self._stream_session.close()

    def _get_stream_session(self) -> aiohttp.ClientSession:
        """Return the HTTP session for streaming responses. This session has no connection limit,
        because long-lived streams would exhaust the pool.
        """
        if self.session.closed:
            raise RuntimeError("the client is closed")
        if self._stream_session is None:
            self._stream_session = aiohttp.ClientSession(
                connector=RoutedConnector(self._tls, limit=0),
                headers=self.session.headers,
                auto_decompress=False,
            )
        return self._stream_session


async def _read_reply(response: aiohttp.ClientResponse) -> HttpReply:
    chunks: list[bytes] = []
    size = 0
    while chunk := await response.content.readany():
        size += len(chunk)
        if size > ANSWER_BYTES_MAX:
            raise ResponseTooLongError(f"the response is larger than {ANSWER_BYTES_MAX:,} bytes")
        chunks.append(chunk)
    return HttpReply(response.status, dict(response.headers), b"".join(chunks))


class _NoRetryError(Exception):
    """A wrapper that hides an error from aiohttp's retry logic, which would otherwise repeat a PUT
    request.
    """

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


async def _prevent_retry(
    request: aiohttp.ClientRequest, handler: aiohttp.ClientHandlerType
) -> aiohttp.ClientResponse:
    try:
        return await handler(request)
    except aiohttp.ClientError as error:
        raise _NoRetryError(error) from error


async def _to_transport_error(address: str, error: Exception, log: ConnectionLog) -> TransportError:
    sent = not isinstance(error, aiohttp.ClientConnectorError | aiohttp.ConnectionTimeoutError)
    kind: TransportErrorKind = "closed"
    if isinstance(error, aiohttp.ClientSSLError):
        cause = error.__cause__ or error  # aiohttp wraps the error of the ssl module.
        if is_plaintext_response(cause) and await asyncio.to_thread(is_gossip_port, address):
            return gossip_port_error(address, error)
        kind = "tls"
    elif isinstance(error, aiohttp.ClientConnectorError):
        kind = "refused" if isinstance(error.os_error, ConnectionRefusedError) else "unreachable"
    elif isinstance(error, TimeoutError):
        kind = "timeout"
    elif isinstance(error, aiohttp.ClientResponseError):
        kind = "protocol"
    has_reused_connection = sent and log.accepted is None
    stage = "request" if has_reused_connection else logged_stage(log)
    failure = failure_of_aiohttp_error(address, error, stage)
    return TransportError(address, kind, error, sent=sent, failure=failure)
