"""Server for the presenter view: a web page and a WebSocket in the stage's process.

Every request needs the token in the page's URL, because the notes are private and the view controls
the talk. The stage calls `update_timers` after each tick. While a view is connected, the server computes
a snapshot `MOMENTS_HZ` times per second and after each key press, and sends it only if it changed.
"""

from __future__ import annotations

import asyncio
import errno
import os
import secrets
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from time import monotonic
from typing import Final

import msgspec
from aiohttp import WSCloseCode, WSMsgType, web

from cluster.util.undecodable import UNDECODABLE
from talk.pictures.svg import TalkDisplay
from talk.presenter.follower import TalkTimingTracker
from talk.presenter.model import (
    KEY_MESSAGE_BYTES_MAX,
    PresenterKeyPress,
    SlideshowControls,
    decode_key_press,
)
from talk.presenter.state import build_presenter_snapshot
from talk.presenter.timing import build_deck_outline
from talk.rehearsal import UNKNOWN, TalkTimings
from talk.slideshow.performance import RunningTalk
from tui.draw.frame import Frame
from tui.draw.svg import frame_to_svg
from tui.web.options import url_host
from tui.web.site import LatestText, Site, ViewerConnection

VIEWS_MAX: Final = 8
"""Maximum number of connected presenter views. Each adds about 0.1 ms per snapshot to the stage's
event loop.
"""
KEYS_PER_SECOND_MAX: Final = 20
"""Maximum key presses per second from one view. A faster client is disconnected."""
CONNECTIONS_MAX: Final = 64
"""Maximum number of open connections, which leaves file descriptors for the cluster."""
IDLE_TIMEOUT_S: Final = 10.0
"""Seconds after which an idle HTTP connection is closed."""
TOKEN_ALPHABET: Final = "abcdefghjkmnpqrstuvwxyz23456789"
"""Alphabet for tokens. It omits characters that are easily confused when typed on a phone."""
GROUPS: Final = 3
"""Number of four-character groups in a token, which gives 59 bits of entropy."""
TOKEN_REQUIRED: Final = (
    "these notes are for the speaker only; use the full URL that the stage printed, "
    "including its token\n"
)


class PresenterViewError(Exception):
    """The presenter view can't be served or reached."""


def generate_token() -> str:
    """Return a random token that is easy to type."""
    groups = ("".join(secrets.choice(TOKEN_ALPHABET) for _ in range(4)) for _ in range(GROUPS))
    return "-".join(groups)


class PresenterSite(Site):
    """The presenter view's web page and WebSocket endpoint, served from the stage's process."""

    path = "/notes"
    folder = "talk.presenter.page"
    names = ("notes.html", "notes.css", "notes.js")
    viewers_max = VIEWS_MAX
    message_bytes_max = KEY_MESSAGE_BYTES_MAX
    owner_only = True
    page_only = False  # The terminal presenter view connects too.
    wrong_token = TOKEN_REQUIRED
    full = "{} presenter views are already connected\n"

    def __init__(
        self,
        host: str,
        token: str,
        initial_message: str,
        on_key: Callable[[PresenterKeyPress], None],
        render_slide_svg: Callable[[], str] = lambda: "",
    ) -> None:
        self._moment = LatestText()
        super().__init__(host, token, self._moment)
        self._initial_message = initial_message
        """The first message that each view receives."""
        self._on_key = on_key
        self._stage = render_slide_svg
        """Callback that returns the current slide as SVG, or an empty string before the first
        frame.
        """
        self._runner: web.AppRunner | None = None
        self._server: asyncio.Server | None = None
        self._authenticated: set[web.RequestHandler] = set()
        """Connections that have presented the token."""
        self.port = 0

    def build_app(self) -> web.Application:
        app = super().build_app()
        app.router.add_get("/stage.svg", self._serve_slide_svg)
        return app

    async def start(self, port: int) -> None:
        """Start listening on `port`. Raise `PresenterViewError` on failure."""
        runner = self._runner = web.AppRunner(
            self.build_app(),
            access_log=None,
            shutdown_timeout=1.0,
            keepalive_timeout=IDLE_TIMEOUT_S,
        )
        await runner.setup()
        loop, host = asyncio.get_running_loop(), self.host.strip("[]")
        try:
            self._server = await loop.create_server(self._accept_connection, host, port)
        except (OSError, OverflowError) as error:
            await self.stop()
            raise PresenterViewError(
                f"cannot serve the notes at {self.host}:{port}: {_describe_bind_error(error)}"
            ) from None
        self.port = self._server.sockets[0].getsockname()[1]

    def replace_initial_message(self, text: str) -> None:
        """Send a new outline of the deck to the connected presenter views. Views that connect later
        receive the outline as their first message.
        """
        self._initial_message = text
        self.publish(text)

    def publish(self, text: str) -> None:
        self._moment.set_text(text)
        self.notify_viewers()

    async def stop(self) -> None:
        runner, self._runner = self._runner, None
        if self._server is not None:
            self._server.close()
        await self.disconnect_viewers("the talk has ended")
        if runner is not None:
            await runner.cleanup()

    def _accept_connection(self) -> asyncio.Protocol:
        """Return the asyncio protocol for a new connection.

        If the server has reached its connection limit, it first closes all unauthenticated
        connections.
        """
        server = self._runner.server if self._runner is not None else None
        if server is None:
            return asyncio.Protocol()  # The server has just stopped.
        connections = server.connections
        self._authenticated.intersection_update(connections)
        if len(connections) >= CONNECTIONS_MAX:
            for connection in connections:
                if connection not in self._authenticated:
                    connection.force_close()
        return server()

    def verify_token(self, request: web.Request) -> bool:
        admitted = super().verify_token(request)
        self._authenticated.add(request.protocol)
        return admitted

    async def _serve_slide_svg(self, request: web.Request) -> web.Response:
        self.verify_token(request)
        text = self._stage()
        if not text:
            raise web.HTTPNoContent
        headers = {
            "Cache-Control": "no-store",
            "X-Content-Type-Options": "nosniff",
            "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
        }
        return web.Response(text=text, content_type="image/svg+xml", headers=headers)

    async def serve_viewer(self, page: ViewerConnection, request: web.Request) -> None:
        await page.line.send_str(self._initial_message)
        await super().serve_viewer(page, request)

    async def receive_until_closed(self, page: ViewerConnection) -> None:
        """Forward key presses from a presenter view to the talk. Disconnect the view if it sends an
        invalid message or sends messages too quickly.
        """
        press_times: deque[float] = deque(maxlen=KEYS_PER_SECOND_MAX)
        async for message in page.line:
            now_s = monotonic()
            too_fast = len(press_times) == KEYS_PER_SECOND_MAX and now_s - press_times[0] < 1.0
            press_times.append(now_s)
            try:
                if message.type is not WSMsgType.TEXT or too_fast:
                    break
                key = decode_key_press(message.data)
            except UNDECODABLE:
                break
            self._on_key(key)
        await page.line.close(code=WSCloseCode.POLICY_VIOLATION)


def _describe_bind_error(error: OSError | OverflowError) -> str:
    if isinstance(error, OverflowError):
        return "the port number is out of range"
    if error.errno == errno.EADDRINUSE:
        return "the port is already in use; use port 0 to select a free port"
    if error.errno == errno.EADDRNOTAVAIL or isinstance(error, socket.gaierror):
        return "this is not an address of this machine"
    return error.strerror or str(error)


MOMENTS_HZ: Final = 4
"""Snapshots per second. Each snapshot costs the stage one verdict computation and about 4 KB of
JSON.
"""
MACHINE_S: Final = 5.0
"""Seconds between readings of the CPU load and battery level."""
BATTERIES: Final = Path("/sys/class/power_supply")


class PresenterViewServer:
    """The presenter view server for one performance."""

    def __init__(
        self,
        performance: RunningTalk,
        controls: SlideshowControls,
        timings: TalkTimings = UNKNOWN,
        clock: Callable[[], float] = monotonic,
        stage: TalkDisplay | None = None,
    ) -> None:
        self._performance = performance
        self._stage = stage
        self._svg_cache: tuple[Frame, str] | None = None
        self._keys = controls
        self._timings = timings
        self._clock = clock
        self._programme = build_deck_outline(performance.deck, timings)
        self.follower = TalkTimingTracker(len(performance.deck.slides))
        self._site: PresenterSite | None = None
        self._address = ""
        self.token = ""
        self._snapshot_s = -1.0
        self._text = b""
        self._machine_load, self._load_measured_s = "", -MACHINE_S

    @property
    def address(self) -> str:
        """The view's URL including the token, or an empty string before the server has started."""
        return self._address

    @property
    def viewer_count(self) -> int:
        return len(self._site.pages) if self._site is not None else 0

    async def start(self, host: str, port: int, token: str = "") -> None:
        """Start the server, by default with a new token. Raise `PresenterViewError` on failure."""
        token = self.token = token or generate_token()
        first = msgspec.json.encode(self._programme).decode()
        site = PresenterSite(host, token, first, self._forward_key_press, self._current_slide_svg)
        await site.start(port)
        self._site = site
        self._address = f"http://{url_host(host)}:{site.port}/notes?token={token}"

    def update_timers(self) -> None:
        """Update the talk's timers. If an update is due, also send the talk's state to the
        presenter views.

        The talk's app calls this method after each tick.
        """
        performance, now_s = self._performance, self._clock()
        self.follower.update_timings(performance.director, performance.backend.now, now_s)
        if self.viewer_count and now_s - self._snapshot_s >= 1 / MOMENTS_HZ:
            self._snapshot_s = now_s
            self._publish_snapshot(now_s)

    def resume_timer(self, elapsed_s: int) -> None:
        self.follower.resume_at(elapsed_s, self._clock())

    def reload_deck(self) -> None:
        """Update the presenter views after the performance has switched to an edited deck."""
        deck = self._performance.deck
        self._programme = build_deck_outline(deck, self._timings)
        count = len(deck.slides)
        self.follower.spent = (self.follower.spent + [0.0] * count)[:count]
        self.follower.first = min(self.follower.first, count - 1)
        if self._site is not None:
            self._site.replace_initial_message(msgspec.json.encode(self._programme).decode())
        # Delay the next snapshot, which would otherwise replace the outline before it is sent.
        self._snapshot_s, self._text = self._clock(), b""

    def _publish_snapshot(self, now_s: float) -> None:
        assert self._site is not None
        if now_s - self._load_measured_s >= MACHINE_S:
            self._machine_load, self._load_measured_s = describe_load_and_battery(), now_s
        moment = build_presenter_snapshot(
            self._performance,
            self.follower,
            self._keys,
            self._programme,
            self._timings,
            now_s,
            machine_load=self._machine_load,
            viewer_count=len(self._site.pages),
        )
        text = msgspec.json.encode(moment)
        if text != self._text:
            self._text = text
            self._site.publish(text.decode())

    def _forward_key_press(self, key: PresenterKeyPress) -> None:
        self._keys.press(key.command, key.slide)
        self._snapshot_s = -1.0

    def _current_slide_svg(self) -> str:
        """Return the current slide as SVG, or an empty string if nothing has been drawn yet.

        The result is cached until the screen changes.
        """
        frame = self._stage.frame if self._stage is not None else Frame(0, 0)
        if not frame.width or self._stage is None:
            return ""
        if self._svg_cache is None or self._svg_cache[0] is not frame:
            self._svg_cache = (frame, frame_to_svg(frame, self._stage.palette))
        return self._svg_cache[1]

    async def stop(self) -> None:
        site, self._site = self._site, None
        if site is not None:
            await site.stop()


def describe_load_and_battery(power_supply_dir: Path = BATTERIES) -> str:
    """Describe this machine's load average and, if it has a battery, the charge level."""
    parts: list[str] = []
    with suppress(OSError):
        parts.append(f"load {os.getloadavg()[0]:.1f} on {os.cpu_count() or 1} processors")
    for capacity in sorted(power_supply_dir.glob("BAT*/capacity"))[:1]:
        with suppress(OSError, ValueError):
            parts.append(f"battery {int(capacity.read_text())}%")
    return ", ".join(parts)
