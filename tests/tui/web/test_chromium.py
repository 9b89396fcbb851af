"""Tests of the served dashboard in a real browser: rendering, shortcuts, the token and phone
layout.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import pytest

from cluster.observe.view.screen_names import SCREEN_TITLES
from tests.support.chromium import NEEDS_CHROMIUM, Browser, Page, chromium
from tests.tui.web.served_dashboard import Pages, served
from tui.chrome.layout import TIMELINE_MIN_HEIGHT
from tui.web.options import TOKEN_REQUIRED_NOTICE

pytestmark = [NEEDS_CHROMIUM, pytest.mark.real]

WORLD: Final = ("sim", "--nodes", "3", "--seed", "7", "--rooms", "0")
SIGHT: Final = """
const kept = [];
Object.defineProperty(Object.prototype, "fitAddon", {configurable: true, set(value) {
  Object.defineProperty(this, "fitAddon", {value});
  kept.push(this.terminal);
}});
window.size = () => [kept[0].cols, kept[0].rows];
window.text = () => {
  if (!kept.length) return "";
  const lines = kept[0].buffer.active;
  const {cols} = kept[0];
  const line = (_, y) =>
    lines.getLine(lines.viewportY + y)?.translateToString(true, 0, cols) ?? "";
  return Array.from({length: kept[0].rows}, line).join("\\n");
};
"""
"""JavaScript that lets tests read the terminal's text, because the page draws on a canvas and hides
its terminal object.
"""
FITS_THE_WINDOW: Final = """(() => {
  const cells = document.querySelector('.xterm-screen').getBoundingClientRect();
  return cells.bottom <= innerHeight && cells.right <= innerWidth;
})()"""


def shows(text: str) -> str:
    """Return an expression that is true if the text is on the terminal."""
    return f"window.text().includes({text!r})"


def shows_alive(count: int) -> str:
    """Return an expression that is true if the home screen shows this many nodes as alive."""
    return f"/ {count} of [0-9]+ alive/.test(window.text())"


async def look(
    browser: Browser, address: str, size: tuple[int, int] = (1280, 800), *, phone: bool = False
) -> Page:
    """Open the dashboard in the browser, and wait until it shows the cluster's nodes."""
    page = await browser.open(address, size=size, phone=phone, first=SIGHT)
    # The page shows a message until the viewer's process has drawn a frame.
    await page.until("document.querySelector('.coming')?.checkVisibility()")
    await page.until(f"window.text && {shows('n3')}", within=40)
    assert not await page.evaluate("document.querySelector('.coming').checkVisibility()")
    return page


@pytest.mark.slow
@pytest.mark.smoke
async def test_a_browser_shows_the_cluster_and_its_keys_work(tmp_path: Path) -> None:
    async with served(*WORLD) as pages, chromium(tmp_path) as browser:
        page = await look(browser, pages.looks)
        await it_takes_keys_and_refuses_faults(page)
        await it_redraws_when_it_is_resized(page)
        await it_is_a_picture(page, tmp_path / "ring.png")
        await the_token_lets_a_viewer_act(browser, pages, page)
        phone = await look(browser, pages.looks, (390, 844), phone=True)
        await it_fits_a_phone(phone)
        for each in (page, phone):
            assert each.errors == []
            elsewhere = [url for url in each.requests if not _same(url, pages.looks)]
            assert elsewhere == [], "the page works where there is no other machine"


async def it_takes_keys_and_refuses_faults(page: Page) -> None:
    assert "n1" in await page.evaluate("window.text()")
    await page.press("2")
    await page.until(shows("Ownership"))
    await page.press("ArrowDown", "k")
    await page.until(shows(TOKEN_REQUIRED_NOTICE))
    await page.press(":", *"add", "Enter")
    await page.press("1")
    await page.until(shows("Membership"))
    await page.until(shows_alive(3))


async def it_redraws_when_it_is_resized(page: Page) -> None:
    before = await page.evaluate("window.size()")
    await page.viewport(900, 600)
    await page.until(f"window.size()[0] < {before[0]}")
    await page.until(FITS_THE_WINDOW)
    columns, rows = await page.evaluate("window.size()")
    assert columns >= 80
    # After the resize, the footer must be in the last row, and the line with the SIMULATED label
    # must end at the new right edge.
    await page.until(f"window.text().split('\\n')[{rows - 1}].includes('quit')")
    row = rows - 2 if rows >= TIMELINE_MIN_HEIGHT else 0
    line = f"window.text().split('\\n')[{row}].trimEnd()"
    await page.until(f"{line}.includes('SIMULATED') && {line}.length === {columns - 1}")


async def it_is_a_picture(page: Page, path: Path) -> None:
    """Check that text was painted. The screenshot of an empty page is much smaller."""
    await page.press("2")
    await page.until(shows("Ownership"))
    drawn = await page.screenshot(path)
    await page.evaluate("document.body.style.visibility = 'hidden'")
    empty = await page.screenshot()
    await page.evaluate("document.body.style.visibility = ''")
    assert drawn.startswith(b"\x89PNG")
    assert len(drawn) > 3 * len(empty)


async def the_token_lets_a_viewer_act(browser: Browser, pages: Pages, looking: Page) -> None:
    controlling = await look(browser, pages.acts)
    await controlling.press("ArrowDown", "k")
    await controlling.until(shows_alive(2))
    # All viewers share one simulation. A read-only viewer sees the fault but can't undo it.
    await looking.press("1")
    await looking.until(shows_alive(2))
    await looking.press("s")
    await looking.until(shows(TOKEN_REQUIRED_NOTICE))
    await controlling.press("s")
    await controlling.until(shows_alive(3))
    assert controlling.errors == []
    await controlling.press("q")
    await controlling.until("document.body.classList.contains('-closed')")
    await looking.until(shows("n1"))


async def it_fits_a_phone(page: Page) -> None:
    columns, rows = await page.evaluate("window.size()")
    assert 50 <= columns <= 65, "letters that can be read"
    assert rows > columns / 2
    assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert (
        await page.evaluate("document.querySelector('.xterm-helper-textarea').inputMode") == "none"
    )
    for word in (SCREEN_TITLES["ring"], "▼"):
        await page.evaluate(
            "for (const button of document.querySelectorAll('nav button'))"
            f" if (button.textContent === {word!r}) button.click()"
        )
    await page.until(shows("Ownership"))
    await page.until(shows("▸n1"))


def _same(url: str, page: str) -> bool:
    return urlsplit(url).netloc == urlsplit(page).netloc or url.startswith("data:")
