"""A fake slide display and the web page that shows it to the audience, for tests."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import Any

from aiohttp import ClientSession, ClientWebSocketResponse, WSMsgType

from talk.presenter.audience_page import AudiencePage
from tui.draw.frame import Frame
from tui.draw.themes import Palette

WITHIN_S = 30.0


class Easel:
    """A fake of the talk's slide display (stage) that always shows one frame."""

    def __init__(self) -> None:
        self.frame = Frame(60, 12)
        self.slide_title = "One idea"
        self.palette: Palette = "dark"
        self.paint("nobody is in charge")

    def paint(self, text: str, y: int = 3) -> None:
        """Replace the frame with one that shows this text."""
        frame = self.frame.copy()
        frame.text(2, y, f"{text:<50}", "title")
        self.frame = frame


@asynccontextmanager
async def shown(host: str = "127.0.0.1") -> AsyncGenerator[tuple[AudiencePage, Easel]]:
    """Serve the audience page, and update it on every tick."""
    easel = Easel()
    page_server = AudiencePage(easel, host, 0)
    await page_server.start()

    async def run() -> None:
        while True:
            # Copy the frame, because the real slide display creates a new frame even when nothing
            # has changed.
            easel.frame = easel.frame.copy()
            page_server.send_current_screen()
            await asyncio.sleep(1 / 30)

    running = asyncio.create_task(run())
    try:
        yield page_server, easel
        assert not running.done(), "the stage has died"
    finally:
        running.cancel()
        await asyncio.wait([running])
        await page_server.stop()


def local(page_server: AudiencePage) -> str:
    """Return the page's loopback URL, with a trailing slash."""
    return f"http://127.0.0.1:{page_server.address.rsplit(':', 1)[1]}"


@asynccontextmanager
async def looking(session: ClientSession, base: str) -> AsyncGenerator[Onlooker]:
    """Connect a viewer. Raises WSServerHandshakeError if the server rejects it."""
    headers = {"Origin": base.removesuffix("/")}
    async with session.ws_connect(f"{base}ws", headers=headers) as line:
        yield Onlooker(line)


class Onlooker:
    """A WebSocket client that receives the slides in the same way as an audience member's browser."""

    def __init__(self, line: ClientWebSocketResponse) -> None:
        self.line = line
        self.rows: dict[str, list[list[Any]]] = {}
        self.pictures = 0

    @property
    def text(self) -> str:
        """The displayed text."""
        ordered = sorted(self.rows.items(), key=lambda item: int(item[0]))
        return "\n".join(" ".join(str(run[2]) for run in row) for _, row in ordered)

    async def until(self, text: str) -> None:
        """Wait until the text is displayed."""
        async with asyncio.timeout(WITHIN_S):
            while text not in self.text:
                picture = await self.line.receive_json()
                assert picture["rows"], "an unchanged frame is not sent again"
                self.rows |= picture["rows"]
                self.pictures += 1

    async def ends(self) -> None:
        """Wait until the server closes the connection."""
        async with asyncio.timeout(WITHIN_S):
            while (await self.line.receive()).type is WSMsgType.TEXT:
                pass
