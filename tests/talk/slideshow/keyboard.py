"""A talk on simulated nodes that receives real key events."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from textual.events import Key

from cluster.config import MS
from masterless import load_beam_adapter
from talk.slideshow.app import SlideshowApp, SlideshowOptions
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk
from tests.talk.small_decks import read

KEY_NAMES = {":": "colon", "?": "question_mark", "/": "slash", " ": "space"}


class Stage:
    def __init__(self, deck: str, options: SlideshowOptions) -> None:
        self.now_s = 1000.0
        self.talk = RunningTalk(
            read(deck), SimulatedBackend(1), load_beam_adapter=load_beam_adapter
        )
        self.app = SlideshowApp(self.talk, options, {}, lambda: self.now_s)

    async def press(self, *keys: str) -> None:
        for key in keys:
            await self.app.on_event(Key(KEY_NAMES.get(key, key), key if len(key) == 1 else None))
        await self.wait(100)

    async def command(self, line: str) -> None:
        await self.press(":", *line, "enter")

    async def wait(self, duration_ms: int) -> None:
        await asyncio.sleep(0.05)
        await self.talk.wait_until_idle()
        await self.talk.backend.pass_time(duration_ms * MS)
        self.app.tick()

    @property
    def audience_text(self) -> str:
        return "\n".join(self.app.frame.lines())

    @property
    def terminal_text(self) -> str:
        return "\n".join(self.app.query_one("FrameView").render_line(y).text for y in range(24))

    @property
    def running(self) -> set[str]:
        return {name for name, node in self.talk.view.nodes.items() if node.process == "running"}


@asynccontextmanager
async def open_deck(
    deck: str, start: int = 0, *, is_rehearsal: bool = False
) -> AsyncGenerator[Stage]:
    stage = Stage(deck, SlideshowOptions(start=start, is_rehearsal=is_rehearsal))
    async with stage.app.run_test(size=(80, 24)):
        await stage.wait(100)
        await stage.wait(100)
        yield stage
    await stage.talk.stop()
    assert stage.app.failure is None
