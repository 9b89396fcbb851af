"""The band of the cluster picture: a circle of partitions, clockwise from the top.

Lengths are in braille dots, which are square. A cell is two dots wide and four dots high, and it has
one colour, so each cell shows one partition. A partition that is narrower than a cell takes the
nearest cell if its `Arc.priority` is higher, so a small picture never hides a problem.
"""

from __future__ import annotations

from bisect import bisect_left
from functools import lru_cache
from math import atan2, cos, hypot, sin, tau
from typing import Final, Literal, NamedTuple

from tui.draw.frame import DOTS_X, DOTS_Y, Frame, Ink, Point, dot_pattern, ink_index
from tui.glyphs import GlyphSet

Weight = Literal["full", "half", "line", "broken"]
"""How much of the band's thickness an arc fills. A "broken" arc has every second dot."""

_BRAILLE: Final = 0x2800
_UPPER_DOTS: Final = 0x1B
_ALTERNATE_DOTS: Final = 0x95
_SWATCHES: Final[dict[GlyphSet, dict[Weight, str]]] = {
    "braille": {"full": "⠿", "half": "⠶", "line": "⠒", "broken": "⠕"},
    "block": {"full": "█", "half": "▄", "line": "·", "broken": "▒"},
    "ascii": {"full": "#", "half": ":", "line": ".", "broken": "x"},
}


class Arc(NamedTuple):
    """The colour, thickness and drawing priority of one partition on the ring."""

    role: str
    weight: Weight = "full"
    priority: int = 0


class RingGeometry(NamedTuple):
    """The geometry of the ring in a picture of `width` by `height` cells.

    The ring is as large as possible while leaving `margin` rows free above and below.
    """

    width: int
    height: int
    margin: int = 0

    @property
    def radius(self) -> float:
        """The outer radius in dots."""
        return min(self.width * DOTS_X - 4, (self.height - 2 * self.margin) * DOTS_Y - 2) / 2

    @property
    def thickness(self) -> float:
        return min(6.0, max(3.0, self.radius / 11.5))

    @property
    def inner_radius(self) -> float:
        return self.radius - self.thickness

    @property
    def centre(self) -> Point:
        return self.width * DOTS_X / 2, self.height * DOTS_Y / 2

    def cell_at(self, angle: float) -> tuple[int, int]:
        """Return the cell at a position on the ring, halfway between its inner and outer edge.
        `angle` is a fraction of the full circle.
        """
        (x, y), radius = self.centre, self.radius - self.thickness / 2
        x, y = x + radius * sin(angle * tau), y - radius * cos(angle * tau)
        return int(x // DOTS_X), int(y // DOTS_Y)


class _RingCell(NamedTuple):
    turn: float
    x: int
    y: int
    dots: dict[Weight, int]


def legend_swatch(arc: Arc, glyphs: GlyphSet) -> tuple[str, str]:
    """Return the text and the colour role that represent a partition's style in a legend."""
    return _SWATCHES[glyphs][arc.weight] * 2, arc.role


@lru_cache(maxsize=8)
def _ring_cells(band: RingGeometry) -> list[_RingCell]:
    """Return the cells that the ring covers, in clockwise order."""
    (centre_x, centre_y), outer, inner = band.centre, band.radius, band.inner_radius
    depths: list[tuple[Point, float]] = []
    for y in range(band.height * DOTS_Y):
        dy = y + 0.5 - centre_y
        if abs(dy) >= outer:
            continue
        near, far = int(max(0.0, inner**2 - dy**2) ** 0.5), int((outer**2 - dy**2) ** 0.5)
        for offset in range(near, far + 1):
            distance = hypot(offset + 0.5, dy)
            if inner <= distance < outer:
                depths.append(((centre_x + offset, y), outer - distance))
                depths.append(((centre_x - offset - 1, y), outer - distance))

    def dots_within_depth(limit: float) -> dict[int, int]:
        points = (point for point, depth in depths if depth <= limit)
        return dict(dot_pattern(band.width, band.height, points))

    half, line = dots_within_depth(band.thickness / 2), dots_within_depth(1.0)
    cells: list[_RingCell] = []
    for number, full in dots_within_depth(band.thickness).items():
        y, x = divmod(number, band.width)
        turn = atan2((x + 0.5) * DOTS_X - centre_x, centre_y - (y + 0.5) * DOTS_Y) / tau % 1.0
        dots: dict[Weight, int] = {
            "full": full,
            "half": half.get(number, 0),
            "line": line.get(number, 0),
            "broken": full & _ALTERNATE_DOTS,
        }
        cells.append(_RingCell(turn, x, y, dots))
    return sorted(cells, key=lambda cell: cell.turn)


def _cell_glyph(cell: _RingCell, weight: Weight, glyphs: GlyphSet) -> str:
    dots = cell.dots[weight]
    if glyphs == "braille":
        return chr(_BRAILLE + dots) if dots else " "
    if glyphs == "ascii" or weight in ("line", "broken"):
        return _SWATCHES[glyphs][weight] if cell.dots["full"].bit_count() >= 4 else " "
    upper, lower = (dots & _UPPER_DOTS).bit_count() >= 2, (dots & ~_UPPER_DOTS).bit_count() >= 2
    return " ▀▄█"[upper + 2 * lower]


@lru_cache(maxsize=8)
def draw_ring(
    band: RingGeometry, arcs: tuple[Arc, ...], glyphs: GlyphSet, gaps: tuple[float, ...] = ()
) -> Frame:
    """Return a cached frame with the ring of partitions.

    `gaps` lists the positions, as fractions of the full circle, at which a gap separates two
    ranges.
    """
    frame, cells = Frame(band.width, band.height), _ring_cells(band)
    if not arcs or not cells:
        return frame
    partitions = [int(cell.turn * len(arcs)) % len(arcs) for cell in cells]
    shown = [arcs[partition] for partition in partitions]
    turns = [cell.turn for cell in cells]
    for partition in sorted(set(range(len(arcs))).difference(partitions)):
        nearest = bisect_left(turns, (partition + 0.5) / len(arcs)) % len(cells)
        if arcs[partition].priority > shown[nearest].priority:
            shown[nearest] = arcs[partition]
    half_gap = 2.0 / (tau * band.radius)
    for cell, arc in zip(cells, shown, strict=True):
        if not any(abs((cell.turn - gap + 0.5) % 1.0 - 0.5) < half_gap for gap in gaps):
            character = _cell_glyph(cell, arc.weight, glyphs)
            if character != " ":
                frame.put(cell.x, cell.y, character, ink_index(Ink(arc.role)))
    return frame
