"""Tests of the built site in Chromium. They share one build, and start Pyodide as rarely as possible."""

from __future__ import annotations

import asyncio
import json
import lzma
import shutil
from base64 import b64decode, b64encode
from collections.abc import AsyncIterator
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest

import masterless
from cluster.config import SECOND
from cluster.sim.interactive.commands import (
    AdvanceTime,
    Replay,
    SimCommand,
    SimResponse,
)
from cluster.sim.interactive.links import MAY_DIFFER, parse_link, simulator_fingerprint
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from talk.learn.lesson import BUNDLED, open_lessons
from talk.site import build
from tests.chromium import NEEDS_CHROMIUM, Browser, Page, chromium
from tests.talk.site.hosting import (
    LIVE,
    PATIENCE_S,
    PREFIX,
    SCREEN,
    centre_of,
    click,
    run_command,
    serve,
    wait_for,
)
from tui.names import TAB_DIGITS
from tui.sources.simulated import SESSION

pytestmark = [
    NEEDS_CHROMIUM,
    pytest.mark.skipif(not shutil.which("npm"), reason="npm is not installed"),
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.timeout(1_800),
]
VERDICT = "document.getElementById('verdict').textContent"
TEXT = "document.getElementById('text').textContent"
WARNING = "document.getElementById('warning').textContent"
NEXT = "document.getElementById('next')"
FIRST_ANSWER = """[...document.querySelector('.xterm-rows').children]
    .filter((row) => /○\\s1\\s/.test(row.textContent))
    .map((row) => [row.getBoundingClientRect(), row.textContent.search(/○\\s1\\s/) + 3])
    .map(([box, x]) => [box.x + (box.width * x) / terminal.cols, box.y + box.height / 2])[0]"""
DAMAGE_PROGRESS = f"try {{ localStorage['masterless-lessons:{PREFIX}'] = '\\ud800' }} catch {{}}"
OWN_LESSON = """\
---
title: A lesson of our course
---

Look at the cluster
===

Three nodes are running.

```cue
start nodes=3
```
"""


class Host(NamedTuple):
    browser: Browser
    url: str


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Build a site with only the first bundled lesson and one custom lesson. Other tests cover the
    remaining lessons.
    """
    course, directory = tmp_path_factory.mktemp("course"), tmp_path_factory.mktemp("site")
    (course / "ours.md").write_text(OWN_LESSON)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(build, "open_lessons", lambda path=BUNDLED / "1-saved.md": open_lessons(path))
        assert masterless.main(["site", str(directory), "--lessons", str(course)]) == 0
    return directory


@pytest.fixture
async def host(site: Path, tmp_path: Path) -> AsyncIterator[Host]:
    async with serve(site, []) as url, chromium(tmp_path) as browser:
        yield Host(browser, url)


def assert_clean(page: Page, host: Host) -> None:
    assert page.errors == []
    assert [url for url in page.requests if not url.startswith((host.url, "data:", "blob:"))] == []


async def tap(page: Page, x: float, y: float) -> None:
    await page.send("Input.dispatchTouchEvent", type="touchStart", touchPoints=[{"x": x, "y": y}])
    await page.send("Input.dispatchTouchEvent", type="touchEnd", touchPoints=[])


def test_the_site_has_its_parts_and_no_local_path(site: Path) -> None:
    assert (site / "manual" / "handout.html").stat().st_size > 100_000
    for page, top in (("manual/handout.html", "../"), ("lessons.html", "")):
        assert f'<a href="{top}index.html">' in (site / page).read_text("utf-8")
    notices = (site / "licenses.txt").read_text()
    assert all(f"==> {name} " in notices for name in ("pyodide", "@xterm/xterm", "textual"))
    (app,) = site.glob("assets/*/app.bin")
    files = lzma.decompress(app.read_bytes())
    assert b"A lesson of our course" in files
    assert str(site.parent).encode() not in files
    assert str(BUNDLED).encode() not in files


async def test_a_visitor_kills_a_node_and_shares_the_run(host: Host) -> None:
    page = await host.browser.open(host.url)
    await wait_for(page, LIVE)
    await click(page, "[data-button=kill]")
    await wait_for(page, f"{VERDICT}.includes('n3')")
    for button, mode in ((".cluster", "list"), (".tutorial", "cluster")):
        await click(page, f"{button}[data-button=switch]")
        await wait_for(page, f"document.body.dataset.mode === '{mode}'")
    assert "n3" in await page.evaluate(VERDICT), "the list of lessons replaced the cluster"
    for screen, digit in TAB_DIGITS.items():
        await page.press(digit)
        # Give the app time to draw the tab, so that a rendering error would crash it now.
        await asyncio.sleep(0.2)
        if screen == "plots":
            await wait_for(
                page, f"/Latency/.test({SCREEN}) && /[\\u2801-\\u28ff]{{5}}/.test({SCREEN})"
            )
    assert "quit" not in await page.evaluate(SCREEN)
    await page.press("1", "R")
    await wait_for(page, f"{SCREEN}.includes('needs the terminal version')")
    await run_command(page, "step")
    await wait_for(page, TEXT)
    await run_command(page, "put colour <b>red</b>")
    await wait_for(page, f"{TEXT}.includes('<b>red</b>')")
    before = await page.evaluate(TEXT)
    await run_command(page, "deliver")
    sentence = await wait_for(page, f"{TEXT} !== {json.dumps(before)} && {TEXT}")
    await click(page, "[data-button=share]")
    await wait_for(page, "document.getElementById('sharing').open")
    url = await page.evaluate("document.getElementById('link').value")
    link = parse_link(url)
    assert link.fingerprint == simulator_fingerprint()
    assert link.actions[0][1] == parse_fault("kill n3")
    assert_clean(page, host)
    await page.close()

    other = url.replace(link.fingerprint, "00000000")
    page = await host.browser.open(other, size=(390, 844), phone=True)
    await wait_for(page, f"{LIVE} && {VERDICT}.includes('n3')")
    await wait_for(page, f"{TEXT} === {json.dumps(sentence)}")
    assert await page.evaluate(WARNING) == MAY_DIFFER
    assert await page.evaluate("document.documentElement.scrollWidth") <= 390
    await tap(page, *await centre_of(page, "[data-button=share]"))
    await wait_for(page, f"location.href === {json.dumps(url)}")
    assert_clean(page, host)


async def test_the_page_behaves_and_a_lesson_is_remembered(host: Host) -> None:
    page = await host.browser.open(f"{host.url}#nodes=<img src=x>", first=DAMAGE_PROGRESS)
    await wait_for(page, LIVE)
    assert "<img src=x>" in await page.evaluate(WARNING)
    for key, is_kept in (("r", "ctrlKey"), ("l", "metaKey"), ("F5", ""), ("Tab", "shiftKey")):
        event = json.dumps(
            {"key": key, "keyCode": {"F5": 116, "Tab": 9}.get(key, 82), is_kept: True}
        )
        press = f"new KeyboardEvent('keydown', {{cancelable: true, ...{event}}})"
        assert await page.evaluate(f"document.activeElement.dispatchEvent({press})"), key

    await page.evaluate("var messages = 0; worker.addEventListener('message', () => messages++)")
    other = await host.browser.open(f"{host.url}licenses.txt")
    await wait_for(page, "document.hidden")
    async with asyncio.timeout(PATIENCE_S):  # Wait until the worker stops sending frames.
        before = -1
        while before != (before := await page.evaluate("messages")):  # noqa: ASYNC110
            await asyncio.sleep(2)
    await other.close()
    await page.send("Page.bringToFront")

    await wait_for(page, "!document.hidden")
    await click(page, ".cluster[data-button=switch]")
    await wait_for(page, f"{SCREEN}.includes('A lesson of our course')")
    await click(page, "#next")
    await wait_for(page, f"!{WARNING}")
    buttons: dict[str, bool] = {}
    async with asyncio.timeout(2 * PATIENCE_S):
        while not await page.evaluate("Object.values(localStorage).join().includes('1-saved')"):
            label, is_disabled = await page.evaluate(f"[{NEXT}.textContent, {NEXT}.disabled]")
            buttons[label] = is_disabled
            if label.startswith("Choose your answer"):
                await wait_for(page, f"/[○●] 2 /.test({TEXT}) || !/Choose your/.test({TEXT})")
                if (answer := await page.evaluate(FIRST_ANSWER)) is not None:
                    await page.click(*answer)
            elif not is_disabled:
                await click(page, "#next")
            await asyncio.sleep(0.2)
    assert {off for label, off in buttons.items() if label.startswith("Choose your")} == {True}
    assert not any(label.startswith("Press w") for label in buttons)
    assert_clean(page, host)
    await page.close()

    page = await host.browser.open(f"{host.url}#lesson=1")
    await wait_for(page, f"{LIVE} && {TEXT}.includes('Meet the cluster')")
    assert "quit" not in await page.evaluate(SCREEN)
    await click(page, "[data-button=lessons]")
    await wait_for(page, f"{TEXT}.includes('Completed')")
    assert_clean(page, host)


async def test_links_give_the_same_facts_in_the_browser_and_in_cpython(host: Host) -> None:
    """In the browser, this test runs the simulator in a background web worker, as the dashboard's
    Compare tab does.
    """
    page = await host.browser.open(host.url, first="delete window.WebAssembly")
    await page.until("document.body?.dataset.state === 'failed'", PATIENCE_S)
    await page.evaluate(f"""
        const replies = [];
        const job = startWorker({{job: {SESSION!r}}}, (reply) => reply.type !== 'loading' && replies.push(reply));
    """)

    async def in_browser(command: SimCommand) -> SimResponse:
        message = {"type": "request", "body": b64encode(msgspec.msgpack.encode(command)).decode()}
        await page.evaluate(f"job.postMessage({json.dumps(json.dumps(message))})")
        reply = await page.until("replies.shift()", PATIENCE_S)
        assert reply["type"] == "reply", reply
        return msgspec.msgpack.decode(b64decode(reply["body"]), type=SimResponse)

    async def in_cpython(command: SimCommand) -> SimResponse:
        return session.handle_command(command)

    session = WatchSession()
    for fragment in (
        "#seed=1&do=5+kill+n3&do=6+put+n1+k+v&do=7+start+n3",
        "#seed=18446744073709551615&architecture=majority&do=5+partition+n1,n2&do=7+heal",
        "#seed=3&nodes=7&faults=hell&do=5+lose+20",
        "#seed=4&do=5+step&do=5+put+n1+k+v&do=5+deliver&do=5+run",
    ):
        link, hashes = parse_link(fragment), set[str]()
        for ask in (in_browser, in_cpython):
            response = await ask(Replay(link.setup, link.actions, link.shown_from))
            facts = list(response.facts)
            while response.behind or response.now < START + 8 * SECOND:
                response = await ask(AdvanceTime(START + 8 * SECOND, 60 * SECOND))
                facts += response.facts
            assert len(facts) > 1_000
            hashes.add(sha256(msgspec.msgpack.encode(facts)).hexdigest())
        assert len(hashes) == 1, fragment
    assert_clean(page, host)


async def test_the_recorded_lessons_and_the_manual_work_without_webassembly(host: Host) -> None:
    page = await host.browser.open(host.url, first="delete window.WebAssembly")
    await page.until("document.body?.dataset.state === 'failed'", PATIENCE_S)
    await click(page, "#fallback a")
    await page.until("document.body?.innerText.includes('A lesson of our course')", PATIENCE_S)
    await page.send("Page.navigate", url=f"{host.url}manual/index.html")
    await page.until(
        "document.readyState === 'complete' && /manual/.test(document.title)", PATIENCE_S
    )
    roots = "[...document.querySelectorAll('*')].flatMap((each) => each.shadowRoot ?? [])"
    await page.until(f"{roots}.some((root) => root.querySelector('input'))", PATIENCE_S)
    await click(page, ".md-search__button")
    await page.until(f"{roots}.some((root) => root.activeElement?.matches('input'))", PATIENCE_S)
    await page.send("Input.insertText", text="CLUSTERDOWN")
    await page.until(f"{roots}.some((root) => root.querySelector('a[href*=redis]'))", PATIENCE_S)
    assert_clean(page, host)
