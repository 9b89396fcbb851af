"""Draws a `ClusterDiagram` as SVG. `page/diagram.css` has the colours and the animations.

`geometry` places the parts. Each part that can move or take the focus has a `data-id`, by which
`page/diagram.js` updates it in place.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.details.short_values import shortened
from cluster.util.grammar import counted
from cluster.values.replicas import TOMBSTONE
from masterless.site.pictures.client_drawing import draw_client
from masterless.site.pictures.geometry import (
    BAND_WIDTH,
    CARD_HEIGHT,
    CARD_WIDTH,
    CENTRE,
    SQUARE_SIZE,
    NodeLayout,
    fit_canvas,
    on_ellipse,
    place_nodes,
)
from masterless.site.pictures.message_drawing import draw_messages
from masterless.site.pictures.ring_drawing import draw_ring
from masterless.site.pictures.svg import Markup, Point, centred_text, element, rectangle
from tui.draw.panel import first_fitting
from tui.pictures.cluster.diagram import ClusterDiagram
from tui.pictures.node_box import NodeBox, StoredValue, with_tombstone_as_note

HEADING_COLUMNS: Final = 11
"""Characters that fit in a card's header, for the node's name and its caption."""
_SIBLING_COLUMNS: Final = 4
_NOTE_COLUMNS: Final = 13
_SIBLINGS_MAX: Final = 3


def diagram_to_svg(
    diagram: ClusterDiagram, box: tuple[int, int] = (SQUARE_SIZE, SQUARE_SIZE)
) -> str:
    """Draw a diagram for a box of this many CSS pixels."""
    canvas = fit_canvas(diagram, box)
    layout = place_nodes(diagram.sides, canvas, has_ring=bool(diagram.arcs))
    links = (
        element("path", class_="link", d=f"M{layout.centres[one]}L{layout.centres[other]}")
        for one, other in diagram.links
    )
    wall_ends = [on_ellipse(turn, canvas.beside_band(-BAND_WIDTH / 2 - 5)) for turn in layout.walls]
    walls = (element("path", class_="wall", d=f"M0 0L{end}") for end in wall_ends)
    nodes = (_node(node, layout) for side in diagram.sides for node in side)
    return element(
        "svg",
        draw_ring(diagram, canvas),
        element("g", *walls, *links, aria_hidden="true"),
        element("g", *nodes),
        element("g", *draw_client(diagram, layout, canvas)),
        element("g", *draw_messages(diagram.arrows, layout, wall_ends), aria_hidden="true"),
        xmlns="http://www.w3.org/2000/svg",
        viewBox=canvas.view_box,
        role="group",
        aria_label="The cluster",
    ).source


def _node(node: NodeBox, layout: NodeLayout) -> Markup:
    left, top = -CARD_WIDTH / 2, -CARD_HEIGHT / 2
    heading = f"{node.label} {node.caption}".strip()
    header = f"M{left} {top + 19}v-11q0 -8 8 -8h{CARD_WIDTH - 16}q8 0 8 8v11z"
    if node.stored is None:
        content = [
            centred_text(node.share, Point(0, 9), size=13, width=CARD_WIDTH + 8, style="note")
        ]
    else:
        content = list(_stored_value(with_tombstone_as_note(node.stored), node.caption))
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
    room = CARD_WIDTH - 6
    if stored.placeholder:
        yield rectangle(Point(0, 2), room - 2, 20, corner=6, style="gap")
        gap_style = "note purged" if stored.kind == "purged" else "note bad"
        yield centred_text(stored.placeholder, Point(0, 2), size=13, width=room, style=gap_style)
    for index, value in enumerate(values):
        width = room / len(values)
        at = Point(width * (index + 0.5) - room / 2, 2)
        is_narrow_tombstone = value == TOMBSTONE and len(values) > 1
        text = shortened(value, values, _SIBLING_COLUMNS) if is_narrow_tombstone else value
        kind = "tombstone" if is_narrow_tombstone and stored.kind != "outdated" else stored.kind
        style = f"{kind} last-known" if stored.is_last_known else kind
        yield element(
            "g",
            rectangle(at, width - 2, 20, corner=6),
            centred_text(text, at, size=16, width=width - 4),
            class_=f"value {style}",
            data_id=f"{index} {value}",
        )
    note = first_fitting(stored.notes, _NOTE_COLUMNS) or "".join(stored.notes[-1:])
    if note != caption:
        style = f"note {stored.note_role}"
        yield centred_text(note, Point(0, 21), size=11.5, width=CARD_WIDTH + 22, style=style)
