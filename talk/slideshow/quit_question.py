"""Asks before a `q` ends the talk, if that `q` might be meant for the dashboard."""

from __future__ import annotations

from typing import Final, Literal

QUIT_QUESTION: Final = "End the talk? Press y to end it, or n to stay."
KeyEffect = Literal["none", "consumed", "quit"]


class QuitQuestion:
    def __init__(self) -> None:
        self.is_open = False
        self._follows_dashboard = False

    def on_dashboard_requested(self) -> None:
        """Ask at the next `q` on the slide, whether or not the dashboard opens in between."""
        self._follows_dashboard = True

    def handle_key(self, *, is_quit: bool, is_yes: bool) -> KeyEffect:
        """Open the question, or take the key as its answer. Any key but `y` and `q` declines."""
        was_open = self.is_open
        self.is_open = self._follows_dashboard = is_quit and self._follows_dashboard
        if was_open and is_yes:
            return "quit"
        return "consumed" if was_open or self.is_open else "none"
