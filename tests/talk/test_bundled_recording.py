"""Tests that the whole talk can be replayed from its bundled recording, without a cluster."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.experiments.pairs.model import PAIRS
from masterless.cli.commands.talk_export import capture_slide_scene
from talk.check import check_deck
from talk.deck.model import Deck, is_in_main_sequence
from talk.deck.parser import open_deck
from talk.report import failure_lines
from talk.slideshow.backends.recorded import open_recording
from talk.slideshow.measures import MEASURES
from talk.slideshow.painting import SlideScene, paint_slide
from talk.slideshow.performance import RunningTalk
from tests.talk.speaker_clock import play_as_speaker

SLIDES = Path(__file__).resolve().parents[2] / "talk" / "slides"
ADDED_MAX = 10
"""Maximum number of slides that can be missing from the recording."""
RECORDING = SLIDES / "road.rec"
RERECORD = "rerecord: talk --check --real --rehearse FILE.rec"


@pytest.fixture(name="deck")
def _deck(monkeypatch: pytest.MonkeyPatch) -> Deck:
    monkeypatch.setattr("talk.slideshow.backends.recorded.TICK_S", 0)
    return open_deck(str(SLIDES / "road.md"), measures=MEASURES, experiment_names=frozenset(PAIRS))


@pytest.mark.slow
@pytest.mark.long
async def test_every_claim_and_picture_holds_in_the_bundled_recording(deck: Deck) -> None:
    assert deck.fallback == RECORDING.name
    recorded = open_recording(RECORDING, deck, real_time=False)
    assert len(recorded.missing) <= ADDED_MAX, RERECORD
    report = await check_deck(deck, recorded, lambda _slide: None)
    assert failure_lines(report, "talk --check --recorded") == [], RERECORD
    assert len(report.claims) > 140


@pytest.mark.slow
@pytest.mark.long
async def test_bundled_recording_plays_with_a_speakers_clock(deck: Deck) -> None:
    report = await play_as_speaker(RECORDING, deck)
    assert failure_lines(report, "talk --recorded") == []


@pytest.mark.slow
@pytest.mark.long
async def test_each_main_slide_of_the_recording_can_be_entered_directly(deck: Deck) -> None:
    failures: list[str] = []
    for slide in filter(is_in_main_sequence, deck.slides):
        report = await play_as_speaker(RECORDING, deck, slide.number - 1)
        failures += failure_lines(report, "talk --recorded")
    assert failures == []


@pytest.mark.slow
async def test_final_demonstration_counts_the_killed_nodes_players_as_refused(deck: Deck) -> None:
    index = next(i for i, slide in enumerate(deck.slides) if slide.title.startswith("Kill a node,"))
    scenes: list[SlideScene] = []
    await check_deck(
        deck,
        open_recording(RECORDING, deck, real_time=False),
        lambda _slide: None,
        only_slide_index=index,
        on_step=lambda talk: scenes.append(capture_slide_scene(talk)),
    )
    for size in ((80, 24), (100, 30)):
        lines = paint_slide(scenes[-1], *size).lines()
        assert any("n3 killed" in line for line in lines)
        assert not any("node down" in line for line in lines)
        refused = dict(re.findall(r"(n\d) .* (\d+) refused", "\n".join(lines)))
        assert max(refused, key=lambda node: int(refused[node])) == "n3"


@pytest.mark.slow
@pytest.mark.long
async def test_notes_leave_room_for_every_step_of_the_main_talk(deck: Deck) -> None:
    crowded: list[tuple[int, int]] = []

    def draw(talk: RunningTalk) -> None:
        scene = replace(capture_slide_scene(talk), notes_page=0)
        for size in ((80, 24), (120, 36)):
            frame = paint_slide(scene, *size)
            if frame.too_small or re.search(r"… \d+ more line", "".join(frame.lines())):
                crowded.append((scene.slide.number, scene.key_presses))

    deck = replace(deck, slides=tuple(filter(is_in_main_sequence, deck.slides)))
    recorded = open_recording(RECORDING, deck, real_time=False)
    await check_deck(deck, recorded, lambda _slide: None, on_step=draw)
    assert crowded == []


def test_bundled_recording_is_compact() -> None:
    size = (SLIDES / "road.rec").stat().st_size
    assert size <= 5_000_000, "run: python -m tests.talk.compact_recording"
