"""The centre of the Overview's band: one bar for each node, whose length is its number of replicas.

   replicas per node
  n1 ▇▇▇▇▇▇▇▇╌╌   34          If not all bars fit, the selected, failed and new nodes keep
✕ n2 ▇▇▇▇▇▇▇      30          theirs, and a last line summarizes the remaining nodes.
  n6 ▇▇▒▒▒▒▒▒   9/33
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import product
from typing import Final, NamedTuple

from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.text_width import pad_to_width, text_width
from cluster.values.members import NodeId
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting
from tui.explain.ring_state import (
    choose_visible_nodes,
    fitting_node_labels,
    ring_state,
    rows_by_side,
    short_node_labels,
)
from tui.panels.ownership.share_bar import ARRIVING, NodeShare, bar_spans, new_replica_character
from tui.panels.ownership.slice_table import BARS
from tui.panels.parts import paint_wall_row
from tui.panels.ring.outdated import OWNERSHIP_ROLES
from tui.pictures.ring.band import RingGeometry, band_cells
from tui.scene import Scene

_BAR_MIN: Final = 3
_BAR_ROOMY: Final = 8
"""Cells of a bar from which further room goes to margins and to whole names."""
_BAR_MAX: Final = 24
_GAPS: Final = 3
"""Cells of a line for the node's mark, and for the gaps on both sides of its bar."""
_MARGINS: Final = 3
_HEADINGS: Final = ("replicas per node", "replicas")


class BarsLayout(NamedTuple):
    band: RingGeometry
    box: Box
    """The place of the rows. The heading is above it, and the count of the other nodes below."""
    rows: list[NodeId | None]
    """None stands for the wall between two sides of a split."""


def lay_out_bars(
    scene: Scene, shares: Sequence[NodeShare], width: int, height: int
) -> BarsLayout | None:
    """Return the layout with the most bars, or None if not even one bar fits. The band becomes thin
    and tall if that makes room for them.
    """
    names = [share.name for share in shares]
    new = [share.name for share in shares if 0 < share.gained == share.owned]
    least = _text_width(short_node_labels(scene), [str(share.owned) for share in shares])
    thick = RingGeometry(width, height, is_wide=True)
    thin = thick._replace(is_thin=True, stretch=max(1.0, 2 * height / width))
    forms = (thick, _BAR_ROOMY), (thin, _BAR_MIN)
    for count, (band, bar_min) in product(range(min(len(names), height), 0, -1), forms):
        shown = choose_visible_nodes(scene, names, count, (), new=new)
        rows = rows_by_side(scene, shown)
        rest = _rest_texts([share for share in shares if share.name not in shown])
        top = (height - len(rows) - bool(rest) + 1) // 2
        room = min(_free_width(band, top), _free_width(band, top + len(rows) - 1))
        fits_rest = not rest or _free_width(band, top + len(rows)) >= len(rest[-1])
        fits_heading = _free_width(band, top - 1) >= len(_HEADINGS[-1])
        if shown and fits_rest and fits_heading and room >= least + bar_min:
            return BarsLayout(band, Box((width - room) // 2, top, room, len(rows)), rows)
    return None


def _free_width(band: RingGeometry, y: int) -> int:
    """Return the number of cells inside the band in one row."""
    left = [x for x, row in band_cells(band, 2) if row == y and 2 * x < band.width]
    return max(0, band.width - 2 * (max(left) + 1)) if left else 0


def _text_width(labels: dict[str, str], figures: Collection[str]) -> int:
    """Return the cells of a line without its bar."""
    return max(map(text_width, labels.values())) + max(map(len, figures)) + _GAPS


def paint_owner_bars(
    frame: Frame, scene: Scene, shares: Sequence[NodeShare], layout: BarsLayout
) -> list[Box]:
    """Draw the bars, and return the places that other labels must avoid."""
    band, box, rows = layout
    lines = _lines(scene, shares, box.width)
    width = sum(text_width(text) for text, _ in lines[shares[0].name])
    x = (frame.width - width) // 2
    for y, name in enumerate(rows, box.y):
        if name is None:
            paint_wall_row(frame, x, y, width, scene.glyphs)
        else:
            frame.write_spans(x, y, lines[name])
            frame.add_hitbox(x, y, width, 1, name)
    has_gap = _free_width(band, box.y - 2) >= len(_HEADINGS[0]) + _MARGINS
    rest = [share for share in shares if share.name not in rows]
    top = box.y - 1 - has_gap
    for y, texts in (top, _HEADINGS), (box.bottom, _rest_texts(rest)):
        room = _free_width(band, y)
        text = first_fitting(texts, room - 2) or first_fitting(texts, room)
        frame.text((frame.width - len(text)) // 2, y, text, "muted")
    # A partition's number right beside these lines would look like one of their figures.
    return [Box(x - _MARGINS, top, width + 2 * _MARGINS, box.bottom + 1 - top)]


def _rest_texts(shares: Sequence[NodeShare]) -> list[str]:
    if not shares:
        return []
    counts = [share.owned for share in shares]
    span = "–".join(map(str, sorted({min(counts), max(counts)})))
    nodes, more = counted(len(shares), "more node"), f"{len(shares)} more"
    return [f"{nodes}, {span} each", f"{more}, {span} each", f"{more}: {span}"]


def _lines(scene: Scene, shares: Sequence[NodeShare], width: int) -> dict[NodeId, StyledText]:
    """Return lines of equal width. They show the progress of transfers in figures if those fit."""
    labels = short_node_labels(scene)
    figures = [_progress_text(share) for share in shares]
    if width < _text_width(labels, figures) + _BAR_MIN:
        figures = [str(share.owned) for share in shares]
    digits = max(map(len, figures))
    labels = fitting_node_labels(scene, width - digits - _GAPS - _MARGINS - _BAR_ROOMY)
    label_width = max(map(text_width, labels.values()))
    cells, gap = width - _text_width(labels, figures), ""
    if cells >= _BAR_ROOMY + _MARGINS:
        cells, gap = min(_BAR_MAX, cells - _MARGINS), " "
    elif cells > _BAR_MIN + 1:
        cells -= 1
    scale = cells / max(1, *(share.owned + share.lost for share in shares))
    dead = BARS[scene.glyphs] if scene.colour else SETS[scene.glyphs].dead
    lines: dict[NodeId, StyledText] = {}
    for share, figure in zip(shares, figures, strict=True):
        mark, role = " ", "title"
        if share.condition != "up":
            mark = ring_state(scene).states[share.name].glyph(scene.glyphs)
            role = OWNERSHIP_ROLES[share.condition]
        elif share.name == scene.selected:
            mark, role = SETS[scene.glyphs].here, "selection"
        bar = bar_spans(scene, share, scale, dead=dead, arriving=ARRIVING[scene.glyphs])
        unused = cells - sum(len(text) for text, _ in bar)
        name = f"{mark}{gap}{pad_to_width(labels[share.name], label_width)} "
        lines[share.name] = [(name, role), *bar, (figure.rjust(unused + 1 + digits), role)]
    return lines


def _progress_text(share: NodeShare) -> str:
    if share.arriving:
        return f"{share.owned - share.arriving}/{share.owned}"
    return str(share.owned)


def bars_legend(scene: Scene, shares: Sequence[NodeShare]) -> list[StyledText]:
    """Return an entry for each part of the bars that the band's legend doesn't explain."""
    entries: list[StyledText] = []
    if any(share.lost for share in shares):
        entries.append([(SETS[scene.glyphs].ghost, "faint"), (" given up", "muted")])
    if any(share.arriving for share in shares):
        entries.append([(ARRIVING[scene.glyphs], "warn"), (" arriving", "muted")])
    if any(share.gained > share.arriving for share in shares):
        entries.append([(new_replica_character(scene), "accent"), (" new", "muted")])
    return entries
