"""The first panel of the node screen: the node's card from the Overview, its data and its addresses.

╭ Node n2 ───────────────────────────────────────── uptime 22s ─╮
│                   n2       replicas      35 of 64 partitions  │
│ value of cart   ✓ rice     hints stored  45 for n4            │
│                 replica    HTTP address  127.0.0.1:8002       │
╰ y copies the HTTP address ────────────────────────────────────╯
"""

from __future__ import annotations

from typing import Final

from cluster.observe.details.node_figures import format_uptime, node_figures
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import NodeView
from cluster.values.members import UNKNOWN_ADDRESS
from cluster.values.snapshot import PORT_LABEL, SHELL_LABEL
from tui.draw.frame import Frame
from tui.draw.panel import Box, RemainingBox, first_fitting, paint_panel
from tui.explain.followed import followed_copies
from tui.explain.node_fields import LabelledValue
from tui.explain.ring_state import ring_state, short_node_labels
from tui.panels.cards.column_cards import card_labels, paint_cards
from tui.panels.cards.columns import Column, ColumnLayout
from tui.scene import Scene
from tui.tabs.node.data_panel import paint_fields, storage_fields, wrap_fields

_WIDE: Final = 100
_CARD_FROM_WIDTH: Final = 60
_GAP: Final = 3


def paint_card_panel(frame: Frame, scene: Scene, box: Box, node: NodeView) -> RemainingBox:
    """Draw the panel at the top of `box`, and return the area below it."""
    copies, is_wide = followed_copies(scene), box.width >= _WIDE
    gutter = (20 if is_wide else 10) if card_labels(scene, copies, 0)[1:] else 0
    card_width = 22 if is_wide else 14
    has_card = box.width >= _CARD_FROM_WIDTH and node.name in ring_state(scene).states
    indent = gutter + card_width + _GAP if has_card else 0
    width = max(1, box.width - 4 - indent)
    addresses = _address_fields(node)
    rows_max = max(len(addresses) + 2, box.height // 3)
    data = storage_fields(scene, node, width)[: rows_max - len(addresses)]
    fields = wrap_fields([*data, *addresses], width)
    card_rows = len(card_labels(scene, copies, gutter))
    panel, below = box.split_top(max(len(fields), card_rows) + 2)
    details = _uptime_and_health_labels(scene, node)
    address = "HTTP address" if node.engine_info is None else "address"
    address = "shell command" if SHELL_LABEL in dict(node.extras) else address
    can_copy = scene.takes_keys and node.window not in ("", UNKNOWN_ADDRESS)
    inner = paint_panel(
        frame,
        panel,
        f"Node {node.name}",
        status=[" · ".join(details[:count]) for count in range(len(details), 0, -1)],
        legend=[[("y", "accent"), (f" copies the {address}", "muted")]] * can_copy,
    )
    if has_card and inner.height >= card_rows:
        label = short_node_labels(scene, card_width - 2)[node.name]
        if node.engine_info is None:
            label = first_fitting([node.name], card_width - 2) or label
        column = Column((node.name,), label, inner.x + gutter, card_width)
        layout = ColumnLayout(Box(inner.x, 0, max(0, gutter - 1), 0), (column,), ())
        height = card_rows + 2 * (inner.height >= card_rows + 2)
        paint_cards(frame, scene, layout, copies, inner.split_top(height)[0])
    paint_fields(frame, inner.split_left(indent)[1], fields)
    return below


def _address_fields(node: NodeView) -> list[LabelledValue]:
    if node.engine_info is None:
        return [
            LabelledValue(
                "HTTP address",
                node.window or "unknown",
                "accent" if node.window else "faint",
            ),
            LabelledValue(
                "gossip address", node.gossip or "unknown", "" if node.gossip else "faint"
            ),
        ]
    known = dict.fromkeys(a for a in (node.window, node.gossip) if a not in ("", UNKNOWN_ADDRESS))
    first, *others = known or ["unknown"]
    fields = [
        LabelledValue("address", first, "accent"),
        *(LabelledValue("peer address", each) for each in others),
    ]
    extras = (extra for extra in node.extras if extra[0] in (PORT_LABEL, SHELL_LABEL))
    return fields + [LabelledValue(*extra, "accent") for extra in extras]


def _uptime_and_health_labels(scene: Scene, node: NodeView) -> list[str]:
    parts: list[str] = []
    if (uptime_us := node_figures(node, scene.now).uptime_us) is not None:
        parts.append(f"uptime {format_uptime(uptime_us)}")
    if node.incarnation and node.engine_info is None:
        parts.append(f"incarnation {node.incarnation}")
    elif node.incarnation:
        parts.append(f"rejoined {node.incarnation}×")
    if not is_live(node, scene.now):
        parts.insert(0, "last report")
    if node.flaps:
        parts.append(f"flapped {node.flaps}×")
    if node.health:
        parts.append(f"health score {node.health}")
    return parts
