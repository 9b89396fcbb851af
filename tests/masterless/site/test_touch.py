"""Tests of the page's scripts on a phone-sized screen. They need neither a build nor Pyodide."""

from __future__ import annotations

import json
import shutil
from collections.abc import AsyncIterator
from pathlib import Path
from string import Template

import msgspec
import pytest

from masterless.site import content
from masterless.site.content import ButtonGroup, Card, PageButton, PageStatus, plain_card
from masterless.site.pictures.diagram import diagram_to_svg
from tests.masterless.site.hosting import PATIENCE_S, serve
from tests.masterless.site.phone import IS_UNCOVERED, PHONE, SIDEWAYS
from tests.support.chromium import NEEDS_CHROMIUM, Page, chromium
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram
from tui.pictures.node_box import NodeBox

pytestmark = [NEEDS_CHROMIUM, pytest.mark.slow, pytest.mark.real]
FAKE_TERMINAL = """
    var typed = [], type = (text) => typed.push(text);
    element('terminal').innerHTML =
        '<div class="xterm-screen" style="position: fixed; top: 0; width: 300px; height: 300px">';
    terminal = {element: element('terminal'), cols: 30, rows: 30};
    followPointers(element('terminal'));
    function tapAt(clientX, clientY) {
        const target = element('terminal');
        const touches = [new Touch({identifier: 0, target, clientX, clientY})];
        target.dispatchEvent(new TouchEvent('touchstart', {touches}));
        target.dispatchEvent(new TouchEvent('touchend', {changedTouches: touches, cancelable: true}));
        return typed.pop().match(/;(\\d+);(\\d+)/).slice(1).map((number) => number - 1);
    }
"""
"""A terminal with cells of 10 by 10 pixels. `tapAt` returns the cell that Python would receive."""


@pytest.fixture
async def page(tmp_path: Path) -> AsyncIterator[Page]:
    site = tmp_path / "site"
    shutil.copytree(Path(content.__file__).with_name("page"), site)
    (site / "page.js").write_text("var isLoaded = true;")
    index = site / "index.html"
    html = Template(index.read_text("utf-8")).safe_substitute(assets=".")
    index.write_text(html, "utf-8")
    async with serve(site, []) as url, chromium(tmp_path) as browser:
        page = await browser.open(url, size=PHONE, phone=True)
        await page.until("window.isLoaded", PATIENCE_S)
        yield page


async def test_a_tap_near_a_small_target_hits_it(page: Page) -> None:
    await page.evaluate(FAKE_TERMINAL)
    nodes, clipped_verdict, timeline = [[10, 10, 4, 1], [10, 13, 4, 1]], [0, 1, 9, 1], [0, 28, 9, 1]
    await page.evaluate(f"showRegions({{boxes: {[*nodes, clipped_verdict, timeline]}}})")
    assert await page.evaluate("tapAt(115, 105)") == [11, 10]
    assert await page.evaluate("tapAt(115, 88)") == [11, 10]
    assert await page.evaluate("tapAt(145, 124)") == [13, 13]
    for x, y in ((115, 65), (15, 25), (15, 275), (15, 285)):
        assert await page.evaluate(f"tapAt({x}, {y})") == [x // 10, y // 10]


async def test_a_new_explanation_is_not_hidden_under_the_picture(page: Page) -> None:
    buttons = tuple(PageButton(str(number), "A button with a long label") for number in range(20))
    groups = (ButtonGroup("cluster", "Cluster", "actions", buttons),)

    async def is_revealed(card: Card) -> bool:
        status = msgspec.json.encode(PageStatus(card=card, groups=groups)).decode()
        return await page.evaluate(f"scrollTo(0, 400); showContent({status}); scrollY === 0")

    assert await is_revealed(plain_card("n5 is down", caption="Step 1", story="1"))
    is_moved = await is_revealed(plain_card("Writing…", caption="Step 1", story="1"))
    assert not is_moved, "the page moved although the visitor did nothing"
    assert await is_revealed(plain_card("Written", caption="Step 2", story="2"))


async def test_a_button_leads_to_the_text_that_the_dock_hides(page: Page) -> None:
    async def show(paragraphs: int) -> None:
        card = plain_card("Title", *["A sentence."] * paragraphs, caption=f"Step {paragraphs}")
        groups = (content.main_buttons(PageButton("next", "Next")),)
        status = PageStatus(mode="tutorial", picture="diagram", card=card, groups=groups)
        await page.evaluate(f"showContent({msgspec.json.encode(status).decode()})")

    is_offered = "isVisible(element('read-on'))"
    await page.evaluate("document.body.dataset.state = 'live'")
    for size in (PHONE, SIDEWAYS):
        await page.viewport(*size, phone=True)
        await show(1)
        assert not await page.evaluate(is_offered)
        await show(12)
        assert await page.evaluate(f"{IS_UNCOVERED}('#read-on')")
        await page.evaluate(f"for (let i = 0; i < 5 && {is_offered}; i++) readOn()")
        assert not await page.evaluate(is_offered)
        assert await page.evaluate(f"{IS_UNCOVERED}('#text > :last-child')")


async def test_the_front_page_shows_its_whole_verdict(page: Page) -> None:
    card = plain_card(
        "Can you make it lose data?",
        "A client writes to servers, called nodes. cart = milk is stored on n1, n2 and n5.",
        "The ring divides all keys into partitions, and shows which nodes store each.",
        caption="masterless · a live, simulated database",
    )
    labels = {"kill": "Kill a node", "split": "Split the network", "add": "Add a node"}
    labels |= {"introduction": "Introduction", "tutorial": "Start the tutorial"}
    groups = (content.main_buttons(*(PageButton(*each) for each in labels.items())),)
    verdict = "5 equal nodes are serving, and any one can fail."
    status = PageStatus(picture="diagram", verdict=verdict, card=card, groups=groups)
    await page.evaluate("document.body.dataset.state = 'live'")
    await page.evaluate("""element('diagram').innerHTML = '<i class="arc client"></i>'""")
    await page.evaluate(f"showContent({msgspec.json.encode(status).decode()})")
    assert await page.evaluate(f"{IS_UNCOVERED}('#verdict')")


async def test_the_picture_and_more_actions_fit_a_short_screen(page: Page) -> None:
    buttons = tuple(PageButton(str(number), "A long label") for number in range(20))
    groups = (
        ButtonGroup("cluster", "Cluster", "more", buttons),
        content.main_buttons(*buttons[:8]),
    )
    status = msgspec.json.encode(PageStatus(groups=groups, picture="diagram")).decode()
    await page.evaluate(f"document.body.dataset.state = 'live'; showContent({status})")
    await page.evaluate("var details = document.querySelector('details')")
    for size in ((640, 360), (844, 390), (1024, 500)):
        await page.viewport(*size, phone=True)
        await page.evaluate("details.open = false; scrollTo(0, 0)")
        assert await page.evaluate(f"{IS_UNCOVERED}('#diagram')"), size
        await page.evaluate("""
            details.scrollIntoView({block: 'nearest'});
            details.open = true;
            revealMoreActions();
            var isDrawn = false;
            requestAnimationFrame(() => (isDrawn = true));
        """)
        await page.until("isDrawn", PATIENCE_S)
        for selector in ("#diagram", "summary", "#more button", "#more button:nth-child(6)"):
            assert await page.evaluate(f"{IS_UNCOVERED}('{selector}')"), (size, selector)


async def test_a_node_keeps_the_focus_and_works_by_keyboard(page: Page) -> None:
    async def show(*sides: str) -> None:
        nodes = tuple(tuple(NodeBox(name, name) for name in side.split()) for side in sides)
        svg = diagram_to_svg(ClusterDiagram(nodes, arrows=(Arrow("n1", "n2", "write", "accent"),)))
        await page.evaluate(f"showDiagram({json.dumps({'text': svg})})")

    await show("n1 n2 n3")
    await page.evaluate("""
        onclick = ({target}) => (window.pressed = target.dataset.button);
        document.querySelector('[data-id=n3]').focus();
    """)
    await show("n3", "n1 n2")
    await page.press("Enter")
    assert await page.until("window.pressed", PATIENCE_S) == "select n3"

    animation = "getComputedStyle(document.querySelector('.arrow circle')).animationName"
    assert await page.evaluate(animation) == "travel"
    reduced = [{"name": "prefers-reduced-motion", "value": "reduce"}]
    await page.send("Emulation.setEmulatedMedia", features=reduced)
    assert await page.evaluate(animation) == "none"
