"""The places of the Ring tab's panels. They depend on the sizes of the screen and of the ring, and
never on the selection or on the result of a join, so the table doesn't shift when those appear.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from tui.draw.panel import Box
from tui.explain.ring_state import ring_state
from tui.panels.ownership.table import ownership_panel_size
from tui.scene import Scene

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
TALL: Final = 26
_SLICES_WIDTH_MIN: Final = 38
_LOOKUP_ROWS: Final = 11
_NOTE_ROWS: Final = 6
_EVENT_ROWS: Final = 8
NOWHERE: Final = Box(0, 0, 0, 0)


class RingLayout(NamedTuple):
    """The box of each panel. A panel that isn't shown has no rows."""

    picture: Box
    lookup: Box = NOWHERE
    ownership: Box = NOWHERE
    details: Box = NOWHERE
    """The replicas per node, or the nodes' roles."""
    events: Box = NOWHERE

    def without(self, taken: Box) -> RingLayout:
        """Return the layout without the panel whose box another panel has taken."""
        return RingLayout(*(NOWHERE if box == taken else box for box in self))


def is_compact(scene: Scene, body: Box) -> bool:
    """Return whether the tab has the layout for slides and small screens."""
    return body.width < _TWO_COLUMNS or body.height < _ALL_PANELS_ROWS or scene.surface == "slide"


def ring_layout(scene: Scene, body: Box) -> RingLayout:
    if is_compact(scene, body):
        return _compact_layout(scene, body)
    if ring_state(scene).has_slices:
        return _layout_beside_slices(scene, body)
    return _general_layout(scene, body)


def _compact_layout(scene: Scene, body: Box) -> RingLayout:
    """Place the picture, and if there is room, the replicas of each node and the key lookup."""
    state = ring_state(scene)
    rows = min(len(state.states), 8) + 3
    if body.width >= _TWO_COLUMNS:
        picture, details = body.split_left(min(body.width * 11 // 20, 2 * body.height + 14))
    else:
        picture, details = body.split_bottom(rows if body.height >= rows + 13 else 0)
    lookup = NOWHERE
    fits_lookup = body.width >= _SIDE_COLUMN and body.height >= _LOOKUP_ROWS
    if fits_lookup and state.has_band and scene.surface != "slide":
        lookup, details = details.split_left(details.width // 2)
    if state.has_slices:
        return RingLayout(picture, lookup, ownership=details)
    return RingLayout(picture, lookup, details=details)


def split_off_slices(body: Box) -> tuple[Box, Box]:
    """Return the place of a ring with slices, and the rest of the body."""
    return body.split_left(min(max(_SLICES_WIDTH_MIN, body.width * 5 // 12), 2 * body.height))


def _layout_beside_slices(scene: Scene, body: Box) -> RingLayout:
    _, table_rows = ownership_panel_size(scene)
    picture, side = split_off_slices(body)
    lookup_rows = _LOOKUP_ROWS if body.height >= TALL else _LOOKUP_ROWS - 1
    lookup_rows = max(_SHORT_LOOKUP_ROWS, min(lookup_rows, side.height - table_rows - 1))
    lookup, ownership = side.split_top(lookup_rows)
    ownership, events = _split_off_events(ownership, 2 * table_rows + _NOTE_ROWS)
    return RingLayout(picture, lookup, ownership, events=events)


def _general_layout(scene: Scene, body: Box) -> RingLayout:
    state = ring_state(scene)
    table_width, table_rows = ownership_panel_size(scene)
    roomy = body.width >= _SIDE_COLUMN and body.height >= TALL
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
            min(table_rows + roomy, max(body.height * 2 // 5, body.height - TALL))
        )
        picture, side = top.split_left(min(body.width * 19 // 40, 2 * top.height + 12))
        lookup, details = side.split_top(_LOOKUP_ROWS if side.height >= 18 else side.height)
    details, events = _split_off_events(details, table_rows + (_NOTE_ROWS if state.has_ring else 0))
    return RingLayout(picture, lookup, ownership, details, events)


def _split_off_events(box: Box, rows_kept: int) -> tuple[Box, Box]:
    if box.height < rows_kept + _EVENT_ROWS:
        return box, NOWHERE
    return box.split_top(rows_kept)
