"""Records the picture of each step of a lesson as short clips, for the exported web page."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.config import MS, SECOND
from cluster.observe.view.screen_names import TAB_DIGITS
from talk.deck.model import Diagram
from talk.learn.backends import LessonBackend
from talk.learn.check import run_lesson
from talk.learn.lesson import Lesson
from talk.learn.screen import (
    OVERLAY_LOOP_US,
    StepDiagram,
    conceal_predictions,
    displayed_diagram,
    looped_animation_data,
    paint_step_diagram,
    paint_verdict,
)
from talk.learn.session import LessonSession
from talk.learn.state import LessonState
from talk.pictures.animations import AnimationPlayer
from tui.draw.frame import Button, Frame, style_by_id
from tui.draw.panel import Box
from tui.draw.svg import svg_element, text_runs
from tui.draw.themes import Theme
from tui.hosting import LessonClip
from tui.scene import Scene
from tui.step_mode import StepModeView
from tui.trace_selection import EMPTY_SELECTION, update_saved_traces

FRAME_US: Final = 500 * MS
READING_US: Final = 3 * SECOND
"""Length of the recording of each page, in microseconds."""
SIZES: Final = {"wide": (92, 30), "phone": (52, 26)}
"""The columns and rows of a picture, for each layout of the page."""

ClipFrame = dict[str, list[int]]
"""One frame in each size, as indexes into `SvgRowStore.rows`."""


def _erase_tab_shortcuts(frame: Frame) -> None:
    """Remove the shortcut digit from each panel's title, because the page has no tabs."""
    titles = {Button(tab): digit for tab, digit in TAB_DIGITS.items()}
    for hit in frame.hits:
        if isinstance(hit.target, Button) and frame.row_cells(hit.y)[hit.x + 1] == titles.get(
            hit.target
        ):
            frame.text(hit.x, hit.y, "──", style_by_id(frame.inks[hit.y][hit.x - 1]).fg)


class SvgRowStore:
    """A store for the rows of all recorded frames. Each distinct row is stored once, as SVG."""

    def __init__(self) -> None:
        self.rows: list[str] = []
        self._indexes: dict[tuple[str, tuple[int, ...]], int] = {}
        self._theme = Theme("truecolor")

    def render_and_store(self, scene: Scene, diagram: StepDiagram) -> ClipFrame:
        """Render a picture at each size in `SIZES`, and store the resulting rows.

        Return the row indexes for each size.
        """
        clip_frame: ClipFrame = {}
        for name, (width, height) in SIZES.items():
            frame, top = Frame(width, height + 1), 1
            if diagram.view.kind != "overlay":
                paint_verdict(frame, scene)
                top = 2
            paint_step_diagram(frame, scene, Box(0, top, width, height + 1 - top), diagram)
            _erase_tab_shortcuts(frame)
            clip_frame[name] = [self._intern_row(frame, y) for y in range(1, height + 1)]
        return clip_frame

    def _intern_row(self, frame: Frame, y: int) -> int:
        key = ("".join(frame.row_cells(y)), tuple(frame.inks[y]))
        if key not in self._indexes:
            self._indexes[key] = len(self.rows)
            self.rows.append(
                "".join(svg_element(run, 0) for run in text_runs(frame, y, self._theme))
            )
        return self._indexes[key]


class RecordedLesson(NamedTuple):
    state: LessonState
    """The final state, which contains the measured results."""
    clips: dict[tuple[int, bool], list[ClipFrame]]
    """The frames of each step, before (False) and from (True) the start of its action."""


async def record_lesson(
    lesson: Lesson, backend: LessonBackend, row_store: SvgRowStore, seed: int
) -> RecordedLesson:
    player = AnimationPlayer(seed)
    player.start_simulations(lesson.deck)
    film, _ = await player.wait_for_simulations()
    clips: dict[tuple[int, bool], list[ClipFrame]] = {}
    selection, due = EMPTY_SELECTION, 0
    position: object = None

    def frames_of(view: Diagram, scene: Scene) -> list[ClipFrame]:
        positions = range(0, OVERLAY_LOOP_US, FRAME_US) if view.kind == "overlay" else (0,)
        return [
            row_store.render_and_store(
                scene, StepDiagram(view, looped_animation_data(film, position))
            )
            for position in positions
        ]

    def record(session: LessonSession) -> None:
        nonlocal selection, due, position
        state, cluster, now = session.state, session.performance.view, backend.now
        view = displayed_diagram(state)
        steps = backend.stepping  # In step mode, a frame is due after each change instead.
        before, position = position, steps and (steps, state.shown, state.phase)
        if view is None or state.phase == "preparing" or (now < due and position == before):
            return
        due, key = now + FRAME_US, view.options.get("key", "")
        if key and view.kind == "cluster" and steps is None and (cluster.followed.key != key):
            return
        selection = update_saved_traces(selection, cluster, now, key, None)
        acted = state.step.cue is not None and (state.showing_result or state.phase == "running")
        clip = clips.setdefault((state.shown, acted), [])
        if view.kind != "overlay" or not clip:
            scene = Scene(
                cluster,
                now,
                surface="file",
                mode=LessonClip(state.has_open_question),
                followed_key=key,
                trace_selection=selection,
                stepping=None if steps is None else StepModeView(steps),
            )
            clip += frames_of(view, conceal_predictions(scene, state))

    state = await run_lesson(lesson, backend, page_delay_us=READING_US, on_tick=record)
    return RecordedLesson(state, clips)
