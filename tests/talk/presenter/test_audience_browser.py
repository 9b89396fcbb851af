"""Tests of `talk --serve` in a real browser."""

from __future__ import annotations

import asyncio
import os
import sys
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from tests.support.chromium import NEEDS_CHROMIUM, Page, chromium
from tests.talk.presenter.served_talk import TEXT

pytestmark = [NEEDS_CHROMIUM, pytest.mark.real]
ROOT = Path(__file__).resolve().parents[3]
STAGE = "(document.getElementById('stage')?.textContent ?? '')"


@asynccontextmanager
async def talk(deck: Path) -> AsyncGenerator[tuple[str, str]]:
    """Run a talk without a terminal, and yield the audience and presenter URLs."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "masterless/__main__.py", "talk", str(deck), "--simulated"),
        *("--serve", "0", "--notes", "0"),
        stdin=DEVNULL,
        stdout=PIPE,
        cwd=ROOT,
        env={name: text for name, text in os.environ.items() if name != "NO_COLOR"},
    )
    assert process.stdout is not None
    audience = notes = ""
    try:
        async with asyncio.timeout(60):
            while not (audience and notes):
                line = (await process.stdout.readline()).decode()
                assert line, "the talk exited before it served the page"
                audience = (
                    line.split()[-1] if "http://" in line and "/notes" not in line else audience
                )
                notes = line.split()[-1] if "/notes?token=" in line else notes
        yield audience, notes
    finally:
        if process.returncode is None:
            process.terminate()
        async with asyncio.timeout(30):
            await process.communicate()
        assert process.returncode == 0


@pytest.mark.slow
async def test_audience_sees_the_stage_and_the_presenter_sees_a_preview(tmp_path: Path) -> None:
    deck = tmp_path / "deck.md"
    deck.write_text(TEXT)
    async with talk(deck) as (audience, notes), chromium(tmp_path) as browser:
        page_server = await browser.open(audience, size=(1280, 720))
        await page_server.until(f"{STAGE}.includes('1 / 4')")
        phone = await browser.open(audience, size=(390, 844), phone=True)
        lead = await browser.open(notes, size=(390, 844), phone=True)
        await lead.until("document.getElementById('number')?.textContent === '1 / 4'")
        await lead.press("Space")
        for page in (page_server, phone):
            await page.until("document.title === 'What happens when a node dies?'")
            await page.until(f"{STAGE}.includes('Nobody is in charge.')")
            await page.until("!document.body.classList.contains('disconnected')")
            assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        await page_server.press("Space", "ArrowRight", "B")
        await page_server.until(f"{STAGE}.includes('n3')")
        assert await page_server.evaluate(f"{STAGE}.includes('2 / 4')"), (
            "a viewer cannot change the slide"
        )
        drawn = await page_server.screenshot(tmp_path / "wall.png")
        await small_on_the_presenters_page(lead)
        await lead.press("B")
        await page_server.until(f"{STAGE}.trim() === ''")
        black = await page_server.screenshot()
        assert len(drawn) > 3 * len(black), "the black screen has no text"
        for page in (page_server, phone, lead):
            assert page.errors == []
        elsewhere = [
            url
            for url in page_server.requests
            if not url.startswith((audience, "ws" + audience[4:]))
        ]
        assert [url for url in elsewhere if not url.startswith("data:")] == []


async def small_on_the_presenters_page(lead: Page) -> None:
    """Wait until the presenter's page has fetched and drawn the preview of the current slide."""
    shown = "document.getElementById('picture')"
    await lead.until(f"!{shown}.hidden && {shown}.naturalWidth > 0 && {shown}.width > 200")
    before = await lead.evaluate(f"{shown}.src")
    assert "token=" in before
    await lead.until(f"{shown}.src !== {before!r}")
