"""Connects Python in a web worker to the page: a Textual driver, and the browser's kinds of workers.

Both sides exchange JSON objects with a `type`. `page/page.js` is the other side.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace
from textual import events
from textual._xterm_parser import XTermParser
from textual.app import App
from textual.driver import Driver
from textual.geometry import Size

from cluster.sim.interactive.commands import AdvanceTime, SimCommand, SimResponse
from cluster.sim.interactive.links import ReplayLink
from cluster.sim.interactive.session import WatchSession
from cluster.sim.workers import (
    ANSWER,
    FAILED,
    PROGRESS,
    ProgressCallback,
    WorkerDiedError,
    WorkFailedError,
    load_handler,
)
from masterless.site.link_replay import LinkReplay
from masterless.site.pictures.geometry import SQUARE_SIZE

PROGRESS_FILE: Final = Path("/app/completed.txt")
"""The copy of the list of completed lessons, which the page keeps in the browser's storage."""
PLACES_MAX: Final = 30
_ENTER: Final = "\x1b[?1049h\x1b[?25l\x1b[?1000h\x1b[?1006h\x1b[?2004h"
"""Selects the alternate screen, hides the cursor, and enables mouse reports and bracketed paste."""


class PageMessage(Struct, frozen=True):
    """A message from the page. Its type decides which fields it has."""

    type: str
    text: str = ""
    size: tuple[int, int] = (0, 0)
    job: int = 0
    body: bytes = b""


class Page:
    """The page, as Python sees it."""

    def __init__(
        self, post_message: Callable[[str], None], terminal_size: tuple[int, int] = (0, 0)
    ) -> None:
        self._post = post_message
        self.size = terminal_size
        """The columns and rows of the terminal."""
        self.picture_size = (SQUARE_SIZE, SQUARE_SIZE)
        """The width and height of the cluster's picture, in CSS pixels."""
        self.places: dict[str, str] = {}
        """Where the visitor of this tab has come to, by the fragment of a run or a lesson."""
        self.replies: dict[int, asyncio.Queue[PageMessage]] = {}
        """The unread messages of each running `WebWorker`."""
        self.fragment: str | None = None
        """The fragment that was last put in the address bar, or None if the browser has changed it."""

    def show_fragment(self, fragment: str) -> None:
        """Add an entry to the browser's history. If the browser has just navigated, correct its
        entry instead, so that Back can leave it.
        """
        if fragment != self.fragment:
            self.send("location", text=fragment, is_new=self.fragment is not None)
            self.fragment = fragment

    def keep_place(self, fragment: str, place: str) -> None:
        """Store the place at which a fragment opens in this tab. An empty place is its beginning."""
        if place == self.places.get(fragment, ""):
            return
        others = [item for item in self.places.items() if item[0] != fragment]
        self.places = dict(others[-PLACES_MAX:]) | ({fragment: place} if place else {})
        self.send("places", text=msgspec.json.encode(self.places).decode())

    def send(self, kind: str, **fields: object) -> None:
        self._post(msgspec.json.encode({"type": kind, **fields}).decode())


class PageDriver(Driver):
    """A Textual driver whose terminal is xterm.js."""

    def __init__(self, page: Page, app: App[Any], **options: Any) -> None:
        super().__init__(app, **options)
        self._page = page

    def write(self, data: str) -> None:
        self._page.send("output", text=data)

    def start_application_mode(self) -> None:
        self.write(_ENTER)
        self.resize()

    def resize(self) -> None:
        size = Size(*self._page.size)
        self.process_message(events.Resize(size, size))

    def feed_input(self, text: str) -> None:
        """Parse input. xterm.js never splits an escape sequence, so a lone ESC is the Escape key."""
        keys = [events.Key("escape", text)] if text == "\x1b" else XTermParser().feed(text)
        for event in keys:
            self.process_message(event)

    def disable_input(self) -> None:
        """Do nothing, because there is no input thread to stop."""

    def stop_application_mode(self) -> None:
        """Leave the last frame on the screen until the next app replaces it."""


class LocalSimulation:
    """A `WorkerHandle` that runs the interactive simulation in the dashboard's own thread.

    Each request ends within a frame or two, and a second Pyodide would delay the first frame.
    """

    def __init__(
        self, link: ReplayLink, is_seeking: Callable[[], bool], is_paused: Callable[[], bool]
    ) -> None:
        self.session = WatchSession()
        self.replay = LinkReplay(self.session, link)
        self.rests_at = 0
        """The simulated time at which the run waits for the visitor's first action, or 0."""
        self._is_seeking = is_seeking
        self._is_paused = is_paused

    async def request_async(
        self,
        request: SimCommand,
        on_progress: ProgressCallback | None = None,  # noqa: ARG002
    ) -> SimResponse:
        is_seeking = self._is_seeking()
        if (
            isinstance(request, AdvanceTime)
            and not is_seeking
            and 0 < self.rests_at < request.until
        ):
            response = self.session.handle_command(replace(request, until=self.rests_at))
            return replace(response, behind=True)
        return self.replay.handle_command(
            request, is_seeking=is_seeking, is_paused=self._is_paused()
        )

    async def end(self) -> None:
        """Do nothing, because the simulation runs only during a request."""


class WebWorker:
    """A `WorkerHandle` that runs long jobs, such as those of the Compare tab, in another web worker."""

    _numbers = count(1)

    def __init__(self, page: Page, function_path: str, reply_type: type) -> None:
        self._page, self._function, self._reply = page, function_path, reply_type
        self._number = next(self._numbers)
        self._replies = page.replies[self._number] = asyncio.Queue[PageMessage]()

    async def request_async(
        self, request: object, on_progress: ProgressCallback | None = None
    ) -> Any:
        body = msgspec.msgpack.encode(request)
        self._page.send("request", job=self._number, function=self._function, body=body)
        while (message := await self._replies.get()).text.encode() == PROGRESS:
            if on_progress is not None:
                on_progress(message.body.decode())
        if message.text.encode() == ANSWER:
            return msgspec.msgpack.decode(message.body, type=self._reply)
        if message.text.encode() == FAILED:
            raise WorkFailedError(message.body.decode())
        raise WorkerDiedError

    async def end(self) -> None:
        self._page.replies.pop(self._number, None)
        self._page.send("end", job=self._number)


def serve_job(function_path: str, post_message: Callable[[str], None]) -> Callable[[str], None]:
    """Return the message handler of the web worker that runs `function_path` for a `WebWorker`."""
    page = Page(post_message)

    def reply(kind: bytes, body: bytes) -> None:
        page.send("reply", text=kind.decode(), body=body)

    respond = load_handler(function_path, lambda text: reply(PROGRESS, text.encode()))
    return lambda text: reply(*respond(msgspec.json.decode(text, type=PageMessage).body))
