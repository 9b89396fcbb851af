"""A small ring as slices. Each slice has a rim in the colour of its health, and names inside it.

The names of a slice form a block, which takes the position that is farthest from the rim and from
both spokes. A key's label touches its block, and covers the rim if necessary. The hub stays empty,
because anything there looks like a master. Lengths are in braille dots, as for the band.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import combinations, product
from math import cos, hypot, sin, tau
from typing import Final, NamedTuple

from cluster.util.glyphs import GlyphSet
from cluster.util.text_width import text_width
from tui.draw.frame import (
    DOTS_X,
    DOTS_Y,
    CellStyle,
    CellXY,
    Frame,
    Point,
    dot_pattern,
    intern_style,
)
from tui.draw.panel import INVERTED, Box
from tui.pictures.ring.band import Arc, RingGeometry, band_cells, dots_glyph, draw_ring

_BLOCK_DISTANCE: Final = 0.66
"""Usual distance of a block from the hub, as a fraction of the inner radius."""
_SEARCH_COLUMNS: Final = range(-5, 6)
_SEARCH_ROWS: Final = range(-3, 4)
_SPOKE_OVERLAP_MAX: Final = 1.0
"""Distance by which the centre of a block's corner cell may lie beyond a spoke."""
_RIM_DOTS_MIN: Final = 3
"""Number of the rim's dots in a cell from which no name may cover that cell."""
_HUB_RADIUS: Final = 4
_NO_BLOCK: Final = Box(0, 0, 0, 0)
_DOTS: Final[dict[GlyphSet, str]] = {"block": "·", "ascii": "."}


class SliceText(NamedTuple):
    """A part of a row in a slice."""

    text: str
    style: CellStyle
    node: str = ""
    """The node that a click on the text selects, or an empty string."""


SliceRow = tuple[SliceText, ...]


class Slice(NamedTuple):
    """One partition."""

    arc: Arc
    rows: tuple[SliceRow, ...]
    key_labels: tuple[str, ...] = ()
    """The wordings of the label of the keys in this partition, longest first."""


def row_width(row: SliceRow) -> int:
    return sum(text_width(part.text) for part in row)


@lru_cache(maxsize=16)
def draw_slices(ring: RingGeometry, slices: tuple[Slice, ...], glyphs: GlyphSet) -> Frame | None:
    """Return a cached frame with the slices, or None if their names or a key's label don't fit."""
    blocks: list[Box] = []
    for index, each in enumerate(slices):
        width = max(map(row_width, each.rows), default=0)
        block = (
            _place_block(ring, index, len(slices), width, len(each.rows)) if width else _NO_BLOCK
        )
        if block is None:
            return None
        blocks.append(block)
    if any(_touches(first, second) for first, second in combinations(blocks, 2)):
        return None

    frame = draw_ring(ring, tuple(each.arc for each in slices), glyphs).copy()
    taken = list(blocks)
    for index, (each, block) in enumerate(zip(slices, blocks, strict=True)):
        _paint_rows(frame, block, each.rows)
        if not each.key_labels:
            continue
        others = [box for box in taken if box != block]
        placed = _place_key_label(ring, (index + 0.5) / len(slices), each.key_labels, block, others)
        if placed is None:
            return None
        label, text = placed
        frame.text(label.x, label.y, text, INVERTED.fg, bg=INVERTED.bg, bold=True)
        taken.append(label)
    _paint_spokes(frame, ring, len(slices), taken, glyphs)
    return frame


def _paint_rows(frame: Frame, block: Box, rows: Sequence[SliceRow]) -> None:
    for y, row in enumerate(rows, start=block.y):
        x = block.x
        for text, style, node in row:
            end = frame.text(x, y, text)
            frame.inks[y][x:end] = [intern_style(style)] * (end - x)
            if node:
                frame.add_hitbox(x, y, end - x, 1, node)
            x = end


def _touches(first: Box, second: Box) -> bool:
    """Return whether two boxes overlap, or are on the same row without a column between them."""
    shares_row = first.y < second.bottom and second.y < first.bottom
    return shares_row and first.x <= second.right and second.x <= first.right


def _cells(box: Box) -> Iterator[CellXY]:
    return product(range(box.x, box.right), range(box.y, box.bottom))


def _from_hub(ring: RingGeometry, x: float, y: float) -> Point:
    """Return the offset of a cell's centre from the hub, as if the ring weren't stretched."""
    centre_x, centre_y = ring.centre
    return (x + 0.5) * DOTS_X - centre_x, (centre_y - (y + 0.5) * DOTS_Y) / ring.stretch


def _spoke_clearance(point: Point, index: int, count: int) -> float:
    """Return a point's distance from the nearer spoke of a slice. It is negative outside the slice."""
    x, y = point
    if count == 1:
        return -y  # The names of the only slice are below the hub.
    start, end = tau * index / count, tau * (index + 1) / count
    return min(x * cos(start) - y * sin(start), y * sin(end) - x * cos(end))


@lru_cache(maxsize=256)
def _place_block(ring: RingGeometry, index: int, count: int, width: int, height: int) -> Box | None:
    """Return the place inside a slice with the most room around it, or None if there is none."""
    angle, distance = tau * (index + 0.5) / count, ring.inner_radius * _BLOCK_DISTANCE
    centre_x, centre_y = ring.centre
    home_x = (centre_x + distance * sin(angle)) / DOTS_X - width / 2
    home_y = (centre_y - distance * cos(angle) * ring.stretch) / DOTS_Y - height / 2
    rim = band_cells(ring, _RIM_DOTS_MIN)
    candidates: list[tuple[float, float, Box]] = []
    for dx, dy in product(_SEARCH_COLUMNS, _SEARCH_ROWS):
        box = Box(round(home_x) + dx, round(home_y) + dy, width, height)
        corners = product((box.x, box.right - 1), (box.y, box.bottom - 1))
        points = [_from_hub(ring, x, y) for x, y in corners]
        to_spokes = min(_spoke_clearance(point, index, count) for point in points)
        to_rim = ring.inner_radius - max(hypot(*point) for point in points)
        # A block on an axis would touch its mirror image.
        if count > 1 and min(abs(x) for x, _ in points) < DOTS_X:
            continue
        if count > 2 and box.y <= ring.height // 2 < box.bottom:
            continue
        if to_spokes >= -_SPOKE_OVERLAP_MAX and to_rim > 0 and rim.isdisjoint(_cells(box)):
            offset = hypot(box.x - home_x, 2 * (box.y - home_y))
            candidates.append((-round(min(to_spokes, to_rim), 3), offset, box))
    return min(candidates)[-1] if candidates else None


def _place_key_label(
    ring: RingGeometry, turn: float, texts: Sequence[str], block: Box, others: Sequence[Box]
) -> tuple[Box, str] | None:
    """Return the place and the text of a label that is directly above or below `block`. The label
    extends towards the rim, and is not adjacent to any of the `others`.
    """
    is_upper = cos(turn * tau) > 0
    y = block.y - 1 if is_upper else block.bottom
    for text in texts:
        width = text_width(text)
        inner_x = block.x if turn < 0.5 else block.right - width
        outward = 1 if turn < 0.5 else -1
        for shift in range(block.width - 1):
            x = max(0, min(inner_x + outward * shift, ring.width - width))
            label = Box(x, y, width, 1)
            # A label that the border has pushed back would reach into the next slice.
            is_pushed_back = (x - inner_x) * outward < -1
            if width > ring.width or is_pushed_back or not 0 <= y < ring.height:
                break
            if not any(_touches(label, box) or _is_stacked(label, box) for box in others):
                return label, text
    return None


def _is_stacked(label: Box, box: Box) -> bool:
    """Return whether a label is directly above or below a box."""
    shares_column = label.x < box.right and box.x < label.right
    return shares_column and label.y in (box.y - 1, box.bottom)


@lru_cache(maxsize=8)
def _spoke_cells(ring: RingGeometry, count: int) -> list[dict[CellXY, int]]:
    """Return the dots of each spoke, by cell."""
    centre_x, centre_y = ring.centre
    spokes: list[dict[CellXY, int]] = []
    for index in range(count if count > 1 else 0):
        across, up = round(sin(tau * index / count), 6), round(cos(tau * index / count), 6)
        points = [
            (centre_x + distance * across, centre_y - distance * up * ring.stretch)
            for distance in range(_HUB_RADIUS, int(ring.inner_radius))
        ]
        pattern = dot_pattern(ring.width, ring.height, points)
        spokes.append({(cell % ring.width, cell // ring.width): dots for cell, dots in pattern})
    return spokes


def _paint_spokes(
    frame: Frame, ring: RingGeometry, count: int, texts: Sequence[Box], glyphs: GlyphSet
) -> None:
    """Draw the spokes. A diagonal spoke is left out where it would touch a text."""
    covered = {cell for box in texts for cell in _cells(box)}
    touched = {cell for box in texts for cell in _cells(box.inset(-1, 0))}
    for index, spoke in enumerate(_spoke_cells(ring, count)):
        is_diagonal = 4 * index % count != 0
        cells = list(spoke)
        if is_diagonal and glyphs != "braille":  # Two dots in a row would look like an ellipsis.
            cells.sort(key=lambda cell: spoke[cell].bit_count())
            fullest_by_row = {y: (x, y) for x, y in cells}
            cells = list(fullest_by_row.values())
        for x, y in cells:
            if (x, y) not in (touched if is_diagonal else covered) and frame.is_blank(x, y):
                dot = _DOTS.get(glyphs) or dots_glyph(spoke[x, y], glyphs)
                frame.text(x, y, dot, "border")
