"""Tests of how common mistakes in a slide's scripted actions (cues) are handled and reported."""

from __future__ import annotations

import pytest

from talk.check import check_deck
from talk.deck.grammar.tokens import suggest_keyword
from talk.deck.model import Deck, Say
from talk.report import slide_summary_line, summary_line
from talk.slideshow.backends.simulated import SimulatedBackend
from tests.talk.small_decks import read


def deck_with(steps: str) -> Deck:
    return read(f"One\n===\n```cue\nstart nodes=3\non enter\n{steps}\n```\n")


@pytest.mark.parametrize(
    ("line", "caption"),
    [
        ("say “Kill n2.”", "Kill n2."),
        ("say „Kill n2.“  # a comment", "Kill n2."),
        ('say "It is “saved”"', "It is “saved”"),
    ],
)
def test_caption_can_have_typographic_quotes(line: str, caption: str) -> None:
    (step,) = deck_with(line).slides[0].cues[0].steps
    assert isinstance(step, Say)
    assert step.text == caption


def test_upper_case_keyword_gets_a_suggestion() -> None:
    assert suggest_keyword("KILL", ("kill", "heal")) == suggest_keyword("kil", ("kill", "heal"))


@pytest.mark.slow
async def test_rejected_step_is_reported_as_failed_instead_of_late() -> None:
    report = await check_deck(
        deck_with("kill n2\nkill n2"), SimulatedBackend(1), lambda _slide: None
    )
    assert report.exit_status == 2
    assert summary_line(report).endswith("simulated nodes; 1 of 1 cues failed")
    (slide,) = report.slides
    assert slide_summary_line(slide).endswith("  1 cue failed")
    assert "press" not in slide.runs[0].message, "the talk doesn't have the dashboard's keys"
