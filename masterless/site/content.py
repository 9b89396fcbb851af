"""The text and the buttons that the page shows as HTML. `page/content.js` only displays these values."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Mapping
from itertools import groupby
from typing import TYPE_CHECKING, Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.details.key_copies import KeyCopies
from tui.actions.model import GROUP_TITLES, Offer, OfferGroup
from tui.draw.frame import StyledText

if TYPE_CHECKING:
    from talk.learn.lesson import Lesson
    from talk.learn.menu import LessonMenu

Place = Literal["views", "choices", "actions", "more", "dock"]
"""The element that holds a group of buttons. The dock is always visible, and `more` is collapsed."""
Picture = Literal["diagram", "terminal", "panel", "strip", "none"]
"""What the page shows beside the card: the cluster as SVG, the dashboard's frames, both, or nothing.

Both are shown for a lesson's panel. A phone has room for the SVG only if that panel is a strip.
"""
PLACES: Final[dict[OfferGroup, Place]] = {
    "views": "views",
    "answers": "choices",
    "prompt": "dock",
    "message": "dock",
    "messages": "actions",
    "steps": "actions",
    "nodes": "actions",
}
"""The place of each group of offers whose members vary. `controls` has the fixed buttons."""
_SELECTIONS: Final = ("views", "answers", "nodes", "messages")
"""The groups in which a button selects something."""
_FIRST_VIEWS: Final = ("view overview", "view members", "view messages", "view recovery")
"""The tabs that a phone shows without scrolling."""


class PageButton(Struct, frozen=True):
    id: str
    label: str
    style: Literal["", "primary", "bad", "warn", "done"] = ""
    chosen: bool | None = None
    """Whether the button is selected, or None if it doesn't select anything."""
    detail: str = ""
    disabled: bool = False


class ButtonGroup(Struct, frozen=True):
    id: str
    title: str
    place: Place
    buttons: tuple[PageButton, ...]


class CardParagraph(Struct, frozen=True):
    text: StyledText
    marker: tuple[str, str] = ("", "")
    url: str = ""
    """The relative URL that the paragraph links to, or an empty string."""


class Card(Struct, frozen=True):
    title: str = ""
    paragraphs: tuple[CardParagraph, ...] = ()
    caption: str = ""
    """A line above the title, such as the position in a lesson."""
    story: str = ""
    """Identifies a series of cards. The page scrolls to the first card of each series."""


class PageStatus(Struct, frozen=True):
    """Everything that the page shows outside the picture."""

    mode: Literal["cluster", "tutorial", "list"] = "cluster"
    live: bool = False
    """Whether the frame shows the present of a cluster, or the tutorial."""
    verdict: str = ""
    tone: str = ""
    notice: str = ""
    card: Card = Card()
    groups: tuple[ButtonGroup, ...] = ()
    picture: Picture = "terminal"
    is_challenge: bool = False
    """Whether the card is a goal, which must stay visible while the actions scroll."""
    instructions: str = ""
    """A paragraph below the actions."""
    is_typing: bool = False


COLOUR_KEY: Final = (
    "A value is blue if it is the newest, and grey if it is outdated or its node is down. A hint is "
    "amber, and a concurrent value is violet. A slice of the ring turns amber or red while a "
    "replica is down or cut off, and grey if the selected node stores it."
)
BACK_TO_CLUSTER: Final = PageButton("cluster", "Back to the cluster")


def plain_card(title: str, *texts: str, caption: str = "", story: str = "") -> Card:
    paragraphs = tuple(CardParagraph([(text, "")]) for text in texts if text)
    return Card(title, paragraphs, caption, story)


def highlight_data(card: Card, copies: KeyCopies, term: str = "") -> Card:
    """Colour the followed key and its values in a plain card, so that they don't read as words.
    Emphasize `term` in the last paragraph.
    """
    data = {copies.key, *(value for copy in copies.nodes.values() for value in copy.values)}
    data.update(write.value for write in copies.writes)

    def coloured(text: str) -> StyledText:
        runs = groupby(filter(None, re.split(r"([\w+]+)", text)), key=data.__contains__)
        return [("".join(run), "accent" if is_data else "") for is_data, run in runs]

    texts = ["".join(text for text, _ in paragraph.text) for paragraph in card.paragraphs]
    paragraphs = [CardParagraph(coloured(text)) for text in texts]
    if term and texts and (found := re.search(re.escape(term), texts[-1], re.IGNORECASE)):
        before, after = texts[-1][: found.start()], texts[-1][found.end() :]
        paragraphs[-1] = CardParagraph([*coloured(before), (found[0], "title"), *coloured(after)])
    return replace(card, paragraphs=tuple(paragraphs))


def main_buttons(*buttons: PageButton) -> ButtonGroup:
    return ButtonGroup("main", "Main actions", "dock", buttons)


def button_groups(
    offers: Iterable[Offer], places: Mapping[OfferGroup, Place] = PLACES
) -> tuple[ButtonGroup, ...]:
    """Convert offers to groups of buttons, in the order of `places`."""
    buttons: dict[OfferGroup, list[PageButton]] = {group: [] for group in places}
    for offer in sorted(offers, key=lambda offer: offer.id not in _FIRST_VIEWS):
        if offer.group in places:
            chosen = offer.chosen if offer.chosen or offer.group in _SELECTIONS else None
            buttons[offer.group].append(PageButton(offer.id, offer.label, chosen=chosen))
    return tuple(
        ButtonGroup(group, GROUP_TITLES[group], places[group], tuple(members))
        for group, members in buttons.items()
        if members
    )


def lesson_fragment(lesson: Lesson) -> str:
    return f"lesson={lesson.number}"


def lesson_list_status(menu: LessonMenu, places: Container[str]) -> PageStatus:
    """Return the page that lists the lessons, with a group for each part of the course. `places` has
    the fragments of the lessons that the visitor has left in the middle.
    """
    parts: dict[str, list[PageButton]] = {}
    completed = [each for each in menu.lessons if each.progress_id in menu.completed.names]
    for lesson in menu.lessons:
        is_done, detail = lesson in completed, lesson.terms
        if is_done:
            detail = "✓ Completed"
        elif lesson_fragment(lesson) in places:
            detail = "▸ In progress"
        button = PageButton(
            f"lesson {lesson.number}",
            f"{lesson.number}. {lesson.title}",
            style="done" if is_done else "",
            chosen=lesson is menu.lesson,
            detail=detail,
        )
        parts.setdefault(lesson.part or "More lessons", []).append(button)
    groups = [
        ButtonGroup(f"part {part}", part, "choices", tuple(buttons))
        for part, buttons in parts.items()
    ]
    start = PageButton("tutorial", f"Open {menu.lesson.label.lower()}", "primary")
    progress = f"You have completed {len(completed)} of {len(menu.lessons)}."
    return PageStatus(
        mode="list",
        live=True,
        card=plain_card("Lessons", f"Each lesson takes about five minutes. {progress}"),
        groups=(*groups, main_buttons(BACK_TO_CLUSTER, start)),
        picture="none",
    )
