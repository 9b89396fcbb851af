"""The Keys tab of an external system that doesn't list its keys."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.observed import (
    invalid_key_reason,
    place_key,
    plural,
    ring_name,
    ring_to_display,
)
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.values.key_names import escape_key
from cluster.values.observer.observed import ObservedRing
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, paint_panel
from tui.draw.table import Column, paint_paragraphs, paint_table
from tui.explain.ring_state import shorten
from tui.panels.external.nodes import paint_overview_panels
from tui.panels.external.picture import (
    current_availability,
    is_diagram_worth_showing,
    netsplit_side_label,
    paint_named_ring,
)
from tui.panels.external.ranges import owners_text, paint_ranges_panel, range_colour
from tui.panels.external.rings import LOOKUP_ROWS, paint_key_lookup
from tui.scene import Scene

_TWO_COLUMNS: Final = 100


def paint_keys_screen(frame: Frame, scene: Scene, body: Box) -> None:
    """Draw the owners of the followed key in each named ring, or say why there are none."""
    ring = ring_to_display(scene.view, scene.now, scene.selection.ring)
    if ring is None:
        message, rest = body.split_top(3 if body.width >= _TWO_COLUMNS else 4)
        reason = unavailable_reason(scene.view, "ring") or unavailable_reason(scene.view, "copies")
        paint_paragraphs(frame, paint_panel(frame, message, "Keys"), [(reason, "muted")])
        paint_overview_panels(frame, scene, rest)
        return
    if body.width >= _TWO_COLUMNS and is_diagram_worth_showing(scene):
        body, picture = body.split_left(body.width - min(body.width * 9 // 20, 2 * body.height + 4))
        paint_named_ring(frame, scene, picture, ring, "ring")
    lookup, rest = body.split_top(LOOKUP_ROWS)
    paint_key_lookup(frame, scene, lookup, ring.layout)
    rings = scene.view.observed.rings
    if scene.followed_key and len(rings) > 1:
        rows = len(rings) + 3
        owners, rest = rest.split_top(rows if rest.height >= rows + 5 else rest.height)
        _paint_key_owners(frame, scene, owners, rings)
    paint_ranges_panel(frame, scene, rest, ring.layout)


def _paint_key_owners(
    frame: Frame, scene: Scene, box: Box, rings: tuple[ObservedRing, ...]
) -> None:
    terms, shown = rings[0].layout.terms, rings[: max(0, box.height - 3)]
    hidden = scene.view.observed.ring_total - sum(ring.count for ring in shown)
    title = (
        f"{shorten(escape_key(scene.followed_key), max(8, box.width // 3))} in each {terms.ring}"
    )
    inner = paint_panel(
        frame, box, title, legend=[[(f"{hidden:,} not listed", "muted")]] * (hidden > 0)
    )
    if shown:
        headings = terms.ring, plural(terms.replica), "up"
        columns = zip(*(_ring_owners_and_health_cells(scene, ring) for ring in shown), strict=True)
        paint_table(frame, inner, list(map(Column, headings, columns)))


def _ring_owners_and_health_cells(
    scene: Scene, ring: ObservedRing
) -> tuple[StyledSpan, StyledSpan, StyledSpan]:
    name = ring_name(scene.view, ring, scene.selection.ring)
    if ring.count > 1:
        name += f" +{ring.count - 1:,}"
    placed = place_key(ring.layout, scene.followed_key)
    state = current_availability(scene, ring.layout)
    if invalid_key_reason(scene.view, ring.layout, scene.followed_key):
        return (name, "title"), (f"invalid {ring.layout.terms.key}", "warn"), ("", "")
    if placed is None:
        return (name, "title"), ("unknown", "faint"), ("", "")
    live = state.live[placed.range]
    up = f"{live} of {len(placed.owners)} {netsplit_side_label(scene, state.side)}".rstrip()
    owners = owners_text(scene, placed.owners, state.down)
    cell = (up, range_colour(ring.layout, placed.range, live)) if state.is_known else ("?", "muted")
    return (name, "title"), (owners, ""), cell
