"""Tests of the bundled talk with an impatient speaker, and with a reader who trusts the footer."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest
from textual.events import Key

from cluster.config import MS, SECOND
from cluster.observe.view.model import ClusterView
from masterless.cli.commands.talk_deck import bundled_outline
from masterless.cli.commands.talk_present import TITLE_KEY_HINT
from talk.deck.model import Act, Sleep, Slide, Wait, is_in_main_sequence, slide_actions
from talk.deck.notes import passage_after, step_count
from talk.slideshow.app import SlideshowApp, SlideshowOptions
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.director import SKIP_HINT
from talk.slideshow.layout.notes import notes_pages
from talk.slideshow.painting import SlideScene, paint_slide
from talk.slideshow.performance import RunningTalk, has_python_cluster
from tests.talk.slideshow.decks import Board
from tui.scene import Scene

DECK = bundled_outline().deck
DEMONSTRATIONS = [slide for slide in DECK.slides if slide.cues and not slide.is_playground]


@asynccontextmanager
async def open_slide(number: int) -> AsyncGenerator[SlideshowApp]:
    talk = RunningTalk(DECK, SimulatedBackend(1), unattended=True)
    app = SlideshowApp(talk, SlideshowOptions(start=number - 1, key_hint=TITLE_KEY_HINT), {})
    with patch.object(app.films, "start_simulations"):
        async with app.run_test(size=(80, 24)):
            await press(app)
            yield app
    await talk.stop()
    assert app.failure is None


async def press(app: SlideshowApp, *keys: str) -> None:
    for key in keys:
        await app.on_event(Key(key, key if len(key) == 1 else None))
    await asyncio.sleep(0.05)
    await app.performance.wait_until_idle()
    await app.performance.backend.pass_time(250 * MS)
    app.tick()


async def finish_step(app: SlideshowApp) -> None:
    while app.performance.director.wait_reason() != "key":
        await press(app)


def footer(app: SlideshowApp) -> str:
    return " ".join(app.frame.lines()[-2:])


@pytest.mark.slow
@pytest.mark.parametrize("slide", DEMONSTRATIONS, ids=lambda slide: str(slide.number))
def test_quick_presses_change_nothing_during_any_action_wait_or_sleep(slide: Slide) -> None:
    board = Board(DECK)
    director = board.director
    board.go(slide.number - 1)
    board.prepared()
    while not director.is_finished:
        if director.wait_reason() == "key":
            board.space()
            continue
        before = list(director.runs)
        for _ in range(3):
            board.space()
        assert (director.slide, director.runs) == (slide, before)
        assert 0 < len(director.wait_notice(board.now)) <= 72, "the footer has 80 columns"
        run = next(run for run in director.runs if not run.has_ended)
        if run.state == "running" and isinstance(run.step, Act):
            board.did()
            continue
        board.true = {run.step.predicate.measure} if isinstance(run.step, Wait) else set()
        board.passes(run.step.us if isinstance(run.step, Sleep) else SECOND)
    assert board.acts == [action.command_text for action in slide_actions(slide)]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    "number",
    [s.number for s in DEMONSTRATIONS if is_in_main_sequence(s) and has_python_cluster(DECK, s)],
)
async def test_claims_hold_for_a_speaker_who_keeps_pressing_space(number: int) -> None:
    async with open_slide(number) as app:
        talk = app.performance
        while not talk.shown:
            await press(app, "space")
        assert {run.state for run in talk.shown[0].runs} == {"done"}
        assert [each.text for each in talk.shown[0].results if each.state != "held"] == []


@pytest.mark.slow
async def test_footer_names_the_key_that_leaves_an_unfinished_slide() -> None:
    async with open_slide(7) as app:
        await finish_step(app)
        await press(app, "space", "space", "space")
        assert SKIP_HINT in footer(app)
        await press(app, "tab")
        assert app.performance.director.slide.number == 8


@pytest.mark.slow
@pytest.mark.parametrize(
    ("digits", "number", "killed"), [("4", 2, ["n4"]), ("9", 9, []), ("04", 4, [])]
)
async def test_enter_does_what_the_footer_previews(
    digits: str, number: int, killed: list[str]
) -> None:
    async with open_slide(2) as app:
        talk = app.performance
        await finish_step(app)
        await press(app, *digits)
        assert (f" n{digits} " in footer(app)) == bool(killed)
        await press(app, "enter")
        assert talk.director.slide.number == number
        assert [name for name, node in talk.view.nodes.items() if node.process == "gone"] == killed


@pytest.mark.slow
@pytest.mark.parametrize("number", [1, 7])
async def test_dashboard_is_offered_exactly_where_it_opens(number: int) -> None:
    async with open_slide(number) as app:
        is_offered = " D " in footer(app)
        await press(app, "D")
        assert is_offered == (app.dashboard is not None)


@pytest.mark.slow
async def test_pointer_to_a_dashboard_avoids_a_slide_that_has_been_passed() -> None:
    async with open_slide(2) as app:
        await press(app, "tab", "D")
        (number,) = re.findall(r"(\d+), Enter, D", footer(app))
        await press(app, *number, "enter", "D")
        assert app.dashboard is not None


@pytest.mark.slow
async def test_space_shows_every_word_of_the_notes_before_it_advances() -> None:
    async with open_slide(3) as app:
        await press(app, "e")
        canvas, words = app.query_one("FrameView"), list[str]()
        while app.performance.director.slide.number < 5:
            for y in range(19, 22):
                words += canvas.render_line(y).text[2:].split()
            await press(app, "space")
        assert " ".join(words) == " ".join(passage_after(s, 0).text for s in DECK.slides[2:4])


@pytest.mark.slow
def test_every_page_of_the_notes_ends_with_a_sentence() -> None:
    cluster = Scene(view=ClusterView(), now=0)
    for slide in DECK.slides:
        for presses in range(step_count(slide)):
            scene = SlideScene(slide, 0, 0, cluster, key_presses=presses, notes_page=0)
            for page in notes_pages(scene, 80, 24):
                assert page[-1].rstrip('"”)')[-1] in ".!?", slide.number


@pytest.mark.slow
async def test_space_restarts_an_interrupted_slide_instead_of_turning_its_notes() -> None:
    async with open_slide(2) as app:
        await finish_step(app)
        await press(app, "e", "9", "enter")
        await press(app, "2", "enter")
        assert "Space restarts" in footer(app)
        await press(app, "space")
        assert app.performance.director.slide.number == 2


@pytest.mark.slow
async def test_ring_keeps_its_heading_in_a_small_terminal() -> None:
    async with open_slide(22) as app:
        await finish_step(app)
        await press(app, "e")
        assert "8 partitions" in " ".join(paint_slide(app.slide_scene(), 60, 18).lines())
