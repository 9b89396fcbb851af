"""The HTTP and WebSocket server of one node, by aiohttp, over the tables of routes.

The only server-side place that knows aiohttp. Limits what a client can take (memory, time), and
sees to it that every refusal, aiohttp's own included, is our JSON. A handler turns an `HttpRequest`
into an `HttpResponse`, or raises `Upgrade` for a WebSocket.

A client that closes its side has gone, as far as it matters here: what it asked for is abandoned,
so that nobody works for nobody.

aiohttp costs each node 12 MB and 0.3 s at the start. A small server of our own is no way out: clients can exhaust
one by too many ways for that.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from ssl import SSLContext
from typing import Final

from aiohttp import HttpVersion10, HttpVersion11, WSCloseCode, web
from aiohttp.http_exceptions import LineTooLong

from cluster.api import routes_admin, routes_kv, routes_monitoring, routes_rooms, routes_streams
from cluster.api.access import Right, Tokens
from cluster.api.http import (
    INERT,
    JSON_LINES,
    ApiContext,
    Feed,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    ServedNode,
    Upgrade,
)

HEAD_BYTES_MAX: Final = 32_768
HEADERS_MAX: Final = 100
CLIENT_MESSAGE_BYTES_MAX: Final = 65_536
REQUEST_S: Final = 30.0
"""A body, once begun, is complete within this time."""
IDLE_S: Final = 300.0
"""A connection without a complete request is closed after this."""
LINGER_S: Final = 2.0
"""What is left of a refused body is read for this long, so that the refusal can be read."""
KEEPALIVE_S: Final = {"TCP_KEEPIDLE": 30, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 3}
"""Of who listens to something quiet, the kernel asks whether he is there: a phone that lost its network does not say
so, and Linux would keep its connection for two hours. Who only reads slowly keeps his."""
GOODBYE_S: Final = 0.5
"""An observer may take this long to say goodbye."""
CLOSE_S: Final = 0.1
"""Requests get this long to end when the node does, once before they are told and once after."""

Handler = Callable[[HttpRequest], Awaitable[HttpResponse]]

# aiohttp logs what clients do wrong; without a handler Python would print that on standard error.
logging.getLogger("aiohttp").addHandler(logging.NullHandler())
LOG: Final = logging.getLogger("masterless.http")


class HttpServer:
    def __init__(self, handler: Handler, body_bytes_max: int) -> None:
        self._handler = handler
        self._body_bytes_max = body_bytes_max
        self._server = _Server(
            self._answer,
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
    def connections(self) -> int:
        return len(self._server.connections)

    async def open(self, listener: socket.socket, tls: SSLContext | None) -> None:
        for name, value in KEEPALIVE_S.items():
            if hasattr(socket, name):  # connections inherit it
                listener.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
        await self._runner.setup()
        await web.SockSite(self._runner, listener, ssl_context=tls).start()

    async def close(self) -> None:
        """Stop serving and hang up."""
        await self._runner.cleanup()

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        try:
            asked = _checked(request)
            return _response(await self._handler(await self._with_body(request, asked)))
        except HttpError as error:
            return _response(error.response())
        except Upgrade as upgrade:
            if upgrade.lines and "upgrade" not in request.headers:
                return await _in_lines(request, upgrade.feed)
            return await _upgraded(request, upgrade.feed)
        except Exception:
            # The one place where a defect of a handler is told: here, not to the client.
            LOG.exception("could not answer a request because of a defect:")
            return _response(HttpError(500, "defect", "the node has logged it").response())

    async def _with_body(self, request: web.BaseRequest, asked: HttpRequest) -> HttpRequest:
        limit = f"a body has at most {self._body_bytes_max} bytes"
        if (request.content_length or 0) > self._body_bytes_max:
            raise HttpError(413, "body too long", limit)
        body = bytearray()
        try:
            if asked.headers.get("expect", "").lower() == "100-continue":
                await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
                request.writer.output_size = 0
            async with asyncio.timeout(REQUEST_S):
                async for chunk in request.content.iter_any():
                    body += chunk
                    if len(body) > self._body_bytes_max:
                        raise HttpError(413, "body too long", limit)
        except TimeoutError:
            raise HttpError(408, "too slow", f"send a body within {REQUEST_S:.0f} s") from None
        except ConnectionError:
            raise HttpError(400, "hung up", "nobody reads this") from None
        except web.RequestPayloadError:
            raise HttpError(400, "bad request", "the body is not framed as HTTP has it") from None
        return HttpRequest(asked.method, asked.path, asked.query, asked.headers, bytes(body))


class _Server(web.Server):
    """Makes connections that refuse in our words."""

    def __call__(self) -> web.RequestHandler:
        return _Connection(self, loop=self._loop, **self._kwargs)


class _Connection(web.RequestHandler):
    """A connection. What aiohttp cannot read is refused here."""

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
        """Answer what never became a request; what follows it cannot be read either."""
        if request.writer.output_size > 0:
            raise ConnectionError("half an answer is out")
        said = (message or "").strip().partition("\n")[0][:200]
        detail = said.encode("ascii", "backslashreplace").decode() or "this is not HTTP/1.1"
        if isinstance(exc, LineTooLong):
            status, detail = 431, f"at most {HEAD_BYTES_MAX} bytes"
        response = _response(HttpError(status, "bad request", detail).response())
        response.force_close()
        return response


def _checked(request: web.BaseRequest) -> HttpRequest:
    """A request without its body, or what is wrong with its head."""
    if request.version not in (
        HttpVersion10,
        HttpVersion11,
    ):  # proxies and health checks still speak 1.0
        raise HttpError(505, "version not supported", "speak HTTP/1.1")
    headers: dict[str, str] = {}
    size = 0
    for name, value in request.headers.items():
        name = name.lower()
        size += len(name) + len(value)
        if not value.isascii() or not value.replace("\t", " ").isprintable():
            raise HttpError(400, "bad header", f"{name[:40]} is not plain ASCII")
        if name == "origin" and name in headers:
            raise HttpError(400, "bad header", "origin is there twice")
        headers[name] = f"{headers[name]}, {value}" if name in headers else value
    if size > HEAD_BYTES_MAX:
        raise HttpError(431, "headers too long", f"at most {HEAD_BYTES_MAX} bytes")
    path, query = request.rel_url.raw_path, request.rel_url.raw_query_string
    if not path.isascii() or not query.isascii():
        raise HttpError(400, "bad request", "a path is ASCII, with % for other bytes")
    return HttpRequest(request.method, path, query, headers)


def _response(answer: HttpResponse) -> web.Response:
    headers = {"Server": "masterless", "Content-Type": answer.content_type, **answer.headers}
    return web.Response(status=answer.status, body=answer.body, headers=headers)


async def _upgraded(request: web.BaseRequest, feed: Feed) -> web.StreamResponse:
    """Speak WebSocket until the feed ends or the client goes."""
    ws = web.WebSocketResponse(compress=False, max_msg_size=CLIENT_MESSAGE_BYTES_MAX)
    if not ws.can_prepare(request):
        wanted = {"Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
        detail = "connect with a WebSocket client, version 13"
        return _response(HttpError(426, "upgrade required", detail, wanted).response())
    await ws.prepare(request)
    feeding = asyncio.create_task(_send(ws, feed))
    listening = asyncio.create_task(_ignore(ws))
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
        # A defect while feeding one observer is told here; it must not end the node's window.
        LOG.exception("could not serve an observer because of a defect:")
    finally:
        feeding.cancel()
        listening.cancel()
    return ws


def _log_failure(task: asyncio.Task[None]) -> None:
    """Retrieve the exception of a WebSocket's task. An exception that is never retrieved stops the node."""
    if not task.cancelled() and (error := task.exception()) is not None:
        LOG.error("could not serve an observer because of a defect:", exc_info=error)


async def _in_lines(request: web.BaseRequest, feed: Feed) -> web.StreamResponse:
    """Answer with a line for each message until the feed ends; aiohttp cancels this when the client goes."""
    headers = {
        "Server": "masterless",
        "Content-Type": JSON_LINES,
        "Cache-Control": "no-store",
        **INERT,
    }
    response = web.StreamResponse(headers=headers)
    await response.prepare(request)
    if request.method == "HEAD":
        return response

    async def send(message: bytes | str) -> None:
        await response.write((message.encode() if isinstance(message, str) else message) + b"\n")

    with suppress(ConnectionError):
        await feed(send)
    return response


async def _send(ws: web.WebSocketResponse, feed: Feed) -> None:
    with suppress(ConnectionError):
        await feed(lambda message: _say(ws, message))


async def _say(ws: web.WebSocketResponse, message: bytes | str) -> None:
    if isinstance(message, str):
        await ws.send_str(message)
    else:
        await ws.send_bytes(message)


async def _ignore(ws: web.WebSocketResponse) -> None:
    """Read what the client says, for the pings and the goodbye in it."""
    with suppress(ConnectionError):
        async for _ in ws:
            pass


CONNECTIONS_MAX: Final = 512
ROUTES: Final = (
    *routes_kv.ROUTES,
    *routes_rooms.ROUTES,
    *routes_streams.ROUTES,
    *routes_admin.ROUTES,
    *routes_monitoring.ROUTES,
)


class HttpApi:
    """One node's HTTP API: finds the route of a request, and refuses pages of other sites.

    It usually listens on loopback, where every web page the user visits could reach it. So requests
    from other sites' pages are refused, and so are names that merely resolve to this computer (DNS
    rebinding).
    """

    def __init__(
        self, node: ServedNode, tokens: Tokens | None = None, tls: SSLContext | None = None
    ) -> None:
        self._tokens = tokens
        self._tls = tls
        self._context = ApiContext(node)
        self._server = HttpServer(self.handle, node.config.data.value_bytes_max)
        self._public = False
        self._exact = {route.path: route for route in ROUTES if route.around() is None}
        around = [(*found, route) for route in ROUTES if (found := route.around()) is not None]
        self._open = sorted(around, key=lambda each: -len(each[1]))
        """What is before and after the upper-case word; `/rooms/NAME/feed` before `/rooms/NAME`."""

    async def open(self, listener: socket.socket) -> None:
        """Serve on a bound socket. One that others can reach trusts whoever reaches it."""
        self._public = not _is_loopback(str(listener.getsockname()[0]))
        await self._server.open(listener, self._tls)

    async def close(self) -> None:
        await self._server.close()

    async def handle(self, request: HttpRequest) -> HttpResponse:
        if self._server.connections > CONNECTIONS_MAX:
            raise HttpError(503, "overload", f"more than {CONNECTIONS_MAX} connections")
        self._refuse_strangers(request)
        route, rest = self._route(request.path)
        if self._tokens is None or route.right == "none":
            return await self._dispatch(route, rest, request)
        right: Right = route.right or ("read" if request.method in ("GET", "HEAD") else "write")
        self._tokens.check(request, right)
        try:
            return await self._dispatch(route, rest, request)
        except Upgrade as upgrade:
            upgrade.feed = self._tokens.guard(upgrade.feed, request, right)
            raise

    async def _dispatch(self, route: Route, rest: str, request: HttpRequest) -> HttpResponse:
        argument = route.argument(self._context.node, rest)
        return await route.handler(request.method)(self._context, argument, request)

    def _route(self, path: str) -> tuple[Route, str]:
        """The route of a path, and what stands there for its upper-case word."""
        if path in self._exact:
            return self._exact[path], ""
        for before, after, route in self._open:
            rest = path[len(before) :]
            if path.startswith(before) and rest.endswith(after):
                return route, rest.removesuffix(after)
        *most, last = (route.path for route in ROUTES)
        raise HttpError(404, "no such path", f"ask for {', '.join(most)} or {last}")

    def _refuse_strangers(self, request: HttpRequest) -> None:
        host = request.headers.get("host", "")
        if not self._public and not _is_loopback(_host_name(host)):
            raise HttpError(403, "wrong host", "ask for 127.0.0.1, [::1] or localhost")
        origin = request.headers.get("origin")
        if origin is None:
            return
        scheme, found, site = origin.partition("://")
        ours = site == host if self._public else _is_loopback(_host_name(site))
        if not found or scheme not in ("http", "https") or not ours:
            raise HttpError(403, "wrong origin", "pages of other sites may not ask")


def _host_name(host: str) -> str:
    """The name in `name:port`, `[::1]:port` or just `name`."""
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
