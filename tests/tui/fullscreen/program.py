"""A small full-screen program whose keys make it fail in different ways."""

from __future__ import annotations

import asyncio
from threading import Event

from textual.app import ComposeResult
from textual.events import Key
from textual.widgets import Static

from tui.fullscreen import runner
from tui.fullscreen.app import FullScreenApp

CLEANED_UP = 7
"""The exit status that proves that `leave` was called."""


class Program(FullScreenApp):
    def compose(self) -> ComposeResult:
        yield Static("ready")

    def leave(self) -> None:
        self.exit(CLEANED_UP)

    async def crash(self) -> None:
        raise LookupError

    async def on_key(self, event: Key) -> None:
        assert self._driver is not None
        if event.key == "q":
            self.leave()
        elif event.key == "c":
            await self.crash()
        elif event.key == "t":
            self.start_task(self.crash(), name="crash")
        elif event.key == "p":
            self.panic("LookupError")
        elif event.key == "h":
            vars(runner)["STOP_WITHIN_S"] = 0.1
            self._driver.write("hanging")
            while True:  # A signal that arrives just before a wait doesn't interrupt it.
                Event().wait(0.05)
        elif event.key == "f":
            for _ in range(1_000):
                self._driver.write("flooding" * 1_000)


if __name__ == "__main__":
    raise SystemExit(asyncio.run(runner.run_full_screen(Program())))
