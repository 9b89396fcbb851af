"""Emulates the screen of a terminal.

A full-screen program writes only the cells that have changed, so a visible text might never appear
in its output in one piece. A test must therefore search the screen, and not the output.
"""

from __future__ import annotations

import re
from codecs import getincrementaldecoder
from collections import defaultdict
from collections.abc import Iterator

from rich.cells import cell_len

ENTER_SCREEN, LEAVE_SCREEN = "\x1b[?1049h", "\x1b[?1049l"
PIECE = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b[^\[]|[\r\n]|[^\x1b\r\n]+")
"""Matches a whole escape sequence, a line break or a run of characters."""
CURSOR_MOVE = re.compile(r"\x1b\[(\d*);?(\d*)H")


class Screen:
    """The characters on a screen. A row never wraps, and the screen never scrolls."""

    def __init__(self) -> None:
        self.is_alternate = False
        self.pending = ""
        """The output that has been received, but not drawn yet."""
        self._decoder = getincrementaldecoder("utf-8")(errors="replace")
        self._rows: defaultdict[int, list[str]] = defaultdict(list)
        self._row = self._column = 0

    def write(self, data: bytes) -> None:
        """Receive and draw a program's output."""
        self.receive(data)
        for _ in self.draw():
            pass

    def receive(self, data: bytes) -> None:
        self.pending += self._decoder.decode(data)

    def draw(self) -> Iterator[str]:
        """Draw the pending output, and yield each piece as soon as it is on the screen."""
        while found := PIECE.match(self.pending):
            self.pending = self.pending[found.end() :]
            self._draw_piece(found[0])
            yield found[0]

    def text(self) -> str:
        rows = range(max(self._rows, default=0) + 1)
        return "\n".join("".join(self._rows[row]) for row in rows)

    def cursor_row(self) -> str:
        return "".join(self._rows[self._row])

    def _draw_piece(self, piece: str) -> None:
        if move := CURSOR_MOVE.fullmatch(piece):
            self._row, self._column = (int(number or 1) - 1 for number in move.groups())
        elif piece in (ENTER_SCREEN, LEAVE_SCREEN):
            self.is_alternate = piece == ENTER_SCREEN
            self._rows.clear()
            self._row = self._column = 0
        elif piece == "\r":
            self._column = 0
        elif piece == "\n":
            self._row, self._column = self._row + 1, 0
        elif not piece.startswith("\x1b"):
            self._print(piece)

    def _print(self, characters: str) -> None:
        cells = [cell for char in characters for cell in (char, "")[: cell_len(char)]]
        row = self._rows[self._row]
        row += " " * (self._column - len(row))
        row[self._column : self._column + len(cells)] = cells
        self._column += len(cells)
