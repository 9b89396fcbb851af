"""The first panel of the Keys tab: the Overview's cards for one key, with each copy's version vector.

╭ Value of cart on each node ──────────── partition 27 ─╮
│                    n1          n2     ┃     n4        │
│ value of cart    ✓ eggs      ✓ eggs   ┃   ✓ rice      │
│ version vector    n2:3        n2:3    ┃  n2:2 n4:1    │
│ The nodes disagree: cart is eggs or rice.             │
╰───────────────────────────────────────────────────────╯

If no values are available, the cards show only where the key belongs, and the caption says why.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.observe.details.inspected_copies import (
    explain_version_vector,
    inspected_copies,
    stored_contexts,
)
from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.details.key_detail import format_context, missing_values_reason
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement import PartitionLocation, locate_key
from cluster.observe.state.masters import architecture_of, master_role
from cluster.observe.view.key_inspection import KeyInspection
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.util.glyphs import SETS
from cluster.util.memo import IdentityCache
from cluster.util.printable import truncate_label
from cluster.util.text_width import text_width
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from cluster.values.rooms import room_name_from_key
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import (
    Box,
    TextVariants,
    first_fitting,
    fit,
    paint_panel,
)
from tui.draw.wrapping import wrap
from tui.explain.ring_state import ring_state
from tui.panels.cards.column_cards import card_labels, paint_cards
from tui.panels.cards.columns import ColumnLayout, lay_out_columns
from tui.panels.cards.walls import paint_walls
from tui.scene import Scene

_LARGE_CARDS_FROM: Final = 28
"""Rows of the tab from which the values are three rows high, and blank rows divide the panel."""
_VECTOR_ROWS_MAX: Final = 3
_CAPTION_ROWS_MAX: Final = 3
_WIDTH_MIN: Final = 20
_PANELS: Final = IdentityCache[Frame](4)

ColumnTexts = dict[NodeId, list[str]]
"""The lines below each node's card."""


class _Vectors(NamedTuple):
    are_shown: bool
    comparison: str


def render_value_panel(
    scene: Scene, area: Box, inspection: KeyInspection, *, has_vectors: bool, comparison: str = ""
) -> Frame:
    """Return the panel for the top of the area. A `comparison` of concurrent versions precedes the
    sentence that explains one vector.
    """
    view, key, state = scene.view, inspection.key, ring_state(scene)
    ring = most_common_ring(view.nodes, scene.now)
    location = locate_key(view, ring, key) if ring is not None and key else None
    copies = inspected_copies(view, inspection, scene.now)
    with_roles = view.nodes.values() if architecture_of(view) != "masterless" else ()
    masters = tuple(master_role(view, node, scene.now) for node in with_roles)
    nodes = tuple(state.states.items()), tuple(map(tuple, state.sides)), masters
    appearance = (
        area,
        scene.selected,
        scene.filter,
        scene.glyphs,
        scene.colour,
        scene.step_picture.explains_siblings,
    )
    query = key, inspection.why_not, bool(inspection.copies)
    vectors = _Vectors(has_vectors, comparison)
    return _PANELS.get(
        copies,
        (location, nodes, appearance, query, vectors),
        lambda: _render_panel(
            scene, area._replace(x=0, y=0), inspection, copies, location, vectors
        ),
    )


def _render_panel(
    scene: Scene,
    area: Box,
    inspection: KeyInspection,
    copies: KeyCopies,
    location: PartitionLocation | None,
    vectors: _Vectors,
) -> Frame:
    key, ring = inspection.key, ring_state(scene).table
    owners = location.replicas if location is not None else ()
    holders = [copy.node for copy in copies.nodes.values() if copy.values]
    inner = area.inset(1, 1)
    has_cards = bool(key and scene.view.nodes) and inner.width >= _WIDTH_MIN
    layout = lay_out_columns(scene, inner, [*owners, *holders]) if has_cards else None
    gap = int(area.height >= _LARGE_CARDS_FROM and bool(holders))
    card_rows, labels, below = 0, (), {}
    if layout is not None:
        card_rows = len(card_labels(scene, copies, layout.gutter.width)) + 2 * gap
        if vectors.are_shown:
            labels, below = ("version vector", "version"), _vector_lines(layout, copies)
        if not copies.caption.text:
            labels, below = (
                ("stored on", "stores"),
                _owner_lines(owners, is_led=bool(ring and ring.led)),
            )
    column_rows = card_rows + max(map(len, below.values()), default=0)
    free_rows = inner.height - (column_rows + gap if column_rows <= inner.height else 0)
    notes = _caption_lines(scene, inspection, copies, vectors, max(10, inner.width - 2), free_rows)
    if scene.step_picture.explains_siblings and holders:  # The guide strip describes the values.
        notes, location = [], None
    box, _ = area.split_top(column_rows + gap + len(notes) + 2)
    frame = Frame(box.width, box.height)
    name = truncate_label(escape_key(key), max(8, area.width - 40))
    has_tick = any(copy.is_saved for copy in copies.nodes.values())
    content = paint_panel(
        frame,
        box,
        f"Value of {name}" if key else "Value",
        subtitle=f"({SETS[scene.glyphs].yes} = saved)" if has_tick else "",
        status=_location_label(location),
    )
    if layout is not None and column_rows <= content.height:
        paint_cards(frame, scene, layout, copies, inner.split_top(card_rows)[0])
        _paint_below_cards(frame, layout, inner.y + card_rows, labels, below)
        paint_walls(frame, scene, layout, inner.y, column_rows)
        content = content.split_top(column_rows + gap)[1]
    for y, (text, role) in enumerate(notes[: content.height], content.y):
        frame.text(content.x, y, fit(text, content.width), role)
    return frame


def _location_label(location: PartitionLocation | None) -> TextVariants:
    if location is None:
        return ()
    return (
        f"partition {location.partition}" if location.slot is None else f"slot {location.slot}",
    )


def _vector_lines(layout: ColumnLayout, copies: KeyCopies) -> ColumnTexts:
    lines: ColumnTexts = {}
    for column in layout.columns:
        copy = copies.nodes.get(column.nodes[0])
        if copy is not None and not column.counts_others:
            text = format_context(copy.context, stored_contexts(copies))
            lines[copy.node] = wrap(text, max(2, column.width), max_lines=_VECTOR_ROWS_MAX)
    return lines


def _owner_lines(owners: tuple[NodeId, ...], *, is_led: bool) -> ColumnTexts:
    return {name: ["master" if is_led and name == owners[0] else "replica"] for name in owners}


def _paint_below_cards(
    frame: Frame, layout: ColumnLayout, y: int, labels: TextVariants, lines: ColumnTexts
) -> None:
    if any(lines.values()):
        frame.text(layout.gutter.x, y, first_fitting(labels, layout.gutter.width), "faint")
    for column in layout.columns:
        for row, line in enumerate(
            () if column.counts_others else lines.get(column.nodes[0], ()), y
        ):
            text = fit(line, column.width)
            frame.text(column.x + (column.width - text_width(text)) // 2, row, text)


def _caption_lines(
    scene: Scene,
    inspection: KeyInspection,
    copies: KeyCopies,
    vectors: _Vectors,
    width: int,
    rows: int,
) -> list[StyledSpan]:
    """Return the caption in at most `rows` rows, and each explanation that fits whole below it."""
    caption = copies.caption if copies.caption.text else missing_values_reason(inspection)
    sentences = [(caption.text, caption.tone)]
    if unreported := unavailable_reason(scene.view, "copies"):
        sentences = [(unreported, "muted")]
    counts_one_key = architecture_of(scene.view) not in ("failover", "majority")
    if vectors.are_shown:
        sentences.append((vectors.comparison, "muted"))
        sentences.append((explain_version_vector(copies, counts_one_key=counts_one_key), "muted"))
    if (room := room_name_from_key(inspection.key.encode())) is not None:
        sentences.append((f"This key is the record of room {room}.", "muted"))
    (first, tone), *explanations = sentences
    first_rows = max(1, min(rows, _CAPTION_ROWS_MAX))
    lines: list[StyledSpan] = [(line, tone) for line in wrap(first, width, max_lines=first_rows)]
    for text, role in explanations:
        wrapped = wrap(text, width)
        if len(wrapped) <= min(rows - len(lines), _CAPTION_ROWS_MAX):
            lines += [(line, role) for line in wrapped]
    return lines
