"""The node screen: one node's card, metrics, peers and events.

Every figure comes from the node's own reports. The verdict line describes this node, not the cluster.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.details.node_detail import summarize_node
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import EventLine, NodeView
from cluster.observe.wording.event_rows import EventRow, merge_lines_of
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame
from tui.draw.panel import Box, RemainingBox, fit, paint_panel
from tui.explain.node_fields import LabelledValue, external_system_fields
from tui.panels.events.rows import paint_event_rows
from tui.panels.external.ranges import paint_node_rings_panel
from tui.scene import Scene
from tui.tabs.node.card_panel import paint_card_panel
from tui.tabs.node.data_panel import failure_detector_fields, paint_fields_panel, wrap_fields
from tui.tabs.node.metrics_panel import paint_metrics_panel, reported_metrics
from tui.tabs.node.peers_panel import paint_peers_panel
from tui.tabs.node.processes_panel import PROCESSES_HEIGHT_MIN, paint_processes_panel

_WIDE: Final = 100
_LABEL_WIDTH: Final = 6
"""Columns that the narrowest Peers panel has for a name."""
_EVENTS_HEIGHT_MIN: Final = 4
_ROWS: Final = IdentityCache[list[EventRow]](4)


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    name, box = displayed_node(scene), body_box(width, height)
    if name is None:
        paint_chrome(frame, scene, "node")
        paint_fields_panel(
            frame, box, "Node", [LabelledValue("", "No node has reported yet.", "faint")]
        )
        return frame
    # A node that has never responded doesn't know which system it belongs to.
    node = replace(scene.view.nodes[name], engine_info=engine_info(scene.view))
    paint_chrome(frame, scene, "node", name, summarize_node(scene.view, name, scene.now))
    if engine_info(scene.view) is None:
        scene = replace(scene, label_width=_LABEL_WIDTH)
    box = paint_card_panel(frame, scene, box, node)
    if node.processes:
        box, processes = box.split_bottom(
            max(PROCESSES_HEIGHT_MIN - 2 * (width < _WIDE), box.height // 3)
        )
        paint_processes_panel(frame, processes, node.processes)
    if width >= _WIDE:
        _paint_wide_layout(frame, scene, box, node)
    else:
        _paint_narrow_layout(frame, scene, box, node)
    return frame


def displayed_node(scene: Scene) -> NodeId | None:
    """Return the selected node, or otherwise the first node."""
    if scene.selected in scene.view.nodes:
        return scene.selected
    return next(iter(scene.view.nodes), None)


def _paint_wide_layout(frame: Frame, scene: Scene, box: Box, node: NodeView) -> None:
    left, right = box.split_left(box.width - max(56, box.width * 2 // 5))
    charts = len(reported_metrics(scene, node))
    chart_rows = max(1, min(3, (left.height - 9) // max(1, charts)))
    metrics, events = left.split_top(charts * chart_rows + 2 if charts else 0)
    paint_metrics_panel(frame, scene, metrics, node, chart_rows=chart_rows)
    details = wrap_fields(external_system_fields(node), right.width - 4)
    settings = failure_detector_fields(scene)
    peer_rows = max(4, len(scene.view.nodes) + 2)
    # Details that don't fit below the peers continue in the rows that the events don't need.
    room = right.height - min(7, peer_rows) - 2
    if len(details) > room > 0:
        count = sum(bool(field.label) for field in details[: room + 1]) - 1
        details = wrap_fields(external_system_fields(node)[:count], right.width - 4)
        events = _paint_overflow_fields(frame, events, external_system_fields(node)[count:])
    events = _paint_ring_ownership(frame, scene, events, node)
    _paint_events(frame, scene, events, node)
    sections = {"Details": details, "Failure detector": settings}
    panels = [(title, fields) for title, fields in sections.items() if fields]
    needed = sum(len(fields) + 2 for _, fields in panels)
    spare = max(0, right.height - needed - peer_rows) // (len(panels) + 1)
    peers, right = right.split_top(
        min(peer_rows + spare, max(7, right.height - needed)) if panels else right.height
    )
    paint_peers_panel(frame, scene, peers, node)
    for index, (title, fields) in enumerate(panels, 1):
        rows = len(fields) + 2 + spare
        is_last = index == len(panels) or right.height - rows < 3
        panel, right = right.split_top(right.height if is_last else rows)
        paint_fields_panel(frame, panel, title, fields)


def _paint_narrow_layout(frame: Frame, scene: Scene, box: Box, node: NodeView) -> None:
    details = external_system_fields(node)
    rows = max(len(reported_metrics(scene, node)) + len(details), min(8, len(scene.view.nodes))) + 2
    top, events = box.split_top(rows if box.height - rows >= _EVENTS_HEIGHT_MIN else box.height)
    metrics, peers = top.split_left(top.width - 33 if top.width >= 70 else top.width)
    paint_metrics_panel(frame, scene, metrics, node, details=details)
    paint_peers_panel(frame, scene, peers, node)
    _paint_events(frame, scene, _paint_ring_ownership(frame, scene, events, node), node)


def _paint_overflow_fields(frame: Frame, box: Box, fields: list[LabelledValue]) -> RemainingBox:
    """Draw the details that have no room elsewhere, and return the area that remains."""
    fields = wrap_fields(fields, box.width - 4)
    rows = len(fields) + 2
    panel, rest = box.split_top(rows if box.height - rows >= 3 else box.height)
    paint_fields_panel(frame, panel, "More details", fields)
    return rest


def _paint_ring_ownership(frame: Frame, scene: Scene, box: Box, node: NodeView) -> RemainingBox:
    """Draw the node's share of each named ring, and return the area that remains for its events."""
    rings = scene.view.observed.rings
    rows = min(len(rings) + 3, box.height - _EVENTS_HEIGHT_MIN)
    if not rings or rows < 4:
        return box
    panel, rest = box.split_top(rows)
    paint_node_rings_panel(frame, scene, panel, node.name)
    return rest


def node_events(scene: Scene, name: NodeId) -> list[EventLine]:
    """Return the events that a node reported or that are about it, oldest first."""
    return [
        line
        for line in scene.view.events
        if line.at <= scene.now and name in (line.node, line.subject, line.evicted)
    ]


def _paint_events(frame: Frame, scene: Scene, box: Box, node: NodeView) -> None:
    inner = paint_panel(frame, box, "Events", subtitle="from or about this node")
    if inner.height < 1:
        return
    events = scene.view.events
    shown_until = min(scene.now, events[-1].at) if events else 0
    sampled = scene.view.sample is not None
    rows = _ROWS.get(
        events,
        (node.name, shown_until, len(scene.view.nodes), sampled),
        lambda: merge_lines_of(scene.view, node_events(scene, node.name)),
    )
    paint_event_rows(frame, scene, inner, rows[-inner.height :])
    if not rows:
        text = "No events in the history." if scene.view.history_begins_at else "No events yet."
        frame.text(inner.x, inner.y, fit(text, inner.width), "faint")
