"""The state that all controllers of the dashboard share: the selection and the notice."""

from __future__ import annotations

from dataclasses import dataclass, field
from time import localtime
from typing import Final

from cluster.observe.view.screen_names import ScreenName
from cluster.runtime import clock
from tui.dashboard.selection import Selection
from tui.draw.themes import (
    Appearance,
)

NOTICE_US: Final = 5_000_000
ANNOUNCEMENTS_MAX: Final = 4
"""Number of notices that may wait for their turn."""


@dataclass
class DashboardState:
    selection: Selection
    appearance: Appearance
    zone_us: int = field(default_factory=lambda: localtime().tm_gmtoff * 1_000_000)
    """The offset of local time from UTC."""
    notice: str = ""
    dirty: bool = True
    """Whether the next tick must paint a frame."""
    closing: bool = False
    """Whether the dashboard is shutting down. Its last notice then stays on the screen."""
    step_screen: ScreenName = "messages"
    """The tab that step mode opens. Its keys work there and on the Messages tab."""
    _notice_until: int = 0
    is_announcing: bool = False
    """Whether the notice came from `announce`."""
    _announcements: list[str] = field(default_factory=list)

    def request_repaint(self) -> None:
        self.dirty = True

    @property
    def is_step_tab_open(self) -> bool:
        """Whether the open tab shows the waiting messages during step mode."""
        return self.selection.screen in ("messages", self.step_screen)

    def show_notice(self, notice: str) -> None:
        """Show a notice for a few seconds."""
        if not self.closing:
            self.notice, self._notice_until, self.dirty = notice, clock.now() + NOTICE_US, True
            self.is_announcing = False

    def queue_notice(self, notice: str) -> None:
        """Show a notice that no input of the user caused. It waits for earlier notices of that kind."""
        if not (self.notice and self.is_announcing):
            self.show_notice(notice)
            self.is_announcing = True
        elif len(self._announcements) < ANNOUNCEMENTS_MAX:
            self._announcements.append(notice)

    def expire_notice(self) -> None:
        if self.notice and not self.closing and clock.now() > self._notice_until:
            self.notice, self.dirty = "", True
        if self._announcements and not self.notice:
            self.queue_notice(self._announcements.pop(0))
