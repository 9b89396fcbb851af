"""Tests of the slide that merges a room, on the recorded run of real nodes."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import pytest

from masterless.cli.commands.talk_deck import BUNDLED_DECK
from talk.slideshow.beam.cluster import RECORDED, RECORDED_FINAL
from talk.slideshow.beam.slides import BeamSlideController
from talk.slideshow.painting import paint_slide
from tests.talk.pictures.slide_steps import body_text, deck_at, steps_of

pytestmark = pytest.mark.slow

MERGE = "After a netsplit, merge"


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_problem_precedes_the_code_and_the_heal_keeps_all_answers(size: tuple[int, int]) -> None:
    steps = steps_of(MERGE)
    split, code, _, healed = (body_text(step, *size) for step in steps)
    assert re.search(r"(?s)SPLIT.*4 answers.*10 answers", split)
    assert "MapSet.union" in code
    assert re.search(r"(?s)HEALED.*n1 \(14 answers\).*◀━+ call :merge.*:normal", healed)
    assert re.search(r"(?s)4 kept by :global.*14 of 14", paint_slide(steps[-1], *size).words)
    assert set(re.findall(r"\bn\d\b", split + healed + steps[0].slide.notes)) == {"n1", "n5"}


async def test_nodes_never_run_during_the_timed_claims_of_another_slide() -> None:
    deck = deck_at(Path(BUNDLED_DECK))
    controller = BeamSlideController(deck, load_adapter=None, real_time=False)
    running: list[int] = []
    for number in (14, 15, 16, 15, 16, 17, 18):
        controller.enter_slide(number - 1)
        await asyncio.gather(*controller._tasks.values())
        if controller._merging._starting is not None:
            running.append(number)
    await controller.stop()
    assert running == [16, 16, 17]


def test_every_recorded_run_has_the_versions_of_its_label() -> None:
    text = RECORDED.read_text("utf-8") + RECORDED_FINAL.read_text("utf-8")
    ((elixir, otp),) = set(re.findall(r"(?m)^# .* Elixir (\S+) on Erlang/OTP (\d+)", text))
    assert set(re.findall(r"(?m)^\d+ up (\d+) (\S+)", text)) == {(otp, elixir)}
