"""Decides how large the cluster's picture is, and where its ring and its nodes are.

The origin is the centre of the ring. A large picture is a square that the browser enlarges. On a
phone, one unit is one CSS pixel, and the ring is an ellipse that fills the available box.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import cos, hypot, sin, sqrt, tau
from typing import Final, NamedTuple

from masterless.site.pictures.svg import Point
from tui.pictures.cluster.diagram import ClusterDiagram
from tui.pictures.node_box import NodeBox

SQUARE_SIZE: Final = 420
BAND_WIDTH: Final = 20
CARD_WIDTH: Final = 80
CARD_HEIGHT: Final = 60
STRIP_HEIGHT: Final = 26
CENTRE: Final = Point(0, 0)
_WIDTH_MIN: Final = 376
_HEIGHT_MIN: Final = 192
_RING_HEIGHT_MIN: Final = 276
"""The sizes below which the cards would touch. The browser shrinks the picture for a smaller box."""
_SQUARE_MARGIN: Final = 29
_PHONE_MARGIN: Final = Point(19, 13)
"""The distances from the middle of the ring's band to the edge. The client's request passes there."""
_SQUARE_NODE_RADIUS: Final = 119
_FULL_SIZE_NODES_MAX: Final = 6


class Canvas(NamedTuple):
    edge: Point
    """The distances from the centre to the sides of the cluster's area."""
    band: Point
    """The radii of the middle of the ring's band."""
    is_square: bool
    strip_height: float = 0
    """The height of the client's row below the cluster. In a square, the client has a corner."""

    @property
    def view_box(self) -> str:
        x, y = self.edge
        return f"{-x:g} {-y:g} {2 * x:g} {2 * y + self.strip_height:g}"

    def beside_band(self, distance: float) -> Point:
        """Return the radii of an ellipse at a distance outside the middle of the band."""
        return Point(self.band.x + distance, self.band.y + distance)


class NodeLayout(NamedTuple):
    centres: dict[str, Point]
    scale: float
    """The size of a node's card, as a fraction of its full size."""
    walls: list[float]
    """The positions on the circle at which one side of a split ends and the next begins."""


def on_ellipse(turn: float, radii: Point) -> Point:
    return Point(radii.x * sin(turn * tau), -radii.y * cos(turn * tau))


def nearest_corner(point: Point) -> Point:
    """Return a corner of the image, as the signs of its coordinates."""
    return Point(1 if point.x > 0 else -1, 1 if point.y > 0 else -1)


def in_corner(corner: Point, offset: Point) -> Point:
    return Point(corner.x * offset.x, corner.y * offset.y)


def fit_canvas(diagram: ClusterDiagram, box: tuple[int, int]) -> Canvas:
    """Return the canvas for a box of this many CSS pixels."""
    if min(box) >= SQUARE_SIZE:
        half = SQUARE_SIZE / 2
        # Without a ring, only the client needs the corners.
        edge = half if diagram.arcs else half - 18 if diagram.client is not None else half - 51
        radius = half - _SQUARE_MARGIN
        return Canvas(Point(edge, edge), Point(radius, radius), is_square=True)
    strip = STRIP_HEIGHT if diagram.client is not None else 0
    width = min(max(box[0], _WIDTH_MIN), SQUARE_SIZE)
    height = min(max(box[1] - strip, _RING_HEIGHT_MIN if diagram.arcs else _HEIGHT_MIN), width)
    edge = Point(width / 2, height / 2)
    band = Point(edge.x - _PHONE_MARGIN.x, edge.y - _PHONE_MARGIN.y)
    return Canvas(edge, band, is_square=False, strip_height=strip)


def place_nodes(
    sides: Sequence[Sequence[NodeBox]], canvas: Canvas, *, has_ring: bool
) -> NodeLayout:
    """Place the nodes around the centre, side after side, starting at the top."""
    count = max(1, sum(map(len, sides)))
    scale = min(1.0, (_FULL_SIZE_NODES_MAX + 1) / (count + 1))
    turns = [index / count for index in range(count)]
    corner = Point(CARD_WIDTH * scale / 2, CARD_HEIGHT * scale / 2)
    if canvas.is_square:
        radius = _SQUARE_NODE_RADIUS + 52 * (1 - scale)
        radii = Point(radius, radius)
    elif has_ring:
        inner = canvas.beside_band(-BAND_WIDTH / 2 - 0.5)
        share = min(_share_inside(inner, turn, corner) for turn in turns)
        radii = Point(inner.x * share, inner.y * share)
    else:
        radii = Point(canvas.edge.x - corner.x - 16, canvas.edge.y - corner.y - 2)
    names = [node.name for side in sides for node in side]
    centres = {name: on_ellipse(turn, radii) for name, turn in zip(names, turns, strict=False)}
    firsts = (names.index(side[0].name) for side in sides if side and len(sides) > 1)
    return NodeLayout(centres, scale, [(first - 0.5) / count for first in firsts])


def _share_inside(radii: Point, turn: float, corner: Point) -> float:
    """Return the share of the radii at which the outer corner of a card touches their ellipse."""
    x, y = corner.x / radii.x, corner.y / radii.y
    outward = abs(sin(turn * tau)) * x + abs(cos(turn * tau)) * y
    return sqrt(outward**2 + 1 - x**2 - y**2) - outward


def card_edge(centre: Point, target: Point, scale: float) -> Point:
    """Return the point just outside a node's card, in the direction of `target`."""
    x, y = target.x - centre.x, target.y - centre.y
    half_width, half_height = CARD_WIDTH * scale / 2, CARD_HEIGHT * scale / 2
    to_edge = 1 / max(abs(x) / half_width, abs(y) / half_height)
    return centre.towards(target, to_edge + 4 / hypot(x, y))
