"""The rows of a screen: two for the tabs and the verdict, the screen's own, the timeline and the footer."""

from __future__ import annotations

from typing import Final

from tui.draw.panel import Box

HEADER_ROWS: Final = 2
TIMELINE_MIN_HEIGHT: Final = 30
"""Terminal height in rows from which the timeline is shown."""


def body_box(width: int, height: int) -> Box:
    """Return the area that a screen fills with its panels."""
    footer_rows = 2 if height >= TIMELINE_MIN_HEIGHT else 1
    return Box(0, HEADER_ROWS, width, max(0, height - HEADER_ROWS - footer_rows))


def screen_height_for(body_rows: int) -> int:
    """Return the height of a screen whose `body_box` has this many rows."""
    height = body_rows + HEADER_ROWS + 1
    return height if height < TIMELINE_MIN_HEIGHT else height + 1
