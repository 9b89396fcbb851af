"""The state that all controllers of the dashboard share: the selection and the notice."""

from __future__ import annotations

from dataclasses import dataclass, field
from time import localtime
from typing import Final

from cluster.runtime import clock
from tui.dashboard.selection import Selection
from tui.draw.themes import (
    Appearance,
)
from tui.names import ScreenName

NOTICE_US: Final = 5_000_000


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
    step_screen: ScreenName = "flow"
    """The tab that step mode opens. Its keys work there and on the Messages tab."""
    _notice_until: int = 0

    def request_repaint(self) -> None:
        self.dirty = True

    @property
    def shows_steps(self) -> bool:
        """Whether the open tab shows the waiting messages during step mode."""
        return self.selection.screen in ("flow", self.step_screen)

    def show_notice(self, notice: str) -> None:
        """Show a notice for a few seconds."""
        if not self.closing:
            self.notice, self._notice_until, self.dirty = notice, clock.now() + NOTICE_US, True

    def expire_notice(self) -> None:
        if self.notice and not self.closing and clock.now() > self._notice_until:
            self.notice, self.dirty = "", True
