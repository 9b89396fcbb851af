"""Tests that the keyboard reaches the text that doesn't fit on a slide."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import pytest
from textual.pilot import Pilot

from talk.slideshow.app import SlideshowApp, SlideshowOptions
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk
from tests.talk.deck.writing import fenced, read

pytestmark = pytest.mark.slow

WORDS = [f"word{number}" for number in range(25)]
PARAGRAPHS = "\n\n".join(WORDS) + "\n"
ITEMS = "".join(f"- {word}\n" for word in WORDS)
LONG_SLIDES = {
    "paragraphs": f"# Heading\n\n{PARAGRAPHS}",
    "centred": f"<!-- jump_to_middle -->\nTitle\n===\nSubtitle\n---\n{PARAGRAPHS}",
    "code": fenced("sh", "\n".join(WORDS)),
    "table": "| a |\n|---|\n" + "".join(f"| {word} |\n" for word in WORDS),
    "wide table": f"| {' | '.join(WORDS)} |\n{'|---' * len(WORDS)}|\n",
    "above a diagram": ITEMS + fenced("live", "agenda place=below"),
    "beside a diagram": ITEMS + fenced("live", "cluster"),
    "footnotes": "".join(f"a[^{n}] " for n in range(25))
    + "".join(f"\n\n[^{n}]: {word}" for n, word in enumerate(WORDS)),
    "pauses": "\n<!-- pause -->\n".join("\n\n".join(WORDS[n : n + 13]) for n in (0, 13)),
}
KEY_PRESSES_MAX = 60


class Reader:
    def __init__(self, app: SlideshowApp, pilot: Pilot[int]) -> None:
        self.app, self.pilot = app, pilot

    @property
    def slide_number(self) -> int:
        return self.app.slide_scene().slide.number

    def words(self) -> list[str]:
        self.app.repaint(0)
        return re.findall(r"word\d+", "\n".join(self.app.frame.lines()))

    async def press(self, *keys: str) -> list[str]:
        await self.pilot.press(*keys)
        return self.words()


@asynccontextmanager
async def reading(slide: str, size: tuple[int, int] = (80, 24)) -> AsyncGenerator[Reader]:
    talk = RunningTalk(read(f"{slide}\n<!-- end_slide -->\nThe end\n"), SimulatedBackend(1))
    app = SlideshowApp(talk, SlideshowOptions(), {})
    async with app.run_test(size=size) as pilot:
        await pilot.pause()
        yield Reader(app, pilot)
        await talk.stop()


@pytest.mark.parametrize("size", [(80, 24), (50, 12)])
@pytest.mark.parametrize("name", LONG_SLIDES)
async def test_presenter_view_reaches_every_word_before_the_next_slide(
    name: str, size: tuple[int, int]
) -> None:
    async with reading(LONG_SLIDES[name], size) as reader:
        seen: list[str] = []
        for _ in range(KEY_PRESSES_MAX):
            if reader.slide_number == 1:
                seen += reader.words()
                reader.app.press("next")
        assert reader.slide_number == 2
        assert list(dict.fromkeys(seen)) == WORDS


async def test_clicker_turns_the_pages_in_both_directions() -> None:
    async with reading(LONG_SLIDES["paragraphs"]) as reader:
        pages = [reader.words(), await reader.press("pagedown"), await reader.press("pagedown")]
        assert [word for page in pages for word in page] == WORDS
        assert [await reader.press("pageup"), await reader.press("pageup")] == pages[1::-1]
        assert await reader.press("f5") == []


@pytest.mark.parametrize("name", ["paragraphs", "pauses"])
async def test_backward_keys_reach_every_word_from_the_next_slide(name: str) -> None:
    async with reading(LONG_SLIDES[name]) as reader:
        while reader.slide_number == 1:
            await reader.press("pagedown")
        seen = await reader.press("pageup")
        assert WORDS[-1] in seen
        for _ in range(6):
            seen += await reader.press("pageup")
        assert set(seen) == set(WORDS)


async def test_presenter_view_announces_the_rest_of_the_text() -> None:
    async with reading(LONG_SLIDES["code"]) as reader:
        reader.words()
        assert reader.app.performance.space_action
        await reader.press("space")
        assert not reader.app.performance.space_action


async def test_each_key_press_shows_the_item_that_it_reveals() -> None:
    async with reading(f"<!-- incremental_lists: true -->\n{ITEMS}") as reader:
        for word in WORDS[len(reader.words()) :]:
            reader.app.press("next")
            assert reader.words()[-1] == word
        reader.app.press("back")
        assert reader.words()[-1] == WORDS[-2]


async def test_highlight_opens_its_page() -> None:
    async with reading(fenced("sh {1|2|25}", "\n".join(WORDS))) as reader:
        assert WORDS[1] in await reader.press("space", "space")
        assert WORDS[-1] in await reader.press("space", "space")
        assert reader.app.slide_scene().step == 2
