"""Tests of the `learn` command and of the web page that it exports."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import pytest

from talk.learn.backends import SimulatedLessonBackend
from talk.learn.export import render_lessons_html
from talk.learn.recorder import SvgRowStore, record_lesson
from tests.support.chromium import NEEDS_CHROMIUM, chromium
from tests.talk.learn.support import TEXT, run_command, short_lesson


@pytest.mark.slow
def test_check_exits_with_1_only_if_a_claim_fails(tmp_path: Path) -> None:
    path = tmp_path / "short.md"
    path.write_text(TEXT)
    assert run_command(str(path), "--check") == 0
    path.write_text(TEXT.replace("acks >= 2", "acks >= 5"))
    assert run_command(str(path), "--check") == 1


@pytest.mark.slow
def test_exported_page_links_only_to_itself(tmp_path: Path) -> None:
    (tmp_path / "short.md").write_text(TEXT)
    assert run_command(str(tmp_path), "--export", str(tmp_path / "page.html")) == 0
    page = (tmp_path / "page.html").read_text()
    targets = set(re.findall(r'(?:href|src)="([^"]*)"', page))
    assert "#manual-concepts-replication" in targets
    assert targets <= {f"#{name}" for name in re.findall(r'id="([^"]*)"', page)}


@NEEDS_CHROMIUM
@pytest.mark.real
@pytest.mark.slow
async def test_page_plays_a_step_at_desktop_and_phone_widths(tmp_path: Path) -> None:
    library, path = SvgRowStore(), tmp_path / "page.html"
    recorded = await record_lesson(short_lesson(), SimulatedLessonBackend(1), library, 1)
    await asyncio.to_thread(
        path.write_text, render_lessons_html([recorded], library, real_processes=False)
    )
    step = "document.getElementById('lesson-1-2')"
    async with chromium(tmp_path) as browser:
        for size, phone in (((1280, 800), False), ((390, 844), True)):
            page = await browser.open(f"{path.as_uri()}#lesson-1-2", size=size, phone=phone)
            await page.until(f"{step}?.querySelector('svg').textContent.includes('meow')")
            assert await page.evaluate(f"{step}.querySelector('.act').disabled")
            assert "Two replicas are left." not in await page.evaluate(f"{step}.innerText")
            await page.press("2", "9", "1", "Enter")
            await page.until(f"{step}.innerText.includes('Two replicas are left.')")
            note = "on disk" if phone else "last known"
            assert note in await page.evaluate(f"{step}.querySelector('svg').textContent")
            assert await page.evaluate("document.documentElement.scrollWidth") <= size[0]
            for part in (".verdict:not([hidden])", ".next"):
                box = f"{step}.querySelector('{part}').getBoundingClientRect()"
                assert await page.evaluate(f"{box}.top >= 0 && {box}.bottom <= innerHeight"), part
            await page.press("Enter")
            await page.until("location.hash === '#lesson-1-3'")
            await page.close()


@NEEDS_CHROMIUM
@pytest.mark.real
@pytest.mark.slow
async def test_page_keys_scroll_the_page_and_then_move_through_the_lesson(tmp_path: Path) -> None:
    library, path = SvgRowStore(), tmp_path / "page.html"
    recorded = await record_lesson(short_lesson(), SimulatedLessonBackend(1), library, 1)
    await asyncio.to_thread(
        path.write_text, render_lessons_html([recorded], library, real_processes=False)
    )
    step = "document.getElementById('lesson-1-2')"
    async with chromium(tmp_path) as browser:
        page = await browser.open(f"{path.as_uri()}#lesson-1-2", size=(1280, 1600))
        await page.until(f"{step}?.querySelector('svg').textContent.includes('meow')")
        await page.press("PageDown")
        await page.until(f"{step}.querySelector('[role=status]').textContent")
        await page.press("2")
        assert not await page.evaluate(f"{step}.dataset.acted ?? ''")
        await page.press("PageDown", "PageDown")
        await page.until(f"!{step}.querySelector('.result').hidden")
        assert await page.evaluate("location.hash") == "#lesson-1-2"
        assert not await page.evaluate(f"{step}.querySelector('[role=status]').textContent")
        await page.press("PageDown")
        await page.until(f"{step}.hidden && location.hash === '#lesson-1-3'")
        await page.press("PageUp")
        await page.until("location.hash === '#lesson-1-2'")

        low = await browser.open(f"{path.as_uri()}#lesson-1-1", size=(1280, 300))
        await low.until("document.querySelector('svg')?.textContent.includes('n4')")
        await low.press("PageDown")
        await low.until("scrollY > 0")
        assert not await low.evaluate("document.getElementById('lesson-1-1').dataset.acted ?? ''")
