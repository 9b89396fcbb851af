"""Tests of the bundled deck's structure, duration and claims.

The check runs the whole talk on simulated nodes, as `./demo.sh talk --check` does.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.experiments.pair_record import PAIRS
from talk.check import DeckReport, check, claimed_experiments
from talk.cli import BUNDLED_DECK
from talk.cli_files import lint_warnings
from talk.deck.model import Deck, is_in_main_sequence, pictures_of
from talk.deck.parser import open_deck
from talk.stage.claims import format_claim
from talk.stage.measures import MEASURES
from talk.stage.pair_worker import PairWorkers
from talk.stage.simulated import SimulatedBackend

SEED = 7
CLAIMS_MIN = 45
PLAN_MAX_S = 45 * 60


def road() -> Deck:
    """Parse the bundled deck as the stage does."""
    return open_deck(str(BUNDLED_DECK), measures=MEASURES, pairs=frozenset(PAIRS))


def test_deck_has_the_seven_parts_of_the_2018_talk() -> None:
    assert road().parts == (
        "Basis of the talk",
        "The starting line",
        "Challenges and how we dealt with them",
        "How the architecture evolved in light of the lessons learnt",
        "Where we are at the moment",
        "Where we're headed",
        "Q & A",
    )
    assert [slide.stage for slide in road().slides if slide.part] == [1, 2, 3, 4, 5, 6, 7]


def test_planned_duration_fits_45_minutes() -> None:
    deck = road()
    walk = [slide for slide in deck.slides if is_in_main_sequence(slide)]
    assert all(slide.seconds for slide in walk)
    assert sum(slide.seconds for slide in walk) <= PLAN_MAX_S == deck.seconds


def test_every_slide_has_notes() -> None:
    assert [s.title for s in road().slides if s.number > 1 and not s.notes] == []


def test_each_of_twelve_questions_has_a_demonstration_on_a_fresh_cluster() -> None:
    asked = {slide.question: slide for slide in reversed(road().slides) if slide.question}
    assert sorted(asked) == list(range(1, 13))
    assert all(slide.need is not None and slide.need.fresh for slide in asked.values())
    assert all(slide.claims and pictures_of(slide) for slide in asked.values())


def test_every_pair_is_played_somewhere() -> None:
    assert set(claimed_experiments(road())) == set(PAIRS)


def test_deck_has_no_lint_warnings_except_for_the_fallback() -> None:
    said = [str(c) for c in lint_warnings(road()) if c.kind != "fallback"]
    assert said == []


def test_every_slide_file_is_included_in_the_deck() -> None:
    parts = sorted(path.name for path in Path(BUNDLED_DECK).parent.glob("*.md"))
    included = {Path(slide.path).name for slide in road().slides}
    assert set(parts) == included


@pytest.mark.slow
def test_every_claim_of_the_talk_holds_on_simulated_nodes() -> None:
    report = asyncio.run(_told(SEED))
    print(f"seed {SEED}")
    wrong = [
        f"{slide.slide.number} {slide.slide.title}: {text}"
        for slide in report.slides
        for text in (
            *(format_claim(judgement) for judgement in slide.broken),
            *(f"{run.state} {run.said} (line {run.cue.line})" for run in slide.late),
            *filter(None, [slide.stuck]),
        )
    ]
    assert wrong == []
    assert len(report.claims) >= CLAIMS_MIN
    assert report.code == 0


async def _told(seed: int) -> DeckReport:
    deck = road()
    players = PairWorkers(seed)
    players.prefetch(claimed_experiments(deck))
    backend = SimulatedBackend(seed, players)
    try:
        return await check(deck, backend, lambda _report: None)
    finally:
        await backend.stop()
