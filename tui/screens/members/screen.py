"""The Members tab: each node's view of the others, how the latest change spread, and past disagreements."""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.scene import Scene
from tui.screens.chrome.layout import body_box
from tui.screens.chrome.painter import paint_chrome
from tui.screens.members.disagreements import paint_disagreements_panel, paint_lag_panel
from tui.screens.members.gossip_tree import (
    SPREAD_HEIGHT,
    latest_change,
    paint_gossip_tree_panel,
    paint_spread_panel,
    spread_comparison,
)
from tui.screens.observed.groups import paint_groups, preferred_groups_height
from tui.screens.panels.matrix_tiles import FIXED_ROWS, paint_matrix_panel
from tui.status.state.system import engine_info

_SIDE_BY_SIDE_WIDTH: Final = 100
_SIDE_WIDTH_MIN: Final = 44
_HISTORY_HEIGHT_MIN: Final = 7
_GOSSIP_HEIGHT: Final = 24
_PANEL_HEIGHT_MIN: Final = 4


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "matrix")
    box = body_box(width, height)
    if scene.view.observed.groups:
        _paint_cluster_and_groups(frame, scene, box)
    elif width >= _SIDE_BY_SIDE_WIDTH and engine_info(scene.view) is not None:
        _paint_external_system(frame, scene, box)
    elif width >= _SIDE_BY_SIDE_WIDTH:
        _paint_side_by_side(frame, scene, box)
    else:
        _paint_stacked_layout(frame, scene, box)
    return frame


def _paint_cluster_and_groups(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the cluster's membership matrix, and below it a matrix for each group of an external
    system.
    """
    spare = max(box.height // 2, box.height - FIXED_ROWS - len(scene.view.nodes))
    top, groups = box.split_bottom(min(preferred_groups_height(scene, box.width), spare))
    has_history = box.width >= _SIDE_BY_SIDE_WIDTH
    matrix, history = top.split_left(box.width - _SIDE_WIDTH_MIN * has_history)
    paint_matrix_panel(frame, scene, matrix)
    paint_disagreements_panel(frame, scene, history)
    paint_groups(frame, scene, groups)


def _paint_external_system(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the tab for an external system. The order in which the nodes detected a change gets a
    panel only if there was a change.
    """
    nodes, news = len(scene.view.nodes), latest_change(scene)
    rows = max(_HISTORY_HEIGHT_MIN, min(nodes + 3, box.height // 3))
    rows = rows if box.height - rows >= nodes + FIXED_ROWS else 0
    left_width = box.width - max(_SIDE_WIDTH_MIN, box.width * 9 // 25)
    if news is None:
        matrix, bottom = box.split_bottom(rows)
        lag, history = bottom.split_left(left_width)
    else:
        left, right = box.split_left(left_width)
        matrix, lag = left.split_bottom(rows)
        tree, history = right.split_top(min(2 * nodes + 4, box.height - rows))
        paint_gossip_tree_panel(frame, scene, tree, with_forecast=True)
    paint_matrix_panel(frame, scene, matrix)
    paint_lag_panel(frame, scene, lag)
    paint_disagreements_panel(frame, scene, history)


def _paint_stacked_layout(frame: Frame, scene: Scene, box: Box) -> None:
    nodes = len(scene.view.nodes)
    spare = box.height - FIXED_ROWS - nodes
    rows = min(spare, max(_HISTORY_HEIGHT_MIN, box.height // 3))
    matrix, below = box.split_bottom(rows if rows >= _PANEL_HEIGHT_MIN else 0)
    paint_matrix_panel(frame, scene, matrix)
    tree, history = below.split_left(_SIDE_WIDTH_MIN - 2 if box.width >= 76 else box.width)
    paint_gossip_tree_panel(frame, scene, tree, with_forecast=True)
    paint_disagreements_panel(frame, scene, history)


def _paint_side_by_side(frame: Frame, scene: Scene, box: Box) -> None:
    nodes = len(scene.view.nodes)
    left, right = box.split_left(box.width - max(_SIDE_WIDTH_MIN, box.width * 9 // 25))
    history_rows = max(_HISTORY_HEIGHT_MIN, box.height // 4)
    if box.height < 2 * history_rows:
        history_rows = 0
    has_lag = box.height - history_rows >= nodes + FIXED_ROWS
    lag_rows = min(history_rows, max(nodes + 3, _HISTORY_HEIGHT_MIN))
    matrix, lag = left.split_bottom(lag_rows if has_lag else 0)
    gossip_rows = max(_GOSSIP_HEIGHT, 2 * nodes + 8 + SPREAD_HEIGHT)
    gossip, history = right.split_top(min(gossip_rows, box.height - history_rows))
    has_spread = gossip.height >= 2 * SPREAD_HEIGHT and spread_comparison(scene) is not None
    tree, spread = gossip.split_bottom(SPREAD_HEIGHT if has_spread else 0)
    paint_matrix_panel(frame, scene, matrix)
    paint_lag_panel(frame, scene, lag)
    paint_gossip_tree_panel(frame, scene, tree, with_forecast=not has_spread)
    paint_spread_panel(frame, scene, spread)
    paint_disagreements_panel(frame, scene, history)
