"""Serves the dashboard as a web page: Textual's terminal in the browser, a viewer's process behind it.

The page's script and the protocol with a viewer's process are textual-serve's. Page and routes are our
own, because its server asks nobody where he comes from, loads a font from elsewhere and prints on
the terminal that shows the demo.

A viewer may act when the address of his page has the token. It is compared here and goes no further:
his process gets a socket to the dashboard, on which the dashboard either hears him or does not.
"""

from __future__ import annotations

import asyncio
import json
import socket
import sys
from collections.abc import Iterable
from contextlib import suppress
from html import escape
from importlib.util import find_spec
from pathlib import Path
from typing import Final

import msgspec
from aiohttp import WSMsgType, web
from textual_serve.app_service import AppService
from textual_serve.download_manager import DownloadManager

from cluster.input_limits import parse_json
from cluster.runtime.process import end_child
from tui.keys import BY_ACTION
from tui.names import SCREEN_TITLES, TAB_DIGITS
from tui.web.options import (
    A_RECORDING,
    ACTS,
    ALL_LOOK,
    LOOKS,
    ONLY_LOOKS,
    SiteOptions,
    ViewerOptions,
)
from tui.web.site import OWN, OpenPage, Site, run, sent

VIEWERS_MAX: Final = 8
"""Pages open at once: each costs a process of about 47 MB."""
ACTING_MAX: Final = 2
"""More of them for who has the token: strangers cannot take his place."""
INPUT_MAX: Final = 4_096
"""Bytes of one message of a page: keys and sizes."""
CELLS: Final = ((20, 400), (5, 200))
"""The sizes of a page's terminal, least and most: columns, rows."""
ENDS_WITHIN_S: Final = 3.0
STATIC: Final = Path((find_spec("textual_serve") or sys.exit(2)).origin or "").parent / "static"

_SCREENS: Final = tuple((SCREEN_TITLES[tab], digit) for tab, digit in TAB_DIGITS.items())
_LOOKING: Final = (
    *(("▲", "\x1b[A"), ("▼", "\x1b[B"), ("◀", "\x1b[D"), ("▶", "\x1b[C"), ("enter", "\r")),
    *(
        ("esc", "\x1b"),
        ("freeze", " "),
        ("⇤ mark", "["),
        ("mark ⇥", "]"),
        ("replay", "r"),
        ("live", "L"),
        ("explain", "e"),
        ("?", "?"),
    ),
    ("⌨", ""),
)
"""What fingers press in place of keys: a word, and what a terminal is told. The last one calls a phone's keyboard."""
_ACTING: Final = tuple(
    (action, BY_ACTION[action].cap)
    for action in ("kill", "start", "pause", "isolate", "add", "undo", "write")
)
STYLES: Final = f"{OWN} 'unsafe-inline'"
"""xterm puts its own into the page."""


class ViewerProcess(AppService):
    """Runs `tui.web.viewer` for one page. It never outlives its page."""

    watch = ViewerOptions("")
    feed: socket.socket | None = None

    async def _open_app_process(
        self, width: int = 80, height: int = 24
    ) -> asyncio.subprocess.Process:
        """Without a shell, and with the one socket that it may have."""
        ends = () if self.feed is None else (self.feed.fileno(),)
        order = msgspec.json.encode(self.watch).decode()
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", "tui.web.viewer", order),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env={**self._build_environment(width, height), "TEXTUAL_FPS": "30"},
            pass_fds=ends,
        )
        if self.feed is not None:
            self.feed.close()
        self._process, self._stdin = process, process.stdin
        return process

    async def end(self) -> None:
        """Ask it to end, then end it."""
        with suppress(TimeoutError, Exception):
            async with asyncio.timeout(ENDS_WITHIN_S):
                await self.stop()
        process = self._process
        if process is not None:
            await end_child(process)


class DashboardSite(Site):
    """The page and its terminals. Who looks at one costs a process, which ends before his place is free."""

    folder = "tui.web"
    names = ("page.html", "page.css", "page.js")
    message_bytes_max = INPUT_MAX
    viewers_max = VIEWERS_MAX
    no_page = "a terminal is opened by this server's page\n"

    def __init__(self, options: SiteOptions, handover: socket.socket) -> None:
        super().__init__(options.host, options.token)
        self._options = options
        self._handover = handover
        self._viewers: set[ViewerProcess] = set()
        self._downloads = DownloadManager()

    async def end(self, why: str = "") -> None:
        del why
        await asyncio.gather(*(viewer.end() for viewer in [*self._viewers]))

    def app(self) -> web.Application:
        app = super().app()
        app.router.add_get("/ws/{token}", self.socket)
        app.router.add_static("/static", STATIC)
        return app

    def given_token(self, request: web.Request) -> str:
        """A terminal's is part of its path: textual's script adds a query of its own to the address."""
        if request.path.startswith("/ws"):
            return request.match_info.get("token", "")
        return super().given_token(request)

    def room_for(self, *, acts: bool) -> bool:
        return len(self.pages) < VIEWERS_MAX + (ACTING_MAX if acts else 0)

    async def page(self, request: web.Request) -> web.Response:
        acts = self.admit(request)
        path = f"/ws/{self.token}" if acts else "/ws"
        size = request.query.get("fontsize", "")
        text = self._files["page.html"].format(
            title=escape(self._options.title),
            socket=escape(f"ws://{request.host}{path}"),
            size=size if size.isascii() and size.isdigit() and 4 <= int(size) <= 64 else "",
            keys=_buttons(_SCREENS) + _buttons((*_ACTING, *_LOOKING) if acts else _LOOKING),
        )
        return sent(request, text, "text/html", styles=STYLES)

    async def attend(self, page: OpenPage, request: web.Request) -> None:
        """A terminal: what the page says goes to the viewer's process, and what that draws comes back."""
        line = page.line

        async def close() -> None:
            await line.close()

        viewer = ViewerProcess(
            "",  # textual would run this command; `_open_app_process` starts ours
            write_bytes=line.send_bytes,
            write_str=line.send_str,
            close=close,
            download_manager=self._downloads,
        )
        self._viewers.add(viewer)
        try:
            self._connect(viewer, acts=page.acts)
            await viewer.start(*_size(request.query.get("width"), request.query.get("height")))
            async for message in line:
                if message.type is not WSMsgType.TEXT:
                    break
                if not await _pass_on(viewer, line, message.data):
                    break
        finally:
            await viewer.end()
            self._viewers.discard(viewer)

    def _connect(self, viewer: ViewerProcess, *, acts: bool) -> None:
        """Give a viewer what he looks at: the recording's name, or a socket to the dashboard."""
        options = self._options
        if options.recording:
            viewer.watch = ViewerOptions(
                options.title,
                recording=options.recording,
                appearance=options.appearance,
                refusal=A_RECORDING,
            )
            return
        ours, viewer.feed = socket.socketpair()
        with ours:
            socket.send_fds(self._handover, [ACTS if acts else LOOKS], [ours.fileno()])
        viewer.watch = ViewerOptions(
            options.title,
            viewer.feed.fileno(),
            acts,
            options.simulated,
            appearance=options.appearance,
            refusal=ONLY_LOOKS if options.token else ALL_LOOK,
        )


def _buttons(keys: Iterable[tuple[str, str]]) -> str:
    """A row of them."""
    row = (
        f'<button type="button" data-keys="{escape(json.dumps(sent)) if sent else ""}">{word}</button>'
        for word, sent in keys
    )
    return f"<div>{''.join(row)}</div>"


def _size(width: object, height: object) -> tuple[int, int]:
    sizes: list[int] = []
    for asked, (least, most), usual in zip((width, height), CELLS, (80, 24), strict=True):
        text = str(asked)
        found = int(text) if text.isascii() and text.isdigit() and len(text) < 6 else usual
        sizes.append(min(most, max(least, found)))
    return sizes[0], sizes[1]


async def _pass_on(viewer: ViewerProcess, page: web.WebSocketResponse, text: str) -> bool:
    """Pass a page's message on: keys, its size, a sign of life. False: it makes no sense."""
    try:
        match parse_json(text):
            case ["stdin", str(keys)]:
                await viewer.send_bytes(keys.encode())
            case ["resize", {"width": int(width), "height": int(height)}]:
                await viewer.set_terminal_size(*_size(width, height))
            case ["ping", data]:
                await page.send_json(["pong", data])
            case ["focus", *_]:
                await viewer.focus()
            case ["blur", *_]:
                await viewer.blur()
            case _:
                return False
    except ValueError:
        return False
    return True


if __name__ == "__main__":
    raise SystemExit(asyncio.run(run(DashboardSite)))
