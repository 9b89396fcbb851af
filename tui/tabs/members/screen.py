"""The Members tab: each node's view of the others, how the latest change spread, and a table."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.state.system import engine_info
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.panels.members.matrix_tiles import (
    FIXED_ROWS,
    heading_width,
    narrowest_matrix_width,
    paint_matrix_panel,
)
from tui.panels.members.membership_panel import TABLE_MIN_WIDTH
from tui.scene import Scene
from tui.tabs.members.disagreements import paint_disagreements_panel
from tui.tabs.members.gossip_tree import latest_membership_change, paint_gossip_tree_panel
from tui.tabs.members.groups import group_panels_total_height, paint_membership_groups
from tui.tabs.members.node_table import node_table_height, paint_node_table

_SIDE_BY_SIDE_WIDTH: Final = 100
_SIDE_WIDTH_MIN: Final = 44
_TREE_HEIGHT_MIN: Final = 7
_TABLE_FROM: Final = Box(0, 0, 80, 18)
"""Size from which the tab always has the table, even if the gossip tree must then be narrow."""
_NARROW_TREE_WIDTHS: Final = range(28, 42)
_LABEL_WIDTH_MIN: Final = 3
_PANEL_HEIGHT_MIN: Final = 4


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "members")
    box = body_box(width, height)
    if scene.view.observed.groups:
        _paint_cluster_and_group_matrices(frame, scene, box)
        return frame
    box, table = box.split_bottom(_table_height(scene, box))
    if width >= _SIDE_BY_SIDE_WIDTH:
        matrix, rest = box.split_left(box.width - max(_SIDE_WIDTH_MIN, box.width * 9 // 25))
    elif table.height and box.height < FIXED_ROWS + len(scene.view.nodes) + _TREE_HEIGHT_MIN:
        spare = box.width - narrowest_matrix_width(scene)
        tree_width = max(_NARROW_TREE_WIDTHS[0], min(spare, _NARROW_TREE_WIDTHS[-1]))
        matrix, rest = box.split_left(box.width - tree_width)
    else:
        spare = box.height - FIXED_ROWS - len(scene.view.nodes)
        rows = min(spare, max(_TREE_HEIGHT_MIN, box.height // 3))
        matrix, rest = box.split_bottom(rows if rows >= _PANEL_HEIGHT_MIN else 0)
    if engine_info(scene.view) is None:
        scene = replace(scene, label_width=max(_LABEL_WIDTH_MIN, heading_width(scene, matrix)))
    if table.height:
        paint_node_table(frame, scene, table)
    paint_matrix_panel(frame, scene, matrix)
    _paint_latest_member_change(frame, scene, rest)
    return frame


def _table_height(scene: Scene, box: Box) -> int:
    """Return the rows for the figures of masterless nodes. An external system has that table on
    its Overview.
    """
    if engine_info(scene.view) is not None or not scene.view.nodes or box.width < TABLE_MIN_WIDTH:
        return 0
    rows = node_table_height(scene)
    spare = box.height - FIXED_ROWS - len(scene.view.nodes)
    if box.width < _TABLE_FROM.width or box.height < _TABLE_FROM.height:
        tree = _TREE_HEIGHT_MIN if box.width < _SIDE_BY_SIDE_WIDTH else 0
        return rows if spare >= rows + tree else 0
    return min(rows, spare if spare >= _PANEL_HEIGHT_MIN else box.height // 3)


def _paint_cluster_and_group_matrices(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the cluster's membership matrix, and below it a matrix for each group of an external
    system.
    """
    spare = max(box.height // 2, box.height - FIXED_ROWS - len(scene.view.nodes))
    top, groups = box.split_bottom(min(group_panels_total_height(scene, box.width), spare))
    has_history = box.width >= _SIDE_BY_SIDE_WIDTH
    matrix, history = top.split_left(box.width - _SIDE_WIDTH_MIN * has_history)
    paint_matrix_panel(frame, scene, matrix)
    paint_disagreements_panel(frame, scene, history)
    paint_membership_groups(frame, scene, groups)


def _paint_latest_member_change(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the gossip tree. An external system doesn't date the changes before the first poll, so
    its disagreements are listed until there is a change.
    """
    if engine_info(scene.view) is not None and latest_membership_change(scene) is None:
        paint_disagreements_panel(frame, scene, box)
    else:
        paint_gossip_tree_panel(frame, scene, box)
