"""The talk and the tutorial, as the demo's launcher opens them.

Decks and apps are loaded when the user asks for them, so that they don't delay the demo's first frame.
"""

from __future__ import annotations

from functools import cache, partial
from typing import TYPE_CHECKING

from cluster.runtime.process import run
from cluster.util.errors import ExitStatus
from cluster.util.program import Activity
from masterless.cli.commands.learn import SEED, create_menu
from masterless.cli.commands.talk_deck import bundled_outline
from masterless.cli.commands.talk_present import present_part
from tui.draw.themes import AppearanceOptions

if TYPE_CHECKING:
    from talk.learn.lesson import Lesson
    from talk.learn.menu import LessonMenu
    from talk.slideshow.beam.processes import BeamAdapterLoader


class TalkAndTutorial:
    """`first_lesson` is the lesson to open until the user chooses one in the demo's list."""

    def __init__(
        self,
        load_beam_adapter: BeamAdapterLoader,
        lessons: tuple[Lesson, ...] = (),
        first_lesson: Lesson | None = None,
        *,
        simulated: bool = False,
    ) -> None:
        self.talk_outline = cache(bundled_outline)
        self._load_beam_adapter = load_beam_adapter
        self._menu = cache(partial(create_menu, lessons))
        self._first_lesson = first_lesson
        self._simulated = simulated
        self._has_shown_list = False

    def lesson_list(self) -> LessonMenu:
        self._has_shown_list = True
        return self._menu()

    def run_talk(self, appearance: AppearanceOptions) -> Activity | ExitStatus:
        return run(present_part(self.talk_outline(), appearance, self._load_beam_adapter))

    def run_tutorial(self, appearance: AppearanceOptions) -> Activity | ExitStatus:
        from talk.learn.live import run_lessons

        menu = self._menu()
        lesson = menu.lesson if self._has_shown_list else self._first_lesson
        outcome = run(
            run_lessons(menu.lessons, lesson, appearance, SEED, simulated=self._simulated)
        )
        menu.completed.reload()
        menu.highlight_next_unfinished()
        return outcome
