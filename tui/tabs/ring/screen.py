"""The Ring tab: the ring, the key lookup and the Ownership table. Beside a band, the table has no
room for counts, so a further panel shows the replicas per node.

Everything is drawn from the ownership table that the nodes report. If their tables differ, the most
common one is drawn, and the picture's border says how many nodes use another.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.state.data.placement import PartitionLocation, locate_partition
from cluster.observe.state.observed import ring_to_display
from cluster.observe.view.ring_shares import percent_of_ring
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.explain.last_join import JoinResult, last_join_result
from tui.explain.ring_state import highlighted_location, marked_location, ring_state
from tui.panels.events.panel import paint_events_panel
from tui.panels.external.rings import paint_rings
from tui.panels.ownership.join_panel import fits_whole_join_result
from tui.panels.ownership.node_roles import paint_roles_panel
from tui.panels.ownership.ring_layout import (
    TALL,
    RingLayout,
    is_compact,
    ring_layout,
    split_off_slices,
)
from tui.panels.ownership.table import paint_ownership
from tui.panels.ring.band_panel import paint_band_panel
from tui.panels.ring.cluster_panel import (
    diagram_legend,
    paint_border,
    paint_cluster_diagram,
    ring_disagreement_legend,
)
from tui.panels.ring.key_lookup import paint_lookup_panel
from tui.panels.ring.summary import ClusterSummary, summarise_cluster
from tui.panels.spotlight import spotlight
from tui.pictures.ring.band import legend_swatch
from tui.scene import Scene
from tui.tabs.ring.explanations import paint_explanations, scores_offer
from tui.tabs.ring.join_reasons import example_partition, paint_join_reasons
from tui.tabs.ring.notes import paint_join_result_and_notes, paint_ring_notes
from tui.tabs.ring.replica_shares import paint_shares_panel

_COUNT_ROWS: Final = 3


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame, body = Frame(width, height), body_box(width, height)
    explains_join = scene.step_picture.explains_join and scene.selection.partition is None
    if (named := ring_to_display(scene.view, scene.now, scene.selection.ring)) is not None:
        paint_rings(frame, scene, body, named)
    elif explains_join and (join := last_join_result(scene.view, scene.now)) is not None:
        _paint_moves(frame, scene, body, join)
    elif is_compact(scene, body):
        _paint_compact_layout(frame, scene, ring_layout(scene, body))
    else:
        _paint_panels(frame, scene, ring_layout(scene, body))
    paint_chrome(frame, scene, "ring")
    return frame


def _paint_moves(frame: Frame, scene: Scene, body: Box, join: JoinResult) -> None:
    """Draw only what a join has moved and why, for the guided demo."""
    picture, side = split_off_slices(body)
    example = locate_partition(join.move.after, example_partition(join.move))
    paint_band_panel(frame, scene, picture, None, location=example, earlier_ring=join.move.before)
    paint_join_reasons(frame, scene, side, join)
    spotlight(frame, scene, "moves", picture)
    spotlight(frame, scene, "moves", side)


def _paint_compact_layout(frame: Frame, scene: Scene, layout: RingLayout) -> None:
    offer = scores_offer(scene, layout)
    layout = paint_explanations(frame, scene, layout, last_join_result(scene.view, scene.now))
    location = highlighted_location(scene)
    if layout.lookup.height:
        paint_lookup_panel(frame, scene, layout.lookup, marked_location(scene), offer)
    if layout.picture.height:
        paint_band_panel(frame, scene, layout.picture, None, location=location)
    if layout.ownership.height:
        paint_ownership(frame, scene, layout.ownership, location)
    _paint_details(frame, scene, layout.details)


def _paint_panels(frame: Frame, scene: Scene, layout: RingLayout) -> None:
    state, location = ring_state(scene), marked_location(scene)
    join = last_join_result(scene.view, scene.now)
    notes = paint_ownership(frame, scene, layout.ownership, location, join.move if join else None)
    if state.has_slices and join is not None and fits_whole_join_result(notes, join):
        paint_join_result_and_notes(frame, scene, notes, join)
        join = None
    elif state.has_slices:
        paint_ring_notes(frame, scene, notes)

    offer = scores_offer(scene, layout)
    layout = paint_explanations(frame, scene, layout, join)
    paint_lookup_panel(frame, scene, layout.lookup, location, offer)
    if not state.has_band:
        _paint_ring(frame, scene, layout.picture, location)
    elif layout.picture.height:
        paint_band_panel(frame, scene, layout.picture, None, location=location, numbers_slices=True)
    _paint_details(frame, scene, layout.details)
    if layout.events.height:
        paint_events_panel(frame, scene, layout.events)


def _paint_details(frame: Frame, scene: Scene, box: Box) -> None:
    (paint_shares_panel if ring_state(scene).has_ring else paint_roles_panel)(frame, scene, box)


def _paint_ring(frame: Frame, scene: Scene, box: Box, location: PartitionLocation | None) -> None:
    """Draw the nodes of a cluster with masters, inside its ring if it has one. A tall panel also
    lists the share of the slots in each state.
    """
    summary = summarise_cluster(scene)
    counted = bool(summary.entries) and box.height >= TALL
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
