"""Draws the messages between the nodes of the cluster's picture."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import atan2, hypot, tau
from typing import Final

from masterless.site.pictures.geometry import CENTRE, NodeLayout, card_edge
from masterless.site.pictures.svg import Markup, Point, centred_text, element
from tui.draw.cluster_diagram import Arrow

_REPLY_DISTANCE: Final = 26
"""The distance by which two arrows between the same nodes each leave their common course."""


def draw_messages(arrows: Sequence[Arrow], layout: NodeLayout) -> Iterator[Markup]:
    """Yield the arrows. The middle of the picture is small, so each label appears only once."""
    labels: set[str] = set()
    courses = {(arrow.sender, arrow.receiver) for arrow in arrows}
    for order, arrow in enumerate(arrows, start=1):
        if arrow.sender in layout.centres and arrow.receiver in layout.centres:
            label = "" if arrow.label in labels else arrow.label
            labels.add(label)
            has_opposite = (arrow.receiver, arrow.sender) in courses
            yield _arrow(arrow._replace(label=label), layout, order, has_opposite=has_opposite)


def _arrow(arrow: Arrow, layout: NodeLayout, order: int, *, has_opposite: bool) -> Markup:
    """Return a curve through the free middle of the picture, with a dot that travels along it."""
    sender, receiver = layout.centres[arrow.sender], layout.centres[arrow.receiver]
    bend = sender.towards(receiver, 0.5).towards(CENTRE, 0.95)
    if has_opposite:
        x, y = receiver.x - sender.x, receiver.y - sender.y
        share = _REPLY_DISTANCE / hypot(x, y)
        bend = Point(bend.x - y * share, bend.y + x * share)
    start = card_edge(sender, bend.towards(receiver, 0.25), layout.scale)
    end = card_edge(receiver, bend.towards(sender, 0.25), layout.scale)
    path = f"M{start}Q{bend} {end}"
    parts = arrow_line(path, end, bend, is_lost=arrow.lost)
    if not arrow.is_cut_link:
        parts.append(travelling_dot(path, order))
    label_at = start.towards(bend, 0.62).towards(bend.towards(end, 0.62), 0.62)
    parts.append(centred_text(arrow.label, label_at, size=12, width=90))
    return element(
        "g",
        *parts,
        class_=f"arrow {arrow.role}{' lost' if arrow.lost else ''}",
        data_id=f"{arrow.sender} {arrow.receiver} {arrow.role}",
    )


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
