"""Keeps the final screen of each step of the guided demo, so that PgUp can show it again.

A screen is a pure function of an immutable `Scene`, so a page is only a reference to one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.view.screen_names import ScreenName
from tui.dashboard.demo.situation import needed_repairs
from tui.scene import Scene

PAGES_MAX: Final = 40
"""Number of earlier steps that are kept. The whole demo has about 30."""


class Page(NamedTuple):
    screen: ScreenName
    scene: Scene


def _is_interrupted(earlier: Scene, later: Scene) -> bool:
    """Return whether a step's later screen has a fault or an alarm that its sentences don't mention."""
    assert earlier.narration is not None
    assert later.narration is not None
    has_new_alarm = later.narration.is_alarmed and not earlier.narration.is_alarmed
    return has_new_alarm or needed_repairs(later.view) != needed_repairs(earlier.view)


class Pages:
    def __init__(self) -> None:
        self.steps_back = 0
        """The distance of the displayed page from the present."""
        self._pages = deque[Page](maxlen=PAGES_MAX)
        self._place: Hashable = None
        self._latest: Page | None = None
        """The latest screen of the current step, once that step has its result."""
        self._was_alarmed = False

    def record(self, place: Hashable, live: Page) -> None:
        """Remember the live screen of the step that `place` identifies. A new alarm returns the
        display to the present.
        """
        narration = live.scene.narration
        if place != self._place and self._latest is not None:
            self._pages.append(self._latest)
            self._latest = None
            if self.steps_back:
                self.try_go_back()  # The same page stays on the screen.
        self._place = place
        has_result = narration is not None and live.scene.is_guided and narration.key_count
        if has_result and not (self._latest and _is_interrupted(self._latest.scene, live.scene)):
            self._latest = live
        is_alarmed = narration is not None and narration.is_alarmed
        if is_alarmed and not self._was_alarmed:
            self.steps_back = 0
        self._was_alarmed = is_alarmed

    def try_go_back(self) -> bool:
        if self.steps_back == len(self._pages):
            return False
        self.steps_back += 1
        return True

    def displayed(self, live: Page) -> Page:
        """Return the live page, or an earlier one that is marked as such."""
        if not self.steps_back:
            return live
        screen, earlier = self._pages[-self.steps_back]
        assert earlier.narration is not None
        effect = "to return to the present" if self.steps_back == 1 else "to go forward"
        remark = "This is an earlier step. Nothing was undone.", "Earlier; nothing was undone."
        narration = earlier.narration._replace(
            step=(f"Press |c| {effect}.",),
            key_count=1,
            click="continue",
            hold=remark,
            figures=(),
            steps_back=self.steps_back,
        )
        if self._was_alarmed:
            narration = narration._replace(note=("The live cluster has an alarm.",))
        present = live.scene
        scene = replace(
            earlier,
            narration=narration,
            frozen=True,
            motion=False,
            timeline=present.timeline and replace(present.timeline, following=False),
            typing=None,
            notice=present.notice,
            glyphs=present.glyphs,
            colour=present.colour,
            selection=replace(earlier.selection, term=""),
        )
        return Page(screen, scene)
