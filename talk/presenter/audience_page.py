"""The stage's side of the audience page, which sends rendered frames to the page's server process.

The server (`talk.presenter.audience_server`) connects when the first viewer arrives. The stage sends
the changed rows of each frame once, regardless of the number of viewers, and sends nothing while
there are no viewers. It accepts no input from the server, so viewers can't change slides or affect
the cluster.

The dashboard uses one process per viewer, because each viewer selects a screen. Here, up to 200
viewers see the same frame, so it is rendered once and displayed as SVG, which scales to any browser
window. An embedded terminal would need the stage's exact size in every browser.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from time import monotonic
from typing import Final

from talk.pictures.svg import SvgUpdate, TalkDisplay, encode_update
from tui.draw.frame import Frame
from tui.draw.svg import background_hex, text_runs
from tui.draw.themes import Theme
from tui.web.dashboard_page import ConnectedViewer, WebServerProcess
from tui.web.options import LOOPBACK, SiteOptions, url_host

PICTURES_HZ: Final = 10
"""Maximum frames per second. A higher rate would animate more smoothly but drain phone batteries
faster.
"""


class AudiencePage:
    """The audience page that `talk --serve` provides."""

    def __init__(
        self, stage: TalkDisplay, host: str, port: int, clock: Callable[[], float] = monotonic
    ) -> None:
        self._stage = stage
        self._clock = clock
        self._host = host
        self._server = WebServerProcess(
            SiteOptions(port, host, "talk"),
            lambda connection, _acts: self._accept(connection),
            "talk.presenter.audience_server",
        )
        self._viewers: dict[ConnectedViewer, Frame | None] = {}
        """The last frame that was sent on each connection."""
        self._tasks: set[asyncio.Task[None]] = set()
        self._sent_s = 0.0

    @property
    def address(self) -> str:
        """The page's URL, or an empty string before the server has started."""
        port = self._server.address.rpartition(":")[2]
        return f"http://{url_host(self._host)}:{port}/" if port else ""

    @property
    def startup_message(self) -> str:
        local = self._host in LOOPBACK
        audience = "anyone on this machine" if local else "ANYONE WHO CAN REACH THIS MACHINE"
        return f"{audience} can watch at {self.address}"

    async def start(self) -> None:
        """Start the server process and wait until it's listening. Raise `ServeError` on failure."""
        await self._server.start()

    def send_current_screen(self) -> None:
        """Send the current screen to the audience's web page.

        Nothing is sent if the screen is unchanged or the previous update was too recent. The talk's
        app calls this method after each tick.
        """
        now = self._clock()
        if not self._viewers or now - self._sent_s < 1 / PICTURES_HZ:
            return
        frame = self._stage.frame
        if not frame.width:
            return
        for viewer, previous in list(self._viewers.items()):
            if frame is previous:
                continue
            self._sent_s = now
            update = self._build_update(frame, previous)
            # The stage repaints twice per second even if nothing changed.
            if not update.rows or viewer.try_send(encode_update(update)):
                self._viewers[viewer] = frame
            else:
                del self._viewers[viewer]
                viewer.disconnect()

    def _build_update(self, frame: Frame, previous: Frame | None) -> SvgUpdate:
        size = frame.width, frame.height
        changed = [
            y
            for y in range(frame.height)
            if previous is None
            or (previous.width, previous.height) != size
            or frame.chars[y] != previous.chars[y]
            or frame.inks[y] != previous.inks[y]
        ]
        palette = self._stage.palette
        theme = Theme("truecolor", palette)
        rows = {y: list(text_runs(frame, y, theme)) for y in changed}
        return SvgUpdate(*size, background_hex(palette), self._stage.slide_title, rows, frame.words)

    def _accept(self, connection: socket.socket) -> None:
        task = asyncio.create_task(self._serve(connection), name="audience page")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _serve(self, connection: socket.socket) -> None:
        reader, writer = await asyncio.open_unix_connection(sock=connection, limit=1)
        viewer = ConnectedViewer(reader, writer)
        self._viewers[viewer] = None
        try:
            # The server never sends data, so any byte or EOF ends the connection.
            await reader.read(1)
        except ConnectionError:
            pass
        finally:
            self._viewers.pop(viewer, None)
            viewer.disconnect()

    async def stop(self) -> None:
        await self._server.stop()
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)
            await asyncio.sleep(0)  # Closed transports are released in the next loop iteration.
