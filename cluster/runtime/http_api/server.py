"""The HTTP and WebSocket server of a node, built on aiohttp.

This is the only server-side module that uses aiohttp. It limits the memory and time that a client
can consume, and returns every error in the API's JSON format, including aiohttp's own errors. A
handler converts an `HttpRequest` to an `HttpResponse`, or raises `Upgrade` to start a WebSocket.

When a client closes its side of the connection, the server cancels its request.

aiohttp adds 12 MB of memory and 0.3 seconds of startup time to each node. A small custom server
would be cheaper, but too easy for clients to exhaust.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from ssl import SSLContext
from typing import Final
from urllib.parse import unquote_to_bytes

from aiohttp import HttpVersion10, HttpVersion11, WSCloseCode, web
from aiohttp.http_exceptions import LineTooLong

from cluster.client.network.heartbeat import HEARTBEAT_HEADER, HEARTBEAT_S
from cluster.protocol.inputs import RequestRefused
from cluster.runtime.http_api import (
    routes_admin,
    routes_keys,
    routes_kv,
    routes_monitoring,
    routes_rooms,
    routes_streams,
)
from cluster.runtime.http_api.access import AccessTokens
from cluster.runtime.http_api.http import (
    COMMON_HEADERS,
    JSON_LINES,
    NO_SNIFF_HEADERS,
    ApiContext,
    CountedError,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    ServedNode,
    StreamProducer,
    UpgradeToStream,
)
from cluster.runtime.http_api.token_file import TokenScope
from cluster.values.request_errors import RequestService, error_class

HEAD_BYTES_MAX: Final = 32_768
HEADERS_MAX: Final = 100
CLIENT_MESSAGE_BYTES_MAX: Final = 65_536
REQUEST_S: Final = 30.0
"""Seconds within which a client must send the complete request body."""
IDLE_S: Final = 300.0
"""Seconds after which a connection that hasn't sent a complete request is closed."""
LINGER_S: Final = 2.0
"""Seconds for which the rest of a rejected body is read and discarded, so that the client can read
the error response.
"""
KEEPALIVE_S: Final = {"TCP_KEEPIDLE": 30, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 3}
"""TCP keepalive settings, which detect subscribers of idle streams that have disappeared. By
default, Linux would keep the connection of a phone that lost its network for two hours. Slow
readers aren't affected.
"""
GOODBYE_S: Final = 0.5
"""Seconds to wait for a client to complete the WebSocket closing handshake."""
CLOSE_S: Final = 0.1
"""Seconds that requests get to finish at shutdown. The server waits this long both before and after
cancelling them.
"""

Handler = Callable[[HttpRequest], Awaitable[HttpResponse]]

# aiohttp logs client errors. Without a handler, Python would print them to standard error.
logging.getLogger("aiohttp").addHandler(logging.NullHandler())
LOG: Final = logging.getLogger("masterless.http")


class HttpServer:
    def __init__(
        self,
        handler: Handler,
        body_bytes_max: int,
        on_error: Callable[[HttpRequest, HttpError], None] = lambda _request, _error: None,
    ) -> None:
        self._on_error = on_error
        self._handler = handler
        self._body_bytes_max = body_bytes_max
        self._server = _Server(
            self._handle_request,
            handler_cancellation=True,
            access_log=None,
            keepalive_timeout=IDLE_S,
            lingering_time=LINGER_S,
            max_line_size=HEAD_BYTES_MAX,
            max_field_size=HEAD_BYTES_MAX,
            max_headers=HEADERS_MAX,
            auto_decompress=False,
        )
        self._runner = web.ServerRunner(self._server, shutdown_timeout=CLOSE_S)

    @property
    def connection_count(self) -> int:
        return len(self._server.connections)

    async def open(self, listener: socket.socket, tls: SSLContext | None) -> None:
        for name, value in KEEPALIVE_S.items():
            if hasattr(socket, name):  # Accepted connections inherit the option.
                listener.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
        await self._runner.setup()
        await web.SockSite(self._runner, listener, ssl_context=tls).start()

    async def close(self) -> None:
        """Stop the server and close all connections."""
        await self._runner.cleanup()

    async def _handle_request(self, request: web.BaseRequest) -> web.StreamResponse:
        parsed: HttpRequest | None = None
        try:
            parsed = _parse_request_head(request)
            return _to_aiohttp_response(await self._handler(await self._read_body(request, parsed)))
        except HttpError as error:
            failure = error
        except UpgradeToStream as upgrade:
            if upgrade.lines and "upgrade" not in request.headers:
                return await _serve_line_stream(request, upgrade.feed)
            return await _serve_websocket(request, upgrade.feed)
        except Exception:
            # Log the details of a handler's bug, but don't reveal them to the client.
            LOG.exception("internal error while handling an HTTP request:")
            failure = HttpError(500, "defect", "internal error. See the node's log for details")
        self._on_error(
            parsed or HttpRequest(request.method, request.rel_url.raw_path, "", {}), failure
        )
        return _to_aiohttp_response(failure.to_response())

    async def _read_body(self, request: web.BaseRequest, head: HttpRequest) -> HttpRequest:
        limit = f"the request body exceeds the limit of {self._body_bytes_max} bytes"
        if (request.content_length or 0) > self._body_bytes_max:
            raise HttpError(413, "body too long", limit)
        body = bytearray()
        try:
            if head.headers.get("expect", "").lower() == "100-continue":
                await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
                request.writer.output_size = 0
            async with asyncio.timeout(REQUEST_S):
                async for chunk in request.content.iter_any():
                    body += chunk
                    if len(body) > self._body_bytes_max:
                        raise HttpError(413, "body too long", limit)
        except TimeoutError:
            raise HttpError(
                408, "too slow", f"the request body was not received within {REQUEST_S:.0f} seconds"
            ) from None
        except ConnectionError:
            raise HttpError(400, "hung up", "the client closed the connection") from None
        except web.RequestPayloadError:
            raise HttpError(
                400, "bad request", "the request body has invalid HTTP framing"
            ) from None
        return HttpRequest(head.method, head.path, head.query, head.headers, bytes(body))


class _Server(web.Server):
    """An aiohttp server whose connections report protocol errors in the API's JSON format."""

    def __call__(self) -> web.RequestHandler:
        return _Connection(self, loop=self._loop, **self._kwargs)


class _Connection(web.RequestHandler):
    """An HTTP connection that returns a JSON error for requests that aiohttp can't parse."""

    __slots__ = ()

    # aiohttp lets exceptions escape from these three methods, for example when it queries a socket that the
    # client has reset or parses an invalid URL. The event loop would report them as a defect of the node.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        try:
            super().connection_made(transport)
        except Exception:
            self._close_after_error()

    def data_received(self, data: bytes) -> None:
        try:
            super().data_received(data)
        except Exception:
            self._close_after_error()

    async def start(self) -> None:
        try:
            await super().start()
        except Exception:
            self._close_after_error()

    def _close_after_error(self) -> None:
        LOG.debug("closed an HTTP connection after an error:", exc_info=True)
        self.force_close()

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        """Return the error response for a request that can't be parsed. The connection is then
        closed, because the rest of the stream can't be parsed either.
        """
        if request.writer.output_size > 0:
            raise ConnectionError("a response has already been partially sent")
        first_line = (message or "").strip().partition("\n")[0][:200]
        detail = (
            first_line.encode("ascii", "backslashreplace").decode()
            or "the request is not valid HTTP/1.1"
        )
        if isinstance(exc, LineTooLong):
            status = 431
            detail = f"the request line or a header exceeds the limit of {HEAD_BYTES_MAX} bytes"
        response = _to_aiohttp_response(HttpError(status, "bad request", detail).to_response())
        response.force_close()
        return response


def _parse_request_head(request: web.BaseRequest) -> HttpRequest:
    """Validate the request line and headers, and return the request without its body. Raise
    HttpError if they are invalid.
    """
    # Proxies and health checks still use HTTP/1.0.
    if request.version not in (HttpVersion10, HttpVersion11):
        raise HttpError(
            505, "version not supported", "the HTTP version is not supported. Use HTTP/1.1"
        )
    headers: dict[str, str] = {}
    size = 0
    for name, value in request.headers.items():
        name = name.lower()
        size += len(name) + len(value)
        if not value.isascii() or not value.replace("\t", " ").isprintable():
            raise HttpError(
                400,
                "bad header",
                f"the header {name[:40]} must contain only printable ASCII characters",
            )
        if name == "origin" and name in headers:
            raise HttpError(400, "bad header", "the request has more than one Origin header")
        headers[name] = f"{headers[name]}, {value}" if name in headers else value
    if size > HEAD_BYTES_MAX:
        raise HttpError(
            431, "headers too long", f"the headers exceed the limit of {HEAD_BYTES_MAX} bytes"
        )
    path, query = request.rel_url.raw_path, request.rel_url.raw_query_string
    if not path.isascii() or not query.isascii():
        raise HttpError(
            400, "bad request", "the path and query must be ASCII. Percent-encode all other bytes"
        )
    return HttpRequest(request.method, path, query, headers)


def _to_aiohttp_response(response: HttpResponse) -> web.Response:
    headers = {**COMMON_HEADERS, "Content-Type": response.content_type, **response.headers}
    return web.Response(status=response.status, body=response.body, headers=headers)


async def _serve_websocket(request: web.BaseRequest, feed: StreamProducer) -> web.StreamResponse:
    """Serve a WebSocket until the feed ends or the client disconnects."""
    ws = web.WebSocketResponse(compress=False, max_msg_size=CLIENT_MESSAGE_BYTES_MAX)
    if not ws.can_prepare(request):
        upgrade_headers = {"Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
        detail = "this route requires a WebSocket connection (protocol version 13)"
        return _to_aiohttp_response(
            HttpError(426, "upgrade required", detail, upgrade_headers).to_response()
        )
    await ws.prepare(request)
    feeding = asyncio.create_task(_stream_to_websocket(ws, feed))
    listening = asyncio.create_task(_discard_incoming(ws))
    for task in (feeding, listening):
        task.add_done_callback(_log_failure)
    try:
        await asyncio.wait((feeding, listening), return_when=asyncio.FIRST_COMPLETED)
        if feeding.done():
            async with asyncio.timeout(GOODBYE_S):
                await ws.close(code=WSCloseCode.GOING_AWAY)
    except TimeoutError:
        if request.transport is not None:
            request.transport.abort()
    except Exception:
        # A bug that affects one observer is logged, and must not stop the HTTP server.
        LOG.exception("internal error while serving a WebSocket:")
    finally:
        feeding.cancel()
        listening.cancel()
    return ws


def _log_failure(task: asyncio.Task[None]) -> None:
    """Log the exception of a WebSocket's task, if it failed. An exception that is never retrieved
    would stop the node.
    """
    if not task.cancelled() and (error := task.exception()) is not None:
        LOG.error("internal error while serving a WebSocket:", exc_info=error)


async def _serve_line_stream(request: web.BaseRequest, feed: StreamProducer) -> web.StreamResponse:
    """Stream one line per message until the feed ends. aiohttp cancels this coroutine if the client
    disconnects.
    """
    headers = {
        **COMMON_HEADERS,
        "Content-Type": JSON_LINES,
        "X-Accel-Buffering": "no",  # nginx would withhold the lines until its buffer is full.
        **NO_SNIFF_HEADERS,
    }
    if wants_heartbeat := HEARTBEAT_HEADER in request.headers:
        headers[HEARTBEAT_HEADER] = "1"
    response = web.StreamResponse(headers=headers)
    await response.prepare(request)
    if request.method == "HEAD":
        return response

    async def send(message: bytes | str) -> None:
        await response.write((message.encode() if isinstance(message, str) else message) + b"\n")

    async def send_heartbeats() -> None:
        with suppress(ConnectionError):
            while wants_heartbeat:
                await asyncio.sleep(HEARTBEAT_S)
                await send(b"")

    beating = asyncio.create_task(send_heartbeats())
    try:
        with suppress(ConnectionError):
            await feed(send)
    finally:
        beating.cancel()
    return response


async def _stream_to_websocket(ws: web.WebSocketResponse, feed: StreamProducer) -> None:
    with suppress(ConnectionError):
        await feed(lambda data: ws.send_str(data) if isinstance(data, str) else ws.send_bytes(data))


async def _discard_incoming(ws: web.WebSocketResponse) -> None:
    """Read and discard the client's messages, so that pings and close frames are processed."""
    with suppress(ConnectionError):
        async for _ in ws:
            pass


CONNECTIONS_MAX: Final = 512
RESERVED_REQUESTS_MAX: Final = 4
"""Number of concurrent requests that each monitoring route serves above `CONNECTIONS_MAX`. The
reserve counts requests, because a leaking client would also use up a reserve of connections.
"""
ROUTES: Final = (
    *routes_kv.ROUTES,
    *routes_keys.ROUTES,
    *routes_rooms.ROUTES,
    *routes_streams.ROUTES,
    *routes_admin.ROUTES,
    *routes_monitoring.ROUTES,
)
_SERVICES: Final[dict[str, RequestService]] = {"kv": "keys", "rooms": "rooms", "topics": "topics"}
"""The first path segments of an application's requests. Those of observers aren't counted."""


class HttpApi:
    """A node's HTTP API, which routes requests and rejects cross-origin requests.

    The API usually listens on loopback, where any web page that the user visits could reach it. It
    therefore rejects requests from other origins, and host names that merely resolve to this
    machine (DNS rebinding).
    """

    def __init__(
        self,
        node: ServedNode,
        tokens: AccessTokens | None = None,
        tls: SSLContext | None = None,
        on_refused: Callable[[RequestRefused], None] = lambda _event: None,
    ) -> None:
        self._on_refused = on_refused
        self._tokens = tokens
        self._tls = tls
        self._context = ApiContext(node, self._overload_error)
        self._reserves = {
            route.path: asyncio.Semaphore(RESERVED_REQUESTS_MAX)
            for route in routes_monitoring.ROUTES
        }
        self._server = HttpServer(self.handle, node.config.data.value_bytes_max, self._count_error)
        self._public = False
        self._exact = {
            route.path: route for route in ROUTES if route.split_path_at_parameter() is None
        }
        parameterized = [
            (*parts, route)
            for route in ROUTES
            if (parts := route.split_path_at_parameter()) is not None
        ]
        self._parameterized = sorted(parameterized, key=lambda entry: -len(entry[1]))
        """Routes that have a parameter, with the path's prefix and suffix. Longer suffixes come
        first, so `/rooms/NAME/feed` precedes `/rooms/NAME`.
        """

    async def open(self, listener: socket.socket) -> None:
        """Start serving on a bound socket. If the socket isn't on loopback, any `Host` header is
        accepted.
        """
        self._public = not _is_loopback(str(listener.getsockname()[0]))
        await self._server.open(listener, self._tls)

    async def close(self) -> None:
        await self._server.close()

    async def handle(self, request: HttpRequest) -> HttpResponse:
        overload = self._overload_error()
        if overload is None:
            return await self._authorize_and_serve(request)
        reserve = self._reserves.get(request.path)
        if reserve is None or reserve.locked():
            raise overload
        async with reserve:
            return await self._authorize_and_serve(request)

    def _overload_error(self) -> HttpError | None:
        if self._server.connection_count <= CONNECTIONS_MAX:
            return None
        return HttpError(
            503,
            "overload",
            f"the node has more than {CONNECTIONS_MAX} HTTP connections. Try again later",
        )

    async def _authorize_and_serve(self, request: HttpRequest) -> HttpResponse:
        self._check_host_and_origin(request)
        route, parameter = self._match_route_and_parameter(request.path)
        tokens = None if route.scope == "none" else self._tokens
        scope: TokenScope = "read" if request.method in ("GET", "HEAD") else "write"
        if route.scope == "admin":
            scope = "admin"
        if tokens is not None:
            await tokens.wait_while_suspended(request, scope)
            tokens.require_scope(request, scope)
        try:
            argument = route.argument(self._context.node, parameter)
            return await route.handler(request.method)(self._context, argument, request)
        except UpgradeToStream as upgrade:
            if tokens is not None:
                upgrade.feed = tokens.wrap_with_revocation_check(upgrade.feed, request, scope)
            raise

    def _count_error(self, request: HttpRequest, error: HttpError) -> None:
        """Report an application's request that was refused before the node could count it."""
        if isinstance(error, CountedError) or error_class(error.error) == "normal":
            return
        if (request.method, request.query) == ("GET", "here=1"):
            return  # Dashboards poll a replica in this way.
        segment, separator, name = request.path[1:].partition("/")
        if separator and segment in _SERVICES:
            key = unquote_to_bytes(name) if self._is_authenticated(request) else b""
            self._on_refused(RequestRefused(_SERVICES[segment], error.error, key))

    def _is_authenticated(self, request: HttpRequest) -> bool:
        try:
            self._check_host_and_origin(request)
            if self._tokens is not None:
                self._tokens.require_scope(request, "read")
        except HttpError:
            return False
        return bool(request.headers)  # A request whose head is invalid has none.

    def _match_route_and_parameter(self, path: str) -> tuple[Route, str]:
        """Return the route that matches a path, and the value of its path parameter. Raise
        HttpError if none matches.
        """
        if path in self._exact:
            return self._exact[path], ""
        for before, after, route in self._parameterized:
            parameter = path[len(before) :]
            if path.startswith(before) and parameter.endswith(after):
                return route, parameter.removesuffix(after)
        *paths, last = (route.path for route in ROUTES)
        raise HttpError(
            404, "no such path", f"unknown path. The valid paths are {', '.join(paths)} and {last}"
        )

    def _check_host_and_origin(self, request: HttpRequest) -> None:
        host = request.headers.get("host", "")
        if not self._public and not _is_loopback(_strip_port(host)):
            raise HttpError(
                403, "wrong host", "the Host header must be 127.0.0.1, [::1] or localhost"
            )
        origin = request.headers.get("origin")
        if origin is None:
            return
        scheme, separator, site = origin.partition("://")
        is_same_origin = site == host if self._public else _is_loopback(_strip_port(site))
        if not separator or scheme not in ("http", "https") or not is_same_origin:
            raise HttpError(403, "wrong origin", "cross-origin requests are not allowed")


def _strip_port(host: str) -> str:
    """Return the host part of `name:port`, `[::1]:port` or `name`."""
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.partition(":")[0]


def _is_loopback(host: str) -> bool:
    if host.lower() in ("localhost", "::1"):
        return True
    try:
        return socket.inet_pton(socket.AF_INET, host)[0] == 127
    except (OSError, UnicodeError, ValueError):
        return False
