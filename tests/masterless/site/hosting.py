"""Helpers that serve the built web site from a static file server, and control it in Chromium."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

from aiohttp import web

from tests.support.chromium import Page

PREFIX: Final = "/courses/cs-101/"
LIVE: Final = "document.body?.dataset.state === 'live'"
SCREEN: Final = "document.querySelector('.xterm-rows').textContent.replaceAll('\\u00a0', ' ')"
TEXT: Final = "document.getElementById('text').textContent"
VERDICT: Final = "document.getElementById('verdict').textContent"
NOTICE: Final = "document.getElementById('notice').textContent"
PATIENCE_S: Final = 240.0
"""Timeout for each wait, in seconds. Pyodide normally starts in seconds, but takes much longer on a
busy machine.
"""


@asynccontextmanager
async def serve(directory: Path, served: list[Path]) -> AsyncGenerator[str]:
    """Serve a directory below `PREFIX`, and yield its URL. Each file that is sent is added to `served`."""

    async def respond(request: web.Request) -> web.StreamResponse:
        path = directory / (request.match_info["path"] or "index.html")
        served.append(path)
        return web.FileResponse(path)

    app = web.Application()
    app.router.add_get(PREFIX + "{path:.*}", respond)
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        yield f"http://127.0.0.1:{runner.addresses[0][1]}{PREFIX}"
    finally:
        await runner.cleanup()


async def wait_for(page: Page, expression: str) -> Any:
    """Wait until an expression is truthy. Fail at once if the page reports that Python stopped."""
    failed = "document.body?.dataset.state === 'failed'"
    # An element would arrive in Python as an empty dictionary.
    result = f"((value) => value instanceof Element || value)({expression})"
    value = await page.until(f"({failed}) || {result}", PATIENCE_S)
    assert not await page.evaluate(failed), page.errors
    return value


async def centre_of(page: Page, selector: str) -> tuple[float, float]:
    box = await page.evaluate(
        f"document.querySelector({selector!r}).getBoundingClientRect().toJSON()"
    )
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2


async def click(page: Page, selector: str) -> None:
    await page.click(*await centre_of(page, selector))


async def run_command(page: Page, command: str) -> None:
    await page.press(":", *("Space" if char == " " else char for char in command), "Enter")
