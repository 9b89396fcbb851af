"""The panel "Replicas per node": each node's share of the ring, and the data that is being moved."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import partitions_by_node, primary_partitions_by_node
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.percentages import format_percent
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import Frame, RowCount, StyledText
from tui.draw.panel import Box, paint_panel
from tui.explain.ring_state import choose_rows_by_side, ring_state, table_labels
from tui.panels.ownership.share_bar import bar_spans, node_shares
from tui.panels.ownership.slice_table import BARS
from tui.panels.parts import paint_wall_row
from tui.scene import Scene
from tui.tabs.ring.notes import paint_ring_notes

_FIGURES_WIDTH: Final = 12
_NOTE_ROWS: Final = 2
"""Rows below the bars that are kept for notes, even if not every node then gets a bar."""


def paint_shares_panel(frame: Frame, scene: Scene, box: Box) -> None:
    state = ring_state(scene)
    ring = state.table
    if ring is None:
        return
    owned = state.owned
    status: list[str] = []
    if owned != partitions_by_node(ring):
        status = ["in the ring of each node's side", "one ring per side"]
    title = "Slots per node" if ring.slots else "Replicas per node"
    inner = paint_panel(frame, box, title, status=[] if ring.slots else status)
    if inner.width < 26 or inner.height < 1:
        return
    wanted = sum(name in owned for name in state.states) + max(0, len(state.sides) - 1)
    if inner.height >= wanted + _NOTE_ROWS + 2:
        inner = inner.split_top(1)[1]
    rows = inner.height - (_NOTE_ROWS if inner.height > wanted or inner.height > 6 else 0)
    rows = max(rows, min(wanted, inner.height - 1))
    used = _paint_share_bars(frame, scene, inner._replace(height=rows), ring)
    rest = inner.split_top(used + (inner.height > used + _NOTE_ROWS))[1]
    paint_ring_notes(frame, scene, rest)


def _paint_share_bars(frame: Frame, scene: Scene, box: Box, ring: RingTable) -> RowCount:
    """Draw a bar per node, and return the number of rows used."""
    state = ring_state(scene)
    owned = state.owned
    members = [name for name in state.states if name in owned]
    names = choose_rows_by_side(scene, members, box.height, ())
    divided = assess(scene.view, scene.now).divided
    labels = table_labels(scene, box.width // 2)
    left = box.x + max(map(text_width, labels.values()), default=0) + 1
    room = box.right - left - _FIGURES_WIDTH - 1
    most = max([1, *map(len, owned.values())])
    shares = {share.name: share for share in node_shares(scene, None)}
    arriving = BARS[scene.glyphs] if scene.colour and not divided else "▒"
    for y, name in enumerate(names, start=box.y):
        if name is None:
            paint_wall_row(frame, box.x, y, box.width, scene.glyphs)
            continue
        share = shares[name]
        frame.text(
            box.x, y, labels[name], "bad" if share.condition == "down" else "title", bold=True
        )
        bar = bar_spans(scene, share, room / most, dead=SETS[scene.glyphs].ghost, arriving=arriving)
        frame.write_spans(left, y, bar)
        figures = _format_replica_share(ring, name, share.owned, share.owned - share.arriving)
        frame.write_spans(box.right - sum(len(text) for text, _ in figures), y, figures)
        frame.add_hitbox(box.x, y, box.width, 1, name)
    hidden = set(members).difference(names)
    if hidden:
        frame.text(left, box.y + len(names), counted(len(hidden), "more node"), "faint")
    return len(names) + bool(hidden)


def _format_replica_share(
    ring: RingTable, name: NodeId, owned_count: int, synced_count: int
) -> StyledText:
    if ring.led:
        role = "master" if primary_partitions_by_node(ring)[name] else "replica"
        return [(f"{format_percent(owned_count / ring.partitions)} ", ""), (f"{role:<7}", "muted")]
    if synced_count < owned_count:
        return [(f"{synced_count} ", ""), (f"of {owned_count}", "warn")]
    return [(f"{owned_count}", "")]
