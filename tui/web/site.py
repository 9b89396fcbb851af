"""Base class for the web servers, with access control, a viewer limit and content updates.

The dashboard page, the presenter view and the audience page all use `Site`, which provides the
following:

- The Host header must name this server, and the Origin header must be absent or match. This blocks
  DNS rebinding and cross-origin requests from other pages in the user's browser.
- A wrong token is rejected. An owner-only site also rejects requests without a token.
- The number of concurrent viewers is limited.
- Each viewer gets the latest content when it is ready to receive. A slow viewer skips updates and
  doesn't delay other viewers.

A site that must not slow down a dashboard or a talk runs in its own process, as `python -m MODULE
FD`. The process reads `SiteOptions` as one line of JSON, and exits when its input closes. It prints
one line with its port or an error. FD is the socket over which it passes viewer connections to the
parent (see `tui.web.dashboard_page`).
"""

from __future__ import annotations

import asyncio
import os
import socket
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from importlib.resources import files
from ipaddress import ip_address
from secrets import compare_digest
from typing import ClassVar, Final, Protocol

import msgspec
from aiohttp import WSCloseCode, web
from aiohttp.typedefs import Middleware

from cluster.runtime.exhaustion import find_exhaustion
from cluster.runtime.system import raise_open_file_limit
from cluster.util.errors import ExitStatus
from tui.web.options import LOOPBACK, SiteOptions

CSP_SELF: Final = "'self'"
POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src {styles}; font-src 'self'; "
    "img-src 'self' data:; connect-src 'self' ws://{host} wss://{host}; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'"
)
"""Content Security Policy that blocks third-party resources and embedding in other pages."""
MEDIA_TYPES: Final = {"html": "text/html", "css": "text/css", "js": "text/javascript"}
HEARTBEAT_S: Final = 15.0
"""Seconds between WebSocket pings. A browser that doesn't respond is disconnected."""
CLOSES_WITHIN_S: Final = 1.0
PAGE_MESSAGE_BYTES_MAX: Final = 256
"""Maximum size of a message from a read-only page, in bytes."""


class VersionedContent(Protocol):
    """Versioned content that a site pushes to its viewers."""

    version: int
    """Current version number, or 0 if there is no content yet."""

    def since(self, version: int) -> str:
        """Return the update that brings a viewer from `version` to the current content. Version 0
        means that the viewer has no content yet.
        """
        ...


class LatestText:
    """Text content that is sent to viewers in full after every change."""

    def __init__(self) -> None:
        self.version = 0
        self._text = ""

    def set_text(self, text: str) -> None:
        self.version += 1
        self._text = text

    def since(self, version: int) -> str:
        del version
        return self._text


class ViewerConnection:
    """The WebSocket connection and update state of one viewer."""

    def __init__(self, line: web.WebSocketResponse, *, can_inject_faults: bool) -> None:
        self.line = line
        self.acts = can_inject_faults
        """Whether the viewer supplied the token."""
        self.seen = 0
        """Version of the content that was last sent to the viewer."""
        self.fresh = asyncio.Event()
        """Event that is set when newer content is available."""


class Site:
    """A web server for one page, its static files and a WebSocket at `/ws`.

    Subclasses define the content and handle messages from the browser.
    """

    path: ClassVar[str] = "/"
    """URL path of the page. Its HTML file is the first entry of `names`."""
    folder: ClassVar[str] = ""
    """Name of the package that contains the page's files."""
    names: ClassVar[tuple[str, ...]] = ()
    viewers_max: ClassVar[int] = 8
    message_bytes_max: ClassVar[int] = PAGE_MESSAGE_BYTES_MAX
    compress: ClassVar[bool] = True
    owner_only: ClassVar[bool] = False
    """Whether the token is required even to view the page."""
    page_only: ClassVar[bool] = True
    """Whether `/ws` rejects clients that send no Origin header, which means non-browser clients."""
    wrong_token: ClassVar[str] = (
        "invalid token. Remove the token from the URL for read-only access.\n"
    )
    no_page: ClassVar[str] = "only this server's web page can open this connection\n"
    full: ClassVar[str] = "the limit of {} viewers has been reached\n"

    def __init__(self, host: str, token: str, content: VersionedContent | None = None) -> None:
        self.host = host
        self.token = token
        self.picture: VersionedContent = content or LatestText()
        self.pages: set[ViewerConnection] = set()
        self._files = {name: (files(self.folder) / name).read_text("utf-8") for name in self.names}

    def build_app(self) -> web.Application:
        app = web.Application(middlewares=[origin_guard(self.host)])
        app.router.add_get(self.path, self.serve_page)
        app.router.add_get("/ws", self.serve_websocket)
        for name in self.names[1:]:
            app.router.add_get(f"/{name}", self._serve_file)
        return app

    # --- access control ----------------------------------------------------------------------------

    def request_token(self, request: web.Request) -> str:
        return request.query.get("token", "")

    def verify_token(self, request: web.Request) -> bool:
        """Return whether the request has a valid token.

        Raises HTTPForbidden if the token is wrong, or if it is required and missing.
        """
        token = self.request_token(request)
        if not token and not self.owner_only:
            return False
        if not matches_token(token, self.token):
            raise web.HTTPForbidden(text=self.wrong_token)
        return True

    def can_accept_viewer(self, *, can_inject_faults: bool) -> bool:
        """Return whether the server can accept another viewer."""
        del can_inject_faults
        return len(self.pages) < self.viewers_max

    # --- request handlers --------------------------------------------------------------------------

    async def serve_page(self, request: web.Request) -> web.Response:
        self.verify_token(request)
        return self._file_response(self.names[0], request)

    async def _serve_file(self, request: web.Request) -> web.Response:
        return self._file_response(request.path.removeprefix("/"), request)

    def _file_response(self, name: str, request: web.Request) -> web.Response:
        return secure_response(request, self._files[name], MEDIA_TYPES[name.rpartition(".")[2]])

    async def serve_websocket(self, request: web.Request) -> web.StreamResponse:
        has_token = self.verify_token(request)
        if self.page_only and request.headers.get("Origin") is None:
            raise web.HTTPForbidden(text=self.no_page)
        if not self.can_accept_viewer(can_inject_faults=has_token):
            raise web.HTTPServiceUnavailable(text=self.full.format(self.viewers_max))
        websocket = web.WebSocketResponse(
            heartbeat=HEARTBEAT_S, max_msg_size=self.message_bytes_max, compress=self.compress
        )
        page = ViewerConnection(websocket, can_inject_faults=has_token)
        self.pages.add(page)
        try:
            await websocket.prepare(request)
            await self.serve_viewer(page, request)
        except ConnectionError:
            pass  # The viewer has disconnected.
        finally:
            self.pages.discard(page)
            self.on_viewer_left()
        return websocket

    async def serve_viewer(self, page: ViewerConnection, request: web.Request) -> None:
        """Send updates to a viewer and handle its messages until it disconnects."""
        del request
        sender = asyncio.create_task(self._send_updates(page), name="page")
        try:
            await self.receive_until_closed(page)
        finally:
            sender.cancel()
            await asyncio.wait([sender])

    async def receive_until_closed(self, page: ViewerConnection) -> None:
        """Wait until the viewer disconnects. By default, any message from the viewer closes the
        connection.
        """
        await page.line.receive()
        await page.line.close()

    def on_viewer_left(self) -> None:
        """Handle a viewer's disconnection. The default implementation does nothing."""

    # --- content updates ---------------------------------------------------------------------------

    def notify_viewers(self) -> None:
        """Notify all viewers that newer content is available."""
        for page in self.pages:
            page.fresh.set()

    async def _send_updates(self, page: ViewerConnection) -> None:
        if self.picture.version:
            page.fresh.set()
        try:
            while True:
                await page.fresh.wait()
                page.fresh.clear()
                text, page.seen = self.picture.since(page.seen), self.picture.version
                await page.line.send_str(text)
        except ConnectionError:
            pass  # The task that receives from this viewer handles the disconnection.

    async def disconnect_viewers(self, reason: str = "") -> None:
        """Close all viewer connections, with `reason` as the close reason."""
        for page in list(self.pages):
            with suppress(TimeoutError, ConnectionError):
                async with asyncio.timeout(CLOSES_WITHIN_S):
                    await page.line.close(
                        code=WSCloseCode.GOING_AWAY, message=reason.encode(), drain=False
                    )


def matches_token(given: str, expected: str) -> bool:
    """Compare two tokens in constant time. If `expected` is empty, no token matches."""
    return bool(expected) and compare_digest(given.encode("utf-8", "replace"), expected.encode())


def is_trusted_host(host_header: str, bind_host: str) -> bool:
    """Return whether a Host header can only refer to this machine.

    Other names are rejected, because anyone can point a DNS name at this machine's address.
    """
    name = host_header.rsplit(":", 1)[0] if not host_header.endswith("]") else host_header
    if bind_host in LOOPBACK:
        return name in LOOPBACK
    if name.lower() in (bind_host.lower(), "localhost", socket.gethostname().lower()):
        return True
    try:
        ip_address(name.strip("[]"))
    except ValueError:
        return False
    return True


def is_cross_origin(origin: str | None, host_header: str) -> bool:
    """Return whether a request is cross-origin. A request without an Origin header is not."""
    return origin is not None and origin not in (f"http://{host_header}", f"https://{host_header}")


def origin_guard(host: str) -> Middleware:
    """Return middleware that rejects requests with an unknown Host or a cross-origin Origin header."""

    @web.middleware
    async def guard(
        request: web.Request,
        handler: Callable[[web.Request], Awaitable[web.StreamResponse]],
    ) -> web.StreamResponse:
        if not is_trusted_host(request.host, host):
            raise web.HTTPForbidden(
                text="unknown host name. Use this server's IP address in the URL.\n"
            )
        if is_cross_origin(request.headers.get("Origin"), request.host):
            raise web.HTTPForbidden(text="cross-origin requests are not allowed\n")
        return await handler(request)

    return guard


def secure_response(
    request: web.Request, text: str, content_type: str, *, csp_style_sources: str = CSP_SELF
) -> web.Response:
    """Return a response with security headers. `csp_style_sources` lists the allowed sources of style sheets."""
    headers = {
        "X-Frame-Options": "DENY",
        "Cache-Control": "no-store",
        "Referrer-Policy": "no-referrer",
        "X-Content-Type-Options": "nosniff",
        "Content-Security-Policy": POLICY.format(host=request.host, styles=csp_style_sources),
    }
    return web.Response(text=text, content_type=content_type, headers=headers)


async def run_site(site_factory: Callable[[SiteOptions, socket.socket], Site]) -> ExitStatus:
    """Run a site in this process until standard input closes, and return the exit status."""
    raise_open_file_limit()
    reader = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin.buffer)
    options = msgspec.json.decode(await reader.readline(), type=SiteOptions)
    site = site_factory(options, socket.socket(fileno=int(sys.argv[1])))
    runner = web.AppRunner(site.build_app(), access_log=None)
    await runner.setup()
    try:
        listener = web.TCPSite(runner, options.host.strip("[]"), options.port)
        await listener.start()
    except OSError as error:
        print(f"error {find_exhaustion(error) or error.strerror or error}", flush=True)  # noqa: T201
        return 1
    # These errors occur when the host name cannot be encoded for the resolver.
    except (UnicodeError, ValueError):
        print(f"error {options.host!r} is not a valid host name", flush=True)  # noqa: T201
        return 1
    port: int = runner.addresses[0][1]
    print(f"port {port}", flush=True)  # noqa: T201
    # The parent reads only one line. Discard further output, which would fill the pipe and block
    # the server.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    await reader.read()
    await site.disconnect_viewers()
    await runner.cleanup()
    return 0
