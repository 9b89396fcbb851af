"""Draws the line that gives the next step of the demo's path."""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Button, Frame, StyledText, StyledVariants
from tui.draw.panel import Box, first_fitting, fit, paint_badge
from tui.names import ScreenName
from tui.scene import PathLine
from tui.view.text_width import text_width

PATH_TABS: Final[tuple[ScreenName, ...]] = ("home", "key", "ring", "compare")
"""The tabs that have the line."""
_GAP: Final = 2


def paint_path_line(frame: Frame, box: Box, line: PathLine) -> int:
    """Draw the step, and return the next column. A click performs the step."""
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
    return x


def paint_path_row(frame: Frame, box: Box, line: PathLine) -> None:
    """Draw the step and the remarks that fit beside it, on a screen without a Recovery panel."""
    room = box.right - paint_path_line(frame, box, line)
    right = box.right
    for ((text, role),) in path_remarks(line, room):
        frame.text_right(right, box.y, text, role)
        right -= text_width(text) + _GAP


def path_remarks(line: PathLine, width: int, countdown: tuple[str, ...] = ()) -> list[StyledText]:
    """Return as many remarks as fit in one row. The remaining room goes to longer wordings."""
    position: StyledVariants = line.position, "title"
    by_importance: list[StyledVariants] = [
        (line.hold, "notice"),
        (countdown, "muted"),
        position,
        (line.note, "notice"),
    ]
    kept: list[StyledVariants] = []
    for texts, role in by_importance:
        if texts and text_width(texts[-1]) + _GAP <= width:
            kept.append((texts, role))
            width -= text_width(texts[-1]) + _GAP
    remarks: list[StyledText] = []
    for texts, role in sorted(kept, key=lambda each: each != position):
        width += text_width(texts[-1])
        text = first_fitting(texts, width)
        width -= text_width(text)
        remarks.append([(text, role)])
    return remarks
