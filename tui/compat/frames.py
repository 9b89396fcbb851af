"""Old kinds of frame and raster, which no current screen draws on."""

from __future__ import annotations

from tui.draw.frame import (
    _BITS,
    CONTROL_REPLACEMENTS,
    CellStyle,
    DotRaster,
    Frame,
    OverlayCells,
    Point,
    StyleId,
    intern_style,
)
from tui.view.text_width import is_narrow, to_cells


class Overlay(Frame):
    """A sparse frame that stores only the painted cells, for animation over a static frame."""

    __slots__ = ("cells",)

    def __init__(self, width: int, height: int) -> None:
        super().__init__(0, 0)
        self.width = width
        self.height = height
        self.cells: OverlayCells = {}

    def text(
        self, x: int, y: int, text: str, fg: str = "", *, bg: str = "", bold: bool = False
    ) -> int:
        ink = intern_style(CellStyle(fg, bg, bold))
        cells = text if is_narrow(text) else to_cells(text.translate(CONTROL_REPLACEMENTS))
        for column, char in enumerate(cells, start=x):
            self.set_cell(column, y, char, ink)
        return x + len(cells)

    def set_cell(self, x: int, y: int, char: str, style: int) -> None:
        if 0 <= x < self.width and 0 <= y < self.height:
            self.cells[y, x] = char, style

    def vertical_line(self, x: int, y: int, height: int, char: str, style: int) -> None:
        for row in range(y, y + height):
            self.set_cell(x, row, char, style)


class PixelRaster:
    """A grid of pixels, with two pixel rows per character cell. A pixel without a colour role is
    transparent.
    """

    __slots__ = ("height", "roles", "width")

    def __init__(self, width: int, height: int) -> None:
        self.width = width
        self.height = height + height % 2
        self.roles: list[str] = [""] * (self.width * self.height)

    def put(self, x: int, y: int, role: str) -> None:
        if 0 <= x < self.width and 0 <= y < self.height:
            self.roles[y * self.width + x] = role

    def onto(self, frame: Frame, x0: int, y0: int) -> None:
        """Draw the pixels into a frame, starting at cell (x0, y0). Transparent pixels are skipped."""
        width = self.width
        for row in range(self.height // 2):
            top = row * 2 * width
            for x in range(width):
                upper = self.roles[top + x]
                lower = self.roles[top + width + x]
                if upper == lower:
                    if upper:
                        frame.set_cell(x0 + x, y0 + row, "█", intern_style(CellStyle(upper)))
                elif not lower:
                    frame.set_cell(x0 + x, y0 + row, "▀", intern_style(CellStyle(upper)))
                elif not upper:
                    frame.set_cell(x0 + x, y0 + row, "▄", intern_style(CellStyle(lower)))
                else:
                    frame.set_cell(x0 + x, y0 + row, "▀", intern_style(CellStyle(upper, lower)))


def draw_trail(
    self: DotRaster,
    head: Point,
    back: Point,
    steps: tuple[int, ...],
    ink: StyleId,
    rank: int = 0,
    *,
    broad: bool = False,
) -> None:
    """Draw a trail of dots behind a moving point.

    Each step puts a dot at `head + step * back`, or two adjacent dots if `broad` is set. All
    dots must be inside the raster, because clipping would double the cost of an animation.
    """
    width, traced = self.width, dict[int, int]()
    (x, y), (dx, dy) = head, back
    for step in steps:
        column, row = int(x + step * dx), int(y + step * dy)
        above = (row >> 2) * width
        cell = above + (column >> 1)
        traced[cell] = traced.get(cell, 0) | _BITS[column & 1][row & 3]
        if broad:
            column += 1
            cell = above + (column >> 1)
            traced[cell] = traced.get(cell, 0) | _BITS[column & 1][row & 3]
    self.draw_pattern(traced.items(), ink, rank)
