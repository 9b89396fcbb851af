"""Tests that the whole talk can be replayed from its bundled recording, without a cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.experiments.pairs.model import PAIRS
from talk.check import check_deck
from talk.deck.parser import open_deck
from talk.stage.measures import MEASURES
from talk.stage.recorded import open_recording

SLIDES = Path(__file__).resolve().parents[2] / "talk" / "slides"
ADDED_MAX = 10
"""Maximum number of slides that can be missing from the recording."""


@pytest.mark.slow
async def test_every_claim_holds_in_the_bundled_recording() -> None:
    deck = open_deck(str(SLIDES / "road.md"), measures=MEASURES, experiment_names=frozenset(PAIRS))
    assert deck.fallback == "road.rec"
    recorded = open_recording(SLIDES / deck.fallback, deck, real_time=False)
    assert len(recorded.missing) <= ADDED_MAX, "rerecord: talk --check --real --rehearse FILE"
    report = await check_deck(deck, recorded, lambda _slide: None)
    broken = [result.text for result in report.claims if result.state != "held"]
    assert not broken, "rerecord: talk --check --real --rehearse FILE.rec"
    assert len(report.claims) > 140
    assert not [slide.slide.number for slide in report.slides if slide.blocked_on]


def test_bundled_recording_is_compact() -> None:
    size = (SLIDES / "road.rec").stat().st_size
    assert size <= 5_000_000, "run: python -m tests.talk.compact_recording"
