"""Tests of the bundled talk with a speaker who opens the dashboard and lets the audience choose nodes."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from textual.events import Key

from cluster.config import MS
from cluster.observe.view.screen_names import TAB_DIGITS
from cluster.values.members import NodeId
from masterless.cli.commands.talk_deck import BUNDLED_DECK, bundled_outline
from talk.deck.model import Slide, is_in_main_sequence
from talk.slideshow.app import SlideshowApp, SlideshowOptions
from talk.slideshow.backends.backend import TalkBackend
from talk.slideshow.backends.recorded import RecordedBackend, open_recording
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk, has_python_cluster

pytestmark = pytest.mark.slow

DECK = bundled_outline().deck
WITH_CLUSTER = [slide.number for slide in DECK.slides if has_python_cluster(DECK, slide)]


def recording() -> RecordedBackend:
    return open_recording(Path(BUNDLED_DECK).with_suffix(".rec"), DECK, real_time=False)


@asynccontextmanager
async def open_slide(number: int, backend: TalkBackend) -> AsyncGenerator[SlideshowApp]:
    talk = RunningTalk(DECK, backend, unattended=True)
    app = SlideshowApp(talk, SlideshowOptions(), {})
    try:
        talk.go_to_slide(number - 1)
        await finish_step(app)
        yield app
    finally:
        await talk.stop()


async def finish_step(app: SlideshowApp) -> None:
    talk = app.performance
    for _ in range(3000):
        await talk.wait_until_idle()
        await talk.backend.pass_time(100 * MS)
        app.tick()
        if talk.director.wait_reason() in ("key", "end"):
            return
    pytest.fail(f"slide {talk.director.slide.number} is stuck")


async def each_step(app: SlideshowApp) -> AsyncIterator[Slide]:
    director = app.performance.director
    yield director.slide
    while director.has_more_steps:
        app.action_press("space")
        await finish_step(app)
        yield director.slide


def look_at_tabs(app: SlideshowApp, digits: str) -> list[str]:
    """Open the dashboard, and return the text of some tabs at both sizes."""
    app.action_press("dashboard")
    dashboard = app.dashboard
    assert dashboard is not None
    screens = []
    for digit in digits:
        dashboard.on_key(Key(digit, digit))
        for size in ((80, 24), (120, 36)):
            frame = dashboard.frame(dashboard.displayed_scene(), *size)
            screens.append("\n".join(frame.lines()))
    dashboard.on_key(Key("q", "q"))
    return screens


def assert_slide_is_true(talk: RunningTalk) -> None:
    assert {run.state for run in talk.director.runs} <= {"done"}
    talk.finish_slide()
    assert [result.text for result in talk.shown[-1].results if result.state != "held"] == []


def test_slides_about_beam_nodes_or_drawings_have_no_dashboard() -> None:
    main = [number for number in WITH_CLUSTER if is_in_main_sequence(DECK.slides[number - 1])]
    assert main == [2, 5, 7, 8, 9, 10, 13, 16, 18, 19, 20, 21, 22, 23, 31]


@pytest.mark.long
@pytest.mark.parametrize("number", WITH_CLUSTER)
async def test_every_tab_opens_at_every_step_and_the_slide_stays_true(number: int) -> None:
    question = DECK.slides[number - 1].question
    name = f"question {question}" if question else f"slide {number}"
    async with open_slide(number, SimulatedBackend(1)) as app:
        async for _ in each_step(app):
            for screen in look_at_tabs(app, "".join(map(str, TAB_DIGITS.values()))):
                assert f"D q to {name}" in screen
                assert "SIMULATED" in screen
        assert_slide_is_true(app.performance)


@pytest.mark.long
@pytest.mark.parametrize("number", WITH_CLUSTER)
async def test_recorded_dashboard_is_read_only_and_never_live(number: int) -> None:
    async with open_slide(number, recording()) as app:
        async for _ in each_step(app):
            for screen in look_at_tabs(app, "1"):
                assert "RECORDED" in screen
                assert "LIVE" not in screen
        app.action_press("dashboard")
        assert app.dashboard is not None
        scene = app.dashboard.displayed_scene()
        assert (scene.can_inject_faults, scene.can("write"), scene.live) == (False, False, False)


@pytest.mark.long
@pytest.mark.parametrize("number", [slide.number for slide in DECK.slides if slide.cues])
async def test_digits_are_refused_except_for_the_first_kill(number: int) -> None:
    async with open_slide(number, recording()) as app:
        director = app.performance.director
        async for _ in each_step(app):
            position = (director.visit, director.key_presses)
            is_first_kill = (number, director.key_presses) == (2, 0)
            for digit in "06789" if is_first_kill else "0123456789":
                app.action_press(digit)
                app.action_press("space")
                assert (director.visit, director.key_presses) == position
                assert app.slide_scene().notice.endswith(("D opens the dashboard", ", Enter, D"))


@pytest.mark.long
@pytest.mark.parametrize("digit", "12345")
async def test_first_kill_is_true_for_every_node(digit: str) -> None:
    async with open_slide(2, SimulatedBackend(1)) as app:
        talk, chosen = app.performance, NodeId(f"n{digit}")
        assert talk.view.nodes[chosen].rooms.serving, (
            "the caption says that its rooms have restarted"
        )
        app.action_press(digit)
        app.action_press("space")
        await finish_step(app)
        assert [name for name, node in talk.view.nodes.items() if node.process == "gone"] == [
            chosen
        ]
        app.action_press("space")
        await finish_step(app)
        assert_slide_is_true(talk)


@pytest.mark.long
async def test_recording_restarts_a_slide_whose_node_was_chosen() -> None:
    async with open_slide(2, SimulatedBackend(1)) as app:
        app.performance.recording = recording()
        for key in ("4", "space", "recording", "space", "space"):
            app.action_press(key)
            await finish_step(app)
        assert app.performance.director.slide.number == 2
        assert_slide_is_true(app.performance)
