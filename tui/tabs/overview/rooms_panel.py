"""The Rooms panel of an application whose rooms are known, such as the talk's Elixir quiz."""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Frame
from tui.draw.panel import Box, paint_panel
from tui.panels.members.membership_panel import membership_status, paint_membership_panel
from tui.panels.room_tiles import RoomOptions, paint_room_tiles
from tui.scene import Scene

_ROWS_PER_NODE: Final = 3
_FIXED_ROWS: Final = 4
"""Rows of the borders, the legend and the divider of a split."""


def rooms_panel_height(scene: Scene) -> int:
    """Return the height in which the rooms have large tiles."""
    return _ROWS_PER_NODE * len(scene.view.nodes) + _FIXED_ROWS


def paint_rooms_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw each node's rooms. If they don't fit, draw the nodes without them."""
    content = box.inset(2, 1)
    fault_times = (mark.at for mark in scene.view.marks if mark.kind == "fault")
    options = RoomOptions(arrived_since=max(fault_times, default=None))
    tiles = paint_room_tiles(scene, content.width, content.height, options)
    if tiles is None:
        paint_membership_panel(frame, scene, box)
        return
    status, role = membership_status(scene)
    paint_panel(frame, box, "Rooms", status=status, status_role=role)
    frame.paste(tiles, content.x, content.y)
