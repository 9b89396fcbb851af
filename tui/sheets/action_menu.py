"""Draws offers: the menu of a node or a message, and the buttons of a prompt."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.util.glyphs import SETS
from cluster.util.text_width import text_width
from tui.actions.model import OFFER_TARGET, Offer
from tui.chrome.layout import body_box
from tui.draw.frame import ClickRegion, Frame
from tui.draw.panel import Box, fit, paint_badge
from tui.scene import Scene
from tui.sheets.sheet import centered_box, paint_popup

MENU_PAGE_TARGET: Final = "menu-page:"
"""Prefix of the click target that scrolls the menu, which is followed by the new first row."""


class MenuView(NamedTuple):
    title: str
    offers: Sequence[Offer]
    highlighted: str | None
    first_row: int


def paint_action_menu(
    frame: Frame, scene: Scene, menu: MenuView, anchor: ClickRegion | None
) -> None:
    """Draw the menu beside the clicked region, or else in the middle of the screen."""
    offers = menu.offers
    widths = [text_width(offer.label) + len(offer.key) for offer in offers]
    width = max(text_width(menu.title), *widths) + 8
    box = _place_menu(body_box(frame.width, frame.height), width, len(offers) + 2, anchor)
    rows = box.height - 2
    if rows < 1:
        return
    first = menu.first_row if menu.first_row < len(offers) and rows < len(offers) else 0
    ids = [offer.id for offer in offers]
    if menu.highlighted in ids:
        first = ids.index(menu.highlighted) // rows * rows
    visible = offers[first : first + rows]
    hidden = len(offers) - len(visible)
    uncovered = [part for hit in frame.hits for part in _outside(hit, box)]
    legend = [[(f"{hidden} more", "accent")]] if hidden else []
    paint_popup(frame, box, menu.title, [], legend=legend)
    frame.hits = uncovered
    for y, offer in enumerate(visible, box.y + 1):
        row = Box(box.x + 1, y, box.width - 2, 1)
        _paint_row(frame, scene, row, offer, is_highlighted=offer.id == menu.highlighted)
    if hidden:
        frame.add_hitbox(box.x, box.bottom - 1, box.width, 1, f"{MENU_PAGE_TARGET}{first + rows}")


def _place_menu(area: Box, width: int, height: int, anchor: ClickRegion | None) -> Box:
    box = centered_box(area, width, height)
    if anchor is None:
        return box
    x, y = anchor.x + anchor.width, anchor.y
    if x + box.width > area.right:
        x = anchor.x - box.width
    if x < area.x:
        x, y = box.x, anchor.y + anchor.height
        if y + box.height > area.bottom:
            y = anchor.y - box.height
    x = min(x, area.right - box.width)
    y = max(area.y, min(y, area.bottom - box.height))
    return Box(x, y, box.width, box.height)


def _outside(hit: ClickRegion, box: Box) -> list[ClickRegion]:
    """Return the parts of a click target that stay usable while `box` covers the screen."""
    right = hit.x + hit.width
    if hit.y >= box.bottom or hit.y + hit.height <= box.y or hit.x >= box.right or right <= box.x:
        return [hit]
    left_part = ClickRegion(hit.x, hit.y, box.x - hit.x, hit.height, hit.target)
    right_part = ClickRegion(box.right, hit.y, right - box.right, hit.height, hit.target)
    return [part for part in (left_part, right_part) if part.width > 0]


def _paint_row(frame: Frame, scene: Scene, row: Box, offer: Offer, *, is_highlighted: bool) -> None:
    glyphs = SETS[scene.glyphs]
    role, key_role, bg = "title", "accent", "sheet.bg"
    if is_highlighted:
        role, key_role, bg = "badge", "badge", "accent"
    suffix = glyphs.yes if offer.chosen else offer.key
    frame.text(row.x, row.y, (glyphs.here if is_highlighted else "").ljust(row.width), role, bg=bg)
    label = fit(offer.label, row.width - len(suffix) - 3)
    frame.text(row.x + 1, row.y, label, role, bg=bg, bold=is_highlighted)
    frame.text_right(row.right - 1, row.y, suffix, key_role, bg=bg)
    frame.add_hitbox(row.x, row.y, row.width, 1, OFFER_TARGET + offer.id)


def paint_prompt_buttons(frame: Frame, offers: Sequence[Offer]) -> None:
    """Draw a row of buttons above the input line."""
    x, y = 1, frame.height - 2
    frame.remove_click_targets(y, 1)
    frame.text(0, y, " " * frame.width, bg="sheet.bg")
    for index, offer in enumerate(offers):
        reserved = sum(text_width(later.label) + 3 for later in offers[index + 1 :])
        label = fit(offer.label, max(1, frame.width - x - reserved - 2))
        end = paint_badge(frame, x, y, label, "accent")
        frame.add_hitbox(x, y, end - x, 1, OFFER_TARGET + offer.id)
        x = end + 1
