"""Draws the steps that show something else than the cluster: tables, and the comparison of the designs.

On a phone, one unit is at least one CSS pixel.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.experiments.compare.cart_story import CartStory
from cluster.experiments.compare.rerun import COMPARED_DESIGNS
from masterless.site.pictures.svg import Markup, Point, centred_text, element, rectangle
from tui.explain.cart_texts import DEFINITIONS, CartCard, cart_cards, price_text

_WIDTH: Final = 380
_HEIGHT: Final = 316
"""A phone's picture is wider than it is high."""
_ROW_PITCH_MAX: Final = 62
_CARD_WIDTH: Final = 122
_CARD_GAP: Final = 7


class Row(NamedTuple):
    name: str
    detail: str
    role: str


def table_figure(title: str, rows: Sequence[Row]) -> Markup:
    """Return rows that have a coloured name on the left, and its detail on the right."""
    pitch = min(_ROW_PITCH_MAX, _HEIGHT / max(1, len(rows)))
    top = (_HEIGHT - pitch * (len(rows) - 1)) / 2
    parts: list[Markup] = []
    for index, row in enumerate(rows):
        y, height = top + index * pitch, pitch * 0.84
        group = element(
            "g",
            rectangle(Point(_WIDTH / 2, y), _WIDTH, height, corner=8, style="card"),
            rectangle(Point(80, y), 160, height, corner=8, style="badge"),
            centred_text(row.name, Point(80, y), size=16, width=166, style="badge"),
            centred_text(row.detail, Point(270, y), size=16, width=240),
            class_=row.role,
        )
        parts.append(group)
    return _figure(parts, " ".join((f"{title}.", *(f"{row.name}: {row.detail}." for row in rows))))


def designs_figure(stories: Sequence[CartStory], *, states_choice: bool) -> Markup:
    """Return a row for each design, with both sides of the split and the cart after the heal."""
    pitch = _HEIGHT / len(COMPARED_DESIGNS)
    parts: list[Markup] = []
    descriptions: list[str] = []
    for index, story in enumerate(stories):
        detail = f"price: {price_text(story)}" if states_choice else DEFINITIONS[story.design]
        cards = cart_cards(story)
        row = element(
            "g",
            *_design_title(story.design, detail),
            *(_cart_card(card, column) for column, card in enumerate(cards)),
            element("path", class_="wall", d=f"M{_CARD_WIDTH + _CARD_GAP / 2} 36v64"),
            transform=f"translate(0 {index * pitch:.0f})",
        )
        parts.append(row)
        descriptions.append(f"{story.design}, {detail}.")
        descriptions += (f"{card.title}, {card.read[0]}, {card.write[0]}." for card in cards)
    return _figure(parts, " ".join(descriptions))


def _design_title(name: str, detail: str) -> tuple[Markup, Markup]:
    return (
        centred_text(name, Point(_WIDTH / 2, 9), size=15, width=_WIDTH, style="design"),
        centred_text(detail, Point(_WIDTH / 2, 25), size=12.5, width=_WIDTH * 1.15, style="note"),
    )


def _cart_card(card: CartCard, column: int) -> Markup:
    x = column * (_CARD_WIDTH + _CARD_GAP) + _CARD_WIDTH / 2
    (read, read_role), (write, write_role) = card.read, card.write

    def line(text: str, y: float, style: str) -> Markup:
        # Lower-case words are narrower than `centred_text` assumes.
        return centred_text(text, Point(x, y), size=11.5, width=_CARD_WIDTH * 1.15, style=style)

    return element(
        "g",
        rectangle(Point(x, 68), _CARD_WIDTH, 64, corner=8, style="card"),
        rectangle(Point(x, 89), _CARD_WIDTH, 22, corner=8, style="badge"),
        line(card.title, 47, "note"),
        line(read, 66, "note warn" if read_role == "warn" else ""),
        line(write, 89, "badge"),
        class_=write_role,
    )


def _figure(parts: Sequence[Markup], description: str) -> Markup:
    return element(
        "svg",
        *parts,
        xmlns="http://www.w3.org/2000/svg",
        viewBox=f"0 0 {_WIDTH} {_HEIGHT}",
        role="img",
        aria_label=description,
        data_id=description,
    )
