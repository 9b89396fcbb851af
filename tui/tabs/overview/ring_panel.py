"""The Overview's Ring panel, for a ring whose partitions can't each name their replicas in a slice.

The band shows the health of the partitions, and the bars inside it show each node's share. The legend
and the row of the drawn key are below the band, or beside it in a low panel.
"""

from __future__ import annotations

from typing import Final

from cluster.util.memo import IdentityCache
from cluster.util.text_width import text_width
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, paste_with_click_targets
from tui.explain.pictured_story import drawn_location
from tui.explain.ring_state import highlighted_key_location, ring_state
from tui.panels.ownership.owner_bars import bars_legend, lay_out_bars, paint_owner_bars
from tui.panels.ownership.share_bar import NodeShare, node_shares
from tui.panels.ring.band_legend import entry_lines, paint_legend_lines, short_entry
from tui.panels.ring.band_panel import paint_partition_mark, with_even_thickness
from tui.panels.ring.cluster_panel import paint_border, ring_disagreement_legend
from tui.panels.ring.partition_list import ListedRing, key_row_height, paint_key_row
from tui.panels.ring.summary import ClusterSummary, summarise_cluster
from tui.pictures.ring.band import RingGeometry, draw_ring
from tui.scene import Scene

_BESIDE_WIDTH_MIN: Final = 22
"""Columns that the legend needs beside the band."""
_LEGEND_ROWS: Final = 2
_BORDER_MARGINS: Final = 3
_BAND_ROWS_MIN: Final = 11
"""Height of the band below which the legend gives up its rows, and moves to the border."""
_PANELS: Final = IdentityCache[Frame](4)


def paint_owners_panel(frame: Frame, scene: Scene, box: Box, *, has_key_row: bool = True) -> None:
    state = ring_state(scene)
    if state.table is None:
        return
    summary = with_even_thickness(scene, summarise_cluster(scene))
    location = (drawn_location(scene) or highlighted_key_location(scene)) if has_key_row else None
    ring = ListedRing(state.table, (location,) if location else (), summary.move)
    shares, warnings = node_shares(scene, summary.move), ring_disagreement_legend(scene)
    marks = tuple((each.glyph(scene.glyphs), each.cut_off) for each in state.states.values())
    nodes = shares, marks, tuple(map(tuple, state.sides)), tuple(map(tuple, warnings))
    appearance = box.width, box.height, scene.glyphs, scene.colour, scene.label_width

    def draw() -> Frame:
        panel = Frame(box.width, box.height)
        whole = Box(0, 0, box.width, box.height)
        picture, legend, key_row = _divide_panel(scene, ring, whole, has_key_row=has_key_row)
        if location is None:
            legend = legend._replace(height=legend.height + key_row.height)
        overflow = _paint_legend(panel, scene, legend, summary, shares)
        paint_border(panel, whole, summary, warnings + overflow, "ring")
        band = _draw_band(scene, picture, summary, ring, shares)
        paste_with_click_targets(panel, band, picture.x, picture.y)
        paint_key_row(panel, scene, ring, key_row)
        return panel

    key = nodes, appearance, location, scene.selected, has_key_row
    panel = _PANELS.get_for_all((summary, state.table), key, draw)
    paste_with_click_targets(frame, panel, box.x, box.y)


def _divide_panel(
    scene: Scene, ring: ListedRing, box: Box, *, has_key_row: bool
) -> tuple[Box, Box, Box]:
    """Return the places of the band, the legend and the key's row. No key changes their sizes."""
    inner = box.inset(1, 1)
    if inner.width >= 2 * inner.height + _BESIDE_WIDTH_MIN:
        picture, text = inner.split_left(2 * inner.height + 2)
        return picture, *text.inset(0, 2).split_bottom(key_row_height(scene, ring, text.width))
    rest, key_row = inner.split_bottom(key_row_height(scene, ring, inner.width) * has_key_row)
    rows = max(_BAND_ROWS_MIN, min(inner.width // 2, rest.height - _LEGEND_ROWS))
    _, rest = rest.split_top(max(0, rest.height - rows - _LEGEND_ROWS - 1) // 2)
    return *rest.split_top(rows), key_row


def _draw_band(
    scene: Scene, box: Box, summary: ClusterSummary, ring: ListedRing, shares: tuple[NodeShare, ...]
) -> Frame:
    layout = lay_out_bars(scene, shares, box.width, box.height)
    band = layout.band if layout else RingGeometry(box.width, box.height, is_wide=True)
    picture = draw_ring(band, summary.arcs, scene.glyphs, summary.segments).copy()
    texts = paint_owner_bars(picture, scene, shares, layout) if layout else []
    for place in ring.followed:
        paint_partition_mark(picture, band, ring, place, texts)
    return picture


def _paint_legend(
    frame: Frame, scene: Scene, box: Box, summary: ClusterSummary, shares: tuple[NodeShare, ...]
) -> list[StyledText]:
    """Draw the legend, and return the entries that have no row. The healthy partitions give way
    first.
    """
    entries = [entry for entry in summary.entries if entry.partitions]
    omitted = entries[: max(0, len(entries) - box.height)]
    lines = entry_lines(scene, entries[len(omitted) :], box.width - 1, box.height)
    marks = bars_legend(scene, shares)
    while marks and len(lines) < box.height:
        line = marks.pop(0)
        while marks and sum(text_width(text) for text, _ in (*line, *marks[0])) + 2 < box.width:
            line = [*line, ("  ", ""), *marks.pop(0)]
        lines.append(line)
    paint_legend_lines(frame, box, lines)
    room = 0 if marks else box.width - _BORDER_MARGINS
    return [*marks, *(short_entry(scene, entry, room) for entry in reversed(omitted))]
