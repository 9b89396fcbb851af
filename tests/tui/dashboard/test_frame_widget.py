"""Tests that incremental terminal updates reproduce the frame."""

from __future__ import annotations

import re
from random import Random

import pytest
from rich.cells import cell_len
from rich.console import Console
from textual.app import App, ComposeResult

from tui.dashboard.frame_widget import FrameView
from tui.draw.frame import CellStyle, Frame, intern_style
from tui.draw.themes import Appearance

SIZE = 30, 8
INKS = [intern_style(CellStyle(role)) for role in ("", "good", "owner3")]
OUTPUT_TOKEN = re.compile(r"\x1b\[(\d+)(?:;(\d+))?H|\x1b\[([\d;]*)m|(.)")


class Canvas(App[None]):
    def compose(self) -> ComposeResult:
        yield FrameView(Appearance("truecolor"))


class Terminal:
    """A model of a terminal that stores each cell with its SGR code."""

    def __init__(self, view: FrameView) -> None:
        self._rows = view.render_lines(view.size.region)
        self.cells: dict[tuple[int, int], tuple[str, str]] = {}

    def repaint(self) -> None:
        """Write all rows, as Textual does."""
        for y, row in enumerate(self._rows):
            self.write(f"\x1b[{y + 1}H{row.render(Console())}")

    def write(self, text: str) -> None:
        row, column, code = 0, 0, ""
        for token in OUTPUT_TOKEN.finditer(text):
            line, place, style, char = token.groups()
            if line:
                row, column = int(line) - 1, int(place or 1) - 1
            elif char:
                for part in (char, "")[: cell_len(char)]:
                    self.cells[row, column] = part, code
                    column += 1
            else:
                code = style


@pytest.mark.slow
async def test_incremental_updates_equal_a_full_repaint() -> None:
    random = Random(4)
    width, height = SIZE

    def cells(count: int) -> dict[tuple[int, int], tuple[str, int]]:
        places = [(random.randrange(height), random.randrange(width)) for _ in range(count)]
        return {place: (random.choice("ab⠿漢"), random.choice(INKS)) for place in places}

    async with Canvas(ansi_color=True).run_test(size=SIZE) as pilot:
        view = pilot.app.query_one(FrameView)
        view.show(Frame(width, height))
        terminal = Terminal(view)
        terminal.repaint()
        for _ in range(40):
            standing = Frame(width, height)
            for (y, x), (char, ink) in cells(30).items():
                standing.set_cell(x, y, char, ink)
            for _ in range(9):
                standing.text(random.randrange(-2, width), random.randrange(height), "日本e\u0301")
            view.show(standing)
            for _ in range(random.randrange(3)):
                changed = standing.copy()
                for (y, x), (char, ink) in cells(9).items():
                    changed.set_cell(x, y, char, ink)
                view.show(changed)
            terminal.write(view.render_changes())
            repainted = Terminal(view)
            repainted.repaint()
            assert terminal.cells == repainted.cells
            assert len(terminal.cells) == width * height
