"""A table of each node's traffic, shown in place of a sequence diagram when nothing was traced."""

from __future__ import annotations

from typing import Final

from cluster.observe.details import node_detail
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.rates import current_rate, format_rate
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import NodeView
from cluster.observe.view.node_labels import abbreviate_name, abbreviate_names
from cluster.observe.view.series import operations_per_second
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.util.grammar import counted
from cluster.util.quantities import format_bytes, latency
from cluster.values.members import MemberState
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.draw.table import Column, paint_table
from tui.scene import Scene

_NAME_COLUMNS_MAX: Final = 18


def _format_alive_peers(node: NodeView) -> str:
    alive = sum(belief.state is MemberState.ALIVE for belief in node.beliefs.values())
    return f"{alive} of {len(node.beliefs)}" if node.beliefs else ""


_RATES: Final = (
    ("messages/s", node_detail.messages_per_second, format_rate),
    ("ops/s", operations_per_second, format_rate),
    ("sent/s", node_detail.bytes_sent_per_second, format_bytes),
    ("received/s", node_detail.bytes_received_per_second, format_bytes),
)


def _figures(node: NodeView, now: int) -> dict[str, str]:
    texts: dict[str, str] = {}
    for heading, rate, format_value in _RATES:
        value = current_rate([node], now, rate)
        texts[heading] = format_value(value) if value else ""
    if node_detail.is_simulated(node):
        texts["sent/s"] = ""
    texts["slowest ping"] = latency(max(node.round_trips.values())) if node.round_trips else ""
    return texts | {"peers alive": _format_alive_peers(node)}


def paint_traffic_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw one row for each reporting node, with those figures that the source reports."""
    view = scene.view
    if missing := unavailable_reason(view, "messages"):
        reasons = (missing, "messages aren't traced")
    else:
        reasons = ("no operation has been traced yet", "nothing traced yet")
    legend = [[(first_fitting(reasons, box.width - 5), "muted")]]
    content = paint_panel(frame, box, "Messages", tab="messages", subtitle="traffic by node", legend=legend)  # fmt: skip
    if content.height < 2 or content.width < 12:
        return
    nodes = [node for node in view.nodes.values() if is_live(node, scene.now)]
    if not nodes:
        frame.text(content.x, content.y, first_fitting(["No node is reporting."], content.width), "muted")  # fmt: skip
        return
    if len(nodes) >= content.height:
        rest = counted(len(nodes) - content.height + 2, "more node")
        frame.text(content.x, content.bottom - 1, rest, "muted")
        nodes = nodes[: content.height - 2]
    _paint_traffic_table(frame, scene, content, nodes)


def _paint_traffic_table(frame: Frame, scene: Scene, box: Box, nodes: list[NodeView]) -> None:
    if not nodes:
        return
    room = min(_NAME_COLUMNS_MAX, box.width // 3)
    short = abbreviate_names([node.name for node in nodes], room)
    names = [short.get(node.name) or abbreviate_name(node.name, room) for node in nodes]
    columns = [Column("node", [(name, "title") for name in names])]
    rows = [_figures(node, scene.now) for node in nodes]
    for heading in rows[0] if engine_info(scene.view) is not None else ("messages/s", "ops/s"):
        if any(texts := [row[heading] for row in rows]):
            cells = [(text, "") if text else ("–", "faint") for text in texts]
            columns.append(Column(heading, cells, right=True))
    paint_table(frame, box, columns, shrink_first_column=False)
    for y, node in enumerate(nodes, start=box.y + 1):
        frame.add_hitbox(box.x, y, box.width, 1, node.name)
