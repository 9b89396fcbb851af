"""The tutorial inside the page. The page imports this module when the visitor first opens it."""

from __future__ import annotations

import pickle
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from msgspec.structs import replace

from talk.learn.app import TutorialApp
from talk.learn.backends import RealTimeSimLessonBackend
from talk.learn.card_text import card_sections, next_key_prompt
from talk.learn.cli import SEED
from talk.learn.controls import user_input_for_action
from talk.learn.lesson import Lesson
from talk.learn.menu import LessonMenu
from talk.learn.progress import CompletedLessons
from talk.pictures.animations import BroadcastTraces
from talk.site.bridge import PROGRESS_FILE, Page
from talk.site.page_app import PageApp, PageStatus, status_with_lesson_menu
from tui.draw.themes import AppearanceOptions
from tui.keys import BOUND
from tui.scene import Scene


@cache
def load_lessons() -> tuple[Sequence[Lesson], BroadcastTraces]:
    """Return the lessons that the build has parsed, and the animation that it has simulated."""
    return pickle.loads(Path("/app/lessons.pickle").read_bytes())


class PageTutorial(PageApp, TutorialApp):
    def press_button(self, name: str) -> None:
        if name == "lessons":
            self.in_menu = True
        elif name == "next":
            self._press_prompted_key()
        else:
            super().press_button(name)

    def _press_prompted_key(self) -> None:
        """Press the key that the card asks for. For a write, Enter fills in the whole command."""
        status = self.status(self.displayed_scene())
        key = status.prompt[0]
        if not status.button or self.faults.is_injecting or self.keys.operations.busy:
            return
        if self.command_line.input_line is not None:
            self.command_line.handle_key("enter", None)
        else:
            self.action_do("run" if key == "w" else BOUND.get(key, "run"))

    def status(self, scene: Scene) -> PageStatus:
        status = replace(super().status(scene), mode="tutorial", live=True)
        if self.in_menu:
            return status_with_lesson_menu(status, self.menu)
        if (session := self.session) is None or self._is_starting():
            return status
        state = session.state
        paragraphs = (
            "".join(text for text, _ in (paragraph.marker, *paragraph.text))
            + " (selected)" * paragraph.selected
            for section in card_sections(state)
            for paragraph in section
        )
        typed = scene.typing.text if scene.typing is not None else ""
        key, label = prompt = next_key_prompt(
            state, session.wait_description, typed, scene.selected
        )
        if key and not typed and self._page < self._pages - 1:
            prompt = ("enter", label := "Read on.")
        elif not key:
            label = ""
        elif state.next_action == "choose":  # Only the reader makes a prediction.
            prompt, label = (key, "Choose your answer on the card below."), ""
        elif key == "w":
            label = f"Type the command :{user_input_for_action(state.step.action).command}"
        return replace(
            status,
            lesson=state.lesson.number,
            paragraphs=(state.step.title, *paragraphs),
            prompt=prompt,
            button=label,
        )


def _load_completed_lessons(page: Page) -> CompletedLessons:
    """Return the completed lessons. The page stores each change in the browser."""
    return CompletedLessons(
        PROGRESS_FILE, lambda: page.send("progress", text=PROGRESS_FILE.read_text("utf-8"))
    )


def create_lesson_list(page: Page) -> LessonMenu:
    """Create the list of lessons that opens over the running cluster."""
    return LessonMenu(load_lessons()[0], _load_completed_lessons(page))


def create_tutorial(page: Page, lesson_number: int, appearance: AppearanceOptions) -> PageTutorial:
    """Create the tutorial. It starts the lesson with this number, or else shows the list."""
    lessons, film = load_lessons()
    first = next((lesson for lesson in lessons if lesson.number == lesson_number), None)
    if lesson_number and first is None:
        page.send(
            "warning", text=f"This site has no lesson {lesson_number}. Choose one from the list."
        )
    completed = _load_completed_lessons(page)
    app = PageTutorial(
        lessons, first, lambda: RealTimeSimLessonBackend(SEED), completed, appearance
    )
    app.animations.film = film
    return app
