"""Shows the output of a `--watch` command on a terminal, where each poll replaces the previous one."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Sequence
from typing import Final

from cluster.observe.wording.layout import wrap_lines
from cluster.util.grammar import counted
from cluster.util.text_width import clip
from tui.terminal import replace_control_chars

_HOME: Final = "\x1b[H"
_ERASE_LINE_END: Final = "\x1b[K"
_ERASE_BELOW: Final = "\x1b[J"


class RedrawnScreen:
    """Draws from the top of the normal screen, so an exit leaves no terminal mode to restore."""

    def __init__(self) -> None:
        self._has_drawn = False

    @property
    def width(self) -> int:
        """Number of usable columns. Erasing after a full line would remove its last character."""
        return shutil.get_terminal_size().columns - 1

    def draw(self, lines: Sequence[str]) -> None:
        """Replace the screen's text. A closed terminal raises `OSError`."""
        width, height = self.width, shutil.get_terminal_size().lines
        rows = wrap_lines(map(replace_control_chars, lines), width)
        if len(rows) >= height:  # The cursor needs the last row.
            shown = rows[: max(0, height - 2)]
            omitted = counted(len(rows) - len(shown), "more line")
            rows = [*shown, f"Enlarge the terminal to see {omitted}."]
        if not self._has_drawn:
            sys.stdout.write("\n" * (height - 1))  # Move earlier output into the scrollback.
            self._has_drawn = True
        text = "".join(f"{clip(row, width)}{_ERASE_LINE_END}\n" for row in rows)
        print(_HOME + text, end=_ERASE_BELOW, flush=True)
