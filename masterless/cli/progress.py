"""A terminal progress bar for commands that run for several seconds."""

from __future__ import annotations

import sys
from typing import Final

from tui.terminal import is_ansi_terminal

BAR: Final = 30
"""Width of the progress bar, in characters."""


class ProgressBar:
    """A progress bar on standard error. It prints nothing if standard error is not a terminal."""

    def __init__(self, unit: str) -> None:
        self._unit = unit
        self._is_terminal = is_ansi_terminal(sys.stderr)
        self._is_visible = False

    def show(self, done: int, total: int, label: str) -> None:
        filled = done * BAR // total
        self.show_text(
            f"{'█' * filled}{'░' * (BAR - filled)} {done} of {total} {self._unit}  {label}"
        )

    def show_text(self, line: str) -> None:
        """Show a line in the bar's place, for example while the total is unknown."""
        if self._is_terminal:
            print(f"\r\x1b[K{line}", end="", file=sys.stderr, flush=True)
            self._is_visible = True

    def clear(self) -> None:
        if self._is_visible:
            self._is_visible = False
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)
