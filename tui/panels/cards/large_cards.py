"""Draws the parts that a large card adds to the Overview's card: the master's band and the value."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.util.glyphs import SETS
from cluster.values.members import NodeId
from tui.draw.big_font import render_large_text
from tui.draw.frame import CellStyle, Frame
from tui.draw.panel import Box, first_fitting, fit
from tui.draw.tiles import MASTER_FILL, paint_tile
from tui.pictures.node_box import paint_centred
from tui.scene import Scene, supports_half_blocks

BODY: Final = CellStyle("muted", "bar.bg")
DOWN: Final = CellStyle("bad", "bad.bg", bold=True)


class CardBody(NamedTuple):
    value: str = ""
    note: str = ""
    style: CellStyle = BODY
    brief_note: str = ""
    stored: tuple[str, ...] = ()
    """The stored values that `value` joins. Empty if `value` is a remark, such as "no value"."""
    widest: str = ""
    """A text that sets the size of the letters, so that the figures of several cards are comparable."""


def paint_crown(frame: Frame, scene: Scene, row: Box) -> None:
    title = first_fitting([f"{SETS[scene.glyphs].crown} MASTER", "MASTER"], row.width)
    paint_tile(frame, row, [title], MASTER_FILL, half_blocks=False)


def paint_body(frame: Frame, scene: Scene, name: NodeId, body: CardBody, box: Box) -> None:
    area, note = box.split_bottom(1)
    text = first_fitting([body.note], box.width) or fit(body.brief_note or body.note, box.width)
    paint_centred(frame, note, text, body.style)
    paint_centred(frame, area, "", body.style)
    # The large font has only capitals, so any other value needs its exact spelling below it.
    is_exact = body.value == body.value.upper()
    large, spelling = area.split_bottom(0 if is_exact else 1)
    if (is_exact or body.stored) and (letters := _large_letters(scene, body, large)):
        frame.add_alt_text(f"{name} {body.value}")
        for y, row in enumerate(letters, large.y + (large.height - len(letters) + 1) // 2):
            frame.text(area.x, y, row.center(area.width), body.style.fg, bg=body.style.bg)
        if not is_exact:
            paint_centred(frame, spelling, body.value, body.style)
    elif len(body.stored) > 1:
        _paint_siblings(frame, body, area)
    else:
        paint_centred(frame, area if body.note else box, fit(body.value, box.width), body.style)


def _large_letters(scene: Scene, body: CardBody, box: Box) -> list[str]:
    """Return the rows of a value in the large font, or no rows if they don't fit."""
    if not supports_half_blocks(scene):
        return []
    letters = render_large_text(body.widest or body.value, box.width, 2 * box.height) or []
    if body.widest:
        letters = render_large_text(body.value, box.width, 2 * len(letters)) or []
    return letters if len(letters) <= box.height else []


def _paint_siblings(frame: Frame, body: CardBody, box: Box) -> None:
    lines = body.stored if len(body.stored) <= box.height else (f"{len(body.stored)} values",)
    for y, line in enumerate(lines, box.y + (box.height - len(lines) + 1) // 2):
        paint_centred(frame, box._replace(y=y, height=1), fit(line, box.width), body.style)
