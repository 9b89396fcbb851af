"""Positions of the nodes in the cluster picture.

Nodes sit on a circle, as the largest cards that fit. If equal cards don't fit, only the nodes with
a value keep a card, and the other nodes get one row. In a network split each side gets one sector,
with walls between the sectors. If even boxes of one row don't fit, the nodes are scattered over the
disc as dots, and only some of them get a box.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import product
from math import atan2, cos, hypot, pi, sin, sqrt, tau
from typing import Final, NamedTuple

from tui.draw.frame import DOTS_X, DOTS_Y, Point
from tui.draw.panel import Box

SPLIT_LABEL: Final = " SPLIT "
_EQUAL_CARDS_MAX: Final = 6
"""With more nodes than this, a few readable cards are better than many small ones."""
_CARDS_MAX: Final = 14
"""With more nodes than this, only the nodes with a value get a card."""
_LARGE_RADIUS: Final = 58
"""Radius in dots from which the cards are large."""
CIRCLE_NODES_MAX: Final = 40
"""With more nodes than this, most are drawn as dots at every size."""
_OVAL_STRETCH: Final = 0.12
"""Part of the radius by which a node may be further from the centre than the other nodes."""
_MOVE_COLUMNS_MAX: Final = 8
_WALLS_MAX: Final = 6
"""With more sides than this, walls would leave no room for the nodes."""
_GOLDEN_TURN: Final = (3 - sqrt(5)) / 2


class BoxSize(NamedTuple):
    """The size of a node in cells."""

    width: int
    height: int


_LARGE_CARD: Final = BoxSize(19, 5)
FULL_CARD: Final = BoxSize(11, 3)
"""The smallest card that has room for "hint for n3"."""
SMALL_CARD: Final = BoxSize(8, 2)
_FULL_CARDS: Final = (BoxSize(13, 3), BoxSize(12, 3), FULL_CARD)
_SMALL_CARDS: Final = (BoxSize(9, 3), BoxSize(9, 2), SMALL_CARD)
_NAME_CARD: Final = BoxSize(8, 3)
_SMALLEST_CARD: Final = BoxSize(6, 2)


class CardContent(NamedTuple):
    """The space that the contents of the nodes need."""

    label_width: int
    tag_width: int
    with_value: tuple[bool, ...]
    """Whether each node needs a row for a value."""
    has_details: bool
    """Whether any node shows more than its name and state."""


class _Attempt(NamedTuple):
    """One way to lay out the nodes."""

    sizes: tuple[BoxSize, ...]
    may_move: bool = True
    """Whether a node may leave its angle for a free place nearby."""
    row_gap: int = 1
    """Rows that stay free above and below a card."""
    margin: int = 0
    """Dots by which a node may reach into the band."""


class LayoutArea(NamedTuple):
    """The part of a picture in which nodes may be placed."""

    width: int
    height: int
    radius: float
    """Radius in dots of the disc inside the band."""
    enclosed: bool
    """Whether there is a band. Without one, nodes may use the corners of the picture."""
    sides: tuple[int, ...]
    """The number of nodes on each side of a split, or the number of all nodes."""
    rotation: float = 0.0
    """Position of the first node, as a fraction of the distance between two nodes."""

    def polar_to_point(self, angle_turns: float, radius_fraction: float) -> Point:
        """Return a position in dots. `radius_fraction` is 0 at the centre and 1 at the edge."""
        across = self.radius if self.enclosed else min(self.width, 1.5 * self.radius)
        return (
            self.width * DOTS_X / 2 + radius_fraction * across * sin(angle_turns * tau),
            self.height * DOTS_Y / 2 - radius_fraction * self.radius * cos(angle_turns * tau),
        )

    def contains(self, box: Box) -> bool:
        if box.x < 0 or box.y < 0 or box.right > self.width or box.bottom > self.height:
            return False
        dx = max(abs(2 * box.x - self.width), abs(2 * box.right - self.width)) * DOTS_X / 2
        dy = max(abs(2 * box.y - self.height), abs(2 * box.bottom - self.height)) * DOTS_Y / 2
        return not self.enclosed or hypot(dx, dy) <= self.radius

    def sector_index_of(self, box: Box) -> int:
        """Return the index of the side of a network split in which a box is drawn. Each side has a
        sector of the circle, and the centre of the box decides.
        """
        dx = (2 * box.x + box.width - self.width) * DOTS_X
        dy = (2 * box.y + box.height - self.height) * DOTS_Y
        return int((atan2(dx, -dy) / tau - 0.5) % 1.0 * len(self.sides)) % len(self.sides)

    def angle_in_sector(self, sector_index: int, fraction: float) -> float:
        """Convert a position within one side of a network split to an angle on the circle of nodes.

        Each side has its own sector of the circle, and the first side is on the left. The angle is
        a fraction of the full circle.
        """
        if len(self.sides) == 1:
            return fraction
        return 0.5 + (sector_index + (fraction if sector_index else 1 - fraction)) / len(self.sides)


def overlaps_any(box: Box, others: Iterable[Box], gap: int = 0) -> bool:
    """Return whether a box overlaps any box in `others`. The box is first widened by `gap` columns
    on each side.
    """
    left, top, width, height = box
    left, right, bottom = left - gap, left + width + gap, top + height
    return any(y < bottom and top < y + h and x < right and left < x + w for x, y, w, h in others)


def _box_at(point: Point, width: int, height: int) -> Box:
    x, y = point[0] / DOTS_X - width / 2, point[1] / DOTS_Y - height / 2
    return Box(int(x + 0.51), int(y + 0.51), width, height)


@lru_cache(maxsize=16)
def netsplit_dividers(area: LayoutArea) -> tuple[Box, ...]:
    """Return the boxes that mark a network split: first the central label, then each cell of the
    dividing lines.

    The result is empty if the network is not split.
    """
    if len(area.sides) < 2:
        return ()
    label = Box(area.width // 2 - len(SPLIT_LABEL) // 2, area.height // 2, len(SPLIT_LABEL), 1)
    cells: dict[Box, None] = {}
    for side in range(len(area.sides) if len(area.sides) <= _WALLS_MAX else 0):
        for step in range(int(area.radius) - 1):
            x, y = area.polar_to_point(0.5 + side / len(area.sides), step / area.radius)
            cells[Box(int((x + 0.01) // DOTS_X), int(y // DOTS_Y), 1, 1)] = None
    return label, *(cell for cell in cells if not overlaps_any(cell, [label]))


@lru_cache(maxsize=32)
def circle_layout(area: LayoutArea, content: CardContent) -> tuple[Box, ...] | None:
    """Return a box for every node on the circle, or None if the boxes don't fit without
    overlapping.
    """
    count = sum(area.sides)
    if count > CIRCLE_NODES_MAX:
        return None
    offset = area.rotation if len(area.sides) == 1 else 0.5
    turns = [
        area.angle_in_sector(side, (index + offset) / size)
        for side, size in enumerate(area.sides)
        for index in range(size)
    ]
    for attempt in _layout_attempts(area, content):
        if boxes := _place_boxes(area, turns, attempt):
            return boxes
    return None


def _layout_attempts(area: LayoutArea, content: CardContent) -> Iterator[_Attempt]:
    """Yield the layouts to try, best first."""
    label_width, tag_width, with_value, has_details = content
    count, name = sum(area.sides), BoxSize(label_width + 3, 1)

    def widened(cards: Iterable[BoxSize]) -> list[BoxSize]:
        return list(dict.fromkeys(BoxSize(max(w, label_width + 2), h) for w, h in cards))

    def only_for_values(card: BoxSize) -> tuple[BoxSize, ...]:
        return tuple(card if has_value else name for has_value in with_value)

    for_tags = [BoxSize(width, 3) for width in range(tag_width, _FULL_CARDS[0].width, -1)]
    full, small = widened([*for_tags, *_FULL_CARDS]), widened(_SMALL_CARDS)
    (smallest,) = widened([_SMALLEST_CARD])
    large = []
    if area.radius >= _LARGE_RADIUS:
        large = widened([_LARGE_CARD._replace(width=max(_LARGE_CARD.width, tag_width))])
    groups = [large, full]
    if not has_details:
        groups = [large, widened([_NAME_CARD])]
    elif count <= _EQUAL_CARDS_MAX or not any(with_value):
        groups += [small, [smallest]]
    for cards in groups if count <= _CARDS_MAX else ():
        for may_move, card in product((False, True), cards):
            yield _Attempt((card,) * count, may_move=may_move)
    margins = (0, DOTS_X, 2 * DOTS_X) if count <= _CARDS_MAX else (0,)
    if any(with_value):
        for card in (*full, *small, smallest):
            yield _Attempt(only_for_values(card))
        # A value that touches a neighbour or the band is better than none.
        for margin in margins:
            yield _Attempt(only_for_values(smallest), row_gap=0, margin=margin)
    for margin in margins:
        yield _Attempt((name,) * count, row_gap=0, margin=margin)


def _place_boxes(area: LayoutArea, turns: list[float], attempt: _Attempt) -> tuple[Box, ...] | None:
    """Return a box at or near each angle, or None if some box finds no place."""
    sizes, row_gap = attempt.sizes, attempt.row_gap
    walls = netsplit_dividers(area)
    area = area._replace(radius=area.radius + attempt.margin)
    cells = sum((width + 1) * (height + row_gap) for width, height in sizes)
    if area.enclosed and cells * DOTS_X * DOTS_Y > pi * area.radius**2:
        return None
    limits = [_max_distance(area, turn, size) for turn, size in zip(turns, sizes, strict=True)]
    if len(turns) == 1:
        limits = [0.0]
    # A circle looks best, but wide cards need an oval to leave room for the arrows between them.
    # Pushing each node out as far as it goes makes room for more nodes.
    radius = min(0.8, min(limits, default=0.0) + _OVAL_STRETCH)
    circle = [min(radius, limit) for limit in limits]
    tallest_first = sorted(range(len(turns)), key=lambda index: -sizes[index].height)
    for distances, may_move in ((circle, False), (limits, attempt.may_move)):
        boxes: dict[int, Box] = {}
        taken = list(walls)
        for index in tallest_first:
            home = _box_at(area.polar_to_point(turns[index], distances[index]), *sizes[index])
            box = _first_free_box(area, home, taken, may_move=may_move)
            if box is None:
                break
            boxes[index] = box
            gap = row_gap if box.height > 1 else 0
            taken.append(Box(box.x - 1, box.y - gap, box.width + 2, box.height + 2 * gap))
        else:
            return tuple(boxes[index] for index in range(len(turns)))
    return None


def _max_distance(area: LayoutArea, turn: float, size: BoxSize) -> float:
    """Return how far from the centre a box fits, as a fraction of the radius."""
    for percent in range(90, 0, -2):
        if area.contains(_box_at(area.polar_to_point(turn, percent / 100), *size)):
            return percent / 100
    return 0.0


def _first_free_box(
    area: LayoutArea, home: Box, occupied: Sequence[Box], *, may_move: bool
) -> Box | None:
    """Return `home` or a box near it that is unoccupied, and on the same side of a split."""
    sector = area.sector_index_of(home)
    for box in nearby_boxes(home, _MOVE_COLUMNS_MAX, 3) if may_move else (home,):
        is_free = area.contains(box) and not overlaps_any(box, occupied)
        if is_free and area.sector_index_of(box) == sector:
            return box
    return None


@lru_cache(maxsize=4)
def spread_node_positions(area: LayoutArea) -> tuple[Point, ...]:
    """Return an evenly spread position for every node, like the seeds of a sunflower."""
    margin = 0.06 if len(area.sides) > 1 else 0.0
    return tuple(
        area.polar_to_point(
            area.angle_in_sector(side, margin + (1 - 2 * margin) * (index * _GOLDEN_TURN % 1.0)),
            0.9 * sqrt(1 - index / size),
        )
        for side, size in enumerate(area.sides)
        for index in range(size)
    )


def find_free_box_near(
    area: LayoutArea, point: Point, size: BoxSize, occupied: Sequence[Box]
) -> Box | None:
    """Return an unoccupied box near a point. In a network split, the box is on the same side as the
    point.
    """
    widened = [Box(box.x - 1, box.y, box.width + 2, box.height) for box in occupied]
    return _first_free_box(area, _box_at(point, *size), widened, may_move=True)


def nearby_boxes(box: Box, max_dx: int, max_dy: int) -> Iterator[Box]:
    """Yield a box and its shifted copies, nearest first."""
    for dx, dy in _offsets_nearest_first(max_dx, max_dy):
        yield Box(box.x + dx, box.y + dy, box.width, box.height)


@lru_cache(maxsize=64)
def _offsets_nearest_first(max_dx: int, max_dy: int) -> list[tuple[int, int]]:
    shifts = [(dx, dy) for dx in range(-max_dx, max_dx + 1) for dy in range(-max_dy, max_dy + 1)]
    return sorted(shifts, key=lambda shift: hypot(shift[0], 2 * shift[1]))
