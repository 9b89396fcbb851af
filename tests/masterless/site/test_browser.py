"""Tests of the built site in Chromium. They share one build, and start Pyodide as rarely as possible."""

from __future__ import annotations

import asyncio
import gzip
import json
import lzma
import shutil
from base64 import b64decode, b64encode
from collections.abc import AsyncIterator, Sequence
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest

import masterless
from cluster.config import SECOND
from cluster.observe.view.screen_names import TAB_DIGITS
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
from masterless.cli.commands.learn import record_lessons_as_html
from masterless.site import build
from talk.learn.lesson import BUNDLED, Lesson, open_lessons
from tests.masterless.site.challenges import SOLUTIONS, Student
from tests.masterless.site.firefox import FIREFOX, firefox
from tests.masterless.site.hosting import (
    LIVE,
    NOTICE,
    PATIENCE_S,
    PREFIX,
    SCREEN,
    TEXT,
    VERDICT,
    centre_of,
    click,
    run_command,
    serve,
    wait_for,
)
from tests.masterless.site.phone import (
    IS_UNCOVERED,
    PHONE,
    SIDEWAYS,
    assert_accessible,
    assert_fits_a_phone,
    assert_picture_is_legible,
    choose,
    enabled_button,
    tap,
    tap_and_read,
)
from tests.masterless.site.playing import play_everything
from tests.masterless.site.shipped import omitted_imports, shipped_sources
from tests.support.chromium import NEEDS_CHROMIUM, Browser, Page, chromium
from tests.support.setup_errors import setting_up
from tui.dashboard.simulated_source import SESSION

pytestmark = [
    NEEDS_CHROMIUM,
    pytest.mark.skipif(not shutil.which("npm"), reason="npm is not installed"),
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.timeout(1_800),
]
LAPTOP = (1366, 768)
WARNING = "document.getElementById('warning').textContent"
DIAGRAM = "document.getElementById('diagram').textContent"
MODE = "document.body.dataset.mode"
SHADOW_ROOTS = "[...document.querySelectorAll('*')].flatMap((each) => each.shadowRoot ?? [])"
DAMAGE_PROGRESS = f"try {{ localStorage['masterless-lessons:{PREFIX}'] = '\\ud800' }} catch {{}}"
GOAL_STAYS_VISIBLE = """[...document.querySelectorAll('#actions button')].every((button) => {
    button.scrollIntoView({block: 'nearest'});
    return [button, ...document.querySelectorAll('#verdict, #text p')].every((each) => {
        const box = each.getBoundingClientRect();
        return each.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
    });
})"""
"""Whether the verdict, the goal and its claims stay uncovered while the actions scroll."""
ACTIONS_ARE_IN_VIEW = """[...document.querySelectorAll('#actions button')].every((button) => {
    const box = button.getBoundingClientRect();
    return button.contains(document.elementFromPoint(box.x + box.width / 2, box.bottom - 4));
})"""
SHARED_WITH_THE_TERMINAL = {
    "cluster/runtime/http_api/http_client.py",
    "cluster/lab/fork_server.py",
    "masterless/__init__.py",
    "masterless/cli/commands/learn.py",
    "tui/app.py",
    "tui/dashboard/app.py",
    "masterless/cli/argument_types.py",
    "masterless/cli/options.py",
    "cluster/observe/sources/http_keys.py",
}
"""Files that import omitted modules only in functions for the command line or for real nodes."""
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
    """Build a site with one custom lesson. Recording is slow, so only two lessons are recorded."""

    async def record_two(lessons: Sequence[Lesson], *, real_processes: bool) -> str:
        return await record_lessons_as_html(
            (lessons[0], lessons[-1]), real_processes=real_processes
        )

    course, directory = tmp_path_factory.mktemp("course"), tmp_path_factory.mktemp("site")
    (course / "ours.md").write_text(OWN_LESSON)
    with pytest.MonkeyPatch.context() as patch, setting_up("the site, which downloads Pyodide"):
        patch.setattr(build, "record_lessons_as_html", record_two)
        options = ["--lessons", str(course), "--url", "https://example.org/a&b"]
        assert masterless.main(["site", str(directory), *options]) == 0
    return directory


@pytest.fixture
async def host(site: Path, tmp_path: Path) -> AsyncIterator[Host]:
    async with serve(site, []) as url, chromium(tmp_path) as browser:
        yield Host(browser, url)


def assert_clean(page: Page, host: Host) -> None:
    assert page.errors == []
    assert [url for url in page.requests if not url.startswith((host.url, "data:", "blob:"))] == []


def test_the_download_is_at_most_ten_megabytes(site: Path) -> None:
    files = (site / "index.html", *site.glob("assets/*/*"))
    assert sum(len(gzip.compress(path.read_bytes(), 6)) for path in files) <= 10_000_000


def test_the_page_imports_no_omitted_module(site: Path) -> None:
    found = omitted_imports(shipped_sources(site))
    assert found.keys() == SHARED_WITH_THE_TERMINAL, found


def test_a_shared_link_has_a_preview_image_outside_the_download(site: Path) -> None:
    page, image = (site / "index.html").read_text("utf-8"), (site / "preview.png").read_bytes()
    assert '"og:image" content="https://example.org/a&amp;b/preview.png"' in page
    assert image.startswith(b"\x89PNG")
    for name, start in (("width", 16), ("height", 20)):
        assert f'"og:image:{name}" content="{int.from_bytes(image[start : start + 4])}"' in page
    assert not list(site.glob("assets/*/*.png"))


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
    with_clients = "#partitions=8&rooms=0&profile=interactive&do=4.2+put+n1+cart+milk"
    page = await host.browser.open(host.url + with_clients)  # The plots need traffic.
    await wait_for(page, LIVE)
    await click(page, "#dock [data-button=kill]")
    await wait_for(page, f"{TEXT}.includes('n1 is down') && {DIAGRAM}.includes('n1 killed')")
    assert await page.evaluate("document.activeElement.dataset.button") == "continue"
    await assert_accessible(page)
    await click(page, "[data-button=skip]")
    await wait_for(page, enabled_button("tutorial"))
    await click(page, "#diagram [data-id=n2]")
    await wait_for(page, f"{enabled_button('wipe n2')}?.checkVisibility()")
    await click(page, "[data-button=dashboard]")
    await wait_for(page, f"{VERDICT}.includes('n1') && {SCREEN}.includes('Ring')")
    for mode in ("list", "cluster"):
        await click(page, f"[data-button={mode}]")
        await wait_for(page, f"document.body.dataset.mode === '{mode}'")
    assert "n1" in await page.evaluate(VERDICT), "the list of lessons replaced the cluster"
    for screen, digit in TAB_DIGITS.items():
        await page.press(digit)
        # Give the app time to draw the tab, so that a rendering error would crash it now.
        await asyncio.sleep(0.2)
        if screen == "metrics":
            await wait_for(page, f"/⣿{{5}}.*Latency.* write p99 \\d/s.test({SCREEN})")
    assert "quit" not in await page.evaluate(SCREEN)
    await page.press("1", "R")
    await wait_for(page, f"{NOTICE}.includes('needs the terminal version')")
    await run_command(page, "step")
    await wait_for(page, f"{VERDICT}.includes('Time stands still')")
    await run_command(page, "put colour <b>red</b>")
    await wait_for(page, f"{VERDICT}.includes('<b>red</b>')")
    before = await page.evaluate(TEXT)
    await run_command(page, "deliver")
    sentence = await wait_for(page, f"{TEXT} !== {json.dumps(before)} && {TEXT}")
    await click(page, "[data-button=share]")
    await wait_for(page, "document.getElementById('sharing').open")
    url = await page.evaluate("document.getElementById('link').value")
    link = parse_link(url)
    assert link.fingerprint == simulator_fingerprint()
    assert parse_fault("kill n1") in [action for _, action in link.actions]
    assert_clean(page, host)
    await page.close()

    other = url.replace(link.fingerprint, "00000000")
    page = await host.browser.open(other, size=(390, 844), phone=True)
    await wait_for(page, f"{LIVE} && {VERDICT}.includes('<b>red</b>')")
    await wait_for(page, f"{TEXT} === {json.dumps(sentence)}")
    assert await page.evaluate(WARNING) == MAY_DIFFER
    assert await page.evaluate("document.documentElement.scrollWidth") <= 390
    await tap(page, "share")
    await wait_for(page, f"location.href === {json.dumps(url)}")
    assert_clean(page, host)


async def touch(page: Page, selector: str) -> None:
    x, y = await centre_of(page, selector)
    await page.send("Input.dispatchTouchEvent", type="touchStart", touchPoints=[{"x": x, "y": y}])
    await page.send("Input.dispatchTouchEvent", type="touchEnd", touchPoints=[])


async def test_nothing_covers_the_picture_on_a_phone(host: Host) -> None:
    page = await host.browser.open(host.url, size=PHONE, phone=True)
    await wait_for(page, LIVE)
    await touch(page, "#diagram [data-id=n5]")
    await tap(page, "kill n5")
    await wait_for(page, enabled_button("start n5"))
    await tap(page, "write")
    await wait_for(page, NOTICE)
    assert await page.evaluate(f"{IS_UNCOVERED}('#stage')")
    await page.viewport(360, 560, phone=True)
    await page.evaluate("scrollTo(0, 0)")
    assert await page.evaluate(f"{IS_UNCOVERED}('#stage')")
    assert await page.evaluate(f"{IS_UNCOVERED}('a[href*=handout]')")


async def assert_in_view(page: Page, *selectors: str) -> None:
    for selector in selectors:
        is_uncovered = await page.evaluate(f"{IS_UNCOVERED}('{selector}')")
        assert is_uncovered, (selector, await page.evaluate(TEXT))


@pytest.mark.parametrize("size", [PHONE, SIDEWAYS], ids=["upright", "sideways"])
async def test_an_experiment_its_walk_and_a_lesson_keep_the_picture_in_view(
    host: Host, size: tuple[int, int]
) -> None:
    page = await host.browser.open(host.url, size=size, phone=True)
    await wait_for(page, LIVE)
    await tap(page, "split")
    for button, stops in (("continue", 7), ("skip", 1), ("replay", 1), ("next stage", 8)):
        for _ in range(stops):
            await wait_for(page, enabled_button("continue" if button == "skip" else button))
            await assert_in_view(page, "#stage", "#text h2", "#text p", "#dock")
            if button == "continue":
                await assert_in_view(page, "[data-button=skip]")
            if button == "replay":
                await wait_for(page, f"{VERDICT}.includes('Recovery took')")
                if size == PHONE:
                    await assert_in_view(page, "#verdict")
            await tap_and_read(page, button)
    await open_lesson(page, 6)
    await finish_lesson(page)
    assert_clean(page, host)


async def assert_focus_is_visible(page: Page) -> None:
    options = "{opacityProperty: true, visibilityProperty: true}"
    focused = await page.evaluate("document.activeElement.outerHTML.slice(0, 200)")
    assert await page.evaluate(f"document.activeElement.checkVisibility({options})"), focused


async def test_enter_is_enough_for_an_experiment_its_stages_and_a_lesson(host: Host) -> None:
    page = await host.browser.open(host.url)
    await wait_for(page, LIVE)
    for first, following, positions in (
        ("kill", "continue", ("step 1 of 5", "step 2 of 5", "step 3 of 5")),
        ("skip", "replay", ()),
        ("replay", "next stage", ("Stage 1 of", "Stage 2 of")),
        ("live", "tutorial", ()),
        ("tutorial", "next", ("Lesson 1 · step 1", "Lesson 1 · step 2")),
    ):
        await wait_for(page, enabled_button(first))
        await page.evaluate(f"{enabled_button(first)}.focus()")
        await page.press("Enter")
        for position in positions:
            await wait_for(page, f"{TEXT}.includes('{position}') && {enabled_button(following)}")
            await assert_focus_is_visible(page)
            if position != positions[-1]:
                await page.press("Enter")
    await assert_accessible(page)
    assert_clean(page, host)


async def test_more_actions_open_in_view_on_a_phone(host: Host) -> None:
    page = await host.browser.open(host.url, size=PHONE, phone=True)
    await wait_for(page, LIVE)
    await page.evaluate("document.querySelector('summary').scrollIntoView({block: 'nearest'})")
    await touch(page, "summary")
    await page.until(f"['summary', '#more button', '[data-button=write]'].every({IS_UNCOVERED})")


async def test_a_split_is_replayed_with_a_master_by_touch(host: Host) -> None:
    link = "#partitions=8&rooms=0&answers_per_s=0&do=1+split+n1,n2&do=6+put+n4+cart+jam"
    page = await host.browser.open(host.url + link, size=PHONE, phone=True)
    await wait_for(page, LIVE)
    await tap(page, "rerun")
    await wait_for(page, f"/but gone[^]*With master n3/.test({SCREEN})")
    await assert_fits_a_phone(page)
    await tap(page, "back")
    await wait_for(page, enabled_button("kill"))
    await assert_fits_a_phone(page)
    assert_clean(page, host)


async def test_a_visitor_who_wipes_all_replicas_gets_an_answer(host: Host) -> None:
    page = await host.browser.open(host.url)
    await wait_for(page, f"{LIVE} && {DIAGRAM}.includes('saved')")
    for node in ("n1", "n2", "n5"):
        assert "Yes" not in await page.evaluate(TEXT)
        await click(page, f"#diagram [data-id={node}]")
        await wait_for(page, enabled_button(f"wipe {node}"))
        await page.evaluate(f"{enabled_button(f'wipe {node}')}.click()")
        await wait_for(page, f"{DIAGRAM}.includes('{node} wiped')")
    await wait_for(page, f"/Yes.*Wiping n1, n2 and n5/.test({TEXT})")
    assert_clean(page, host)


async def test_the_page_cooperates_with_the_browser(host: Host) -> None:
    page = await host.browser.open(f"{host.url}#nodes=<img src=x>&seed=1", first=DAMAGE_PROGRESS)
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
    await click(page, "[data-button=list]")
    await wait_for(page, enabled_button("lesson", "A lesson of our course"))
    await click(page, "[data-button=tutorial]")
    await wait_for(page, f"!{WARNING} && {TEXT}.includes('Meet the cluster')")
    for distance, mode in ((-1, "list"), (-1, "cluster"), (2, "tutorial")):
        await page.evaluate(f"history.go({distance})")
        await wait_for(page, f"{MODE} === '{mode}'")
    assert_clean(page, host)


async def test_an_open_tab_needs_no_file_from_the_server(site: Path, tmp_path: Path) -> None:
    """Republishing deletes the files of the previous build, and the Compare tab starts new workers."""
    async with chromium(tmp_path) as browser:
        async with serve(site, []) as url:
            page = await browser.open(url)
            await wait_for(page, f"{LIVE} && copies['app.bin']")
        await page.send("Network.clearBrowserCache")
        body = b64encode(msgspec.msgpack.encode(parse_link("#nodes=3").setup)).decode()
        await page.evaluate(f"""
            var reply = null;
            startWorker({{job: {SESSION!r}}}, (message) => message.type !== 'loading' && (reply = message))
                .postMessage(JSON.stringify({{type: 'request', body: {body!r}}}));
        """)
        assert (await wait_for(page, "reply"))["type"] == "reply"


@pytest.mark.sweep
@pytest.mark.skipif(not FIREFOX, reason="firefox-esr is not installed")
async def test_every_experiment_and_lesson_runs_in_firefox(site: Path, tmp_path: Path) -> None:
    async def assert_running(page) -> None:
        assert await page.evaluate(LIVE)

    async with serve(site, []) as url, firefox(tmp_path, url) as page:
        await page.until(LIVE)
        await play_everything(page, assert_running)


async def open_lesson(page: Page, number: int) -> None:
    await tap(page, "list")
    await tap(page, f"lesson {number}")
    await wait_for(page, f"location.hash === '#lesson={number}' && {enabled_button('add')}")


async def finish_lesson(page: Page) -> None:
    while await page.evaluate(MODE) != "list":
        await wait_for(page, f"!!({enabled_button('next')} || {enabled_button('answer 1')})")
        await assert_fits_a_phone(page)
        if await page.evaluate("document.body.dataset.picture !== 'none'"):
            await assert_in_view(page, "#stage")
        if await page.evaluate("innerWidth") == PHONE[0]:
            await assert_picture_is_legible(page)
        assert "did not do what this lesson expected" not in await page.evaluate(TEXT)
        if await page.evaluate(f"!!{enabled_button('answer 1')}"):
            await choose(page, "answer 1")
        await tap_and_read(page, "next")


async def test_two_lessons_are_finished_by_touch_and_remembered(host: Host) -> None:
    page = await host.browser.open(host.url, size=PHONE, phone=True)
    await wait_for(page, LIVE)
    await assert_fits_a_phone(page)
    await tap(page, "kill")
    await wait_for(page, enabled_button("continue"))
    while "has arrived" not in await page.evaluate(TEXT):
        await tap_and_read(page, "continue")
        await wait_for(page, enabled_button("continue"))
    await tap(page, "dashboard")
    await wait_for(page, enabled_button("view members"))
    await assert_fits_a_phone(page)
    for view in ("members", "messages", "recovery"):
        right = f"{enabled_button(f'view {view}')}.getBoundingClientRect().right"
        assert await page.evaluate(right) <= PHONE[0]
    await tap(page, "tutorial")
    await finish_lesson(page)
    await assert_accessible(page)
    await open_lesson(page, 9)
    await finish_lesson(page)
    assert_clean(page, host)
    await page.close()

    page = await host.browser.open(f"{host.url}#lessons", size=PHONE, phone=True)
    await wait_for(page, f"{LIVE} && {TEXT}.includes('completed 2 of')")


async def test_a_lesson_has_the_picture_beside_one_panel_on_a_desktop(host: Host) -> None:
    page = await host.browser.open(f"{host.url}#lesson=5", size=(1440, 900))
    await wait_for(page, f"{LIVE} && {DIAGRAM}.includes('cat') && {SCREEN}.includes('42%')")
    picture, panel = [
        await page.evaluate(f"element('{name}').getBoundingClientRect().toJSON()")
        for name in ("diagram", "terminal")
    ]
    assert 400 < picture["right"] <= panel["left"]
    assert not await page.evaluate("element('views').checkVisibility()")
    await assert_accessible(page)
    await page.press("Enter")
    await wait_for(page, f"{TEXT}.includes('Place a similar key')")
    await page.press("PageUp")
    await wait_for(page, f"{TEXT}.includes('Compute the address')")
    await page.press("PageDown", "PageDown")
    await wait_for(page, f"{TEXT}.includes('Place a similar key') && /^Not yet/.test({NOTICE})")
    await click(page, "[data-button=dashboard]")
    await wait_for(page, f"{enabled_button('view ring')}?.checkVisibility()")
    assert_clean(page, host)


@pytest.mark.sweep
@pytest.mark.parametrize("size", [PHONE, LAPTOP], ids=["phone", "laptop"])
async def test_every_experiment_and_lesson_is_legible(host: Host, size: tuple[int, int]) -> None:
    page = await host.browser.open(host.url, size=size, phone=size == PHONE)
    await wait_for(page, LIVE)
    await play_everything(page, assert_picture_is_legible)
    assert_clean(page, host)


async def test_a_step_and_a_lesson_survive_a_reload_and_the_manual(host: Host) -> None:
    page = await host.browser.open(host.url, size=PHONE, phone=True)
    await wait_for(page, LIVE)
    await tap(page, "split")
    for _ in range(2):
        await wait_for(page, enabled_button("continue"))
        await assert_picture_is_legible(page)
        await tap_and_read(page, "continue")
    await wait_for(page, f"{enabled_button('continue')} && {DIAGRAM}.includes('stale')")
    step = await page.evaluate(f"{TEXT} + {DIAGRAM}")
    await page.evaluate("document.body.dataset.state = ''; location.reload()")
    await wait_for(page, f"{LIVE} && {TEXT} + {DIAGRAM} === {json.dumps(step)}")

    await open_lesson(page, 1)
    for _ in range(2):
        await tap_and_read(page, "next")
    await wait_for(page, f"{enabled_button('next')} && {TEXT}.includes('step 2 of 6 · result')")
    await page.evaluate("document.querySelector('header a:last-child').click()")
    await page.until("/manual/.test(location.href)", PATIENCE_S)
    await page.evaluate("history.back()")
    await wait_for(page, f"{LIVE} && {TEXT}.includes('step 2 of 6 · result')")
    await tap(page, "cluster")
    await wait_for(page, f"{TEXT} + {DIAGRAM} === {json.dumps(step)}")


async def test_two_tabs_keep_each_others_completed_lessons(host: Host) -> None:
    first, second = [
        await host.browser.open(f"{host.url}#lessons", size=PHONE, phone=True) for _ in range(2)
    ]
    for page in (first, second):
        await page.send("Page.bringToFront")
        await wait_for(page, LIVE)
    for page, number in ((first, 1), (second, 9)):
        await page.send("Page.bringToFront")
        await tap(page, f"lesson {number}")
        await wait_for(page, f"{MODE} === 'tutorial'")
        await finish_lesson(page)
    await second.evaluate("document.body.dataset.state = ''; location.reload()")
    await wait_for(second, f"{LIVE} && {TEXT}.includes('completed 2 of')")


@pytest.mark.parametrize("pause_s", [0, 0.5, 3])
async def test_all_challenges_are_solved_by_touch(host: Host, pause_s: float) -> None:
    assert list(SOLUTIONS) == [each.number for each in open_lessons() if each.steps[0].hints]
    page = await host.browser.open(f"{host.url}#lessons", size=PHONE, phone=True)
    await wait_for(page, LIVE)
    for number, solve in SOLUTIONS.items():
        await open_lesson(page, number)
        await assert_fits_a_phone(page)
        await assert_picture_is_legible(page)
        assert await page.evaluate(ACTIONS_ARE_IN_VIEW)
        assert await page.evaluate(GOAL_STAYS_VISIBLE)
        await solve(Student(page, pause_s))
        await wait_for(page, f"{TEXT}.includes('Solved')")
    assert_clean(page, host)


async def test_a_phone_shows_all_answers_below_a_panel_and_legible_slides(host: Host) -> None:
    page = await host.browser.open(f"{host.url}#lesson=5", size=PHONE, phone=True)
    is_ready = f"{LIVE} && ({enabled_button('next')} || {enabled_button('answer 1')})"
    while "step 2 of" not in await wait_for(page, f"{is_ready} && {TEXT}"):
        await tap_and_read(page, "next")
    await page.until(f"['#text p', '[data-button=\"answer 2\"]'].every({IS_UNCOVERED})", 20)
    await page.send("Page.navigate", url=f"{host.url}manual/handout.html")
    text = "document.querySelector('figure text')"
    size = f"parseFloat(getComputedStyle({text}).fontSize) * {text}.getScreenCTM().a"
    assert await page.until(f"{text} && {size}", PATIENCE_S) >= 11
    assert await page.evaluate("document.documentElement.scrollWidth") <= PHONE[0]


async def test_the_manual_is_accessible(host: Host) -> None:
    for name, size in (("concepts/replication", PHONE), ("index", (1280, 800))):
        page = await host.browser.open(f"{host.url}manual/{name}.html", size=size)
        await wait_for(page, f"{SHADOW_ROOTS}.some((root) => root.querySelector('input'))")
        await assert_accessible(page)
        await page.close()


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
        "#seed=18446744073709551615&architecture=majority&do=5+split+n1,n2&do=7+heal",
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
    await page.until(f"{SHADOW_ROOTS}.some((root) => root.querySelector('input'))", PATIENCE_S)
    await click(page, ".md-search__button")
    await page.until(
        f"{SHADOW_ROOTS}.some((root) => root.activeElement?.matches('input'))", PATIENCE_S
    )
    await page.send("Input.insertText", text="CLUSTERDOWN")
    await page.until(
        f"{SHADOW_ROOTS}.some((root) => root.querySelector('a[href*=redis]'))", PATIENCE_S
    )
    assert_clean(page, host)
