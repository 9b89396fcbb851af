"""Server for the audience page. It runs in a separate process, so that viewers don't slow the
stage.

`tui.web.site` starts it as `python -m talk.presenter.audience_server FD` and stops it. Frames arrive
from the stage over a socket that is open while at least one viewer is connected. Viewers send no
input.
"""

from __future__ import annotations

import asyncio
import os
import socket
from typing import Final

from cluster.util.errors import ExitStatus
from cluster.util.undecodable import UNDECODABLE
from talk.pictures.svg import UPDATE_BYTES_MAX, SvgCanvas, update_decoder
from tui.web.handover import hand_over_connection
from tui.web.options import PERMISSION_READ, SiteOptions
from tui.web.site import Site, ViewerConnection, run_site

VIEWS_MAX: Final = 200
"""Maximum number of concurrent viewers. Each uses about 50 KB in this process."""
NICE: Final = 5
"""Niceness increment, which gives this process a lower CPU priority than the stage and its nodes.
"""


class AudienceSite(Site):
    folder = "talk.presenter.page"
    names = ("audience.html", "audience.css", "audience.js")
    viewers_max = VIEWS_MAX
    compress = False  # Compression would be repeated for every viewer.

    def __init__(self, options: SiteOptions, channel: socket.socket) -> None:
        super().__init__(options.host, options.token, SvgCanvas())
        self._handover = channel
        self._reader_task: asyncio.Task[None] | None = None

    async def disconnect_viewers(self, reason: str = "") -> None:
        await super().disconnect_viewers(reason)
        if self._reader_task is not None:
            self._reader_task.cancel()

    async def receive_until_closed(self, page: ViewerConnection) -> None:
        if self._reader_task is None:
            canvas = self.picture = SvgCanvas()
            self._reader_task = asyncio.create_task(
                self._receive_screen_updates(canvas), name="picture"
            )
        await super().receive_until_closed(page)

    def on_viewer_left(self) -> None:
        if not self.pages and self._reader_task is not None:
            self._reader_task.cancel()
            self._reader_task = None  # The next viewer requests a full frame again.

    async def _receive_screen_updates(self, canvas: SvgCanvas) -> None:
        """Receive screen updates from the talk's process. Stop when that process disconnects or the
        last viewer leaves.
        """
        local_end = await hand_over_connection(self._handover, PERMISSION_READ)
        local_end.setblocking(False)
        reader, writer = await asyncio.open_unix_connection(sock=local_end)
        try:
            while True:
                size = int.from_bytes(await reader.readexactly(4), "big")
                if size > UPDATE_BYTES_MAX:
                    break
                canvas.apply(update_decoder.decode(await reader.readexactly(size)))
                self.notify_viewers()
        except (asyncio.IncompleteReadError, ConnectionError, *UNDECODABLE):
            pass
        finally:
            writer.close()
        self._reader_task = None
        await self.disconnect_viewers()


def main() -> ExitStatus:
    os.nice(NICE)
    return asyncio.run(run_site(AudienceSite))


if __name__ == "__main__":
    raise SystemExit(main())
