"""What the dashboard and the tutorial do differently inside a web page."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct
from msgspec.structs import replace

from talk.site.bridge import Page, PageDriver
from tui.dashboard.app import MasterlessApp
from tui.draw.frame import Frame
from tui.keys import PROGRAM
from tui.names import Action
from tui.recording.timeline import has_state_to_draw
from tui.scene import Scene
from tui.status.health.verdict import verdict

if TYPE_CHECKING:
    from talk.learn.menu import LessonMenu

NEEDS_A_TERMINAL: Final[dict[Action, str]] = {
    "save": f"Saving a recording needs the terminal version ({PROGRAM} sim). Use Share here.",
    "picture": f"Saving a screenshot needs the terminal version ({PROGRAM} sim).",
    "page": f"Serving a cluster needs real processes. Run {PROGRAM} demo --serve PORT.",
    "suspend": "Suspending needs a real process. Press space to pause the simulation.",
    "quit": "To quit, close this tab. Shift+Tab moves the focus out of the dashboard.",
}
UNSUPPORTED: Final = frozenset(NEEDS_A_TERMINAL)


class PageStatus(Struct, frozen=True):
    """The state that the page shows outside the terminal, mostly for screen readers."""

    mode: str = "cluster"
    """The running app, "cluster" or "tutorial"."""
    in_list: bool = False
    """Whether the list of lessons is open."""
    live: bool = False
    """Whether the frame shows the present of a cluster, or the tutorial."""
    verdict: str = ""
    notice: str = ""
    lesson: int = 0
    paragraphs: tuple[str, ...] = ()
    """The text of the lesson's page, or the highlighted entry of a list."""
    prompt: tuple[str, str] = ("", "")
    """The key that continues the lesson, and what it does."""
    button: str = ""
    """What the page's button for that key does. It is empty if the button is disabled."""


def status_with_lesson_menu(status: PageStatus, menu: LessonMenu) -> PageStatus:
    """Return `status` with the text and the button for the highlighted lesson."""
    lesson, label = menu.lesson, "Open this lesson."
    texts = (
        f"{lesson.label} of {len(menu.lessons)}: {lesson.title}",
        "Completed. " * (lesson.progress_id in menu.completed.names)
        + "The up and down arrows choose a lesson.",
    )
    return replace(status, in_list=True, paragraphs=texts, prompt=("enter", label), button=label)


class PageApp(MasterlessApp):
    """A dashboard that draws into the page, and reports its state to the page after each frame."""

    def attach(self, page: Page) -> None:
        """Connect the app to the page, before it runs."""
        self.page, self._status = page, PageStatus()
        driver: Any = partial(PageDriver, page)
        self.driver_class = driver

    def scene(self, now: int) -> Scene:
        return replace(super().scene(now), unsupported=UNSUPPORTED)

    def perform_action(self, action: Action) -> None:
        if action in NEEDS_A_TERMINAL:
            self.state.show_notice(NEEDS_A_TERMINAL[action])
        else:
            super().perform_action(action)

    def leave(self) -> None:
        """Stop the cluster, after which the page starts the other app."""
        if not self.state.closing:
            super().leave()

    def copy_to_clipboard(self, text: str) -> None:
        self.page.send("copy", text=text)

    def frame(self, scene: Scene, width: int, height: int) -> Frame:
        frame = super().frame(scene, width, height)
        if (status := self.status(scene)) != self._status:
            self._status = status
            self.page.send("status", status=status)
        return frame

    def status(self, scene: Scene) -> PageStatus:
        if not has_state_to_draw(scene.view):
            return PageStatus()
        return PageStatus(verdict=verdict(scene.view, scene.now).text, notice=scene.notice)

    def press_button(self, name: str) -> None:
        """Handle a button of the page."""
        if name == "switch":
            self.leave()
