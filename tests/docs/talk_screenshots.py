"""Draws a slide and a lesson for `tests.docs.screenshots`."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.experiments.pairs.model import PAIRS
from masterless.cli.commands.talk_export import capture_slide_scene
from talk.check import check_deck
from talk.deck.parser import open_deck
from talk.learn.app import _LESSON_KEYS, _MORE_KEYS
from talk.learn.backends import SimulatedLessonBackend
from talk.learn.check import run_lesson
from talk.learn.lesson import open_lessons
from talk.learn.screen import (
    StepDiagram,
    conceal_predictions,
    displayed_diagram,
    lesson_mode,
    paint_lesson,
    paint_lesson_footer,
)
from talk.learn.session import LessonSession
from talk.pictures.slide import DiagramData
from talk.slideshow.backends.recorded import open_recording
from talk.slideshow.measures import MEASURES
from talk.slideshow.painting import paint_slide
from talk.slideshow.performance import RunningTalk
from tests.docs.printed_commands import command_above, option_value
from tui.draw.frame import Frame
from tui.scene import Scene

SLIDES: Final = Path(__file__).parents[2] / "talk" / "slides"
SLIDE_TITLE: Final = "Suspect a silent node before you declare it dead"
SLIDE_STEP: Final = 2
SLIDE_SIZE: Final = (120, 36)
LESSON_NUMBER: Final = 6
SIZE: Final = (100, 30)


async def slide_frames() -> list[Frame]:
    """Play one slide from the bundled rehearsal, and return a frame for each of its steps."""
    deck = open_deck(str(SLIDES / "road.md"), measures=MEASURES, experiment_names=frozenset(PAIRS))
    index = int(option_value(command_above("guide/give-the-talk.md", "slide"), "--slide")) - 1
    assert deck.slides[index].title == SLIDE_TITLE, "update --slide in the guide and the README"
    backend = open_recording(SLIDES / deck.fallback, deck, real_time=False)
    frames: list[Frame] = []

    def draw(talk: RunningTalk) -> None:
        frames.append(paint_slide(capture_slide_scene(talk), *SLIDE_SIZE))

    await check_deck(deck, backend, lambda _report: None, only_slide_index=index, on_step=draw)
    return frames


async def lesson_frame() -> Frame:
    """Return the screen of the lesson's last question, before the reader has answered."""
    backend = SimulatedLessonBackend(1)
    frames: list[Frame] = []

    def draw(session: LessonSession) -> None:
        view = displayed_diagram(session.state)
        if view is not None and session.state.has_open_question:
            key = view.options.get("key", "")
            scene = Scene(
                session.performance.view, backend.now, followed_key=key, simulated_nodes=True
            )
            picture = StepDiagram(view, DiagramData())
            scene = conceal_predictions(
                replace(scene, mode=lesson_mode(session.state)), session.state
            )
            frame, _ = paint_lesson(scene, SIZE, session.state, picture)
            paint_lesson_footer(frame, scene, (*_LESSON_KEYS, *_MORE_KEYS))
            frames.append(frame)

    await run_lesson(open_lessons()[LESSON_NUMBER - 1], backend, on_tick=draw)
    return frames[-1]


async def talk_frames() -> dict[str, Frame]:
    steps = await slide_frames()
    return {"slide": steps[SLIDE_STEP], "lesson": await lesson_frame()}
