"""Positions of the nodes in the cluster picture.

Nodes sit on a circle, in the largest size at which none overlaps another. In a network split each side
gets one sector, with walls between the sectors. If even boxes of one row don't fit, the nodes are
scattered over the disc as dots, and only some of them get a box.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from math import atan2, cos, hypot, sin, sqrt, tau
from typing import Final, NamedTuple

from tui.draw.frame import DOTS_X, DOTS_Y, Point
from tui.draw.node_box import LARGE_ROWS
from tui.draw.panel import Box

SPLIT_LABEL: Final = " SPLIT "
_TALL_NODES_MAX: Final = 6
CIRCLE_NODES_MAX: Final = 40
"""With more nodes than this, most are drawn as dots at every size."""
_WALLS_MAX: Final = 6
"""With more sides than this, walls would leave no room for the nodes."""
_GOLDEN_TURN: Final = (3 - sqrt(5)) / 2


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


@lru_cache(maxsize=16)
def circle_layout(area: LayoutArea, label_width: int, tag_width: int = 0) -> tuple[Box, ...] | None:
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
    sizes = [(label_width + 3, 1)]
    if count <= _TALL_NODES_MAX and area.radius >= max(34, 9 * label_width if area.enclosed else 0):
        sizes.insert(0, (max(8, label_width + 4), 3))
    if count <= _TALL_NODES_MAX and area.radius >= 58:
        sizes.insert(0, (max(15, label_width + 4), LARGE_ROWS))
    if count <= _TALL_NODES_MAX and tag_width:
        widths = range(max(tag_width, label_width + 2), max(8, label_width + 2) - 1, -1)
        sizes = [*((width, 3) for width in widths), sizes[-1]]
    layouts = (_place_boxes_on_circle(area, turns, width, height) for width, height in sizes)
    return next(
        (_separate_touching_boxes(area, boxes) for boxes in layouts if boxes is not None), None
    )


def _separate_touching_boxes(area: LayoutArea, boxes: tuple[Box, ...]) -> tuple[Box, ...]:
    """Move each one-row box that touches a neighbour by one column, if there is room."""
    placed, roomy = list(boxes), area._replace(radius=area.radius + DOTS_X)
    for index, box in enumerate(boxes):
        others = placed[:index] + placed[index + 1 :]
        if box.height == 1 and overlaps_any(box, others, 1):
            moves = (box._replace(x=box.x + dx) for dx in (1, -1))
            free = (b for b in moves if not overlaps_any(b, (*others, *netsplit_dividers(area)), 1))
            placed[index] = next(filter(roomy.contains, free), box)
    return tuple(placed)


def _place_boxes_on_circle(
    area: LayoutArea, angles: list[float], width: int, height: int
) -> tuple[Box, ...] | None:
    def reserved(box: Box) -> Box:
        """Return the space to reserve for a node. The space fits the larger outline of a dead node,
        so the layout doesn't shift when a node dies.
        """
        return box if height == 1 else Box(box.x - 1, box.y, width + 2, height + 1)

    def max_fitting_distance(angle: float) -> float:
        distances = (percent / 100 for percent in range(90, 0, -2))
        boxes = (
            (d, reserved(_box_at(area.polar_to_point(angle, d), width, height))) for d in distances
        )
        return next((distance for distance, box in boxes if area.contains(box)), 0.0)

    limits = [max_fitting_distance(turn) if len(angles) > 1 else 0.0 for turn in angles]
    walls = netsplit_dividers(area)
    # A true circle looks best. Pushing each node out as far as it goes makes room for more.
    for distances in ([min([0.8, *limits])] * len(angles), limits):
        boxes: list[Box] = []
        taken = list(walls)
        for turn, distance in zip(angles, distances, strict=True):
            box = _box_at(area.polar_to_point(turn, distance), width, height)
            if not area.contains(reserved(box)) or overlaps_any(reserved(box), taken):
                break
            boxes.append(box)
            taken.append(reserved(box))
        else:
            return tuple(boxes)
    if height > 1:
        return None
    # As a last resort, let each node leave the circle for a free place nearby. In a small split
    # cluster, a name that touches the band is better than a dot.
    points = [
        area.polar_to_point(turn, distance) for turn, distance in zip(angles, limits, strict=True)
    ]
    is_small_split = len(area.sides) > 1 and len(points) <= _TALL_NODES_MAX
    margins = (0, DOTS_X, 2 * DOTS_X) if is_small_split else (0,)
    areas = (area._replace(radius=area.radius + margin) for margin in margins)
    layouts = (_place_boxes_near(each, points, width, walls) for each in areas)
    return next(filter(None, layouts), None)


def _place_boxes_near(
    area: LayoutArea, points: list[Point], width: int, obstacles: tuple[Box, ...]
) -> tuple[Box, ...] | None:
    boxes: list[Box] = []
    for point in points:
        near = find_free_box_near(area, point, width, [*obstacles, *boxes], gap=0)
        if near is None:
            return None
        boxes.append(near)
    return tuple(boxes)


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
    area: LayoutArea, point: Point, width: int, occupied: Sequence[Box], gap: int = 1
) -> Box | None:
    """Return an unoccupied one-row box near a point. In a network split, the box is on the same
    side as the point.
    """
    home = _box_at(point, width, 1)
    for box in nearby_boxes(home, width + 2, 3):
        free = area.contains(box) and not overlaps_any(box, occupied, gap)
        if free and area.sector_index_of(box) == area.sector_index_of(home):
            return box
    return None


def nearby_boxes(box: Box, max_dx: int, max_dy: int) -> Iterator[Box]:
    """Yield a box and its shifted copies, nearest first."""
    for dx, dy in _offsets_nearest_first(max_dx, max_dy):
        yield Box(box.x + dx, box.y + dy, box.width, box.height)


@lru_cache(maxsize=64)
def _offsets_nearest_first(max_dx: int, max_dy: int) -> list[tuple[int, int]]:
    shifts = [(dx, dy) for dx in range(-max_dx, max_dx + 1) for dy in range(-max_dy, max_dy + 1)]
    return sorted(shifts, key=lambda shift: hypot(shift[0], 2 * shift[1]))
