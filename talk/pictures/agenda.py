"""Diagram of the talk's parts, with the current part highlighted."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.util.glyphs import SETS
from cluster.util.text_width import text_width
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit
from tui.draw.tiles import paint_centred, paint_tile
from tui.scene import Scene, supports_half_blocks


def paint_agenda(
    scene: Scene, sections: Sequence[str], current_section: int, width: int, height: int
) -> Frame:
    """Draw a numbered list of the parts of the talk.

    `current_section` is the number of the current part, starting at 1. It is 0 before the first part
    begins.
    """
    frame = Frame(width, height)
    if not sections:
        hint = "name the parts of the talk with the `part` setting"
        paint_centred(frame, Box(0, 0, width, height), height // 2, hint, "muted")
        return frame
    pitch = max(1, min(3, (height + 1) // len(sections)))
    frame.too_small = len(sections) > height
    list_width = min(width, max(map(text_width, sections)) + 13)
    left = (width - list_width) // 2
    top = max(0, (height - pitch * (len(sections) - 1) - 1) // 2)
    for number, name in enumerate(sections, 1):
        y = top + (number - 1) * pitch
        mark = SETS[scene.glyphs].yes if number < current_section else " "
        role, number_role, fill = "muted" if number < current_section else "title", "accent", ""
        if number == current_section:
            box = Box(left, y - 1, list_width, 3) if pitch > 1 else Box(left, y, list_width, 1)
            paint_tile(frame, box, [], "accent", half_blocks=supports_half_blocks(scene))
            mark, role, number_role, fill = SETS[scene.glyphs].here, "badge", "badge", "accent"
        frame.text(left + 2, y, mark, "badge" if fill else "good", bg=fill, bold=True)
        frame.text(left + 4, y, f"{number:>2}", number_role, bg=fill, bold=True)
        frame.text(
            left + 9, y, fit(name, list_width - 10), role, bg=fill, bold=number >= current_section
        )
    return frame
