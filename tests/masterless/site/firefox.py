"""A minimal WebDriver BiDi client that opens one page in headless Firefox."""

from __future__ import annotations

import asyncio
import json
import os
import re
import shutil
import signal
from asyncio.subprocess import DEVNULL
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Final

from aiohttp import ClientSession, ClientWebSocketResponse

from tests.masterless.site.hosting import PATIENCE_S
from tests.support.setup_errors import setting_up

FIREFOX: Final = shutil.which("firefox-esr") or ""
_OFFLINE: Final = 'user_pref("network.dns.disabled", true);\nuser_pref("network.proxy.type", 0);\n'
"""Preferences that keep Firefox from contacting its own services."""
_POLL_S: Final = 0.2


class FirefoxPage:
    def __init__(self, socket: ClientWebSocketResponse) -> None:
        self._socket, self._context = socket, ""
        self.errors: list[str] = []

    async def _send(self, method: str, **params: object) -> Any:
        await self._socket.send_json({"id": 1, "method": method, "params": params})
        reply = await self._socket.receive_json(timeout=PATIENCE_S)
        assert reply["type"] == "success", reply
        return reply["result"]

    async def open(self, url: str) -> None:
        await self._send("session.new", capabilities={})
        self._context = (await self._send("browsingContext.create", type="tab"))["context"]
        await self._send(
            "browsingContext.navigate", context=self._context, url=url, wait="complete"
        )

    async def evaluate(self, expression: str) -> Any:
        reply = await self._send(
            "script.evaluate",
            expression=f"JSON.stringify(({expression}) ?? null)",
            target={"context": self._context},
            awaitPromise=False,
        )
        assert reply["type"] == "success", reply
        return json.loads(reply["result"]["value"])

    async def until(self, expression: str, within: float = PATIENCE_S) -> None:
        async with asyncio.timeout(within):
            while not await self.evaluate(expression):  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)


@asynccontextmanager
async def firefox(profile: Path, url: str) -> AsyncGenerator[FirefoxPage]:
    """Open a URL in a new browser. Stop the browser and its child processes on exit."""
    (profile / "user.js").write_text(_OFFLINE)
    log = profile / "firefox.log"
    with log.open("w") as output:
        process = await asyncio.create_subprocess_exec(
            *(FIREFOX, "--headless", "--no-remote", "--remote-debugging-port=0"),
            *("--profile", str(profile), "about:blank"),
            stdin=DEVNULL,
            stdout=output,
            stderr=output,
            env={**os.environ, "HOME": str(profile), "TMPDIR": str(profile)},
            start_new_session=True,
        )
    try:
        with setting_up("Firefox"):
            async with asyncio.timeout(PATIENCE_S):
                while not (address := re.search(r"(ws://\S+)\n", log.read_text())):
                    assert process.returncode is None, log.read_text()
                    await asyncio.sleep(_POLL_S)
        async with ClientSession() as client, client.ws_connect(f"{address[1]}/session") as socket:
            page = FirefoxPage(socket)
            await page.open(url)
            yield page
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()
