"""Draws the messages between the nodes of the cluster's picture."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import atan2, hypot, tau
from typing import Final

from masterless.site.pictures.geometry import CENTRE, NodeLayout, card_edge
from masterless.site.pictures.labels import LABEL_SIZE, LABEL_WIDTH_MAX, Curve, place_labels
from masterless.site.pictures.svg import Markup, Point, centred_text, element
from tui.pictures.cluster.diagram import Arrow

_REPLY_DISTANCE: Final = 26
"""The distance by which two arrows between the same nodes each leave their common course."""


def draw_messages(
    arrows: Sequence[Arrow], layout: NodeLayout, wall_ends: Sequence[Point]
) -> Iterator[Markup]:
    """Yield the arrows, and then the labels that have room, so that no line crosses out a label."""
    arrows = [each for each in arrows if {each.sender, each.receiver} <= layout.centres.keys()]
    courses = {(arrow.sender, arrow.receiver) for arrow in arrows}
    curves = {
        arrow: _curve(arrow, layout, has_opposite=(arrow.receiver, arrow.sender) in courses)
        for arrow in arrows
    }
    for order, (arrow, curve) in enumerate(curves.items(), start=1):
        path = f"M{curve.start}Q{curve.bend} {curve.end}"
        parts = arrow_line(path, curve.end, curve.bend, is_lost=arrow.lost)
        if not arrow.is_cut_link:
            parts.append(travelling_dot(path, order))
        style = f"arrow {arrow.role}{' lost' if arrow.lost else ''}"
        yield element("g", *parts, class_=style, data_id=_identifier(arrow))
    for arrow, at in place_labels(curves, layout, wall_ends).items():
        text = centred_text(arrow.label, at, size=LABEL_SIZE, width=LABEL_WIDTH_MAX)
        yield element(
            "g", text, class_=f"label {arrow.role}", data_id=f"{_identifier(arrow)} label"
        )


def _identifier(arrow: Arrow) -> str:
    return f"{arrow.sender} {arrow.receiver} {arrow.role}"


def _curve(arrow: Arrow, layout: NodeLayout, *, has_opposite: bool) -> Curve:
    """Return a curve through the free middle of the picture."""
    sender, receiver = layout.centres[arrow.sender], layout.centres[arrow.receiver]
    bend = sender.towards(receiver, 0.5).towards(CENTRE, 0.95)
    if has_opposite:
        x, y = receiver.x - sender.x, receiver.y - sender.y
        share = _REPLY_DISTANCE / hypot(x, y)
        bend = Point(bend.x - y * share, bend.y + x * share)
    start = card_edge(sender, bend.towards(receiver, 0.25), layout.scale)
    end = card_edge(receiver, bend.towards(sender, 0.25), layout.scale)
    return Curve(start, bend, end)


def arrow_line(path: str, end: Point, bend: Point, *, is_lost: bool = False) -> list[Markup]:
    """Return a line and its tip. The line reaches `end` from the direction of `bend`."""
    degrees = atan2(end.y - bend.y, end.x - bend.x) / tau * 360
    tip = "M-9 -5L1 5M-9 5L1 -5" if is_lost else "M-9 -5L0 0L-9 5"
    return [
        element("path", class_="line", d=path),
        element("path", d=tip, transform=f"translate({end}) rotate({degrees:.0f})"),
    ]


def travelling_dot(path: str, order: int) -> Markup:
    return element("circle", r=5, style=f"offset-path: path('{path}'); --order: {order}")
