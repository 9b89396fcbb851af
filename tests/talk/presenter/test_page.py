"""Tests of the presenter's page in a real browser."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.chromium import NEEDS_CHROMIUM, Page, chromium
from tests.talk.presenter.served_talk import served

pytestmark = [NEEDS_CHROMIUM, pytest.mark.real]
PHONE = (390, 844)
HOLD_TIMERS = "window.timers = []; window.setTimeout = (callback) => window.timers.push(callback);"
"""JavaScript that keeps the page's timers from expiring until the test runs them."""


def text(name: str) -> str:
    """Return JavaScript that reads the text of an element."""
    return f"(document.getElementById('{name}')?.textContent ?? '')"


async def click(page: Page, selector: str) -> None:
    """Click the centre of an element with a real mouse event."""
    x, y = await page.evaluate(
        f"(() => {{ const target = document.querySelector('{selector}');"
        "target.scrollIntoView({block: 'nearest'}); const at = target.getBoundingClientRect();"
        "return [at.x + at.width / 2, at.y + at.height / 2]; })()"
    )
    await page.click(x, y)


@pytest.mark.slow
async def test_page_shows_and_controls_the_talk(tmp_path: Path) -> None:
    async with served() as (notes, hand), chromium(tmp_path) as browser:
        page = await browser.open(notes.address)
        await page.until(f"{text('number')} === '1 / 4'")
        await click(page, "#forward")
        await page.until(f"{text('title')} === 'What happens when a node dies?'")
        await page.until(f"{text('notes')}.includes('Do not talk over the matrix <b>turning</b>.')")
        await page.until(f"{text('space')}.endsWith('So nobody can announce it.')")
        assert not await page.evaluate("document.querySelector('#notes b')"), (
            "notes are not rendered as HTML"
        )
        await page.press("Space")
        await page.until(f"{text('step')} === ', step 1 of 1'")
        await page.press("ArrowRight")
        await page.until("document.querySelector('#cues .done')?.textContent.includes('kill n3')")
        claim = "document.querySelector('#claims .held')?.textContent"
        await page.until(f"({claim} ?? '').match(/2 [a-z]+ 2 /) !== null")
        await page.press("ArrowLeft")
        await page.until(f"{text('step')} === ', step 0 of 1'")
        await page.press("g")
        await page.press("4", "Enter")
        await page.until(f"{text('title')} === 'The end'")
        await click(page, "#strip button:nth-of-type(3)")
        await page.until("document.querySelector('#strip [aria-current]').firstChild.data === '3'")
        keys = [("next", 0), ("next", 0), ("next", 0), ("back", 0), ("go", 4), ("go", 3)]
        assert hand.pressed == keys
        base = notes.address.partition("/notes")[0]
        assert all(asked.startswith((base, "ws" + base[4:])) for asked in page.requests)
        assert page.errors == []


@pytest.mark.slow
async def test_irreversible_action_needs_a_second_click(tmp_path: Path) -> None:
    async with served() as (notes, hand), chromium(tmp_path) as browser:
        page = await browser.open(notes.address)
        await page.until(f"{text('number')} === '1 / 4'")
        await click(page, "#forward")
        await page.until(f"{text('space')}.match(/^space: .*So nobody/) !== null")
        await page.evaluate(HOLD_TIMERS)

        async def press(number: int) -> None:
            """Click a button without coordinates, because a changing label moves the buttons."""
            button = f"document.querySelector('#ways button:nth-child({number})')"
            await page.until(f"!{button}.disabled")
            await page.evaluate(f"{button}.click()")

        is_confirming = f"{text('ways')}.includes('press again to confirm')"
        await press(2)
        assert await page.evaluate(is_confirming)
        await page.evaluate("window.timers.splice(0).forEach((callback) => callback())")
        assert not await page.evaluate(is_confirming)
        await press(2)
        assert await page.evaluate(is_confirming)
        assert hand.pressed == [("next", 0)]
        await press(2)
        await press(4)
        await page.until(f"{text('states')} === 'black'")
        assert hand.pressed == [("next", 0), ("again", 0), ("black", 0)]
        await press(5)
        await press(5)
        for key in ("F5", "Escape", "b"):
            await page.evaluate(f"dispatchEvent(new KeyboardEvent('keydown', {{key: '{key}'}}))")
        await page.until(f"{text('states')} === ''")
        assert hand.pressed[3:] == [*[("skip", 0)] * 3, ("black", 0)]


@pytest.mark.slow
async def test_wrong_token_shows_only_an_error(tmp_path: Path) -> None:
    async with served() as (notes, _), chromium(tmp_path) as browser:
        page = await browser.open(notes.address[:-4] + "aaaa")
        await page.until("document.body?.textContent && !document.querySelector('#notes')")
        assert "What happens" not in await page.evaluate("document.body.textContent")


@pytest.mark.slow
async def test_page_is_usable_on_a_phone(tmp_path: Path) -> None:
    async with served() as (notes, _), chromium(tmp_path) as browser:
        page = await browser.open(notes.address, size=PHONE, phone=True)
        await page.until(f"{text('number')} === '1 / 4'")
        await click(page, "#forward")
        await page.until(f"{text('space')}.match(/^next: .*So nobody/) !== null")
        wide = "document.documentElement.scrollWidth <= innerWidth"
        assert await page.evaluate(wide), "nothing is cut off at the side"
        at = await page.evaluate(
            "(() => { const r = document.getElementById('forward').getBoundingClientRect();"
            "return [r.top, r.bottom, r.height, r.width]; })()"
        )
        assert at[1] <= PHONE[1], "the key is on the screen without scrolling"
        assert at[2] >= 48
        assert at[3] >= 200
        size = "parseFloat(getComputedStyle(document.getElementById('notes')).fontSize)"
        assert await page.evaluate(size) >= 18
        assert page.errors == []


@pytest.mark.slow
async def test_page_reports_a_lost_connection_and_keeps_its_content(tmp_path: Path) -> None:
    async with chromium(tmp_path) as browser:
        async with served() as (notes, _):
            page = await browser.open(notes.address)
            await page.until(f"{text('number')} === '1 / 4'")
        await page.until("document.body.classList.contains('disconnected')")
        await page.until(f"{text('status')}.startsWith('Not connected')")
        await page.press("Space")
        assert await page.evaluate(f"{text('number')} === '1 / 4'"), "the last state stays visible"


@pytest.mark.slow
async def test_recording_warning_is_plain_text_above_the_notes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    warning = "talk.slideshow.performance.RunningTalk.recording_warning"
    box = "document.getElementById('{}').getBoundingClientRect()".format
    async with served() as (notes, _), chromium(tmp_path) as browser:
        monkeypatch.setattr(warning, "<b>no nodes</b>")
        page = await browser.open(notes.address)
        await page.until(f"{text('recording-warning')} === '<b>no nodes</b>'")
        bottom = await page.evaluate(f"{box('recording-warning')}.bottom")
        assert 0 < bottom <= await page.evaluate(f"{box('notes-part')}.top")
        monkeypatch.setattr(warning, "")
        await page.until(f"{box('recording-warning')}.height === 0")
