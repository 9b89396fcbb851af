"""Draws the line that gives the next step of the demo's path."""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Button, Frame
from tui.draw.panel import Box, first_fitting, fit, paint_badge
from tui.names import ScreenName
from tui.scene import PathLine

PATH_TABS: Final[tuple[ScreenName, ...]] = ("home", "key", "ring", "compare")
"""The tabs that have the line."""


def paint_path_line(frame: Frame, box: Box, line: PathLine) -> None:
    """Draw the step. A click performs it."""
    x = box.x
    text = first_fitting(line.texts, box.width) or fit(line.texts[-1], box.width)
    # Only the keys' own bars count, because a user's value can have some too.
    for index, part in enumerate(text.split("|", 2 * line.key_count)):
        if index % 2:
            x = paint_badge(frame, x, box.y, part, "accent")
        else:
            x = frame.text(x, box.y, part, "title", bold=True)
    if line.key_count:
        frame.add_hitbox(box.x, box.y, x - box.x, 1, Button("continue"))
