"""The Ring tab: the ring, the key lookup and the Ownership table. Beside a band, the table has no
room for counts, so a further panel shows the replicas per node.

Everything is drawn from the ownership table that the nodes report. If their tables differ, the most
common one is drawn, and the picture's border says how many nodes use another.
"""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.ring_band import legend_swatch
from tui.scene import ON_STAGE, Scene
from tui.screens.chrome.layout import body_box
from tui.screens.chrome.painter import paint_chrome
from tui.screens.events.screen import paint_events_panel
from tui.screens.observed.ring_screen import paint_rings
from tui.screens.panels.cluster_picture.panel import (
    diagram_legend,
    paint_border,
    paint_cluster_diagram,
    ring_disagreement_legend,
)
from tui.screens.panels.cluster_picture.summary import ClusterSummary, summarise_cluster
from tui.screens.panels.node_roles import paint_roles_panel
from tui.screens.panels.ownership import ownership_panel_size, paint_ownership
from tui.screens.panels.ring_state import highlighted_location, ring_state
from tui.screens.ring.band_panel import paint_band_panel
from tui.screens.ring.key_lookup import paint_lookup_panel
from tui.screens.ring.notes import paint_ring_notes
from tui.screens.ring.replica_shares import paint_shares_panel
from tui.status.state.observed import ring_to_display
from tui.status.state.placement import PartitionLocation, locate_partition
from tui.view.format import percent_of_ring

_TWO_COLUMNS: Final = 72
"""Width from which the key lookup fits beside the picture."""
_SIDE_COLUMN: Final = 112
"""Width from which all other panels fit beside the picture."""
_WIDE: Final = 160
"""Width from which the Ownership table spans the screen again, with two cells per partition."""
_ALL_PANELS_ROWS: Final = 18
_BAND_ROWS: Final = 13
"""Rows that the Ring panel needs to list a partition with its neighbours."""
_SHORT_LOOKUP_ROWS: Final = 7
_TALL: Final = 26
_SLICES_WIDTH_MIN: Final = 38
_LOOKUP_ROWS: Final = 11
_COUNT_ROWS: Final = 3
_NOTE_ROWS: Final = 6
_EVENT_ROWS: Final = 8


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame, body = Frame(width, height), body_box(width, height)
    if (named := ring_to_display(scene.view, scene.now, scene.ring)) is not None:
        paint_rings(frame, scene, body, named)
    elif width < _TWO_COLUMNS or body.height < _ALL_PANELS_ROWS or scene.source == ON_STAGE:
        _paint_compact_layout(frame, scene, body)
    elif ring_state(scene).has_slices:
        _paint_panels_beside_slices(frame, scene, body)
    else:
        _paint_panels(frame, scene, body)
    paint_chrome(frame, scene, "ring")
    return frame


def _paint_compact_layout(frame: Frame, scene: Scene, body: Box) -> None:
    """Draw the Ring tab for slides and small screens. If there is room, the tab also shows the
    number of replicas per node.
    """
    state = ring_state(scene)
    rows = min(len(state.states), 8) + 3
    if body.width >= _TWO_COLUMNS:
        picture, details = body.split_left(min(body.width * 11 // 20, 2 * body.height + 14))
    else:
        picture, details = body.split_bottom(rows if body.height >= rows + 13 else 0)
    paint_band_panel(frame, scene, picture, None, location=highlighted_location(scene))
    if state.has_slices:
        paint_ownership(frame, scene, details, highlighted_location(scene))
    else:
        (paint_shares_panel if state.has_ring else paint_roles_panel)(frame, scene, details)


def _marked_location(scene: Scene) -> PartitionLocation | None:
    """Return the highlighted partition, or the first as an example until there is a key."""
    table, location = ring_state(scene).table, highlighted_location(scene)
    return locate_partition(table, 0) if location is None and table is not None else location


def _paint_panels_beside_slices(frame: Frame, scene: Scene, body: Box) -> None:
    location, (_, table_rows) = _marked_location(scene), ownership_panel_size(scene)
    picture, side = body.split_left(
        min(max(_SLICES_WIDTH_MIN, body.width * 5 // 12), 2 * body.height)
    )
    lookup_rows = _LOOKUP_ROWS if body.height >= _TALL else _LOOKUP_ROWS - 1
    lookup_rows = max(_SHORT_LOOKUP_ROWS, min(lookup_rows, side.height - table_rows - 1))
    lookup, ownership = side.split_top(lookup_rows)
    paint_band_panel(frame, scene, picture, None, location=location, numbers_slices=True)
    paint_lookup_panel(frame, scene, lookup, location)
    roomy_rows = 2 * table_rows + _NOTE_ROWS
    if ownership.height >= roomy_rows + _EVENT_ROWS:
        ownership, events = ownership.split_top(roomy_rows)
        paint_events_panel(frame, scene, events)
    paint_ring_notes(frame, scene, paint_ownership(frame, scene, ownership, location))


def _paint_panels(frame: Frame, scene: Scene, body: Box) -> None:
    state, location = ring_state(scene), _marked_location(scene)
    table_width, table_rows = ownership_panel_size(scene)
    roomy = body.width >= _SIDE_COLUMN and body.height >= _TALL
    if state.table is None:
        picture, side = body.split_left(body.width // 2)
        lookup, ownership = side.split_top(5)
        ownership, details = ownership._replace(height=0), ownership
    elif roomy and body.width < _WIDE:
        picture, side = body.split_left(
            body.width - (table_width if 70 < table_width <= 74 else 70)
        )
        lookup, rest = side.split_top(_LOOKUP_ROWS if table_rows <= 10 else _LOOKUP_ROWS - 2)
        ownership, details = rest.split_top(min(table_rows + 1, rest.height - 7))
    elif state.has_band and body.height - table_rows < _BAND_ROWS:
        # Above the table, the band would be too small for its list.
        picture, side = body.split_left(min(body.width // 2, 2 * body.height + 12))
        lookup, ownership = side.split_bottom(min(table_rows, body.height - _SHORT_LOOKUP_ROWS))
        details = side._replace(height=0)
    else:
        top, ownership = body.split_bottom(
            min(table_rows + roomy, max(body.height * 2 // 5, body.height - _TALL))
        )
        picture, side = top.split_left(min(body.width * 19 // 40, 2 * top.height + 12))
        lookup, details = side.split_top(_LOOKUP_ROWS if side.height >= 18 else side.height)
    if state.has_band:
        paint_band_panel(frame, scene, picture, None, location=location)
    else:
        _paint_ring(frame, scene, picture, location)
    paint_lookup_panel(frame, scene, lookup, location)
    paint_ownership(frame, scene, ownership, location)
    details_rows = table_rows + (_NOTE_ROWS if state.has_ring else 0)
    if details.height >= details_rows + _EVENT_ROWS:
        details, events = details.split_top(details_rows)
        paint_events_panel(frame, scene, events)
    (paint_shares_panel if state.has_ring else paint_roles_panel)(frame, scene, details)


def _paint_ring(frame: Frame, scene: Scene, box: Box, location: PartitionLocation | None) -> None:
    """Draw the nodes of a cluster with masters, inside its ring if it has one. A tall panel also
    lists the share of the slots in each state.
    """
    summary = summarise_cluster(scene)
    counted = bool(summary.entries) and box.height >= _TALL
    picture, counts = box.inset(1, 1).split_bottom(_COUNT_ROWS if counted else 0)
    entries = ring_disagreement_legend(scene)
    paint_border(
        frame,
        box,
        summary,
        entries if counted else diagram_legend(scene, summary, location, box),
        None,
    )
    paint_cluster_diagram(frame, scene, picture, summary, location)
    _paint_partition_counts(frame, scene, counts.inset(1, 0), summary)


def _paint_partition_counts(frame: Frame, scene: Scene, box: Box, summary: ClusterSummary) -> None:
    ring = ring_state(scene).table
    if ring is None:
        return
    for y, entry in zip(range(box.y, box.bottom), summary.entries, strict=False):
        count = f"{percent_of_ring(ring, entry.partitions):>3}%"
        x = frame.text(box.x, y, *legend_swatch(entry.arc, scene.glyphs)) + 1
        x = frame.text(x, y, count, "title" if entry.partitions else "faint", bold=True) + 1
        variants = [f"of slots {entry.predicates[0]}", *entry.predicates, entry.short]
        text = first_fitting(variants[y > box.y :], box.right - x)
        frame.text(x, y, text, "" if entry.partitions else "faint")
