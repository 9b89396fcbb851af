"""Draws the ring of the cluster's picture: its partitions, their replicas and the key's label."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.util.grammar import counted, joined
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from masterless.site.pictures.geometry import (
    BAND_WIDTH,
    Canvas,
    in_corner,
    nearest_corner,
    on_ellipse,
)
from masterless.site.pictures.svg import Markup, Point, centred_text, element, rectangle
from tui.draw.panel import first_fitting
from tui.pictures.cluster.diagram import ClusterDiagram, RingMarker
from tui.pictures.ring.band import Arc, ReplicaMark, RingSegment

_NAMED_SEGMENTS_MAX: Final = 8
"""Number of segments up to which a replica's whole name fits. Smaller segments show its initial."""


def draw_ring(diagram: ClusterDiagram, canvas: Canvas) -> Markup:
    if not diagram.arcs:
        return element("g")
    return element("g", *_band(diagram, canvas), role="img", aria_label=_description(diagram))


def _description(diagram: ClusterDiagram) -> str:
    text = f"A ring of {counted(len(diagram.arcs), 'partition')}."
    if (pin := diagram.pin) is not None:
        text += (
            f" {pin.labels[0]} belongs on {joined([NodeId(mark.label) for mark in pin.replicas])}."
        )
    return text


def _band(diagram: ClusterDiagram, canvas: Canvas) -> Iterator[Markup]:
    count = len(diagram.arcs)
    for index, arc in enumerate(diagram.arcs):
        gap = min(0.006, 0.06 / count)
        path = _arc_path(index / count + gap, (index + 1) / count - gap, canvas.band)
        parts = [element("path", class_="arc", d=path, stroke_width=BAND_WIDTH)]
        replicas: tuple[ReplicaMark, ...] = ()
        if len(diagram.segments) == count:
            parts += _segment_label(diagram.segments[index], count, canvas)
            replicas = diagram.segments[index].replicas
        yield element("g", *parts, class_=f"partition {_partition_style(arc, replicas)}")
    # A corner has room for one label.
    pins = filter(None, (diagram.compared_pin, diagram.pin))
    for pin in {corner_of_pin(pin): pin for pin in pins}.values():
        yield _pin(pin, count, canvas)


def corner_of_pin(pin: RingMarker) -> Point:
    return nearest_corner(on_ellipse(pin.turn, Point(1, 1)))


def _partition_style(arc: Arc, replicas: Sequence[ReplicaMark]) -> str:
    """Return a partition's classes. Failed replicas make it red only if no other replica is left."""
    if not arc.priority:
        return arc.role
    failed = [replica.state == "failed" for replica in replicas]
    if not any(failed):
        return arc.role
    return "bad offline" if all(failed) else "warn"


def _arc_path(start: float, end: float, radii: Point) -> str:
    is_large = int(end - start > 0.5)
    return f"M{on_ellipse(start, radii)}A{radii} 0 {is_large} 1 {on_ellipse(end, radii)}"


def _segment_label(segment: RingSegment, count: int, canvas: Canvas) -> Iterator[Markup]:
    """Yield the names of a partition's replicas along its arc."""
    middle = segment.start + 0.5 / count
    if not segment.replicas:
        return
    step = min(0.024 if canvas.is_square else 0.03, 0.88 / count / len(segment.replicas))
    first = middle - step * (len(segment.replicas) - 1) / 2
    for index, replica in enumerate(segment.replicas):
        at = on_ellipse(first + index * step, canvas.band)
        yield _replica_mark(replica, at, is_named=count <= _NAMED_SEGMENTS_MAX)


def _replica_mark(replica: ReplicaMark, at: Point, *, is_named: bool) -> Markup:
    name = replica.label if is_named else replica.initial
    return element(
        "g",
        element("circle", cx=at.x, cy=at.y, r=10 if is_named else 9),
        centred_text(name, at, size=11.5, width=22),
        class_=f"replica {replica.state}",
    )


def _pin(pin: RingMarker, count: int, canvas: Canvas) -> Markup:
    """Return the key's label, in the nearest corner, with a line to the arc of its partition."""
    radii = canvas.beside_band(BAND_WIDTH / 2 + 2)
    target = on_ellipse(pin.turn, radii)
    label = first_fitting(pin.labels, 9) or pin.labels[-1]
    width = min(78, 22 + 9 * text_width(label))
    inset = 24 if canvas.is_square else 15
    at = in_corner(corner_of_pin(pin), Point(canvas.edge.x - 10 - width / 2, canvas.edge.y - inset))
    # The bend keeps the line outside the band.
    is_beside = abs(target.x) / radii.x > abs(target.y) / radii.y
    bend = Point(target.x, at.y) if is_beside else Point(at.x, target.y)
    return element(
        "g",
        element("path", d=_arc_path(pin.turn - 0.46 / count, pin.turn + 0.46 / count, radii)),
        element("path", class_="leader", d=f"M{target}Q{bend} {at}"),
        rectangle(at, width, 26, corner=13),
        centred_text(label, at, size=15, width=width - 12),
        class_="pin",
    )
