"""Diagrams that reuse the dashboard's panels: the cluster, the membership matrix, the sequence
diagram and the recovery stages.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.state.masters import architecture_of
from cluster.observe.traces.playback import earlier_period_label
from cluster.observe.traces.trace_text import trace_title
from cluster.util.glyphs import SETS
from talk.pictures.answers import paint_workload_totals
from talk.pictures.views.clients import paint_client_lanes
from tui.draw.frame import Frame
from tui.draw.panel import Box, paint_panel
from tui.draw.tiles import paint_centred
from tui.explain.followed import (
    diagram_with_values,
    message_arrows,
    playing_trace_and_rows_played,
)
from tui.explain.ring_state import highlighted_key_location
from tui.explain.stages import displayed_incident
from tui.panels.cards.node_tile import has_master
from tui.panels.clients import paint_clients_panel
from tui.panels.members.matrix_tiles import paint_matrix_panel
from tui.panels.messages.sequence_diagram import DiagramStyle, choose_lifelines, paint_diagram
from tui.panels.ring.cluster_panel import diagram_legend, paint_border, paint_cluster_diagram
from tui.panels.ring.summary import summarise_cluster
from tui.panels.stages.chart import paint_chart
from tui.panels.stages.recovery_panel import paint_incident_panel
from tui.scene import Scene

STAGES_ROWS: Final = 5
"""Height of the panel with the strip of recovery stages, in rows."""
CHART_ROWS_MIN: Final = 8
STRIP_WIDTH_MIN: Final = 60
NO_TRACE: Final = "waiting for a write to be traced…"


def paint_cluster(scene: Scene, width: int, height: int) -> Frame:
    """Draw the nodes of the cluster.

    If the cluster has a ring, also draw the ring's partitions and the path of one write. The path
    is omitted while partitions move, because it has the same colour as they do.
    """
    frame = Frame(width, height)
    box, summary = Box(0, 0, width, height), summarise_cluster(scene)
    location, arrows = None, ()
    if architecture_of(scene.view) == "masterless" and summary.move is None:
        location = highlighted_key_location(scene)
        arrows = message_arrows(scene)
    paint_border(frame, box, summary, diagram_legend(scene, summary, location, box), None)
    paint_cluster_diagram(frame, scene, box.inset(1, 1), summary, location, arrows=arrows)
    return frame


def paint_membership(scene: Scene, width: int, height: int) -> Frame:
    """Draw a matrix of each node's view of every other node.

    If exactly one link is cut, the bottom border names that link. The matrix doesn't reveal the
    cut, because indirect probes still show that the nodes at both ends are alive.
    """
    frame = Frame(width, height)
    paint_matrix_panel(frame, scene, Box(0, 0, width, height))
    links = {
        " – ".join(sorted((fault.subject, peer)))
        for fault in scene.view.incident_log.cluster.faults
        if fault.kind == "cut"
        for peer in fault.peers
    }
    if len(links) == 1:
        note = f" {SETS[scene.glyphs].no} link cut: {links.pop()} "
        frame.text_right(width - 2, height - 1, note, "badge", bg="bad", bold=True)
    elif has_master(scene):
        note = f" {SETS[scene.glyphs].crown} master  t2: term 2 "
        if set(frame.chars[-1][-2 - len(note) : -2]) == {"─"}:
            frame.text_right(width - 2, height - 1, note, "muted")
    return frame


def paint_sequence_diagram(scene: Scene, width: int, height: int) -> Frame:
    """Draw a sequence diagram of the trace that is being replayed. If there is no trace, or the
    trace is only a probe, draw a placeholder message instead.
    """
    frame = Frame(width, height)
    box = Box(0, 0, width, height)
    trace, played = playing_trace_and_rows_played(scene)
    if trace is None or trace.subject == "exchange":
        paint_centred(frame, paint_panel(frame, box, "Messages"), height // 2, NO_TRACE, "muted")
        frame.placeholder = NO_TRACE
        return frame
    subtitle = earlier_period_label(trace, scene.view, scene.now)
    if not subtitle and scene.motion:
        subtitle = "slowed down"
    inner = paint_panel(
        frame, box, "Messages", subtitle=subtitle, status=[trace_title(trace)], status_role="accent"
    )
    diagram = diagram_with_values(scene, trace)
    last_step = max((i for i, row in enumerate(diagram.rows) if not row.is_dim), default=0)
    style = DiagramStyle(min(played - 1, last_step), played=played, ascii=scene.glyphs == "ascii")
    paint_diagram(frame, inner, diagram, choose_lifelines(scene, diagram, inner.width), style)
    return frame


def paint_recovery_stages(scene: Scene, width: int, height: int) -> Frame:
    """Draw a summary row of the recovery stages of the latest incident."""
    frame = Frame(width, height)
    rows = min(height, STAGES_ROWS)
    box = Box(0, (height - rows) // 2, width, rows)
    paint_incident_panel(frame, scene, box, displayed_incident(scene), tab=None)
    return frame


def paint_recovery_timeline(scene: Scene, width: int, height: int) -> Frame:
    """Draw a timeline of the recovery stages. If there is enough room, also draw a summary row
    above the timeline.
    """
    incident = displayed_incident(scene)
    stages = incident_stages(scene.view, scene.now, incident)
    if height < CHART_ROWS_MIN:
        return paint_recovery_stages(scene, width, height)
    frame = Frame(width, height)
    box = Box(0, 0, width, height)
    if width >= STRIP_WIDTH_MIN and height >= STAGES_ROWS + len(stages) + 3:
        strip, box = box.split_top(STAGES_ROWS)
        paint_incident_panel(frame, scene, strip, incident, tab=None)
    inner = paint_panel(frame, box, "Stages", subtitle="on one time axis")
    paint_chart(frame, scene, inner, incident, stages)
    return frame


def paint_clients(scene: Scene, width: int, height: int) -> Frame:
    """Draw the Clients panel, or only the totals for a recording that has no writes by node."""
    if not scene.view.clients.lanes:
        return paint_workload_totals(scene, width, height)
    if (large := paint_client_lanes(scene, width, height)) is not None:
        return large
    frame = Frame(width, height)
    paint_clients_panel(frame, scene, Box(0, 0, width, height))
    return frame
