"""Finds a place for the label of each message.

A label never covers a node, another label or the tip of an arrow. It takes the free place beside its
arrow that hides the least of the lines, and it is dropped if there is no such place.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import dist
from typing import Final, NamedTuple

from masterless.site.pictures.geometry import CARD_HEIGHT, CARD_WIDTH, CENTRE, NodeLayout
from masterless.site.pictures.svg import Point, drawn_width
from tui.pictures.cluster.diagram import Arrow

LABEL_SIZE: Final = 12
LABEL_WIDTH_MAX: Final = 90
_LABEL_HEIGHT: Final = 14
_TIP_SIZE: Final = 8
_CURVE_PARTS: Final = 12
_SHIFTS: Final = [Point(x, y) for x in (0, -0.5, 0.5, -1.1, 1.1) for y in (0, -0.7, 0.7, -1.5, 1.5)]
"""The distances of a label from a point of its arrow, in units of half the label's size."""
_OWN_LINE_COST: Final = 1
_OTHER_LINE_COST: Final = 2
"""The costs of a hidden part of a line. A label on another arrow would seem to belong to it."""


class Curve(NamedTuple):
    """A quadratic Bézier curve."""

    start: Point
    bend: Point
    end: Point

    def points(self) -> list[Point]:
        shares = (index / _CURVE_PARTS for index in range(_CURVE_PARTS + 1))
        return [
            self.start.towards(self.bend, share).towards(self.bend.towards(self.end, share), share)
            for share in shares
        ]


class _Box(NamedTuple):
    centre: Point
    width: float
    height: float

    def overlaps(self, other: _Box) -> bool:
        return (
            abs(self.centre.x - other.centre.x) < (self.width + other.width) / 2
            and abs(self.centre.y - other.centre.y) < (self.height + other.height) / 2
        )

    def count_covered(self, points: Sequence[Point]) -> int:
        (x, y), half_width, half_height = self.centre, self.width / 2, self.height / 2
        return sum(abs(at.x - x) < half_width and abs(at.y - y) < half_height for at in points)


def place_labels(
    curves: Mapping[Arrow, Curve], layout: NodeLayout, wall_ends: Sequence[Point]
) -> dict[Arrow, Point]:
    """Return the centre of each label that has room. Arrows with the same text share one label."""
    card_size = CARD_WIDTH * layout.scale, CARD_HEIGHT * layout.scale
    taken = [_Box(centre, *card_size) for centre in layout.centres.values()]
    taken += (_Box(curve.end, _TIP_SIZE, _TIP_SIZE) for curve in curves.values())
    lines = {arrow: curve.points() for arrow, curve in curves.items()}
    walls = [at for end in wall_ends for at in Curve(CENTRE, CENTRE, end).points()]
    labels = dict.fromkeys(arrow.label for arrow in curves if arrow.label)
    places: dict[Arrow, Point] = {}
    for label in sorted(labels, key=len, reverse=True):  # A short label fits in more places.
        if options := list(_free_places(label, lines, walls, taken)):
            _, arrow, box = min(options)
            places[arrow] = box.centre
            taken.append(box)
    return places


def _free_places(
    label: str,
    lines: Mapping[Arrow, Sequence[Point]],
    walls: Sequence[Point],
    taken: Sequence[_Box],
) -> Iterator[tuple[float, Arrow, _Box]]:
    """Yield each free place beside an arrow that has this label, with its cost and that arrow."""
    width = drawn_width(label, size=LABEL_SIZE, width=LABEL_WIDTH_MAX)
    own = {arrow: line for arrow, line in lines.items() if arrow.label == label}
    own_points = [point for line in own.values() for point in line]
    other_points = [point for arrow, line in lines.items() if arrow not in own for point in line]
    other_points += walls
    for arrow, line in own.items():
        middle = line[len(line) // 2]
        for point in line[2:-1:2]:
            for shift in _SHIFTS:
                at = Point(point.x + shift.x * width / 2, point.y + shift.y * _LABEL_HEIGHT / 2)
                box = _Box(at, width, _LABEL_HEIGHT)
                if not any(map(box.overlaps, taken)):
                    cost = dist(at, middle) / _LABEL_HEIGHT
                    cost += _OWN_LINE_COST * box.count_covered(own_points)
                    cost += _OTHER_LINE_COST * box.count_covered(other_points)
                    yield cost, arrow, box
