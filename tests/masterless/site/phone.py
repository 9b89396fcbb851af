"""Operates the page by touch alone, and checks its accessibility."""

from __future__ import annotations

import asyncio
import json
from typing import Final

from masterless.site.vendor import PinnedPackage, fetch_package
from tests.masterless.site.hosting import PATIENCE_S, TEXT, wait_for
from tests.support.chromium import ChromiumError, Page

PHONE: Final = (390, 664)
SIDEWAYS: Final = (750, 342)
"""The sizes of a common phone's page, inside the browser's bars."""
AXE: Final = PinnedPackage(
    "npm", "axe-core", "4.14.1", "e6b0ce02b84d892e2e33e403485e7f3d6c29e2be6df65daf44d89ba564139745"
)
IS_UNCOVERED: Final = """((selector) => {
    const target = document.querySelector(selector), box = target.getBoundingClientRect();
    const rows = Array.from({length: 19}, (_, row) => box.y + box.height * (row + 1) / 20);
    return rows.every((y) => target.contains(document.elementFromPoint(box.x + box.width / 2, y)));
})"""
"""A function that returns whether an element is on the screen, with nothing in front of it."""
_REDRAWN_WITHIN_S: Final = 10.0
_DOUBLE_TAP_S: Final = 0.5
_REACH: Final = """((button) => {
    if (!button) return null;
    button.scrollIntoView({block: 'nearest'});
    const box = button.getBoundingClientRect();
    const point = {x: box.x + box.width / 2, y: box.y + box.height / 2};
    if (!button.contains(document.elementFromPoint(point.x, point.y))) return null;
    window.wasTapped = null;
    const guard = (event) => {
        const isHit = button.contains(event.target) && event.detail < 2;
        if (!isHit) (event.preventDefault(), event.stopPropagation());
        if (isHit && event.type === 'touchend') addEventListener('click', guard, {capture: true, once: true});
        else wasTapped = isHit;
    };
    addEventListener('touchend', guard, {capture: true, once: true});
    return point;
})"""
"""Scrolls to a button, and returns its centre unless something covers it. If the page changes before
the touch arrives, the touch is cancelled, so that it can't press another button. So is the second
touch of a double tap, which the page may ignore.
"""
_TOO_SMALL: Final = """[...document.querySelectorAll('body *:not(#stage *)')].filter((each) => {
    if (!each.checkVisibility()) return false;
    const {width, height} = each.getBoundingClientRect();
    const isCramped = Math.min(width, height) < 44 || each.scrollWidth > width + 1;
    return parseFloat(getComputedStyle(each).fontSize) < 16 || (each.matches('a, button, summary') && isCramped);
}).map((each) => each.outerHTML)"""
_SMALL_PICTURE_TEXTS: Final = """[
    ...[...document.querySelectorAll('#diagram text')].map((text) => [text, text.getScreenCTM()?.a]),
    [document.querySelector('.xterm-rows'), 1],
].filter(([text, scale]) => {
    const isShown = text.textContent && text.checkVisibility({visibilityProperty: true});
    return isShown && parseFloat(getComputedStyle(text).fontSize) * scale < 10.99;
}).map(([text]) => text.textContent)"""
"""The texts of the picture that are rendered smaller than 11 CSS pixels."""


def enabled_button(name: str, label: str = "") -> str:
    """Return an expression that finds a button by the start of its id and a part of its label."""
    selector = f'[data-button^="{name}"]' if label else f'[data-button="{name}"]'
    return f"""[...document.querySelectorAll('{selector}:not([aria-disabled=true], svg *)')]
        .find((each) => each.textContent.includes({json.dumps(label)}))"""


async def tap(page: Page, name: str, label: str = "", *, unless: str = "false") -> None:
    """Wait for a button, and touch it. Stop waiting if the expression `unless` becomes true."""
    for _ in range(5):
        point = await wait_for(page, f"{unless} || {_REACH}({enabled_button(name, label)})")
        if point is True:
            return
        await page.send("Input.dispatchTouchEvent", type="touchStart", touchPoints=[point])
        await page.send("Input.dispatchTouchEvent", type="touchEnd", touchPoints=[])
        await wait_for(page, f"{unless} || wasTapped !== null")
        if await page.evaluate("wasTapped"):
            return
        await asyncio.sleep(_DOUBLE_TAP_S)
    raise AssertionError(f"the button {name!r} keeps moving")


async def choose(page: Page, name: str, label: str = "") -> None:
    """Touch a button that selects something, and wait until it is selected."""
    await tap(page, name, label)
    await wait_for(page, f"{enabled_button(name, label)}?.ariaPressed === 'true'")


async def tap_and_read(page: Page, name: str) -> None:
    """Touch a button, and wait until the card changes."""
    before = await page.evaluate(TEXT)
    await tap(page, name)
    await wait_for(page, f"{TEXT} !== {json.dumps(before)}")


async def assert_fits_a_phone(page: Page) -> None:
    assert await page.evaluate(_TOO_SMALL) == []
    assert await page.evaluate("document.documentElement.scrollWidth <= screen.width")


async def assert_picture_is_legible(page: Page) -> None:
    """Wait briefly, because a picture is drawn again after its box has changed."""
    try:
        await page.until(f"!{_SMALL_PICTURE_TEXTS}.length", _REDRAWN_WITHIN_S)
    except ChromiumError:
        assert await page.evaluate(_SMALL_PICTURE_TEXTS) == [], await page.evaluate(TEXT)


async def assert_accessible(page: Page) -> None:
    """Fail if axe-core reports a serious or critical violation."""
    if not await page.evaluate("'axe' in window"):
        await page.evaluate(fetch_package(AXE, print)["axe.min.js"].decode() + ";0")
    await page.evaluate("""
        var report = null;
        void axe.run({preload: false, resultTypes: ['violations']}).then(({violations}) => (report = {violations}));
    """)
    serious = [
        (violation["id"], node["html"][:200], node["failureSummary"])
        for violation in (await page.until("report", PATIENCE_S))["violations"]
        if violation["impact"] in ("serious", "critical")
        for node in violation["nodes"]
    ]
    assert serious == [], serious
