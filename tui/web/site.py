"""Base of all our web page servers: admission, a limit of viewers, and the latest picture for each page.

`Site` is what the dashboard's page, the presenter's view and the hall's page have in common:

- Only a request by this server's own name, from no page or from its own, is answered. A browser runs
  pages of anybody on the same machine as us; such a page reaches us under a name that was bound to our
  address (the request's Host says which) or from its own origin (Origin says which).
- A wrong token is refused, and where the page is for its owner only, so is none at all.
- Only so many look at once.
- A viewer is told the latest picture when it can take it, never each one: one that is slow misses some
  and delays nobody.

A site that must not cost a dashboard or a stage its time runs in a process of its own, `python -m MODULE
FD`: its input is one JSON line with `SiteOptions`, and it ends when its input does. Its output is one
line: the port, or why there is none. FD is where viewers are handed on (`tui.web.dashboard_page`).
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

from cluster.runtime.system import raise_open_file_limit
from tui.web.options import LOOPBACK, SiteOptions

OWN: Final = "'self'"
POLICY: Final = (  # verbatim
    "default-src 'none'; script-src 'self'; style-src {styles}; font-src 'self'; "
    "img-src 'self' data:; connect-src 'self' ws://{host} wss://{host}; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'"
)
"""Nothing of a page may come from elsewhere, and no page of elsewhere may show it."""
MEDIA_TYPES: Final = {"html": "text/html", "css": "text/css", "js": "text/javascript"}
HEARTBEAT_S: Final = 15.0
"""A page that does not answer a ping within this time has gone."""
CLOSES_WITHIN_S: Final = 1.0
SAID_BYTES_MAX: Final = 256
"""The largest message of a page that only looks."""


class Picture(Protocol):
    """The content that pages are kept up to date with."""

    version: int
    """0: there is nothing to show yet."""

    def since(self, version: int) -> str:
        """The state that a page must be told that was told this version last; 0: nothing yet."""
        ...


class LatestText:
    """A text that is sent whole after each change."""

    def __init__(self) -> None:
        self.version = 0
        self._text = ""

    def put(self, text: str) -> None:
        self.version += 1
        self._text = text

    def since(self, version: int) -> str:
        del version
        return self._text


class OpenPage:
    """One viewer's page, by its WebSocket."""

    def __init__(self, line: web.WebSocketResponse, *, acts: bool) -> None:
        self.line = line
        self.acts = acts
        """It was opened with the token."""
        self.seen = 0
        """The version of the picture that it was told last."""
        self.fresh = asyncio.Event()
        """Set when there is a later one."""


class Site:
    """One page, its files and the socket `/ws`. A subclass says what is shown and what may be said back."""

    path: ClassVar[str] = "/"
    """The page's path; its HTML is the first of `names`."""
    folder: ClassVar[str] = ""
    """The package that the page's files lie in."""
    names: ClassVar[tuple[str, ...]] = ()
    viewers_max: ClassVar[int] = 8
    message_bytes_max: ClassVar[int] = SAID_BYTES_MAX
    compress: ClassVar[bool] = True
    owner_only: ClassVar[bool] = False
    """Nothing is shown without the token."""
    page_only: ClassVar[bool] = True
    """`/ws` is for pages: a program, which sends no Origin, is refused."""
    wrong_token: ClassVar[str] = "this token is not good here; without one, you can look\n"
    no_page: ClassVar[str] = "the picture is shown by this server's page\n"
    full: ClassVar[str] = "{} are looking already\n"

    def __init__(self, host: str, token: str, picture: Picture | None = None) -> None:
        self.host = host
        self.token = token
        self.picture: Picture = picture or LatestText()
        self.pages: set[OpenPage] = set()
        self._files = {name: (files(self.folder) / name).read_text("utf-8") for name in self.names}

    def app(self) -> web.Application:
        app = web.Application(middlewares=[guarded(self.host)])
        app.router.add_get(self.path, self.page)
        app.router.add_get("/ws", self.socket)
        for name in self.names[1:]:
            app.router.add_get(f"/{name}", self._file)
        return app

    # --- who is let in -----------------------------------------------------------------------------

    def given_token(self, request: web.Request) -> str:
        return request.query.get("token", "")

    def admit(self, request: web.Request) -> bool:
        """Whether the token was given. Raises HTTPForbidden where it is wrong, or missing and needed."""
        given = self.given_token(request)
        if not given and not self.owner_only:
            return False
        wanted = self.token.encode()
        if not wanted or not compare_digest(given.encode("utf-8", "replace"), wanted):
            raise web.HTTPForbidden(text=self.wrong_token)
        return True

    def room_for(self, *, acts: bool) -> bool:
        """Whether one more may look."""
        del acts
        return len(self.pages) < self.viewers_max

    # --- what is answered --------------------------------------------------------------------------

    async def page(self, request: web.Request) -> web.Response:
        self.admit(request)
        return self._sent(self.names[0], request)

    async def _file(self, request: web.Request) -> web.Response:
        return self._sent(request.path.removeprefix("/"), request)

    def _sent(self, name: str, request: web.Request) -> web.Response:
        return sent(request, self._files[name], MEDIA_TYPES[name.rpartition(".")[2]])

    async def socket(self, request: web.Request) -> web.StreamResponse:
        acts = self.admit(request)
        if self.page_only and request.headers.get("Origin") is None:
            raise web.HTTPForbidden(text=self.no_page)
        if not self.room_for(acts=acts):
            raise web.HTTPServiceUnavailable(text=self.full.format(self.viewers_max))
        line = web.WebSocketResponse(
            heartbeat=HEARTBEAT_S, max_msg_size=self.message_bytes_max, compress=self.compress
        )
        page = OpenPage(line, acts=acts)
        self.pages.add(page)
        try:
            await line.prepare(request)
            await self.attend(page, request)
        except ConnectionError:
            pass  # it is gone
        finally:
            self.pages.discard(page)
            self.left()
        return line

    async def attend(self, page: OpenPage, request: web.Request) -> None:
        """Tell the page and hear it, until it goes."""
        del request
        sending = asyncio.create_task(self._send_pictures(page), name="page")
        try:
            await self.receive(page)
        finally:
            sending.cancel()
            await asyncio.wait([sending])

    async def receive(self, page: OpenPage) -> None:
        """Until the page goes. A page has nothing to say here: its first word ends its view."""
        await page.line.receive()
        await page.line.close()

    def left(self) -> None:
        """Called after each page that has gone."""

    # --- the latest picture ------------------------------------------------------------------------

    def changed(self) -> None:
        """There is a later picture."""
        for page in self.pages:
            page.fresh.set()

    async def _send_pictures(self, page: OpenPage) -> None:
        if self.picture.version:
            page.fresh.set()
        try:
            while True:
                await page.fresh.wait()
                page.fresh.clear()
                text, page.seen = self.picture.since(page.seen), self.picture.version
                await page.line.send_str(text)
        except ConnectionError:
            pass  # who hears the page sees the end

    async def end(self, why: str = "") -> None:
        """Hang up on every page."""
        for page in list(self.pages):
            with suppress(TimeoutError, ConnectionError):
                async with asyncio.timeout(CLOSES_WITHIN_S):
                    await page.line.close(
                        code=WSCloseCode.GOING_AWAY, message=why.encode(), drain=False
                    )


def is_our_name(asked: str, host: str) -> bool:
    """Whether a request's Host can only mean this machine: a name can be bound to us by anybody."""
    name = asked.rsplit(":", 1)[0] if not asked.endswith("]") else asked
    if host in LOOPBACK:
        return name in LOOPBACK
    if name.lower() in (host.lower(), "localhost", socket.gethostname().lower()):
        return True
    try:
        ip_address(name.strip("[]"))
    except ValueError:
        return False
    return True


def is_other_origin(origin: str | None, asked: str) -> bool:
    """Whether a request comes from a page that the asked server did not serve; None: from no page."""
    return origin is not None and origin not in (f"http://{asked}", f"https://{asked}")


def guarded(host: str) -> Middleware:
    """Answers only requests by this server's own name, from no page or from its own."""

    @web.middleware
    async def guard(
        request: web.Request,
        handler: Callable[[web.Request], Awaitable[web.StreamResponse]],
    ) -> web.StreamResponse:
        if not is_our_name(request.host, host):
            raise web.HTTPForbidden(text="this server is asked by its address, not by this name\n")
        if is_other_origin(request.headers.get("Origin"), request.host):
            raise web.HTTPForbidden(text="only this server's own page may look\n")
        return await handler(request)

    return guard


def sent(request: web.Request, text: str, kind: str, *, styles: str = OWN) -> web.Response:
    """A page or a part of it. `styles`: where its styles may come from."""
    headers = {
        "X-Frame-Options": "DENY",
        "Cache-Control": "no-store",
        "Referrer-Policy": "no-referrer",
        "X-Content-Type-Options": "nosniff",
        "Content-Security-Policy": POLICY.format(host=request.host, styles=styles),
    }
    return web.Response(text=text, content_type=kind, headers=headers)


async def run(make: Callable[[SiteOptions, socket.socket], Site]) -> int:
    """Be the process of a site: serve until the input ends."""
    raise_open_file_limit()
    reader = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin.buffer)
    options = msgspec.json.decode(await reader.readline(), type=SiteOptions)
    site = make(options, socket.socket(fileno=int(sys.argv[1])))
    runner = web.AppRunner(site.app(), access_log=None)
    await runner.setup()
    try:
        listener = web.TCPSite(runner, options.host.strip("[]"), options.port)
        await listener.start()
    except OSError as error:
        print(f"error {error.strerror or error}", flush=True)  # noqa: T201  # verbatim
        return 1
    except (UnicodeError, ValueError):  # asyncio turns names into what resolvers know
        print(f"error {options.host!r} is no name of a host", flush=True)  # noqa: T201  # verbatim
        return 1
    port: int = runner.addresses[0][1]
    print(f"port {port}", flush=True)  # noqa: T201  # verbatim
    # Nobody reads on: what a viewer's end says there would fill the pipe, and then stop us.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    await reader.read()
    await site.end()
    await runner.cleanup()
    return 0
