"""Draws the parts that a large card adds to the Overview's card: the master's band and the value."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.values.members import NodeId
from tui.draw.big_font import render_large_text
from tui.draw.frame import CellStyle, Frame
from tui.draw.node_box import paint_centred
from tui.draw.panel import Box, first_fitting, fit
from tui.glyphs import SETS
from tui.scene import Scene
from tui.screens.large.tiles import MASTER_FILL, paint_tile, supports_half_blocks

BODY_ROWS: Final = (8, 5, 4, 2)
"""The heights of a card's value and note that suit the sizes of the large font."""
BODY: Final = CellStyle("muted", "bar.bg")


class CardBody(NamedTuple):
    value: str = ""
    note: str = ""
    style: CellStyle = BODY
    brief_note: str = ""


def paint_crown(frame: Frame, scene: Scene, row: Box) -> None:
    title = first_fitting([f"{SETS[scene.glyphs].crown} MASTER", "MASTER"], row.width)
    paint_tile(frame, row, [title], MASTER_FILL, half_blocks=False)


def paint_body(frame: Frame, scene: Scene, name: NodeId, body: CardBody, box: Box) -> None:
    area, note = box.split_bottom(1)
    text = first_fitting([body.note], box.width) or fit(body.brief_note or body.note, box.width)
    paint_centred(frame, note, text, body.style)
    # The large font has only capitals, so it would misrepresent any other value.
    is_large = body.value.isupper() and supports_half_blocks(scene)
    letters = render_large_text(body.value, area.width, 2 * area.height) if is_large else None
    if letters is None or len(letters) > area.height:
        paint_centred(frame, area if body.note else box, fit(body.value, box.width), body.style)
        return
    paint_centred(frame, area, "", body.style)
    frame.add_alt_text(f"{name} {body.value}")
    for y, row in enumerate(letters, area.y + (area.height - len(letters) + 1) // 2):
        frame.text(area.x, y, row.center(area.width), body.style.fg, bg=body.style.bg)
