"""Tests of the app that presents the talk: failures, the start-up notice and the question list."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from time import monotonic

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.experiments.pairs.model import PAIRS
from cluster.facts.envelope import Fact
from cluster.facts.node import NodeStopped
from cluster.observe.traces.causal_trace import operation_kind
from cluster.observe.traces.sequence import sequence_diagram_of
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from masterless.cli.commands.talk_present import TITLE_KEY_HINT
from talk.deck.parser import open_deck
from talk.slideshow.app import CALM_S, SlideshowApp, SlideshowOptions
from talk.slideshow.backends.recorded import open_recording
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.measures import MEASURES
from talk.slideshow.performance import RunningTalk
from tests.talk.small_decks import GOOD, read
from tui.explain.followed import playing_trace_and_rows_played


def stage(clock: Callable[[], float] = monotonic) -> SlideshowApp:
    return SlideshowApp(RunningTalk(read(GOOD), SimulatedBackend(1)), SlideshowOptions(), {}, clock)


async def test_internal_error_is_stored_for_the_caller() -> None:
    app = stage()

    def fail() -> None:
        raise OSError(5, "the disk is gone")

    app.on_tick.append(fail)
    await app.run_async(headless=True, size=(80, 24))
    assert isinstance(app.failure, OSError)
    await app.performance.stop()


async def test_slow_cluster_start_shows_a_notice() -> None:
    seconds = [0.0]
    app = stage(lambda: seconds[0])
    app.performance.director.preparing = True
    assert not app.slide_scene().slow_start, "a reused cluster is ready immediately"
    seconds[0] = 1.0
    assert app.slide_scene().slow_start
    app.performance.director.preparing = False
    assert not app.slide_scene().slow_start


@pytest.mark.slow
async def test_key_hint_shows_until_the_talk_advances() -> None:
    talk = RunningTalk(read(GOOD), SimulatedBackend(1))
    app = SlideshowApp(talk, SlideshowOptions(key_hint=TITLE_KEY_HINT), {})
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        assert app.slide_scene().notice == TITLE_KEY_HINT
        await pilot.press("space")
        assert app.slide_scene().notice != TITLE_KEY_HINT
    await talk.stop()


@pytest.mark.slow
async def test_traced_write_plays_while_the_recording_is_paused() -> None:
    deck = open_deck(str(BUNDLED_DECK), measures=MEASURES, experiment_names=frozenset(PAIRS))
    slides = list(deck.slides)
    place = [slide.title for slide in slides].index("CP or AP?")
    sequence = replace(slides[place].diagrams[0], kind="sequence")
    slides[place] = replace(slides[place], diagrams=(sequence,))
    deck = replace(deck, slides=tuple(slides))
    backend = open_recording(Path(BUNDLED_DECK).with_suffix(".rec"), deck, real_time=False)
    performance, seconds = RunningTalk(deck, backend, unattended=True), [0.0]
    app = SlideshowApp(performance, SlideshowOptions(), {}, lambda: seconds[0])
    try:
        performance.go_to_slide(place)
        await performance.wait_until_idle()
        app.slide_scene()  # In the first frame, the choice of a trace depends on the time of day.
        await backend.pass_time(60 * SECOND)
        performance.tick()
        assert backend.awaited_action == "split n1,n2"
        trace, rows_before = playing_trace_and_rows_played(app.slide_scene().scene)
        assert trace is not None
        assert operation_kind(trace) == "put"
        seconds[0] += 30
        _, rows_after = playing_trace_and_rows_played(app.slide_scene().scene)
        assert rows_before < rows_after == len(sequence_diagram_of(trace, performance.view).rows)
    finally:
        await performance.stop()


@pytest.mark.slow
async def test_question_mark_opens_the_question_list_and_back_closes_it() -> None:
    asked = "\n".join(
        f"Slide\n===\n<!--\ntalk:\n  question: {number}\n-->\n\nWords.\n<!-- end_slide -->\n"
        for number in (1, 2)
    )
    app = SlideshowApp(
        RunningTalk(
            read(f"One\n===\n\nWords.\n<!-- end_slide -->\n\n{asked}"), SimulatedBackend(1)
        ),
        SlideshowOptions(),
        {},
    )
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("question_mark", "down", "down")
        listed = app.slide_scene().questions
        assert (len(listed.answers), listed.selected.question) == (2, 2)
        await pilot.press("left")
        assert not app.slide_scene().questions
        assert app.performance.director.place == 0
        await pilot.press("question_mark", "2", "enter")
        assert app.performance.director.slide.question == 2
        await app.performance.stop()


@pytest.mark.parametrize(("body", "repaints"), [("Only text.", 0), ("```live\nnodes\n```", 1)])
def test_facts_repaint_only_a_slide_that_can_show_them(
    body: str, repaints: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    seconds = [0.0]
    talk = RunningTalk(read(f"Title\n===\n{body}\n"), SimulatedBackend(1))
    app = SlideshowApp(talk, SlideshowOptions(), {}, lambda: seconds[0])
    app.repaint(0)
    painted: list[float] = []
    monkeypatch.setattr(app, "repaint", painted.append)
    monkeypatch.setattr(talk, "tick", lambda: None)
    talk.new_facts = [Fact("n1", 1, 1, 1, 1, NodeStopped("leave"))]
    seconds[0] = CALM_S
    app.tick()
    assert len(painted) == repaints
