"""Tests of the `cards` diagram, on the prepared answers that use it and on simulated nodes."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from talk.deck.model import DeckError
from talk.pacing import Pace
from talk.picture_check import describe_missing_picture
from talk.slideshow.painting import paint_slide
from tests.talk.deck.writing import fenced, read
from tests.talk.pictures.slide_steps import body_text, run_changed_slide, steps_of

PAUSE, DELETE, COUNTER = "What if a node pauses", "Can a deleted key", "How do I count"
CLOCK, HOT, COORDINATOR = "What if a clock", "What if one key", "What if the coordinator"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
@pytest.mark.parametrize(
    ("title", "step", "pattern"),
    [
        (PAUSE, 2, r"PAUSED.*put your-answer = C"),
        (PAUSE, 3, r"your C is on n2, n4 and n5"),
        (DELETE, 1, r"B on disk.*delete your-answer"),
        (COUNTER, 1, r"score 5.*█.*score 2"),
        (COUNTER, 2, r"(5 \+ 2.*){3}"),
        (CLOCK, 2, r"clock \+1h.*discarded C"),
        (HOT, 1, r"((ops|records)/s.*){5}"),
        (COORDINATOR, 1, r"unknown.*n1 stopped"),
        (COORDINATOR, 2, r"no “saved”, and your C is on"),
    ],
)
def test_step_shows_its_answer(title: str, step: int, pattern: str, size: tuple[int, int]) -> None:
    assert re.search(pattern, body_text(steps_of(title)[step], *size), re.DOTALL)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("title", [PAUSE, DELETE, COUNTER, CLOCK, HOT, COORDINATOR])
def test_claims_hold_while_the_speaker_talks(title: str) -> None:
    assert steps_of(title, Pace(interruption_us=20 * SECOND))


@pytest.mark.slow
def test_earlier_write_is_not_drawn_below_a_later_value() -> None:
    step = steps_of(PAUSE)[2]
    step = replace(step, playing=replace(step.playing, writes=step.playing.writes[:1]))
    assert "put your-answer" not in "".join(paint_slide(step, 80, 24).lines())
    assert describe_missing_picture(step)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("title", "old", "new", "measure"),
    [
        (CLOCK, r"clock n2 \+1h|wait stores-value n[45] B.*", "", "stores-value"),
        (HOT, r"hot your-answer|wait replica-work.*", "sleep 5s", "replica-work"),
        (COORDINATOR, r"sleep 700ms|wait interrupted.*", "sleep 3s", "interrupted"),
    ],
)
async def test_claim_fails_without_its_cause(title: str, old: str, new: str, measure: str) -> None:
    failed, _ = await run_changed_slide(title, old, new)
    assert measure in failed


@pytest.mark.parametrize("step", ["begin", "begin kill n1", "begin put 5"])
def test_only_a_request_can_begin(step: str) -> None:
    with pytest.raises(DeckError, match="takes a request"):
        read(fenced("cue", step))
