"""The guided demo's comparison: what each design does with one cart in the same split.

    failover    one master, which is replaced whenever it seems dead
                n1 n2 n3: master n1 ┃  n4 n5: master n4       after the heal
                    read: eggs      ┃ read: eggs (stale)  →     cart: rice
                 write rice: saved  ┃  write jam: saved          jam LOST

Each design keeps its place while later steps add the other designs.
"""

from __future__ import annotations

from typing import Final

from cluster.config import ArchitectureName
from cluster.experiments.compare.cart_story import CartStory
from cluster.experiments.compare.rerun import COMPARED_DESIGNS
from tui.draw.frame import ColourRole, Frame
from tui.draw.panel import Box, dim_legend_entries, fit, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.cart_texts import DEFINITIONS, CartCard, cart_cards, price_text, sacrifice_text
from tui.scene import Scene

_LABEL_WIDTH: Final = len("masterless  ")
_CARD_ROWS: Final = 3
_TALL_CARD_ROWS: Final = 5
_CARD_WIDTHS: Final = range(len("n1 n2 n3: master n1"), 33)
_GAP: Final = 3
"""Columns between two cards, which have the wall or the arrow."""
_CARDS_WIDTH: Final = 3 * _CARD_WIDTHS[0] + 2 * _GAP
"""The least width of three cards side by side. In a narrower place, each card is a line of text."""
_DESIGN_ROWS: Final = 1 + _CARD_ROWS
_NARROW_DESIGN_ROWS: Final = 8
_NARROW_DESIGN_WIDTH: Final = 52


def paint_designs(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the designs that the current step names."""
    designs = scene.step_picture.designs
    stories = {story.design: story for story in scene.compare.carts}
    if stories:
        frame.pictures.add("compare")
    inner = paint_panel(
        frame,
        box,
        "The same split in each design",
        status=["simulated"],
        legend=dim_legend_entries(_setting_text(scene)),
    )
    places = _design_places(inner)
    for name, place in zip(designs[-len(places) :], places, strict=False):
        picture = Frame(place.width, place.height)
        below_title = _paint_title(picture, scene, name, stories.get(name))
        if name not in stories:
            _paint_missing_story(picture, scene, below_title)
        elif place.width < _CARDS_WIDTH:
            _paint_cards_as_lines(picture, below_title, stories[name])
        else:
            _paint_cards(picture, scene, below_title, stories[name])
        frame.paste(picture, place.x, place.y)


def _setting_text(scene: Scene) -> str:
    if not scene.compare.carts:
        return ""
    before = scene.compare.carts[0].before
    return f"The cart held {before}. Each side reads it and writes it, the left side first."


def _design_places(box: Box) -> list[Box]:
    """Return a place for each design that fits. The places are side by side in a low window."""
    count = len(COMPARED_DESIGNS)
    if box.height < count * _DESIGN_ROWS and box.width >= count * _NARROW_DESIGN_WIDTH:
        width = box.width // count
        return [Box(box.x + index * width, box.y, width - 2, box.height) for index in range(count)]
    needed = _DESIGN_ROWS if box.width >= _CARDS_WIDTH else _NARROW_DESIGN_ROWS
    count = max(1, min(count, box.height // needed))
    height = box.height // count
    margin = int(height > needed)
    return [
        Box(box.x, box.y + index * height + margin, box.width, height - margin)
        for index in range(count)
    ]


def _paint_title(
    frame: Frame, scene: Scene, name: ArchitectureName, story: CartStory | None
) -> Box:
    """Draw a design's name with its definition or its price, and return the area below them."""
    picture, area = scene.step_picture, Box(0, 0, frame.width, frame.height)
    is_current = picture.states_choice or name == picture.designs[-1]
    text = DEFINITIONS[name]
    if picture.states_choice and story is not None:
        text = f"gives up {sacrifice_text(story)}: {price_text(story)}"
    lines = wrap(text, max(1, area.width - _LABEL_WIDTH))
    frame.text(0, 0, name, "accent" if is_current else "title", bold=True)
    frame.write_lines(_LABEL_WIDTH, 0, lines, "title" if is_current else "muted")
    return area.split_top(len(lines))[1]


def _paint_missing_story(frame: Frame, scene: Scene, box: Box) -> None:
    error, width = scene.compare.carts_error, max(1, box.width - _LABEL_WIDTH)
    if error:
        frame.write_lines(_LABEL_WIDTH, box.y, wrap(f"No result: {error}.", width), "bad")
    else:
        frame.text(_LABEL_WIDTH, box.y, fit("Simulating…", width), "warn")


def _paint_cards_as_lines(frame: Frame, box: Box, story: CartStory) -> None:
    for index, card in enumerate(cart_cards(story)):
        y = box.y + 2 * index
        frame.text(box.x, y, card.title, "muted")
        frame.write_spans(box.x + 2, y + 1, [card.read, (", ", "muted"), card.write])


def _paint_cards(frame: Frame, scene: Scene, box: Box, story: CartStory) -> None:
    """Draw both sides with a wall between them, and an arrow to the cart after the heal."""
    x = min(_LABEL_WIDTH, box.width - _CARDS_WIDTH)
    width = min(_CARD_WIDTHS[-1], (box.width - x - 2 * _GAP) // 3)
    height = _TALL_CARD_ROWS if box.height > _TALL_CARD_ROWS else _CARD_ROWS
    places = [Box(x + index * (width + _GAP), box.y, width, height) for index in range(3)]
    for card, place in zip(cart_cards(story), places, strict=True):
        _paint_card(frame, place, card)
    wall = "|" if scene.glyphs == "ascii" else "┃"
    frame.write_lines(places[0].right + 1, box.y, [wall] * height, "bad")
    frame.text(places[1].right + 1, box.y + height // 2, "→", "title")


def _paint_card(frame: Frame, box: Box, card: CartCard) -> None:
    def paint_row(y: int, text: str, role: ColourRole, background: ColourRole) -> None:
        row = fit(text, box.width).center(box.width)
        frame.text(box.x, y, row, role, bg=background, bold=True)

    paint_row(box.y, card.title, "title", "done.bg")
    paint_row(box.y + 1, *card.read, "bar.bg")
    (text, background), rows = card.write, range(box.y + 2, box.bottom)
    for y in rows:
        paint_row(y, text if y == rows[len(rows) // 2] else "", "badge", background)
