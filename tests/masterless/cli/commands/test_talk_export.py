"""Tests of exporting a talk as a self-contained HTML file."""

from __future__ import annotations

import asyncio
import re
from functools import cache
from html import escape
from pathlib import Path
from xml.etree import ElementTree as Xml

import pytest

from cluster.experiments.overlay.simulation import record_broadcast_traces
from masterless.cli.commands.talk_export import FRAMES, Screenshot, ScreenshotCollector, page
from talk.check import DeckReport, check_deck
from talk.pictures.slide import MODEL_LABEL
from talk.report import summary_line
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.claims import format_condition
from tests.support.chromium import NEEDS_CHROMIUM, chromium
from tests.talk.small_decks import GOOD, read
from tui.draw.frame import Frame
from tui.draw.svg import frame_to_svg

DECK = read(
    GOOD.replace("A short road", "A <short> & narrow road").replace("hold\n", "sleep 1s\nhold\n")
)


@cache
def checked_deck() -> tuple[DeckReport, tuple[Screenshot, ...]]:
    collector = ScreenshotCollector(100, 30)
    report = asyncio.run(
        check_deck(DECK, SimulatedBackend(1), lambda _slide: None, on_step=collector)
    )
    return report, tuple(collector.render_screenshots())


@pytest.fixture(name="html", scope="module")
def _html() -> str:
    report, shots = checked_deck()
    return page(report, shots, seed=1, with_notes=True)


@pytest.mark.slow
def test_svg_text_keeps_its_cell_positions() -> None:
    frame = Frame(20, 3)
    frame.text(2, 1, "a <b> & c", "suspect", bold=True)
    frame.text(14, 1, "far", "", bg="selected.bg")
    root = Xml.fromstring(frame_to_svg(frame))
    texts = [element for element in root.iter() if element.tag.endswith("}text")]
    assert [element.text for element in texts] == ["a <b> & c", "far"]
    assert [element.get("x") for element in texts] == ["20", "140"]
    assert [element.get("textLength") for element in texts] == ["90", "30"]
    assert texts[0].get("font-weight") == "bold"
    assert texts[0].get("fill") != texts[1].get("fill")
    rects = [element for element in root.iter() if element.tag.endswith("}rect")]
    assert len(rects) == 2, "the backgrounds of the frame and of the second text"


@pytest.mark.slow
def test_export_has_every_slide_and_the_claims_that_no_caption_states(html: str) -> None:
    report, shots = checked_deck()
    assert re.findall(r'<section id="slide-(\d)"', html) == ["2", "3", "4"]
    assert re.findall(r'<li value="\d"><a href="#slide-(\d)"', html) == ["2", "3", "4"]
    assert {shot.slide_index for shot in shots} == {1, 2}, (
        "only slides with a diagram have a figure"
    )
    assert html.count("<figure") == len(shots)
    assert [result.text for result in report.claims if result.text in html] == ["all are one again"]
    assert html.count('<tr class="held">') == 1
    assert summary_line(report) in html
    assert "Say nothing." in html
    assert "A &lt;short&gt; &amp; narrow road" in html
    assert "<short>" not in html
    assert "Somebody noticed." in html


@pytest.mark.slow
def test_frozen_diagram_is_exported_as_it_was_when_it_froze() -> None:
    deck = read(
        "Frozen\n===\n```live\nmatrix\n```\n```cue\nstart nodes=3\non enter\n"
        "wait views = 1 within 20s\nfreeze\nkill n2\nwait believing-dead n2 = all within 10s\n"
        "hold\nunfreeze\n```\n"
    )
    collector = ScreenshotCollector(100, 30)
    asyncio.run(check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=collector))
    frozen, live = (shot.frames[0] for shot in collector.render_screenshots())
    assert frozen.count("✕") < live.count("✕")


@pytest.mark.slow
def test_fault_is_exported_as_well_as_the_recovery() -> None:
    deck = read(
        "```live\nmatrix\n```\n```cue\nstart nodes=3 answers=1\non key\nkill n2\n"
        "wait believing-dead n2 = all within 10s\nhold\nstart n2\n"
        "wait believing-alive n2 = all within 10s\nhold\n```\n"
    )
    collector = ScreenshotCollector(100, 30)
    asyncio.run(check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=collector))
    healthy, killed, recovered = (shot.frames[0] for shot in collector.render_screenshots())
    assert healthy.count("✕") == recovered.count("✕") < killed.count("✕")


FILMS = """\
Waves
===

```live
overlay calm
```
<!-- end_slide -->

Mesh
===

```live
overlay mesh
```
"""


@pytest.mark.slow
def test_animation_is_exported_as_frames_including_the_last() -> None:
    collector, deck = ScreenshotCollector(120, 36), read(FILMS)
    report = asyncio.run(
        check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=collector)
    )
    assert "simulating" in collector.render_screenshots()[0].frames[0], (
        "the animation is not computed yet"
    )
    collector.film = record_broadcast_traces(1, 60)
    wave, mesh = collector.render_screenshots()
    assert len(wave.frames) == len(mesh.frames) == FRAMES
    assert len(set(wave.frames)) > FRAMES // 2
    assert "60 of 60 reached" in wave.frames[-1]
    assert "60 of 60 reached" not in wave.frames[0]
    assert "499,500" in mesh.frames[-1]
    assert "simulated" in wave.frames[-1], "the label does not depend on the backend"
    html = page(report, [wave, mesh], seed=1)
    assert html.count('<figure class="film">') == 2


@pytest.mark.slow
def test_pictures_have_their_source_but_no_clock() -> None:
    for shot in checked_deck()[1]:
        assert MODEL_LABEL in shot.frames[-1]
        assert not re.search(r">[0-9]+:[0-9]{2}</text>", shot.frames[-1])


@pytest.mark.slow
def test_claims_have_no_cue_syntax(html: str) -> None:
    for result in checked_deck()[0].claims:
        assert escape(format_condition(result)) not in html


@pytest.mark.slow
async def test_netsplit_is_exported_as_well_as_the_messages_that_end_it() -> None:
    deck = read(
        "```live\nbeam conflict arrows=0\n```\n```cue\non enter\nbeam duplicate\nhold\n"
        "beam resolve\nshow beam conflict\n```\n"
    )
    collector = ScreenshotCollector(80, 30)
    await check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=collector)
    assert [":kill" in shot.frames[0] for shot in collector.render_screenshots()] == [False, True]


@pytest.mark.slow
def test_notes_are_omitted_by_default() -> None:
    report, shots = checked_deck()
    assert "Say nothing." not in page(report, shots, seed=1)


@pytest.mark.slow
def test_export_has_no_external_references(html: str) -> None:
    without = html.replace('xmlns="http://www.w3.org/2000/svg"', "")
    assert not re.search(r"https?://|src=|url\(|@import|<link", without)


@pytest.mark.slow
@NEEDS_CHROMIUM
@pytest.mark.real
async def test_export_is_one_page_that_fits_a_phone(html: str, tmp_path: Path) -> None:
    file = tmp_path / "talk.html"
    file.write_text(html, encoding="utf-8")
    visible = "[...document.querySelectorAll('section')].filter(e => e.offsetParent).length"
    async with chromium(tmp_path) as browser:
        shown = await browser.open(file.as_uri(), size=(375, 700), phone=True)
        await shown.until(f"{visible} === 3")
        assert await shown.evaluate("document.documentElement.scrollWidth") == 375
        widths = "[...document.querySelectorAll('figure svg')].map(e => e.clientWidth)"
        assert 0 < max(await shown.evaluate(widths)) <= 375
        await shown.evaluate("document.querySelectorAll('nav a')[1].click()")
        assert await shown.evaluate("document.querySelector(':target').id") == "slide-3"
        printed = await shown.send("Page.printToPDF")
        assert len(printed["data"]) > 10_000
        assert shown.errors == []
        assert [url for url in shown.requests if not url.startswith("file:")] == []


@pytest.mark.slow
@NEEDS_CHROMIUM
@pytest.mark.real
async def test_browser_plays_an_animation_and_prints_its_last_frame(tmp_path: Path) -> None:
    collector = ScreenshotCollector(120, 36)
    report = await check_deck(
        read(FILMS), SimulatedBackend(1), lambda _slide: None, on_step=collector
    )
    collector.film = record_broadcast_traces(1, 60)
    file = tmp_path / "talk.html"
    file.write_text(page(report, collector.render_screenshots(), seed=1), encoding="utf-8")
    frames = "[...document.querySelectorAll('#slide-2 svg')]"
    on = f"{frames}.map(e => getComputedStyle(e).display === 'block')"
    async with chromium(tmp_path) as browser:
        shown = await browser.open(file.as_uri())
        await shown.until("document.querySelector('#slide-2 figure') !== null")
        await shown.evaluate("document.querySelector('#slide-2 figure').scrollIntoView()")
        await shown.until("document.querySelector('#slide-2 .playing') !== null")
        await shown.until(f"{on}.indexOf(true) >= 1")
        await shown.until(f"{on}.lastIndexOf(true) === {FRAMES - 1}")
        assert await shown.evaluate(f"{on}.filter(Boolean).length") == 1
        await shown.send("Emulation.setEmulatedMedia", media="print")
        assert await shown.evaluate(f"{on}.indexOf(true)") == FRAMES - 1
        assert shown.errors == []
