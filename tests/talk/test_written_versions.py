"""Tests that the recording, the piped talk, the handout and the notebook state the same results."""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from contextlib import redirect_stdout
from functools import cache
from html import unescape
from io import StringIO
from itertools import count
from pathlib import Path

import pytest

import masterless
from masterless.cli.commands.talk_deck import BUNDLED_DECK, bundled_outline
from masterless.cli.commands.talk_export import ScreenshotCollector, page
from talk.check import DeckReport, check_deck
from talk.deck.model import Say, is_in_main_sequence
from talk.notebook import render_notebook
from talk.picture_check import capture_slide_scene
from talk.results import result_caption, written_results
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.beam.cluster import BeamCluster
from talk.slideshow.painting import paint_slide
from talk.slideshow.performance import RunningTalk
from tests.talk.small_decks import read
from tests.talk.speaker_clock import play_as_speaker

KILL = """\
Kill
===
```live
nodes
```
```cue
start nodes=3 answers=1
on key
{steps}
```
```claim
two keep running: running = 2 at end
all keep running: running = 3 at end
```
"""
FIGURE = re.compile(r"\d+(?:[.,]\d+)*")
PICTURE_WORD = re.compile(
    r"\b(arrow|card|column|diagram|lane|picture|row|tile|blue|green|orange|red|yellow)s?\b"
)


@cache
def given_talk() -> tuple[DeckReport, dict[int, str]]:
    """Play the recording at speaking pace. Return the report, and the text of each slide's screens."""
    screens: dict[int, str] = defaultdict(str)

    def look(talk: RunningTalk) -> None:
        frame = paint_slide(capture_slide_scene(talk), 120, 36)
        screens[talk.director.slide.number] += " ".join((*frame.lines()[:-1], frame.words, ""))

    recording, deck = BUNDLED_DECK.with_suffix(".rec"), bundled_outline().deck
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("talk.slideshow.backends.recorded.TICK_S", 0)
        return asyncio.run(play_as_speaker(recording, deck, on_step=look)), screens


def run_talk(*arguments: str) -> str:
    with redirect_stdout(StringIO()) as output:
        assert masterless.main(["talk", *arguments]) == 0
    return output.getvalue()


def exported(path: Path) -> str:
    run_talk("--recorded", "--export", str(path))
    return path.read_text("utf-8")


def listed_results(section: str, heading: str, bullet: str) -> list[str]:
    """Return the items of the lists whose heading matches. A blank line ends a list."""
    lists = re.findall(rf"{heading}\n+(.*?)(?:\n\n|\Z)", section, re.DOTALL)
    items = (item for text in lists for item in re.split(rf"(?m)^ *{bullet} ", text)[1:])
    return sorted(" ".join(item.split()) for item in items)


@pytest.mark.slow
@pytest.mark.long
def test_all_four_versions_state_the_same_results(tmp_path: Path) -> None:
    report, _screens = given_talk()
    piped = re.split(r"(?m)^Slide (?=\d+\b)", run_talk())
    notebook = exported(tmp_path / "talk.livemd").replace("\\", "").split("\n## ")
    handout = unescape(exported(tmp_path / "talk.html")).split("<section ")
    compared = 0
    for each in report.slides[1:]:
        number, title, caption = each.slide.number, each.slide.title, result_caption(each.slide)
        on_stage = sorted(result.text for result in written_results(each))
        (cell,) = (text for text in notebook if text.startswith(f"{title}\n"))
        (section,) = (text for text in handout if text.startswith(f'id="slide-{number}"'))
        assert listed_results(piped[number], r"Recorded results [^\n]*", "·") == on_stage, title
        assert listed_results(cell, r"Recorded results [^\n]*", r"\*") == on_stage, title
        tables = "".join(re.findall(r'<div class="scroll claims".*', section))
        rows = sorted(re.findall(r"<td>([^<]+)</td></tr>", tables))
        assert rows == ([] if caption else on_stage), title
        for text in (piped[number], cell, section):
            assert caption in " ".join(text.split()), title
        compared += len(on_stage)
    assert compared > 50


@pytest.mark.slow
@pytest.mark.long
def test_each_written_figure_of_the_main_talk_is_on_its_slide() -> None:
    report, screens = given_talk()
    compared = 0
    for each in report.slides:
        for result in written_results(each) if is_in_main_sequence(each.slide) else ():
            label = result.claim.text if result.claim else ""
            for figure in FIGURE.findall(result.text.removeprefix(label))[:1]:
                assert figure in FIGURE.findall(screens[each.slide.number]), result.text
                compared += 1
    assert compared > 5


@pytest.mark.slow
def test_no_caption_needs_its_picture() -> None:
    """The piped talk and the notebook print the captions without the pictures."""
    captions = [
        step.text for slide in bundled_outline().deck.slides for step in slide.cue_steps(Say)
    ]
    assert captions
    assert [text for text in captions if PICTURE_WORD.search(text.lower())] == []


def export_both(steps: str) -> tuple[str, str]:
    collector = ScreenshotCollector(80, 30)
    deck = read(KILL.format(steps=steps))
    report = asyncio.run(
        check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=collector)
    )
    return page(report, collector.render_screenshots(), seed=1), render_notebook(report, seed=1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "states_result"),
    [
        ("kill n2", False),
        ('say "Watch n2."\nkill n2', False),
        ('kill n2\nsay "n2 is gone."', True),
        ('kill n2\nsay "n2 is gone."\naudit', True),
        ('kill n2\nhide\nsay "n2 is gone."', True),
    ],
)
def test_caption_replaces_only_the_claims_that_held(steps: str, states_result: bool) -> None:
    handout, notebook = export_both(steps)
    assert ("two keep running" in handout) != states_result
    for text in (handout, notebook):
        assert ("n2 is gone." in text) == states_result
        assert "NOT CONFIRMED: all keep running: 2 of 3 processes; expected 3" in text
    assert handout.count('<tr class="broken">') == 1


async def test_busy_machine_adds_nothing_to_a_recorded_delay(monkeypatch) -> None:
    async def replay_kill(*, real_time: bool) -> float:
        cluster = BeamCluster(load_adapter=None, real_time=real_time)
        await cluster.run_command(("link",))
        await cluster.run_command(("kill", "n3"))
        await cluster.wait_for_failure_detection()
        cluster.take_new_facts()
        await cluster.stop()
        assert cluster.status.kill.known
        return cluster.status.kill.after_s

    monkeypatch.setattr("talk.slideshow.beam.cluster.time_ns", count(10**15, 12_000_000).__next__)
    assert await replay_kill(real_time=True) == await replay_kill(real_time=False)
