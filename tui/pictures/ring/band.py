"""The band: a circle of partitions, clockwise from the top.

Lengths are in braille dots, which are square. A cell is two dots wide and four dots high, and it has
one colour, so each cell shows one partition. A partition that is narrower than a cell takes the
nearest cell if its `Arc.priority` is higher, so a small picture never hides a problem.
The thickness of an arc repeats what its colour says. Segments are separated by leaving out dots, and
their labels stand outside.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from functools import lru_cache
from itertools import product
from math import atan2, cos, hypot, sin, tau
from typing import Final, Literal, NamedTuple

from cluster.util.glyphs import SETS, GlyphSet
from tui.draw.frame import (
    DOTS_X,
    DOTS_Y,
    CellStyle,
    CellXY,
    Frame,
    Point,
    StyledSpan,
    dot_pattern,
    intern_style,
)
from tui.draw.panel import INVERTED, Box

Weight = Literal["full", "half", "line", "crossed"]
"""How much of the band's thickness an arc fills. A "crossed" arc consists of crosses."""

_SEGMENT_DOTS_MIN: Final = 3.2
"""Mean length of a segment below which separate segments would look like noise."""
_MARKED_DOTS_MIN: Final = 3.8
"""Mean length of a segment from which it has room for a mark, and stays distinct if it is thin."""
_SLICE_MARGIN_DOTS: Final = 1.0
"""Distance between the rim of a slice and its spokes."""
_BRAILLE: Final = 0x2800
_UPPER_DOTS: Final = 0x1B
_SWATCHES: Final[dict[GlyphSet, dict[Weight, str]]] = {
    "braille": {"full": "⠿", "half": "⠶", "line": "⠒", "crossed": "×"},
    "block": {"full": "█", "half": "▄", "line": "•", "crossed": "x"},
    "ascii": {"full": "#", "half": "=", "line": ":", "crossed": "x"},
}


class Arc(NamedTuple):
    """The colour, thickness and drawing priority of one partition on the ring."""

    role: str
    weight: Weight = "full"
    priority: int = 0


class ReplicaMark(NamedTuple):
    """One replica in the label of a partition."""

    node: str
    label: str
    """The node's name, shortened if it is long."""
    initial: str = ""
    """The number or letter that stands for the node, or an empty string if it has none."""
    state: Literal["up", "failed", "new"] = "up"
    """A replica is new for a few seconds after a change of the ring has moved it to this node."""


class RingSegment(NamedTuple):
    """A partition or a range. It starts at the fraction `start` of the full circle, and ends where
    the next segment starts.
    """

    start: float
    mark: str = ""
    """A character or a few that identify the owner, drawn beside the segment."""
    ink: CellStyle = CellStyle("faint")
    replicas: tuple[ReplicaMark, ...] = ()
    """All replicas, in a ring with few partitions. They replace `mark` if there is room."""


class RingGeometry(NamedTuple):
    """The geometry of the ring in a picture of `width` by `height` cells.

    The ring is as large as possible while leaving `margin` rows free above and below, and twice as
    many columns on each side.
    """

    width: int
    height: int
    margin: int = 0
    is_wide: bool = False
    """Whether the ring contains no nodes, which leaves room for a larger and thicker band."""
    stretch: float = 1.0
    """The ratio of the ring's height to its width."""
    has_slices: bool = False
    """Whether the ring contains the names of replicas, which need a thin band."""
    is_thin: bool = False
    """Whether the band is thin although it has no slices."""

    @property
    def radius(self) -> float:
        """The outer radius in dots."""
        inset = 0 if self.is_wide else 1
        radius = min(
            self.width * DOTS_X / 2 - 2 * inset, self.height * DOTS_Y / 2 / self.stretch - inset
        )
        return radius - self.margin * DOTS_Y

    @property
    def thickness(self) -> float:
        if self.has_slices or self.is_thin:
            return min(6.0, max(2.5, self.radius / 8.5))
        if self.is_wide:
            return min(8.0, max(3.6, self.radius / 6))
        return min(6.0, max(3.6 if self.radius > 24 else 3.0, self.radius / 11.5))

    @property
    def inner_radius(self) -> float:
        return self.radius - self.thickness

    @property
    def centre(self) -> Point:
        return self.width * DOTS_X / 2, self.height * DOTS_Y / 2

    def cell_at(self, angle_turns: float) -> CellXY:
        """Return the cell at a position on the ring, halfway between its inner and outer edge.
        `angle_turns` is a fraction of the full circle.
        """
        (x, y), radius = self.centre, self.radius - self.thickness / 2
        x, y = (
            x + radius * sin(angle_turns * tau),
            y - radius * self.stretch * cos(angle_turns * tau),
        )
        return int(x // DOTS_X), int(y // DOTS_Y)


class _RingCell(NamedTuple):
    turn: float
    x: int
    y: int
    dots: dict[Weight, int]


def legend_swatch(arc: Arc, glyphs: GlyphSet) -> StyledSpan:
    """Return the text and the colour role that represent a partition's style in a legend."""
    return _SWATCHES[glyphs][arc.weight] * 2, arc.role


def _dots_between(ring: RingGeometry, inner: float, outer: float) -> dict[CellXY, int]:
    """Return the dots of each cell that are between two distances from the centre."""
    centre_x, centre_y = ring.centre
    points: list[Point] = []
    for y in range(ring.height * DOTS_Y):
        dy = (y + 0.5 - centre_y) / ring.stretch
        if abs(dy) >= outer:
            continue
        near, far = int(max(0.0, inner**2 - dy**2) ** 0.5), int((outer**2 - dy**2) ** 0.5)
        for offset in range(near, far + 1):
            if inner <= hypot(offset + 0.5, dy) < outer:
                points += [(centre_x + offset, y), (centre_x - offset - 1, y)]
    pattern = dot_pattern(ring.width, ring.height, points)
    return {(number % ring.width, number // ring.width): dots for number, dots in pattern}


def _turn_of(ring: RingGeometry, x: float, y: float) -> float:
    """Return the direction of a point from the centre, as a fraction of the full circle."""
    centre_x, centre_y = ring.centre
    return atan2(x - centre_x, (centre_y - y) / ring.stretch) / tau % 1.0


@lru_cache(maxsize=8)
def _ring_cells(ring: RingGeometry) -> list[_RingCell]:
    """Return the cells that the ring covers, in clockwise order."""
    outer = ring.radius
    half = _dots_between(ring, outer - ring.thickness * 0.66, outer)
    line = _dots_between(ring, outer - max(1.0, ring.thickness * 0.33), outer)
    cells: list[_RingCell] = []
    for (x, y), full in _dots_between(ring, ring.inner_radius, outer).items():
        dots: dict[Weight, int] = {
            "full": full,
            "half": half.get((x, y), 0),
            "line": line.get((x, y), 0),
            "crossed": half.get((x, y), 0),
        }
        cells.append(_RingCell(_turn_of(ring, (x + 0.5) * DOTS_X, (y + 0.5) * DOTS_Y), x, y, dots))
    return sorted(cells, key=lambda cell: cell.turn)


@lru_cache(maxsize=8)
def band_cells(ring: RingGeometry, dots_min: int = 1) -> frozenset[CellXY]:
    """Return the positions of the cells that the ring covers with at least `dots_min` dots."""
    covered = (cell for cell in _ring_cells(ring) if cell.dots["full"].bit_count() >= dots_min)
    return frozenset((cell.x, cell.y) for cell in covered)


def _cell_glyph(cell: _RingCell, weight: Weight, glyphs: GlyphSet, dot_mask: int) -> str:
    dots, swatch = cell.dots[weight] & dot_mask, _SWATCHES[glyphs][weight]
    if weight == "crossed":
        return swatch if dots.bit_count() >= 3 else " "
    if glyphs == "ascii":
        return swatch if (cell.dots["full"] & dot_mask).bit_count() >= 4 else " "
    if glyphs == "block" and weight == "line":
        return swatch if dots.bit_count() >= 2 else " "
    return dots_glyph(dots, glyphs)


def dots_glyph(dots: int, glyphs: GlyphSet) -> str:
    """Return the braille character of a cell's dots, or else the closest half block."""
    if glyphs == "braille":
        return chr(_BRAILLE + dots) if dots else " "
    upper, lower = (dots & _UPPER_DOTS).bit_count() >= 2, (dots & ~_UPPER_DOTS).bit_count() >= 2
    return " ▀▄█"[upper + 2 * lower]


@lru_cache(maxsize=8)
def _dot_masks_with_gaps(ring: RingGeometry, gap_angles: tuple[float, ...]) -> dict[CellXY, int]:
    """Return the dots of each cell that remain when a gap is left at the start of each segment.
    A tiny segment has no gap, which would hide it.
    """
    length = tau * (ring.radius - ring.thickness / 2)
    gap = min(3.0, max(1.0, length / len(gap_angles) / 4)) / length
    points: list[Point] = []
    for cell in _ring_cells(ring):
        for x in range(cell.x * DOTS_X, (cell.x + 1) * DOTS_X):
            for y in range(cell.y * DOTS_Y, (cell.y + 1) * DOTS_Y):
                turn = _turn_of(ring, x + 0.5, y + 0.5)
                index = bisect_right(gap_angles, turn) - 1
                is_tiny = (
                    gap_angles[(index + 1) % len(gap_angles)] - gap_angles[index]
                ) % 1.0 < 2 * gap
                if is_tiny or (turn - gap_angles[index]) % 1.0 >= gap:
                    points.append((x, y))
    pattern = dot_pattern(ring.width, ring.height, points)
    return {(number % ring.width, number // ring.width): dots for number, dots in pattern}


@lru_cache(maxsize=8)
def _dot_masks_of_slices(ring: RingGeometry, count: int) -> dict[CellXY, int]:
    """Return the dots of each cell that remain with a gap around each spoke. A cell has one colour,
    so it keeps only the dots of the slice that contains its centre.
    """
    margin = _SLICE_MARGIN_DOTS * count / (tau * ring.radius)
    points: list[Point] = []
    for cell in _ring_cells(ring):
        for dx, dy in product(range(DOTS_X), range(DOTS_Y)):
            x, y = cell.x * DOTS_X + dx, cell.y * DOTS_Y + dy
            position = _turn_of(ring, x + 0.5, y + 0.5) * count - int(cell.turn * count)
            if margin <= position <= 1 - margin:
                points.append((x, y))
    pattern = dot_pattern(ring.width, ring.height, points)
    return {(number % ring.width, number // ring.width): dots for number, dots in pattern}


def with_full_names(segment: RingSegment) -> RingSegment:
    """Return the segment with the names of its replicas in place of their numbers."""
    replicas = tuple(replica._replace(initial=replica.label) for replica in segment.replicas)
    return segment._replace(replicas=replicas)


def names_all_replicas(width: int, height: int, segments: tuple[RingSegment, ...]) -> bool:
    """Return whether a picture of this size lists every replica beside each segment."""
    return bool(replica_label_boxes(RingGeometry(width, height, 1), segments))


@lru_cache(maxsize=16)
def segment_label_boxes(
    width: int, height: int, segments: tuple[RingSegment, ...]
) -> tuple[Box, ...]:
    """Return the place of each segment's mark, outside a band with a margin of one row. The result
    is empty unless every mark fits beside its segment.
    """
    band = RingGeometry(width, height, 1)
    if labels := replica_label_boxes(band, segments):
        return labels
    longest = max((len(segment.mark) for segment in segments), default=0)
    if not longest or tau * band.radius < _MARKED_DOTS_MIN * len(segments):
        return ()
    (centre_x, centre_y), boxes = band.centre, list[Box]()
    taken = {(cell.x + dx, cell.y) for cell in _ring_cells(band) for dx in (-1, 0, 1)}
    for segment, following in zip(segments, (*segments[1:], segments[0]), strict=True):
        angle = tau * (segment.start + (following.start - segment.start) % 1.0 / 2)
        if not (size := len(segment.mark)):
            boxes.append(Box(0, 0, 0, 0))
            continue
        x = (centre_x + (band.radius + 2 + size) * sin(angle)) / DOTS_X - size / 2
        y = (centre_y - (band.radius + 2) * cos(angle)) / DOTS_Y - 0.5
        free = [
            (hypot(left - x, 2 * (row - y)), left, row)
            for row in range(max(0, round(y) - 1), min(height, round(y) + 2))
            for left in range(max(0, round(x) - 3), min(width - size + 1, round(x) + 4))
            if taken.isdisjoint((left + dx, row) for dx in range(size))
            and hypot((left + size / 2) * DOTS_X - centre_x, (row + 0.5) * DOTS_Y - centre_y) > band.radius
        ]  # fmt: skip
        if not free:
            return ()
        _, left, row = min(free)
        boxes.append(Box(left, row, size, 1))
        taken.update((left + dx, row) for dx in range(-1, size + 1))
    return tuple(boxes)


@lru_cache(maxsize=16)
def replica_label_boxes(band: RingGeometry, segments: tuple[RingSegment, ...]) -> tuple[Box, ...]:
    """Return the place of each segment's list of replicas, as wide as possible. The result is empty
    unless every segment has such a list, and all of them fit.
    """
    initials = [replica.initial for segment in segments for replica in segment.replicas]
    if not initials or not all(initials):
        return ()
    for padding, row_gap in ((2, 1), (1, 1), (1, 0))[band.is_wide :]:
        columns = max(map(len, initials)) + padding
        boxes: list[Box] = []
        for index, segment in enumerate(segments):
            turn = (index + 0.5) / len(segments)
            box = _outer_box_at(band, turn, columns * len(segment.replicas), boxes, row_gap)
            if box is None:
                break
            boxes.append(box)
        else:
            return tuple(boxes)
    return ()


def _outer_box_at(
    band: RingGeometry, turn: float, width: int, taken: list[Box], row_gap: int
) -> Box | None:
    """Return a free row of cells beside a position on the band. The row may cover the band, but
    leaves the inside to the nodes. A wide band has no nodes, and its labels lie on it.
    """
    centre_x, centre_y = band.centre
    reach_x, reach_y, clear = band.radius + width, band.radius + 2, band.inner_radius
    if band.is_wide:
        reach_x, reach_y, clear = band.radius, band.radius - band.thickness / 2, band.radius / 2
    x = (centre_x + reach_x * sin(turn * tau)) / DOTS_X - width / 2
    y = (centre_y - reach_y * cos(turn * tau)) / DOTS_Y - 0.5
    x = min(max(0.0, x), band.width - width)
    free: list[tuple[float, Box]] = []
    for row in range(max(0, round(y) - 1), min(band.height, round(y) + 2)):
        for left in range(max(0, round(x) - 4), min(band.width - width, round(x) + 4) + 1):
            nearest_x = min(max(centre_x, left * DOTS_X), (left + width) * DOTS_X)
            distance = hypot(nearest_x - centre_x, (row + 0.5) * DOTS_Y - centre_y)
            is_taken = any(
                abs(b.y - row) <= row_gap and b.x - width <= left <= b.right for b in taken
            )
            if distance >= clear and not is_taken:
                free.append((hypot(left - x, 2 * (row - y)), Box(left, row, width, 1)))
    return min(free)[1] if free else None


def replica_chip(replica: ReplicaMark, glyphs: GlyphSet) -> tuple[str, CellStyle]:
    """Return the text and the style of a replica in a label. A symbol marks a failed or new one."""
    match replica.state:
        case "up":
            return f" {replica.initial}", CellStyle("title", "done.bg")
        case "failed":
            return f"{SETS[glyphs].dead}{replica.initial}", CellStyle("badge", "bad", bold=True)
        case "new":
            return f"+{replica.initial}", CellStyle("badge", "selection", bold=True)


def paint_replica_label(
    frame: Frame,
    box: Box,
    replicas: tuple[ReplicaMark, ...],
    glyphs: GlyphSet,
    *,
    is_followed: bool = False,
) -> None:
    """Draw the replicas of a partition. Those of the followed key have that key's colour."""
    columns = box.width // len(replicas)
    for index, replica in enumerate(replicas):
        text, style = replica_chip(replica, glyphs)
        if is_followed and replica.state == "up":
            style = INVERTED
        x = box.x + index * columns
        frame.text(x, box.y, text.ljust(columns), style.fg, bg=style.bg, bold=style.bold)


@lru_cache(maxsize=8)
def draw_ring(
    geometry: RingGeometry,
    arcs: tuple[Arc, ...],
    glyphs: GlyphSet,
    segments: tuple[RingSegment, ...] = (),
) -> Frame:
    """Return a cached frame with the ring of partitions. The marks need a band with a margin."""
    frame, cells = Frame(geometry.width, geometry.height), _ring_cells(geometry)
    if not arcs or not cells:
        return frame
    partitions = [int(cell.turn * len(arcs)) % len(arcs) for cell in cells]
    shown = [arcs[partition] for partition in partitions]
    turns = [cell.turn for cell in cells]
    for partition in sorted(set(range(len(arcs))).difference(partitions)):
        nearest = bisect_left(turns, (partition + 0.5) / len(arcs)) % len(cells)
        if arcs[partition].priority > shown[nearest].priority:
            shown[nearest] = arcs[partition]
    dots_min = _SEGMENT_DOTS_MIN
    dots_min *= 1 if glyphs == "braille" else 3  # Other glyph sets can leave out only whole cells.
    masks: dict[CellXY, int] = {}
    if geometry.has_slices and len(arcs) > 1:
        masks = _dot_masks_of_slices(geometry, len(arcs))
    elif 1 < len(segments) <= tau * geometry.radius / dots_min:
        masks = _dot_masks_with_gaps(geometry, tuple(segment.start for segment in segments))
    for cell, arc in zip(cells, shown, strict=True):
        mask = masks.get((cell.x, cell.y), 0) if masks else 0xFF
        if (character := _cell_glyph(cell, arc.weight, glyphs, mask)) != " ":
            style = CellStyle(arc.role, bold=arc.weight == "crossed")
            frame.set_cell(cell.x, cell.y, character, intern_style(style))
    boxes = (
        segment_label_boxes(geometry.width, geometry.height, segments) if geometry.margin else ()
    )
    for box, segment in zip(boxes, segments, strict=False):
        if segment.replicas and box.width > len(segment.mark):
            paint_replica_label(frame, box, segment.replicas, glyphs)
        else:
            ink = segment.ink
            frame.text(box.x, box.y, segment.mark, ink.fg, bg=ink.bg, bold=ink.bold)
    return frame
