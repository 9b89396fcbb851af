"""Serves the dashboard as a web page, with a browser terminal and one process per viewer.

The page's script and the protocol for viewer processes come from textual-serve. This module
supplies its own page and routes, because the textual-serve server doesn't check request origins,
loads a font from a third party, and prints to the terminal that shows the demo.

A viewer can control the cluster if its URL contains the control token. If the site has a viewing
token, every other viewer needs that token for the page and for the WebSocket. Only the scripts and
style sheets, which are the same for every cluster, need no token.

Only this server checks the tokens. The viewer's process gets a socket to the dashboard, which
accepts or ignores requests according to the result.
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
from msgspec.structs import replace
from textual_serve.app_service import AppService
from textual_serve.download_manager import DownloadManager

from cluster.observe.view.screen_names import SCREEN_TITLES, TAB_DIGITS
from cluster.runtime.child_start import start_child
from cluster.runtime.process import kill_child
from cluster.util.input_limits import parse_json
from tui.keymap import BY_ACTION
from tui.web.handover import hand_over_connection
from tui.web.options import (
    PERMISSION_CONTROL,
    PERMISSION_READ,
    READ_ONLY_NOTICE,
    RECORDING_NOTICE,
    TOKEN_REQUIRED_NOTICE,
    SiteOptions,
    ViewerOptions,
)
from tui.web.site import CSP_SELF, Site, ViewerConnection, matches_token, run_site, secure_response

VIEWERS_MAX: Final = 8
"""Maximum number of concurrent viewers. Each viewer runs in a process of about 47 MB."""
CONTROL_VIEWERS_MAX: Final = 2
"""Additional slots for viewers with the token, so that read-only viewers cannot lock them out."""
INPUT_MAX: Final = 4_096
"""Maximum size in bytes of a message from the browser, such as a key press or a resize."""
TERMINAL_SIZE_LIMITS: Final = ((20, 400), (5, 200))
"""The (minimum, maximum) number of columns and of rows of a browser terminal."""
ENDS_WITHIN_S: Final = 3.0
VIEWING_TOKEN_REQUIRED: Final = (
    "the token is missing or invalid. Open the URL that the command printed, which P shows in its "
    "dashboard. The token changes each time that the command starts.\n"
)
STATIC: Final = Path((find_spec("textual_serve") or sys.exit(2)).origin or "").parent / "static"

_SCREEN_BUTTONS: Final = tuple((SCREEN_TITLES[tab], digit) for tab, digit in TAB_DIGITS.items())
_VIEW_BUTTONS: Final = (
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
"""Touch buttons for all viewers, as (label, terminal input). The last one opens a phone's keyboard.
"""
_CONTROL_BUTTONS: Final = tuple(
    (action, BY_ACTION[action].key_label)
    for action in ("kill", "start", "pause", "isolate", "add", "undo", "write")
)
STYLES: Final = f"{CSP_SELF} 'unsafe-inline'"
"""Allowed style sources for the Content Security Policy. xterm.js needs inline styles."""


class ViewerProcess(AppService):
    """The `tui.web.viewer` process for one browser connection. It stops when the connection closes."""

    watch = ViewerOptions("")
    feed: socket.socket | None = None

    async def _open_app_process(
        self, width: int = 80, height: int = 24
    ) -> asyncio.subprocess.Process:
        """Start the viewer process without a shell, and pass it only the socket to the dashboard."""
        descriptors = () if self.feed is None else (self.feed.fileno(),)
        options_json = msgspec.json.encode(self.watch).decode()
        try:
            process = await start_child(
                *(sys.executable, "-P", "-m", "tui.web.viewer", options_json),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                env={**self._build_environment(width, height), "TEXTUAL_FPS": "30"},
                pass_fds=descriptors,
            )
        finally:
            if self.feed is not None:
                self.feed.close()
        self._process, self._stdin = process, process.stdin
        return process

    async def stop_or_kill(self) -> None:
        """Ask the viewer process to exit, and terminate it if it doesn't."""
        with suppress(Exception):
            async with asyncio.timeout(ENDS_WITHIN_S):
                await self.stop()
        if self._process is not None:
            await kill_child(self._process)


class DashboardSite(Site):
    """The web server for the dashboard. A viewer counts towards the connection limit until its
    process has exited.
    """

    folder = "tui.web"
    names = ("page.html", "page.css", "page.js")
    message_bytes_max = INPUT_MAX
    viewers_max = VIEWERS_MAX
    no_page = "only this server's web page can open a terminal\n"

    def __init__(self, options: SiteOptions, parent_socket: socket.socket) -> None:
        super().__init__(options.host, options.token)
        self._options = options
        self._handover = parent_socket
        self._viewers: set[ViewerProcess] = set()
        self._downloads = DownloadManager()

    async def disconnect_viewers(self, reason: str = "") -> None:
        del reason
        await asyncio.gather(*(viewer.stop_or_kill() for viewer in [*self._viewers]))

    def build_app(self) -> web.Application:
        app = super().build_app()
        app.router.add_get("/ws/{token}", self.serve_websocket)
        app.router.add_static("/static", STATIC)
        return app

    def request_token(self, request: web.Request) -> str:
        """Return the request's token.

        A WebSocket request has the token in its path, because Textual's script appends its own
        query string.
        """
        if request.path.startswith("/ws"):
            return request.match_info.get("token", "")
        return super().request_token(request)

    def verify_token(self, request: web.Request) -> bool:
        """Return whether the request has the control token. Raise HTTPForbidden if it may not even
        watch.
        """
        if not self._options.viewing_token:
            return super().verify_token(request)
        token = self.request_token(request)
        if matches_token(token, self.token):
            return True
        if matches_token(token, self._options.viewing_token):
            return False
        raise web.HTTPForbidden(text=VIEWING_TOKEN_REQUIRED)

    def can_accept_viewer(self, *, can_inject_faults: bool) -> bool:
        return len(self.pages) < VIEWERS_MAX + (CONTROL_VIEWERS_MAX if can_inject_faults else 0)

    async def serve_page(self, request: web.Request) -> web.Response:
        has_token = self.verify_token(request)
        token = self.request_token(request)
        path = f"/ws/{token}" if token else "/ws"
        size = request.query.get("fontsize", "")
        text = self._files["page.html"].format(
            title=escape(self._options.title),
            socket=escape(f"ws://{request.host}{path}"),
            size=size if size.isascii() and size.isdigit() and 4 <= int(size) <= 64 else "",
            keys=_button_row_html(_SCREEN_BUTTONS)
            + _button_row_html((*_CONTROL_BUTTONS, *_VIEW_BUTTONS) if has_token else _VIEW_BUTTONS),
        )
        return secure_response(request, text, "text/html", csp_style_sources=STYLES)

    async def serve_viewer(self, page: ViewerConnection, request: web.Request) -> None:
        """Start a viewer process, and relay browser input to it and its output to the browser."""
        websocket = page.line

        async def close() -> None:
            await websocket.close()

        viewer = ViewerProcess(
            "",  # The command is unused, because `_open_app_process` is overridden.
            write_bytes=websocket.send_bytes,
            write_str=websocket.send_str,
            close=close,
            download_manager=self._downloads,
        )
        self._viewers.add(viewer)
        try:
            await self._attach_data_source(viewer, can_inject_faults=page.acts)
            await viewer.start(
                *_parse_terminal_size(request.query.get("width"), request.query.get("height"))
            )
            async for message in websocket:
                if message.type is not WSMsgType.TEXT:
                    break
                if not await _try_handle_message(viewer, websocket, message.data):
                    break
        finally:
            await viewer.stop_or_kill()
            self._viewers.discard(viewer)

    async def _attach_data_source(self, viewer: ViewerProcess, *, can_inject_faults: bool) -> None:
        """Configure a viewer's data source: either the recording's path or a socket to the
        dashboard.
        """
        options = self._options
        watch = ViewerOptions(options.title, appearance=options.appearance)
        if options.recording:
            viewer.watch = replace(watch, recording=options.recording, refusal=RECORDING_NOTICE)
            return
        permission = PERMISSION_CONTROL if can_inject_faults else PERMISSION_READ
        viewer.feed = await hand_over_connection(self._handover, permission)
        viewer.watch = replace(
            watch,
            feed=viewer.feed.fileno(),
            acts=can_inject_faults,
            simulated=options.simulated,
            refusal=TOKEN_REQUIRED_NOTICE if options.token else READ_ONLY_NOTICE,
        )


def _button_row_html(labels_and_inputs: Iterable[tuple[str, str]]) -> str:
    """Return the HTML for a row of touch buttons."""
    row = (
        f'<button type="button" data-keys="{escape(json.dumps(terminal_input)) if terminal_input else ""}">{label}</button>'
        for label, terminal_input in labels_and_inputs
    )
    return f"<div>{''.join(row)}</div>"


def _parse_terminal_size(width: object, height: object) -> tuple[int, int]:
    """Parse a terminal size from the browser, and clamp it to the supported range."""
    sizes: list[int] = []
    for requested, (minimum, maximum), default in zip(
        (width, height), TERMINAL_SIZE_LIMITS, (80, 24), strict=True
    ):
        text = str(requested)
        size = int(text) if text.isascii() and text.isdigit() and len(text) < 6 else default
        sizes.append(min(maximum, max(minimum, size)))
    return sizes[0], sizes[1]


async def _try_handle_message(
    viewer: ViewerProcess, websocket: web.WebSocketResponse, text: str
) -> bool:
    """Handle a browser message, such as a key press, resize or ping. Return False if it is invalid."""
    try:
        match parse_json(text):
            case ["stdin", str(keys)]:
                await viewer.send_bytes(keys.encode())
            case ["resize", {"width": int(width), "height": int(height)}]:
                await viewer.set_terminal_size(*_parse_terminal_size(width, height))
            case ["ping", data]:
                await websocket.send_json(["pong", data])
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
    raise SystemExit(asyncio.run(run_site(DashboardSite)))
