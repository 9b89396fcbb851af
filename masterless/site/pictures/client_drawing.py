"""Draws the client of the cluster's picture and its request: in a corner, or in a row on a phone."""

from __future__ import annotations

from collections.abc import Iterator
from math import atan2, tau
from typing import Final

from masterless.site.pictures.geometry import (
    CENTRE,
    Canvas,
    NodeLayout,
    card_edge,
    in_corner,
    on_ellipse,
)
from masterless.site.pictures.message_drawing import arrow_line, travelling_dot
from masterless.site.pictures.ring_drawing import corner_of_pin
from masterless.site.pictures.svg import Markup, Point, centred_text, element, rectangle
from tui.pictures.cluster.diagram import ClientBox, ClusterDiagram

_WIDTH: Final = 100
_HEIGHT: Final = 52
_ROW_RESULT_WIDTH: Final = 140


def draw_client(diagram: ClusterDiagram, layout: NodeLayout, canvas: Canvas) -> Iterator[Markup]:
    client = diagram.client
    if client is None or client.node not in layout.centres:
        return
    if canvas.is_square:
        yield from _in_corner(diagram, client, layout, canvas)
    else:
        yield from _in_row(client, layout, canvas)


def _in_corner(
    diagram: ClusterDiagram, client: ClientBox, layout: NodeLayout, canvas: Canvas
) -> Iterator[Markup]:
    """Yield the request and the card, in the free corner that is nearest to the client's node."""
    node, edge = layout.centres[client.node], canvas.edge.x
    corners = [Point(x, y) for y in (-1, 1) for x in (-1, 1)]
    if diagram.pin is not None:
        corners.remove(corner_of_pin(diagram.pin))
    corner = max(corners, key=lambda each: round(each.x * node.x + each.y * node.y))
    if not client.is_earlier:
        start = in_corner(corner, Point(edge - _WIDTH, edge - _HEIGHT))
        yield _request_around_ring(client, start, node, layout.scale, radius=edge - 7)
    width = _WIDTH - 4
    yield _card(
        client,
        in_corner(corner, Point(edge - 1 - _WIDTH / 2, edge - 1 - _HEIGHT / 2)),
        rectangle(CENTRE, _WIDTH, _HEIGHT, corner=8, style="card"),
        centred_text("client", Point(0, -17), size=11.5, width=width, style="note"),
        centred_text(client.request, Point(0, -3), size=13, width=width + 16, style="request"),
        rectangle(Point(0, 14.5), width, 17, corner=6, style="result"),
        centred_text(client.result, Point(0, 14.5), size=11, width=width + 16, style="result"),
    )


def _in_row(client: ClientBox, layout: NodeLayout, canvas: Canvas) -> Iterator[Markup]:
    """Yield the request and the card, which spans the picture's width below the cluster."""
    node, (half, top) = layout.centres[client.node], canvas.edge
    if not client.is_earlier:
        # The top node begins a side of a split, which continues to the right.
        side = half - 3 if node.x > -1 else 3 - half
        start, bend = Point(side, top + 2), Point(side, node.y)
        end = card_edge(node, bend, layout.scale)
        yield _request(client, f"M{start}L{bend}L{end}", end, bend)
    height, result = canvas.strip_height - 3, Point(half - 4 - _ROW_RESULT_WIDTH / 2, 0)
    yield _card(
        client,
        Point(0, top + 2 + height / 2),
        rectangle(CENTRE, 2 * half - 2, height, corner=6, style="card"),
        centred_text("client", Point(28 - half, 0), size=12, width=50, style="note"),
        centred_text(client.request, Point(-46, 0), size=14, width=180, style="request"),
        rectangle(result, _ROW_RESULT_WIDTH, height - 5, corner=6, style="result"),
        centred_text(client.result, result, size=13, width=_ROW_RESULT_WIDTH, style="result"),
    )


def _card(client: ClientBox, at: Point, *parts: Markup) -> Markup:
    return element(
        "g",
        *parts,
        class_=f"client {client.role}{' earlier' if client.is_earlier else ''}",
        style=f"transform: translate({at.x:.1f}px, {at.y:.1f}px)",
        data_id="client",
        role="img",
        aria_label=f"The client sent {client.request} to {client.node}: {client.result}",
    )


def _request_around_ring(
    client: ClientBox, start: Point, node: Point, scale: float, *, radius: float
) -> Markup:
    """Return an arrow that goes around the ring, so that it crosses no node and no wall."""
    first, last = (atan2(point.x, -point.y) / tau % 1 for point in (start, node))
    angle, radii = (last - first + 0.5) % 1 - 0.5, Point(radius, radius)
    outside = on_ellipse(last, radii)
    before_bend = on_ellipse(last - max(-0.01, min(0.01, angle)), radii)
    end = card_edge(node, outside, scale)
    path = (
        f"M{on_ellipse(first, radii)}A{radii} 0 0 {int(angle > 0)} {before_bend}"
        f"Q{outside} {outside.towards(CENTRE, 12 / radius)}L{end}"
    )
    return _request(client, path, end, outside)


def _request(client: ClientBox, path: str, end: Point, bend: Point) -> Markup:
    return element(
        "g",
        *arrow_line(path, end, bend),
        travelling_dot(path, order=0),
        class_="arrow accent",
        data_id=f"{client.node} {client.request}",
        aria_hidden="true",
    )
