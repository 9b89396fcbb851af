"""A minimal DevTools protocol client that controls headless Chromium in tests.

    async with chromium(tmp_path) as browser:
        page = await browser.open("http://127.0.0.1:8000/")
        await page.until("document.title === 'masterless: demo'")

The browser can reach only localhost. `CHROMIUM` is empty if no browser is installed, and
`NEEDS_CHROMIUM` then skips the test. Every wait has a deadline, and a timeout reports the page's
errors.
"""

from __future__ import annotations

import asyncio
import base64
import json
import os
import shutil
import signal
from asyncio.subprocess import DEVNULL, Process
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Final

import pytest
from aiohttp import ClientSession, ClientWebSocketResponse, WSMsgType

from tests.support.setup_errors import SetupError

CHROMIUM: Final = next(
    filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), ""
)
NEEDS_CHROMIUM: Final = pytest.mark.skipif(not CHROMIUM, reason="chromium is not installed")
STARTS_WITHIN_S: Final = 60.0
ANSWERS_WITHIN_S: Final = 60.0
ENDS_WITHIN_S: Final = 5.0
MESSAGE_BYTES_MAX: Final = 64 * 1_048_576
"""Maximum size of a DevTools message in bytes. A base64-encoded screenshot must fit."""
POLL_S: Final = 0.05
KEYS: Final[dict[str, tuple[str, int, str]]] = {
    "Enter": ("Enter", 13, "\r"),
    "Escape": ("Escape", 27, ""),
    "Tab": ("Tab", 9, ""),
    "Backspace": ("Backspace", 8, ""),
    "Space": ("Space", 32, " "),
    "ArrowLeft": ("ArrowLeft", 37, ""),
    "ArrowUp": ("ArrowUp", 38, ""),
    "ArrowRight": ("ArrowRight", 39, ""),
    "ArrowDown": ("ArrowDown", 40, ""),
    "PageUp": ("PageUp", 33, ""),
    "PageDown": ("PageDown", 34, ""),
}
"""The special keys, each as (DOM key code, Windows virtual key code, inserted text)."""


class ChromiumError(Exception):
    """The browser reported an error or did not respond in time."""


class CommandRejectedError(ChromiumError):
    """The browser responded to a DevTools command with an error."""


class Page:
    """A browser tab."""

    def __init__(self, browser: Browser, session: str, target: str) -> None:
        self._browser = browser
        self._session = session
        self._target = target
        self.errors: list[str] = []
        """The page's console errors, including uncaught exceptions and failed requests."""
        self.requests: list[str] = []
        """Every URL that the page requested, including WebSocket URLs."""

    async def evaluate(self, expression: str) -> Any:
        """Evaluate JavaScript and return its awaited value. Raise `ChromiumError` if it throws."""
        message = await self.send(
            "Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True
        )
        if "exceptionDetails" in message:
            raise ChromiumError(_exception(message["exceptionDetails"]))
        return message["result"].get("value")

    async def until(self, expression: str, within: float = 60.0) -> Any:
        """Poll an expression until it is truthy, and return it. Raise `ChromiumError` on timeout."""
        rejection = ""
        try:
            async with asyncio.timeout(within):
                while True:
                    try:
                        if value := await self.evaluate(expression):
                            return value
                    except CommandRejectedError as error:
                        rejection = f"\n{error}"  # A navigation cancels the poll that is in flight.
                    await asyncio.sleep(POLL_S)
        except TimeoutError:
            details = f"{expression}\n{self.errors}{rejection}"
            raise ChromiumError(f"not within {within:g} s: {details}") from None

    async def press(self, *keys: str) -> None:
        """Press the keys in order. Each key is a character or a name in `KEYS`."""
        for key in keys:
            code, number, text = KEYS.get(key, ("", 0, key))
            event = {"key": " " if key == "Space" else key, "text": text}
            event |= {"code": code, "windowsVirtualKeyCode": number} if code else {}
            kind = "keyDown" if text else "rawKeyDown"
            await self.send("Input.dispatchKeyEvent", type=kind, **event)
            await self.send("Input.dispatchKeyEvent", type="keyUp", **{**event, "text": ""})

    async def click(self, x: float, y: float) -> None:
        """Click at a position, given in CSS pixels."""
        for kind in ("mousePressed", "mouseReleased"):
            await self.send(
                "Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1
            )

    async def viewport(self, width: int, height: int, *, phone: bool = False) -> None:
        """Resize the viewport, in pixels. `phone` also enables touch input.

        The device pixel ratio stays 1, because a canvas reports its real size despite emulation.
        """
        await self.send(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=phone,
        )
        await self.send("Emulation.setTouchEmulationEnabled", enabled=phone)

    async def screenshot(self, path: Path | None = None) -> bytes:
        """Return a PNG screenshot, and also save it to `path` if one is given."""
        message = await self.send("Page.captureScreenshot", format="png")
        image = base64.b64decode(message["data"])
        if path is not None:
            path.write_bytes(image)  # noqa: ASYNC240
        return image

    async def close(self) -> None:
        """Close the tab."""
        await self._browser.send("Target.closeTarget", {"targetId": self._target})

    async def send(self, method: str, **params: object) -> dict[str, Any]:
        """Send a DevTools command to this tab. Raise `ChromiumError` if the command fails."""
        return await self._browser.send(method, params, self._session)

    def on_event(self, method: str, params: dict[str, Any]) -> None:
        """Record the error or the request that a DevTools event reports."""
        match method:
            case "Runtime.exceptionThrown":
                self.errors.append(_exception(params["exceptionDetails"]))
            case "Runtime.consoleAPICalled" if params["type"] in ("error", "assert"):
                message = [
                    str(each.get("value", each.get("description"))) for each in params["args"]
                ]
                self.errors.append(" ".join(message))
            case "Log.entryAdded" if params["entry"]["level"] == "error":
                self.errors.append(f"{params['entry']['text']} {params['entry'].get('url', '')}")
            case "Network.requestWillBeSent":
                self.requests.append(params["request"]["url"])
            case "Network.webSocketCreated":
                self.requests.append(params["url"])
            case _:
                pass


class Browser:
    """A connection to one Chromium process, which has its own profile."""

    def __init__(self, socket: ClientWebSocketResponse) -> None:
        self._socket = socket
        self._number = 0
        self._waiting: dict[int, asyncio.Future[dict[str, Any]]] = {}
        self._pages: dict[str, Page] = {}

    async def open(
        self, url: str, *, size: tuple[int, int] = (1280, 800), phone: bool = False, first: str = ""
    ) -> Page:
        """Open a tab without waiting for it to load. `first` is JavaScript code that runs before
        the page's own scripts.
        """
        target = (await self.send("Target.createTarget", {"url": "about:blank"}))["targetId"]
        attached = await self.send("Target.attachToTarget", {"targetId": target, "flatten": True})
        session = attached["sessionId"]
        page = self._pages[session] = Page(self, session, target)
        for domain in ("Page", "Runtime", "Log", "Network"):
            await page.send(f"{domain}.enable")
        await page.viewport(*size, phone=phone)
        if first:
            await page.send("Page.addScriptToEvaluateOnNewDocument", source=first)
        await page.send("Page.navigate", url=url)
        return page

    async def send(
        self, method: str, params: dict[str, Any] | None = None, session: str = ""
    ) -> dict[str, Any]:
        """Send a DevTools command and return its result."""
        self._number += 1
        number = self._number
        future = self._waiting[number] = asyncio.get_running_loop().create_future()
        asked = {"id": number, "method": method, "params": params or {}}
        await self._socket.send_json(asked | ({"sessionId": session} if session else {}))
        try:
            async with asyncio.timeout(ANSWERS_WITHIN_S):
                return await future
        except TimeoutError:
            raise ChromiumError(f"no answer to {method}") from None
        finally:
            del self._waiting[number]

    async def listen(self) -> None:
        """Dispatch responses and events until the connection closes."""
        async for frame in self._socket:
            if frame.type is not WSMsgType.TEXT:
                break
            message: dict[str, Any] = json.loads(frame.data)
            future = self._waiting.get(message.get("id", 0))
            page = self._pages.get(message.get("sessionId", ""))
            if future is not None and not future.done():
                if "error" in message:
                    future.set_exception(CommandRejectedError(str(message["error"].get("message"))))
                else:
                    future.set_result(message["result"])
            elif page is not None and "method" in message:
                page.on_event(message["method"], message["params"])
        for future in self._waiting.values():
            if not future.done():
                future.set_exception(ChromiumError("the browser is gone"))


@asynccontextmanager
async def chromium(folder: Path) -> AsyncGenerator[Browser]:
    """Start a browser with its profile in `folder`. Stop it and its child processes on exit."""
    profile = folder / "chromium"
    process = await asyncio.create_subprocess_exec(
        *(CHROMIUM, "--headless=new", "--no-sandbox", "--remote-debugging-port=0"),
        *(f"--user-data-dir={profile}", "--no-first-run", "--disable-dev-shm-usage"),
        *("--disable-background-networking", "--disable-component-update", "--disable-sync"),
        *("--disable-default-apps", "--disable-extensions", "--mute-audio", "--disable-gpu"),
        # Make every host name except localhost fail to resolve.
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
        "about:blank",
        stdin=DEVNULL,
        stdout=DEVNULL,
        stderr=DEVNULL,
        env={**os.environ, "HOME": str(folder), "DBUS_SESSION_BUS_ADDRESS": "disabled:"},
        start_new_session=True,
    )
    try:
        port, path = await _wait_for_endpoint(process, profile / "DevToolsActivePort")
        async with (
            ClientSession() as session,
            session.ws_connect(
                f"http://127.0.0.1:{port}{path}", max_msg_size=MESSAGE_BYTES_MAX
            ) as socket,
        ):
            browser = Browser(socket)
            listening = asyncio.create_task(browser.listen())
            try:
                yield browser
                with suppress(ChromiumError, ConnectionError):
                    await browser.send("Browser.close")
            finally:
                listening.cancel()
                await asyncio.wait([listening])
    finally:
        await _stop(process)


async def _wait_for_endpoint(process: Process, file: Path) -> tuple[int, str]:
    """Wait until Chromium has written its DevTools port and path to `file`, and return them."""
    try:
        async with asyncio.timeout(STARTS_WITHIN_S):
            while True:
                if process.returncode is not None:
                    raise SetupError(f"{CHROMIUM} ended with {process.returncode}")
                lines = file.read_text().split() if file.exists() else []  # noqa: ASYNC240
                if len(lines) == 2:
                    return int(lines[0]), lines[1]
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        raise SetupError(f"{CHROMIUM} did not start") from None


async def _stop(process: Process) -> None:
    """Wait briefly for the browser to exit, and then kill its process group."""
    with suppress(TimeoutError):
        async with asyncio.timeout(ENDS_WITHIN_S):
            await process.wait()
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    await process.wait()


def _exception(details: dict[str, Any]) -> str:
    message = details.get("exception", {}).get("description") or details.get("text", "")
    return f"{message} ({details.get('url', '')}:{details.get('lineNumber', 0)})"
