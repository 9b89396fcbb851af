"""Runs a dashboard with `--serve`, and connects viewers to it without a browser."""

from __future__ import annotations

import asyncio
import os
import re
import sys
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final, NamedTuple

from aiohttp import ClientSession, ClientWebSocketResponse, WSMsgType

from tests.support.terminal_screen import Screen

ROOT: Final = Path(__file__).resolve().parents[3]
ENDS_WITHIN_S: Final = 20.0
SIZE: Final = (120, 36)
"""The size of the browser's terminal, as (columns, rows)."""


class Pages(NamedTuple):
    """The URLs of a served dashboard."""

    looks: str
    """The read-only URL, with the viewing token if there is one."""
    acts: str
    """The URL that lets a viewer inject faults, or empty if there is none."""

    @property
    def origin(self) -> str:
        """The HTTP origin (scheme, host and port) of the dashboard's web page."""
        return self.looks.rpartition("/")[0]

    @property
    def viewing_token(self) -> str:
        """The token that a read-only viewer needs, or empty if it needs none."""
        return self.looks.partition("?token=")[2]

    @property
    def token(self) -> str:
        """The token that lets a viewer inject faults."""
        return self.acts.partition("?token=")[2]


@asynccontextmanager
async def served(*words: str) -> AsyncGenerator[Pages]:
    """Run a command with `--serve 0` until the `with` block ends."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "masterless/__main__.py", *words, "--serve", "0"),
        stdin=DEVNULL,
        stdout=PIPE,
        cwd=ROOT,
        env={name: text for name, text in os.environ.items() if name != "NO_COLOR"},
    )
    assert process.stdout is not None
    try:
        async with asyncio.timeout(60):
            await process.stdout.readline()
            line = (await process.stdout.readline()).decode()
        fields = line.split()
        yield Pages(fields[2], fields[-1] if fields[3:] else "")
    finally:
        if process.returncode is None:
            process.terminate()
        async with asyncio.timeout(ENDS_WITHIN_S):
            await process.wait()


class Viewer:
    """A WebSocket client that rebuilds the screen from incremental updates."""

    def __init__(self, socket: ClientWebSocketResponse) -> None:
        self.socket = socket
        self._screen = Screen()

    async def press(self, keys: str) -> None:
        """Send key presses to the dashboard."""
        await self.socket.send_json(["stdin", keys])

    async def until(self, text: str, within: float = 30.0) -> None:
        """Read until the text is on the screen, or raise TimeoutError with the screen's content."""
        try:
            async with asyncio.timeout(within):
                while text not in self.screen():
                    assert await self.read(), f"it ended before {text!r}"
        except TimeoutError:
            raise TimeoutError(f"no {text!r} in\n{self.screen()}") from None

    async def until_alive(self, count: int, within: float = 30.0) -> None:
        """Read until the home screen shows exactly this many nodes as alive."""
        async with asyncio.timeout(within):
            while not re.search(rf" {count} of \d+ alive", self.screen()):
                assert await self.read(), f"the stream ended with this screen:\n{self.screen()}"

    def screen(self) -> str:
        return self._screen.text()

    async def read(self) -> bool:
        """Read one message, and return False if the connection has closed."""
        message = await self.socket.receive()
        if message.type is WSMsgType.BINARY:
            self._screen.write(message.data)
        return message.type in (WSMsgType.BINARY, WSMsgType.TEXT)


@asynccontextmanager
async def viewer(session: ClientSession, pages: Pages, token: str = "") -> AsyncGenerator[Viewer]:
    """Connect a viewer. Raises WSServerHandshakeError if the server rejects it."""
    path = f"ws/{token}" if token else "ws"
    async with session.ws_connect(
        f"{pages.origin}/{path}?width={SIZE[0]}&height={SIZE[1]}",
        headers={"Origin": pages.origin},
        max_msg_size=0,
    ) as socket:
        yield Viewer(socket)
