"""Tests of switching the bundled talk to its recording in the middle of a slide."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.config import MS
from masterless.cli.commands.talk_deck import bundled_outline
from talk.deck.model import is_in_main_sequence
from talk.deck.notes import step_count
from talk.slideshow.backends.recorded import open_recording
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk

DECK = bundled_outline().deck
STEPS = [
    (slide.number, key_presses)
    for slide in DECK.slides
    if slide.claims and is_in_main_sequence(slide)
    for key_presses in range(step_count(slide))
]


async def finish_step(talk: RunningTalk) -> None:
    for _ in range(2_000):
        await talk.wait_until_idle()
        talk.tick()
        if talk.director.wait_reason() == "key":
            return
        await talk.backend.pass_time(100 * MS)
    pytest.fail(f"the step is stuck at {[run.step for run in talk.director.runs]}")


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(("number", "key_presses"), STEPS)
async def test_no_claim_fails_after_a_switch_at_any_step(number: int, key_presses: int) -> None:
    talk = RunningTalk(DECK, SimulatedBackend(1), unattended=True)
    talk.recording = open_recording(Path(DECK.path).with_suffix(".rec"), DECK, real_time=False)
    try:
        talk.go_to_slide(number - 1)
        await finish_step(talk)
        for _ in range(key_presses):
            talk.step_forward()
            await finish_step(talk)
        assert talk.try_toggle_replay(), talk.director.notice
        await finish_step(talk)
        while not talk.director.is_finished:
            talk.step_forward()
            await finish_step(talk)
        assert {run.state for run in talk.director.runs} == {"done"}
        assert [each.text for each in talk.claim_results if each.state == "broken"] == []
    finally:
        await talk.stop()
