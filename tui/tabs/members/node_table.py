"""The Nodes panel of the Members tab: each node's figures, without the views that the matrix shows."""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Frame
from tui.draw.panel import Box, paint_panel
from tui.explain.filtering import filtered_nodes, hidden_rows_text
from tui.explain.ring_state import LABEL_WIDTH
from tui.panels.members.membership_panel import membership_status
from tui.panels.members.table import (
    columns_beside_history,
    paint_history_column,
    paint_table,
    summarize_members,
)
from tui.scene import Scene

_FIXED_ROWS: Final = 3
"""Rows of the border and of the table's header."""


def node_table_height(scene: Scene) -> int:
    return len(scene.view.nodes) + _FIXED_ROWS


def paint_node_table(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the panel. If the rows don't fit, it shows the page of the selected node."""
    names, rows = [node.name for node in filtered_nodes(scene)], box.height - _FIXED_ROWS
    subtitle = hidden_rows_text(len(names), len(scene.view.nodes))
    if len(names) > rows > 0:
        selected = names.index(scene.selected) if scene.selected in names else 0
        first = min(selected - selected % rows, len(names) - rows)
        subtitle = f"{first + 1}-{first + rows} of {len(names):,}, arrow keys show more"
        names = names[first : first + rows]
    status, role = membership_status(scene)
    inner = paint_panel(frame, box, "Nodes", subtitle=subtitle, status=status, status_role=role)
    if names and rows > 0:
        members = summarize_members(scene, max(LABEL_WIDTH, box.width // 4))
        columns = columns_beside_history(members, names, inner.width, with_views=False)
        paint_table(frame, members, inner, names, columns, paint_rest=paint_history_column)
