"""Serves the presenter's view of one performance: a page and a WebSocket, in the stage's own process.

Everything needs the token that is part of the page's address: the notes are for the speaker alone, and whoever has the
address can lead the talk. The stage calls `changed` after each tick. Moments are computed `MOMENTS_HZ` times a second and
at once after a key, only while somebody is connected, and sent only when they differ from the one before.
"""

from __future__ import annotations

import asyncio
import errno
import os
import secrets
import socket
from collections import deque
from collections.abc import Callable
from pathlib import Path
from time import monotonic
from typing import Final

import msgspec
from aiohttp import WSCloseCode, WSMsgType, web

from cluster.undecodable import UNDECODABLE
from talk.pictures.svg import Painted
from talk.presenter.model import ASKED_BYTES_MAX, PresenterKey, StageKeys, asked
from talk.presenter.state import PerformanceFollower, presenter_moment, programme
from talk.rehearsal import UNKNOWN, TalkTimings
from talk.stage.performance import Performance
from tui.draw.frame import Frame
from tui.draw.svg import svg
from tui.web.options import reachable
from tui.web.site import LatestText, OpenPage, Site

VIEWS_MAX: Final = 8
"""Connected at once: a laptop, a phone, a second terminal, and somebody to help. Each costs the
stage's loop some 0.1 ms a moment."""
ASKS_MAX: Final = 20
"""Keys of one view within a second; more is no human being."""
CONNECTIONS_MAX: Final = 64
"""Open at once. The stage's process needs its files for its cluster."""
SILENT_S: Final = 10.0
"""Who asks for nothing in this time is hung up."""
LETTERS: Final = "abcdefghjkmnpqrstuvwxyz23456789"
"""Of a token: none that are taken for each other when they are typed on a phone."""
GROUPS: Final = 3
"""Of four letters each: 59 bits."""
ASK_WITH_TOKEN: Final = (
    "these notes are for the speaker: use the whole address that the stage gave\n"
)


class NotesError(Exception):
    """The reason the presenter's view cannot be served or reached, in one sentence."""


def fresh_token() -> str:
    """A random token that can be typed."""
    groups = ("".join(secrets.choice(LETTERS) for _ in range(4)) for _ in range(GROUPS))
    return "-".join(groups)


class NotesSite(Site):
    """The page, its socket, and who is connected. Served by the stage's own process."""

    path = "/notes"
    folder = "talk.presenter.page"
    names = ("notes.html", "notes.css", "notes.js")
    viewers_max = VIEWS_MAX
    message_bytes_max = ASKED_BYTES_MAX
    owner_only = True
    page_only = False  # the presenter's view in a terminal asks too
    wrong_token = ASK_WITH_TOKEN
    full = "{} views are connected already\n"

    def __init__(
        self,
        host: str,
        token: str,
        first: str,
        do: Callable[[PresenterKey], None],
        stage: Callable[[], str] = lambda: "",
    ) -> None:
        self._moment = LatestText()
        super().__init__(host, token, self._moment)
        self._first = first
        """What every view is told once."""
        self._do = do
        self._stage = stage
        """What the audience sees now, as SVG; empty: nothing yet."""
        self._runner: web.AppRunner | None = None
        self._server: asyncio.Server | None = None
        self._known: set[web.RequestHandler] = set()
        """Connections over which the token was given."""
        self.port = 0

    def app(self) -> web.Application:
        app = super().app()
        app.router.add_get("/stage.svg", self._stage_picture)
        return app

    async def start(self, port: int) -> None:
        """Returns when it is served. Raises NotesError."""
        runner = self._runner = web.AppRunner(
            self.app(), access_log=None, shutdown_timeout=1.0, keepalive_timeout=SILENT_S
        )
        await runner.setup()
        loop, host = asyncio.get_running_loop(), self.host.strip("[]")
        try:
            self._server = await loop.create_server(self._connected, host, port)
        except (OSError, OverflowError) as error:
            await self.stop()
            raise NotesError(f"no notes at {self.host}:{port}: {_why(error)}") from None
        self.port = self._server.sockets[0].getsockname()[1]

    def publish(self, text: str) -> None:
        self._moment.put(text)
        self.changed()

    async def stop(self) -> None:
        runner, self._runner = self._runner, None
        if self._server is not None:
            self._server.close()
        await self.end("the talk has ended")
        if runner is not None:
            await runner.cleanup()

    def _connected(self) -> asyncio.Protocol:
        """Somebody connects. Where it is crowded, all who have not given the token make room."""
        server = self._runner.server if self._runner is not None else None
        if server is None:
            return asyncio.Protocol()  # the talk has just ended
        there = server.connections
        self._known.intersection_update(there)
        if len(there) >= CONNECTIONS_MAX:
            for connection in there:
                if connection not in self._known:
                    connection.force_close()
        return server()

    def admit(self, request: web.Request) -> bool:
        admitted = super().admit(request)
        self._known.add(request.protocol)
        return admitted

    async def _stage_picture(self, request: web.Request) -> web.Response:
        self.admit(request)
        text = self._stage()
        if not text:
            raise web.HTTPNoContent
        headers = {  # verbatim
            "Cache-Control": "no-store",
            "X-Content-Type-Options": "nosniff",
            "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
        }
        return web.Response(text=text, content_type="image/svg+xml", headers=headers)

    async def attend(self, page: OpenPage, request: web.Request) -> None:
        await page.line.send_str(self._first)
        await super().attend(page, request)

    async def receive(self, page: OpenPage) -> None:
        """Do what the view asks for; one that makes no sense, or presses too fast, is let go."""
        asks: deque[float] = deque(maxlen=ASKS_MAX)
        async for message in page.line:
            now_s = monotonic()
            hurries = len(asks) == ASKS_MAX and now_s - asks[0] < 1.0
            asks.append(now_s)
            try:
                if message.type is not WSMsgType.TEXT or hurries:
                    break
                ask = asked(message.data)
            except UNDECODABLE:
                break
            self._do(ask)
        await page.line.close(code=WSCloseCode.POLICY_VIOLATION)


def _why(error: OSError | OverflowError) -> str:
    if isinstance(error, OverflowError):
        return "there is no such port"
    if error.errno == errno.EADDRINUSE:
        return "somebody else serves there; 0 finds a free port"
    if error.errno == errno.EADDRNOTAVAIL or isinstance(error, socket.gaierror):
        return "this machine has no such address"
    return error.strerror or str(error)


MOMENTS_HZ: Final = 4
"""More makes clocks smoother, and costs the stage a verdict and 4 KB of JSON each."""
MACHINE_S: Final = 5.0
"""The processors and the battery are looked at this often."""
BATTERIES: Final = Path("/sys/class/power_supply")


class Notes:
    """Serves the presenter's view of one performance."""

    def __init__(
        self,
        performance: Performance,
        keys: StageKeys,
        pace: TalkTimings = UNKNOWN,
        clock: Callable[[], float] = monotonic,
        stage: Painted | None = None,
    ) -> None:
        self._performance = performance
        self._stage = stage
        self._drawn: tuple[Frame, str] | None = None
        self._keys = keys
        self._pace = pace
        self._clock = clock
        self._programme = programme(performance.deck, pace)
        self.follower = PerformanceFollower(len(performance.deck.slides))
        self._site: NotesSite | None = None
        self._address = ""
        self._made = -1.0
        self._text = b""
        self._machine = ("", -MACHINE_S)

    @property
    def address(self) -> str:
        """The view's address, with the token; empty before it is served."""
        return self._address

    @property
    def views(self) -> int:
        return len(self._site.pages) if self._site is not None else 0

    async def start(self, host: str, port: int) -> None:
        """Raises NotesError."""
        token = fresh_token()
        first = msgspec.json.encode(self._programme).decode()
        site = NotesSite(host, token, first, self._obey, self._picture)
        await site.start(port)
        self._site = site
        self._address = f"http://{reachable(host)}:{site.port}/notes?token={token}"

    def changed(self) -> None:
        """Called after each tick of the stage."""
        performance, now_s = self._performance, self._clock()
        self.follower.observe(performance.director, performance.backend.now, now_s)
        if self.views and now_s - self._made >= 1 / MOMENTS_HZ:
            self._made = now_s
            self._send(now_s)

    def _send(self, now_s: float) -> None:
        assert self._site is not None
        text = msgspec.json.encode(
            presenter_moment(
                self._performance,
                self.follower,
                self._keys,
                self._programme,
                self._pace,
                now_s,
                machine=self._looked_at(now_s),
                viewers=len(self._site.pages),
            )
        )
        if text != self._text:
            self._text = text
            self._site.publish(text.decode())

    def _obey(self, ask: PresenterKey) -> None:
        self._keys.press(ask.do, ask.slide)
        self._made = -1.0

    def _picture(self) -> str:
        """The audience's picture as SVG; drawn once for all who ask. Empty: there is nothing yet."""
        frame = self._stage.frame if self._stage is not None else Frame(0, 0)
        if not frame.width or self._stage is None:
            return ""
        if self._drawn is None or self._drawn[0] is not frame:
            self._drawn = (frame, svg(frame, self._stage.palette))
        return self._drawn[1]

    def _looked_at(self, now_s: float) -> str:
        said, at = self._machine
        if now_s - at >= MACHINE_S:
            said = machine_load()
            self._machine = (said, now_s)
        return said

    async def stop(self) -> None:
        site, self._site = self._site, None
        if site is not None:
            await site.stop()


def machine_load(batteries: Path = BATTERIES) -> str:
    """The load of this machine, and its battery where it has one."""
    parts: list[str] = []
    try:
        busy = os.getloadavg()[0]
        parts.append(f"load {busy:.1f} on {os.cpu_count() or 1} processors")
    except OSError:
        pass
    for capacity in sorted(batteries.glob("BAT*/capacity"))[:1]:
        try:
            parts.append(f"battery {int(capacity.read_text())}%")
        except (OSError, ValueError):
            pass
    return ", ".join(parts)
