"""Tests of finishing a running step with Space, and of leaving a slide with a clicker."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest
from textual.events import Key

from cluster.config import SECOND
from cluster.observe.recording.reader import Recording
from masterless.cli.commands.talk_deck import BUNDLED_DECK, bundled_outline
from talk.check import check_deck
from talk.deck.model import Act, Deck, Wait
from talk.slideshow.app import SlideshowApp, SlideshowOptions
from talk.slideshow.backends.backend import TalkBackend
from talk.slideshow.backends.recorded import RecordedBackend, open_recording
from talk.slideshow.backends.simulated import RealTimeSimBackend, SimulatedBackend
from talk.slideshow.director import SKIP_HINT
from talk.slideshow.performance import RunningTalk
from talk.slideshow.seeking import RESULT_GUARD_S
from talk.slideshow.wait_text import describe_wait
from tests.talk.small_decks import read

ROAD = bundled_outline().deck
RECORDING = BUNDLED_DECK.with_suffix(".rec")
STUCK = "wait running = 9 within 2s"


def deck_with(steps: str) -> Deck:
    return read(
        "One\n===\n```live\nnodes\n```\n"
        f"```cue\nstart nodes=1 answers=1\non enter\n{steps}\n```\n<!-- end_slide -->\nTwo\n"
    )


@pytest.fixture(autouse=True)
def _stop_wall_clocks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let only a seek advance the nodes' clocks."""
    monkeypatch.setattr("talk.slideshow.backends.simulated.monotonic_ns", lambda: 0)
    monkeypatch.setattr("talk.slideshow.beam.cluster.time_ns", lambda: 10**18)
    monkeypatch.setattr("talk.slideshow.beam.cluster.is_elixir_installed", lambda: False)


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.01)


@asynccontextmanager
async def on_stage(
    deck: Deck, backend: TalkBackend | None = None, number: int = 1
) -> AsyncGenerator[SlideshowApp]:
    talk = RunningTalk(deck, backend or RealTimeSimBackend(SimulatedBackend(1)))
    app = SlideshowApp(
        talk, SlideshowOptions(start=number - 1), {}, asyncio.get_running_loop().time
    )
    with patch.object(app.films, "start_simulations"):
        async with app.run_test(size=(80, 24)):
            await until(lambda: talk.slide_claims is not None)
            app.tick()
            yield app
    await talk.stop()
    assert app.failure is None


async def press(app: SlideshowApp, key: str) -> None:
    await app.on_event(Key(key, None))
    app.tick()


@pytest.mark.slow
async def test_space_stops_at_the_result_and_a_late_press_keeps_it() -> None:
    async with on_stage(deck_with('sleep 5s\nsay "result"\nhold\nsay "next"\nsleep 5s')) as app:
        talk, director = app.performance, app.performance.director
        await press(app, "space")
        await until(lambda: director.caption == "result")
        await press(app, "space")
        await asyncio.sleep(RESULT_GUARD_S)
        assert director.caption == "result"
        await press(app, "space")
        assert director.caption == "next"
        assert talk.backend.now - director.entered == pytest.approx(5 * SECOND, rel=0.01)


@pytest.mark.slow
async def test_press_just_after_a_step_has_ended_by_itself_keeps_the_result() -> None:
    async with on_stage(deck_with("sleep 1s")) as app:
        await asyncio.sleep(1)
        await app.performance.backend.pass_time(SECOND)
        await until(lambda: app.performance.director.is_finished)
        await press(app, "space")
        assert app.performance.director.slide.number == 1


async def test_step_with_real_beam_nodes_keeps_its_pace() -> None:
    async with on_stage(deck_with("sleep 5s\nbeam heal")) as app:
        talk = app.performance
        await talk.wait_until_idle()
        talk.beam.cluster.live = True
        await press(app, "space")
        assert talk.backend.now == talk.director.entered


@pytest.mark.slow
@pytest.mark.parametrize("number", [15, 22])
async def test_seeking_in_the_recording_changes_no_claim_or_measured_time(number: int) -> None:
    played = open_recording(RECORDING, ROAD, real_time=False)
    report = await check_deck(ROAD, played, lambda _slide: None, only_slide_index=number - 1)
    backend = RecordedBackend(Recording(RECORDING), ROAD, {}, clock_ns=lambda: 0)
    async with on_stage(ROAD, backend, number) as app, asyncio.timeout(60):
        while not app.performance.shown:
            await press(app, "pagedown")
            await asyncio.sleep(0.3)
    assert report.claims
    for result, expected in zip(app.performance.shown[0].results, report.claims, strict=True):
        assert result.state == "held"
        assert result.measured is not None
        assert expected.measured is not None
        # A cue's pause lasts longer in the recording than in a check, and a count can grow meanwhile.
        is_later_count = (
            result.claim.when == "until" and not result.unit and result.at != expected.at
        )
        assert is_later_count or result.measured.value == expected.measured.value


@pytest.mark.slow
@pytest.mark.parametrize("key", ["tab", "f5", "escape", "presenter view"])
async def test_stuck_slide_ignores_space_and_can_be_skipped(key: str) -> None:
    async with on_stage(deck_with(STUCK)) as app:
        director = app.performance.director
        await press(app, "pagedown")
        await until(lambda: director.runs[0].state == "late")
        await press(app, "pagedown")
        assert director.slide.number == 1
        assert SKIP_HINT in "".join(app.frame.lines())
        if key == "presenter view":
            app.press("skip")
        else:
            await press(app, key)
        assert director.slide.number == 2


async def test_b_blanks_the_screen_and_restores_it() -> None:
    async with on_stage(deck_with(STUCK)) as app:
        for is_visible in (False, True):
            await press(app, "b")
            assert bool("".join(app.frame.lines()).strip()) == is_visible


def test_every_wait_of_the_talk_is_described_without_cue_syntax() -> None:
    steps = [step for slide in ROAD.slides for cue in slide.cues for step in cue.steps]
    for step in steps:
        if isinstance(step, Act | Wait):
            assert describe_wait(step) != describe_wait(None), "add the step to wait_text.py"
            assert not set(describe_wait(step)) & set("<=>(")
