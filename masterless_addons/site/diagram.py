"""Draws a `ClusterDiagram` as SVG. `page/diagram.css` has the colours and the animations.

The origin is the centre of the ring, and one unit is about one pixel on a phone. Each part that can
move or take the focus has a `data-id`, by which `page/diagram.js` updates it in place.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import atan2, cos, hypot, sin, tau
from typing import Final, NamedTuple

from cluster.values.members import NodeId
from masterless_addons.site.svg import Markup, Point, centred_text, element, rectangle
from tui.draw.cluster_diagram import Arrow, ClientBox, ClusterDiagram, RingMarker
from tui.draw.node_box import NodeBox, StoredValue
from tui.draw.panel import first_fitting
from tui.draw.ring_band import Arc, ReplicaMark, RingSegment
from tui.view.format import counted, joined
from tui.view.text_width import text_width

EDGE: Final = 210
"""Distance from the centre to each side of the image."""
BAND_RADIUS: Final = 181
BAND_WIDTH: Final = 20
CLIENT_WIDTH: Final = 100
CLIENT_HEIGHT: Final = 52
CARD_WIDTH: Final = 80
CARD_HEIGHT: Final = 60
_INNER_RADIUS: Final = BAND_RADIUS - BAND_WIDTH / 2
_FULL_SIZE_NODES_MAX: Final = 6
_NAMED_SEGMENTS_MAX: Final = 8
"""Number of segments up to which a replica's whole name fits. Smaller segments show its initial."""
_NOTE_COLUMNS: Final = 13
_SIBLINGS_MAX: Final = 3


CENTRE: Final = Point(0, 0)


class NodeLayout(NamedTuple):
    centres: dict[str, Point]
    scale: float
    """The size of a node's card, as a fraction of its full size."""
    walls: list[float]
    """The positions on the circle at which one side of a split ends and the next begins."""


def diagram_to_svg(diagram: ClusterDiagram) -> str:
    layout = _place_nodes(diagram.sides)
    links = (
        element("path", class_="link", d=f"M{layout.centres[one]}L{layout.centres[other]}")
        for one, other in diagram.links
    )
    edge = _distance_to_edge(diagram)
    ring = {"role": "img", "aria_label": _ring_description(diagram)} if diagram.arcs else {}
    nodes = (_node(node, layout) for side in diagram.sides for node in side)
    return element(
        "svg",
        element("g", *_band(diagram), **ring),
        element("g", *_walls(layout), *links, aria_hidden="true"),
        element("g", *nodes),
        element("g", *_client(diagram, layout, edge)),
        element("g", *_arrows(diagram.arrows, layout), aria_hidden="true"),
        xmlns="http://www.w3.org/2000/svg",
        viewBox=f"{-edge} {-edge} {2 * edge} {2 * edge}",
        role="group",
        aria_label="The cluster",
    ).source


def _distance_to_edge(diagram: ClusterDiagram) -> float:
    """Return half the size of the image. Without a ring, only the client needs the corners."""
    if diagram.arcs:
        return EDGE
    return EDGE - 18 if diagram.client is not None else _INNER_RADIUS - 12


def _on_circle(turn: float, radius: float) -> Point:
    return Point(radius * sin(turn * tau), -radius * cos(turn * tau))


def _turn_of(point: Point) -> float:
    return atan2(point.x, -point.y) / tau % 1


def _nearest_corner(point: Point) -> Point:
    """Return a corner of the image, as the signs of its coordinates."""
    return Point(1 if point.x > 0 else -1, 1 if point.y > 0 else -1)


def _in_corner(corner: Point, offset: Point) -> Point:
    return Point(corner.x * offset.x, corner.y * offset.y)


# --- the ring ----------------------------------------------------------------------------------------


def _ring_description(diagram: ClusterDiagram) -> str:
    text = f"A ring of {counted(len(diagram.arcs), 'partition')}."
    if (pin := diagram.pin) is not None:
        text += (
            f" {pin.labels[0]} belongs on {joined([NodeId(mark.label) for mark in pin.replicas])}."
        )
    return text


def _band(diagram: ClusterDiagram) -> Iterator[Markup]:
    count = len(diagram.arcs)
    for index, arc in enumerate(diagram.arcs):
        gap = min(0.006, 0.06 / count)
        path = _arc_path(index / count + gap, (index + 1) / count - gap, BAND_RADIUS)
        parts = [element("path", class_="arc", d=path, stroke_width=BAND_WIDTH)]
        replicas: tuple[ReplicaMark, ...] = ()
        if len(diagram.segments) == count:
            parts += _segment_label(diagram.segments[index], count)
            replicas = diagram.segments[index].replicas
        yield element("g", *parts, class_=f"partition {_partition_style(arc, replicas)}")
    # A corner has room for one label.
    pins = filter(None, (diagram.compared_pin, diagram.pin))
    for pin in {_nearest_corner(_on_circle(pin.turn, 1)): pin for pin in pins}.values():
        yield _pin(pin, count)


def _partition_style(arc: Arc, replicas: Sequence[ReplicaMark]) -> str:
    """Return a partition's classes. Failed replicas make it red only if no other replica is left."""
    if not arc.priority:
        return arc.role
    failed = [replica.state == "failed" for replica in replicas]
    if not any(failed):
        return arc.role
    return "bad offline" if all(failed) else "warn"


def _arc_path(start: float, end: float, radius: float) -> str:
    is_large = int(end - start > 0.5)
    return (
        f"M{_on_circle(start, radius)}A{radius} {radius} 0 {is_large} 1 {_on_circle(end, radius)}"
    )


def _segment_label(segment: RingSegment, count: int) -> Iterator[Markup]:
    """Yield the names of a partition's replicas along its arc."""
    middle = segment.start + 0.5 / count
    if not segment.replicas:
        return
    step = min(0.024, 0.88 / count / len(segment.replicas))
    first = middle - step * (len(segment.replicas) - 1) / 2
    for index, replica in enumerate(segment.replicas):
        at = _on_circle(first + index * step, BAND_RADIUS)
        yield _replica_mark(replica, at, is_named=count <= _NAMED_SEGMENTS_MAX)


def _replica_mark(replica: ReplicaMark, at: Point, *, is_named: bool) -> Markup:
    name = replica.label if is_named else replica.initial
    return element(
        "g",
        element("circle", cx=at.x, cy=at.y, r=10 if is_named else 9),
        centred_text(name, at, size=11.5, width=19),
        class_=f"replica {replica.state}",
    )


def _pin(pin: RingMarker, count: int) -> Markup:
    """Return the key's label, in the nearest corner, with a line to the arc of its partition."""
    radius = BAND_RADIUS + BAND_WIDTH / 2 + 2
    target = _on_circle(pin.turn, radius)
    label = first_fitting(pin.labels, 9) or pin.labels[-1]
    width = min(76, 22 + 9 * text_width(label))
    at = _in_corner(_nearest_corner(target), Point(EDGE - 10 - width / 2, EDGE - 24))
    # The bend keeps the line outside the band.
    bend = Point(target.x, at.y) if abs(target.x) > abs(target.y) else Point(at.x, target.y)
    return element(
        "g",
        element("path", d=_arc_path(pin.turn - 0.46 / count, pin.turn + 0.46 / count, radius)),
        element("path", class_="leader", d=f"M{target}Q{bend} {at}"),
        rectangle(at, width, 26, corner=13),
        centred_text(label, at, size=15, width=width - 12),
        class_="pin",
    )


# --- the nodes ---------------------------------------------------------------------------------------


def _place_nodes(sides: Sequence[Sequence[NodeBox]]) -> NodeLayout:
    """Place the nodes on a circle, side after side, starting at the top."""
    count = max(1, sum(map(len, sides)))
    scale = min(1.0, (_FULL_SIZE_NODES_MAX + 1) / (count + 1))
    radius = _INNER_RADIUS - 52 * scale
    centres: dict[str, Point] = {}
    walls: list[float] = []
    for side in sides:
        if len(sides) > 1:
            walls.append((len(centres) - 0.5) / count)
        for node in side:
            centres[node.name] = _on_circle(len(centres) / count, radius)
    return NodeLayout(centres, scale, walls)


def _walls(layout: NodeLayout) -> Iterator[Markup]:
    for turn in layout.walls:
        yield element("path", class_="wall", d=f"M0 0L{_on_circle(turn, _INNER_RADIUS - 5)}")


def _node(node: NodeBox, layout: NodeLayout) -> Markup:
    left, top = -CARD_WIDTH / 2, -CARD_HEIGHT / 2
    heading = f"{node.label} {node.caption}".strip()
    header = f"M{left} {top + 19}v-11q0 -8 8 -8h{CARD_WIDTH - 16}q8 0 8 8v11z"
    if node.stored is None:
        content = [
            centred_text(node.share, Point(0, 9), size=13, width=CARD_WIDTH - 8, style="note")
        ]
    else:
        content = list(_stored_value(node.stored, node.caption))
    at = layout.centres[node.name]
    return element(
        "g",
        element("title", _node_description(node, heading)),
        rectangle(CENTRE, CARD_WIDTH + 7, CARD_HEIGHT + 7, corner=11, style="halo"),
        rectangle(CENTRE, CARD_WIDTH, CARD_HEIGHT, corner=8, style="card"),
        element("path", class_="header", d=header),
        centred_text(heading, Point(0, top + 10), size=13, width=CARD_WIDTH + 2, style="name"),
        *content,
        class_=f"node {node.condition}{' new' if node.is_new else ''}",
        style=f"transform: translate({at.x:.1f}px, {at.y:.1f}px) scale({layout.scale:.2f})",
        data_id=node.name,
        data_button=f"select {node.name}",
        role="button",
        tabindex=0,
        aria_pressed=str(node.selected).lower(),
    )


def _node_description(node: NodeBox, heading: str) -> str:
    if node.stored is None:
        return heading
    values = " and ".join(node.stored.values) or node.stored.placeholder or "no value"
    return ", ".join(dict.fromkeys(filter(None, (heading, values, *node.stored.notes[:1]))))


def _stored_value(stored: StoredValue, caption: str) -> Iterator[Markup]:
    """Yield one pill for each value, and the note below them unless it repeats the node's caption."""
    values = stored.values
    if len(values) > _SIBLINGS_MAX:
        values = (counted(len(values), "value"),)
    style = f"{stored.kind} last-known" if stored.is_last_known else stored.kind
    room = CARD_WIDTH - 6
    if stored.placeholder:
        yield rectangle(Point(0, 2), room - 2, 20, corner=6, style="gap")
        yield centred_text(stored.placeholder, Point(0, 2), size=13, width=room, style="note bad")
    for index, value in enumerate(values):
        width = room / len(values)
        at = Point(width * (index + 0.5) - room / 2, 2)
        yield element(
            "g",
            rectangle(at, width - 2, 20, corner=6),
            centred_text(value, at, size=16, width=width - 4),
            class_=f"value {style}",
            data_id=f"{index} {value}",
        )
    note = first_fitting(stored.notes, _NOTE_COLUMNS) or "".join(stored.notes[-1:])
    if note != caption:
        style = f"note {stored.note_role}"
        yield centred_text(note, Point(0, 21), size=11.5, width=CARD_WIDTH + 8, style=style)


# --- the client --------------------------------------------------------------------------------------


def _client(diagram: ClusterDiagram, layout: NodeLayout, edge: float) -> Iterator[Markup]:
    """Yield the client's request and its card, in the free corner that is nearest to its node."""
    client = diagram.client
    if client is None or client.node not in layout.centres:
        return
    node = layout.centres[client.node]
    corners = [Point(x, y) for y in (-1, 1) for x in (-1, 1)]
    if diagram.pin is not None:
        corners.remove(_nearest_corner(_on_circle(diagram.pin.turn, 1)))
    corner = max(corners, key=lambda each: round(each.x * node.x + each.y * node.y))
    at = _in_corner(corner, Point(edge - 1 - CLIENT_WIDTH / 2, edge - 1 - CLIENT_HEIGHT / 2))
    if not client.is_earlier:
        start = _in_corner(corner, Point(edge - CLIENT_WIDTH, edge - CLIENT_HEIGHT))
        yield _request_arrow(client, start, node, layout.scale, radius=edge - 7)
    width = CLIENT_WIDTH - 6
    yield element(
        "g",
        rectangle(CENTRE, CLIENT_WIDTH, CLIENT_HEIGHT, corner=8, style="card"),
        centred_text("client", Point(0, -17), size=11.5, width=width, style="note"),
        centred_text(client.request, Point(0, -3), size=13, width=width, style="request"),
        rectangle(Point(0, 14.5), width, 17, corner=6, style="result"),
        centred_text(client.result, Point(0, 14.5), size=11, width=width - 6, style="result"),
        class_=f"client {client.role}{' earlier' if client.is_earlier else ''}",
        style=f"transform: translate({at.x:.1f}px, {at.y:.1f}px)",
        data_id="client",
        role="img",
        aria_label=f"The client sent {client.request} to {client.node}: {client.result}",
    )


def _request_arrow(
    client: ClientBox, start: Point, node: Point, scale: float, *, radius: float
) -> Markup:
    """Return an arrow that goes around the ring, so that it crosses no node and no wall."""
    first, last = _turn_of(start), _turn_of(node)
    angle = (last - first + 0.5) % 1 - 0.5
    outside = _on_circle(last, radius)
    before_bend = _on_circle(last - max(-0.01, min(0.01, angle)), radius)
    end = _card_edge(node, outside, scale)
    path = (
        f"M{_on_circle(first, radius)}A{radius} {radius} 0 0 {int(angle > 0)} {before_bend}"
        f"Q{outside} {_on_circle(last, radius - 12)}L{end}"
    )
    return element(
        "g",
        *_arrow_line(path, end, outside),
        _travelling_dot(path, order=0),
        class_="arrow accent",
        data_id=f"{client.node} {client.request}",
        aria_hidden="true",
    )


# --- the messages ------------------------------------------------------------------------------------


def _arrows(arrows: Sequence[Arrow], layout: NodeLayout) -> Iterator[Markup]:
    """Yield the arrows. The middle of the picture is small, so each label appears only once."""
    labels: set[str] = set()
    for order, arrow in enumerate(arrows, start=1):
        if arrow.sender in layout.centres and arrow.receiver in layout.centres:
            label = "" if arrow.label in labels else arrow.label
            labels.add(label)
            yield _arrow(arrow._replace(label=label), layout, order)


def _arrow(arrow: Arrow, layout: NodeLayout, order: int) -> Markup:
    """Return a curve through the free middle of the picture, with a dot that travels along it."""
    sender, receiver = layout.centres[arrow.sender], layout.centres[arrow.receiver]
    middle = sender.towards(receiver, 0.5)
    bend = middle.towards(CENTRE, 0.95)
    start = _card_edge(sender, bend.towards(receiver, 0.25), layout.scale)
    end = _card_edge(receiver, bend.towards(sender, 0.25), layout.scale)
    path = f"M{start}Q{bend} {end}"
    parts = _arrow_line(path, end, bend, is_lost=arrow.lost)
    if not arrow.is_cut_link:
        parts.append(_travelling_dot(path, order))
    label_at = start.towards(bend, 0.62).towards(bend.towards(end, 0.62), 0.62)
    parts.append(centred_text(arrow.label, label_at, size=12, width=70))
    return element(
        "g",
        *parts,
        class_=f"arrow {arrow.role}{' lost' if arrow.lost else ''}",
        data_id=f"{arrow.sender} {arrow.receiver} {arrow.role}",
    )


def _arrow_line(path: str, end: Point, bend: Point, *, is_lost: bool = False) -> list[Markup]:
    """Return a line and its tip. The line reaches `end` from the direction of `bend`."""
    degrees = atan2(end.y - bend.y, end.x - bend.x) / tau * 360
    tip = "M-9 -5L1 5M-9 5L1 -5" if is_lost else "M-9 -5L0 0L-9 5"
    return [
        element("path", class_="line", d=path),
        element("path", d=tip, transform=f"translate({end}) rotate({degrees:.0f})"),
    ]


def _travelling_dot(path: str, order: int) -> Markup:
    return element("circle", r=5, style=f"offset-path: path('{path}'); --order: {order}")


def _card_edge(centre: Point, target: Point, scale: float) -> Point:
    """Return the point just outside a node's card, in the direction of `target`."""
    x, y = target.x - centre.x, target.y - centre.y
    half_width, half_height = CARD_WIDTH * scale / 2, CARD_HEIGHT * scale / 2
    to_edge = 1 / max(abs(x) / half_width, abs(y) / half_height)
    return centre.towards(target, to_edge + 4 / hypot(x, y))
