"""Tables of the ranges of named rings: all ranges of one ring, and the ranges of one node."""

from __future__ import annotations

from cluster.observe.rings.ring_ranges import (
    owners_of,
    ownership_fractions,
    range_counts_by_node,
    range_lengths,
    ring_size,
    sample_range_indexes,
)
from cluster.observe.state.observed import (
    format_position,
    format_range,
    plural,
    range_severity_level,
    ring_name,
)
from cluster.observe.state.requirements import outdated_replicas
from cluster.util.glyphs import SETS
from cluster.util.grammar import capitalized
from cluster.util.percentages import format_percent
from cluster.values.members import NodeId
from cluster.values.observer.observed import RingLayout
from tui.draw.frame import ColourRole, Frame, StyledSpan
from tui.draw.panel import Box, paint_panel
from tui.draw.table import Column, paint_table
from tui.panels.external.picture import (
    current_availability,
    highlighted_key_placement,
    join_short_names,
    netsplit_side_label,
)
from tui.scene import Scene


def range_colour(layout: RingLayout, range_index: int, live_owner_count: int) -> ColourRole:
    """Return the colour role of a range that has `live_owner_count` owners up."""
    return ("good", "warn", "bad")[range_severity_level(layout, range_index, live_owner_count)]


def owners_text(scene: Scene, owners: tuple[NodeId, ...], down: frozenset[NodeId]) -> str:
    """List the owners of a range, with a cross before each owner that is down."""
    cross = SETS[scene.glyphs].dead
    return "  ".join(cross * (n in down) + join_short_names(scene, [n]) for n in owners) or "none"


def paint_ranges_panel(frame: Frame, scene: Scene, box: Box, layout: RingLayout) -> None:
    """Draw one row per range. If not all ranges fit, start at the marked or the worst range."""
    if box.height < 4:
        return
    state, marked = current_availability(scene, layout), highlighted_key_placement(scene, layout)
    count, rows, terms = len(layout.ends), box.height - 3, layout.terms
    focus = (
        marked.range if marked is not None else state.live.index(min(state.live)) if count else 0
    )
    start = max(0, min(focus - rows // 2, count - rows))
    shown = range(start, min(count, start + rows))
    inner = paint_panel(
        frame,
        box,
        capitalized(plural(terms.range)),
        status=[netsplit_side_label(scene, state.side)],
        legend=[[(f"{count - len(shown):,} more", "muted")]] * (len(shown) < count),
    )
    lengths, outdated = range_lengths(layout), outdated_replicas(scene.view)

    def range_name_cell(index: int) -> StyledSpan:
        text = format_position(layout, layout.ends[index])
        text = format_range(layout, index) if layout.hex_digits else text
        is_marked = marked is not None and index == marked.range
        return (f"{SETS[scene.glyphs].here} {text}", "accent") if is_marked else (f"  {text}", "")

    def live_owners_cell(index: int) -> StyledSpan:
        live = state.live[index]
        cell = f"{live} of {len(layout.owners[index])}", range_colour(layout, index, live)
        if lacking := (outdated.keys() - state.down).intersection(owners_of(layout, index)):
            cell = f"{cell[0]}, {len(lacking)} outdated", "bad" if cell[1] == "bad" else "warn"
        return cell if state.is_known else ("?", "muted")

    columns = [
        Column("  range" if layout.hex_digits else "  last position", [*map(range_name_cell, shown)]),
        Column(plural(terms.replica), [(owners_text(scene, owners_of(layout, i), state.down), "") for i in shown]),
        Column("up", [*map(live_owners_cell, shown)]),
        Column("share", [(format_percent(lengths[i] / ring_size(layout), 1), "muted") for i in shown], True),
    ]  # fmt: skip
    if shown:
        paint_table(frame, inner, columns, shrink_first_column=False)


def paint_node_rings_panel(frame: Frame, scene: Scene, box: Box, name: NodeId) -> None:
    """Draw one row per ring, with the part of the ring that a node owns."""
    rings = scene.view.observed.rings
    shown, terms = rings[: max(0, box.height - 3)], rings[0].layout.terms
    hidden = scene.view.observed.ring_total - sum(ring.count for ring in shown)
    legend = [[(f"{hidden:,} not listed", "muted")]] * (hidden > 0)
    inner = paint_panel(frame, box, "Ownership", tab="ring", legend=legend)
    if not shown:
        return
    titles = [ring_name(scene.view, r) + f" +{r.count - 1:,}" * (r.count > 1) for r in shown]
    layouts = [ring.layout for ring in shown]
    x = paint_table(frame, inner, [
        Column(terms.ring, [(title, "title") for title in titles]),
        Column("owns", [(format_percent(ownership_fractions(each).get(name, 0.0), 1), "") for each in layouts], True),
        Column(plural(terms.range), [(f"{range_counts_by_node(each).get(name, 0):,} of {len(each.ends):,}", "") for each in layouts], True),
    ])  # fmt: skip
    if (width := inner.right - x) < 12:
        return
    frame.text(x, inner.y, "owned parts", "muted")
    for y, layout in enumerate(layouts, inner.y + 1):
        for column, index in enumerate(sample_range_indexes(layout, width), x):
            is_owner = name in owners_of(layout, index)
            frame.text(
                column, y, *((SETS[scene.glyphs].bar, "band") if is_owner else ("·", "border"))
            )
