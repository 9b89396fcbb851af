"""Tests of the page with a double tap, a phone that is held sideways, and a link inside a sentence."""

from __future__ import annotations

from pathlib import Path

import pytest

from masterless.site import browser
from tests.masterless.site.phone import tap
from tests.masterless.site.visit import outside_a_browser as outside_a_browser
from tests.masterless.site.visit import visiting
from tests.support.chromium import NEEDS_CHROMIUM, chromium

pytestmark = pytest.mark.slow
SOURCES = Path(browser.__file__).with_name("page")
PAGE = """<!doctype html><meta name="viewport" content="width=device-width">
<link rel="stylesheet" href="{sources}/page.css">
<body data-settings="{{}}"><p id="warning">The link is invalid.</p><p id="reason"></p>
<main><div id="stage"><div id="diagram"></div></div><div id="panel"><button></button></div></main>
<script src="{sources}/content.js"></script><script src="{sources}/picture.js"></script>
<script src="{sources}/diagram.js"></script><script src="{sources}/page.js"></script>
"""
"""The page's scripts and styles without Python, which doesn't start from a file."""
TAPS = """
var pressed = [], target = document.querySelector('button');
terminal = {focus() {}};
worker = {postMessage: (text) => pressed.push(JSON.parse(text).text)};
for (const [name, detail] of [['kill', 1], ['skip', 2], ['deliver', 1], ['deliver', 2], ['run', 0]]) {
    target.dataset.button = name;
    press({target, detail});
}
pressed
"""


@NEEDS_CHROMIUM
@pytest.mark.real
async def test_double_taps_on_a_phone_that_is_held_sideways(tmp_path: Path) -> None:
    file = tmp_path / "index.html"
    file.write_text(PAGE.format(sources=SOURCES.as_uri()))
    async with chromium(tmp_path) as started:
        page = await started.open(file.as_uri(), size=(667, 375), phone=True)
        await page.until("document.body?.dataset.state")
        assert await page.evaluate(TAPS) == ["kill", "deliver", "deliver", "run"]
        assert await page.evaluate("element('warning').textContent") == ""
        assert await page.evaluate("element('panel').offsetLeft") >= 320

        await page.evaluate("document.body.dataset.state = 'live'; onclick = press; pressed = []")
        for name in "abc":
            await page.evaluate(f"target.dataset.button = '{name}'")
            await tap(page, name)
        assert await page.evaluate("pressed") == ["a", "b", "c"]


async def test_a_second_tap_on_kill_keeps_the_experiment() -> None:
    async with visiting() as visit:
        await visit.press("kill")
        await visit.until(lambda: visit.offers("continue"))
        visit.cluster.press_button("kill")
        await visit.until(lambda: not visit.cluster.faults.is_injecting)
        assert len(visit.stored_values("cart")) == 4
        assert visit.offers("continue")


async def test_the_link_to_the_lessons_can_end_a_sentence() -> None:
    async with visiting("#lessons).") as visit:
        assert visit.status.mode == "list"
