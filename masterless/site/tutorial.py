"""The tutorial inside the page. The page imports this module when the visitor first opens it."""

from __future__ import annotations

import pickle
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import chain
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.observe.view.screen_names import TABS_BY_NAME
from masterless.cli.commands.learn import SEED
from masterless.site.bridge import PROGRESS_FILE, Page
from masterless.site.content import (
    PLACES,
    ButtonGroup,
    Card,
    CardParagraph,
    PageButton,
    PageStatus,
    Picture,
    Place,
    button_groups,
    lesson_fragment,
    lesson_list_status,
    main_buttons,
    plain_card,
)
from masterless.site.controls import control_groups, needed_group
from masterless.site.lesson_places import (
    LessonPlace,
    PageLessonBackend,
    format_place,
    parse_place,
    try_reach,
)
from masterless.site.page_app import (
    LESSON_LIST,
    VERDICT_CHARACTERS,
    PageApp,
    page_diagram,
    with_hint_notes,
)
from masterless.site.pictures.arrows import with_request_arrows
from masterless.site.pictures.lesson_picture import focus_diagram
from talk.learn.app import TutorialApp
from talk.learn.card_text import Paragraph, card_sections, challenge_text
from talk.learn.hashing_panels import WIDE_PANELS
from talk.learn.lesson import Lesson, manual_page_name
from talk.learn.menu import LessonMenu
from talk.learn.offers import needed_kinds
from talk.learn.progress import CompletedLessons
from talk.learn.screen import PREDICT_FIRST, STRIPS, displayed_diagram
from talk.learn.state import LessonState
from talk.pictures.animations import BroadcastTraces
from talk.pictures.lesson_focus import focus_of, focus_scene, lesson_verdict
from tui.actions.model import Offer, OfferGroup
from tui.dashboard.selection import open_screen
from tui.draw.frame import StyledText
from tui.draw.themes import AppearanceOptions
from tui.pictures.cluster.diagram import ClusterDiagram
from tui.scene import Scene

_GUIDED_PLACES: Final[dict[OfferGroup, Place]] = {
    group: place if group in ("views", "answers") else "more" for group, place in PLACES.items()
}
"""A guided step needs only its answers and its main button, so the other actions are collapsed."""


@cache
def load_lessons() -> tuple[Sequence[Lesson], BroadcastTraces]:
    """Return the lessons that the build has parsed, and the animation that it has simulated."""
    return pickle.loads(Path("/app/lessons.pickle").read_bytes())


class PageTutorial(PageApp, TutorialApp):
    _returns_to: LessonPlace | None = None
    """The place that the lesson is returning to, without showing the steps before it."""

    def paint(self, now: int) -> None:
        # On a slow device, unread facts would make every node look silent.
        self.feed.apply_all_facts()
        super().paint(now)

    def fragment(self) -> str:
        lesson = self._requested or (self.session and self.session.state.lesson)
        if self.in_menu or not lesson:
            return LESSON_LIST
        tabs = (
            name for name, screen in TABS_BY_NAME.items() if screen == self.state.selection.screen
        )
        tab = next(tabs, "overview")
        return lesson_fragment(lesson) + ("" if tab == "overview" else f"&tab={tab}")

    def try_navigate(self, fragment: str) -> bool:
        self.in_menu = fragment == LESSON_LIST
        if self.in_menu:
            self.completed.reload()
        elif (screen := TABS_BY_NAME.get(fragment.partition("&tab=")[2] or "overview")) is not None:
            self.state.selection = open_screen(self.state.selection, screen)
        return fragment == self.fragment()

    # --- the reader's place ----------------------------------------------------------------------

    async def _switch_lesson(self) -> None:
        assert self._requested is not None
        self._returns_to = parse_place(self.page.places.get(lesson_fragment(self._requested), ""))
        await super()._switch_lesson()

    def action_restart(self) -> None:
        if self.session is not None and not self.in_menu:
            self.page.keep_place(lesson_fragment(self.session.state.lesson), "")
        super().action_restart()

    def _is_starting(self) -> bool:
        return self._returns_to is not None or super()._is_starting()

    def _focus_dashboard_on_step(self) -> None:
        session = self.session
        if session is not None and self._requested is None:
            if self._returns_to is not None and try_reach(session, self._returns_to):
                self._returns_to = None
            if isinstance(session.backend, PageLessonBackend):
                session.backend.is_hurried = self._returns_to is not None
            if self._returns_to is None and session.state.phase == "ready":
                is_left = self.in_menu and session.state.is_complete
                place = "" if is_left else format_place(session.state)
                self.page.keep_place(lesson_fragment(session.state.lesson), place)
        super()._focus_dashboard_on_step()

    # --- the page --------------------------------------------------------------------------------

    def press_button(self, name: str) -> None:
        if name == "cluster":
            self.leave()
        elif name == "dashboard":
            super().press_button("view messages")
        elif name == "tutorial":
            self.perform_offer(f"lesson {self.menu.lesson.number}")
        else:
            super().press_button(name)

    def status(self, scene: Scene, offers: list[Offer]) -> PageStatus:
        if self.in_menu:
            return lesson_list_status(self.menu, self.page.places)
        if (session := self.session) is None or self._is_starting():
            lesson = self.menu.lesson
            place = self._returns_to
            text = f"Returning to step {place.shown + 1}…" if place else "Starting a cluster…"
            card = plain_card(lesson.title, text, caption=lesson.label)
            return PageStatus(mode="tutorial", live=True, card=card)
        state = session.state
        main = _main_buttons(state, offers, session.wait_description)
        main_ids = {button.id for button in main}
        others = [offer for offer in offers if offer.id not in main_ids]
        status = super().status(scene, offers)
        if self._is_lesson_visible():
            others = [offer for offer in others if offer.group != "views"]
            if state.has_open_question:
                status = replace(status, verdict=PREDICT_FIRST, tone="")
            elif scene.stepping is None:
                status = replace(status, verdict=lesson_verdict(scene, VERDICT_CHARACTERS).text)
        status = replace(
            status,
            mode="tutorial",
            live=True,
            card=_lesson_card(state),
            groups=(*_action_groups(state, others), main_buttons(*main)),
            picture=self._picture(state, scene),
        )
        if state.has_unsolved_challenge and state.phase != "failed":
            return _with_challenge_goal(status, state)
        return status

    def _picture(self, state: LessonState, scene: Scene) -> Picture:
        view = displayed_diagram(state)
        if not self._is_lesson_visible() or scene.typing is not None:
            return "terminal"
        if view is None:
            return "none"
        focus = focus_of(view, scene)
        panel = focus.panel
        if panel == "overlay" or (panel in WIDE_PANELS and not focus.ring):
            return "terminal"
        if panel in STRIPS:
            return "strip"
        return "panel" if panel else "diagram"

    def diagram(self, scene: Scene) -> ClusterDiagram:
        view = displayed_diagram(self.session.state) if self.session is not None else None
        if view is None or self.session is None:
            return page_diagram(scene)
        # The client also shows the requests that the lesson sends for the reader.
        sent = tuple(self.session.backend.operations)
        scene = replace(scene, own_requests=replace(scene.own_requests, finished=sent))
        focus = focus_of(view, scene)
        scene = focus_scene(scene, focus)
        diagram = with_request_arrows(focus_diagram(page_diagram(scene), scene, focus), scene)
        if not focus.versions:
            diagram = with_hint_notes(diagram, scene)
        if diagram.pin is not None and (beside := view.options.get("beside")):
            other = page_diagram(replace(scene, followed_key=beside))
            diagram = diagram._replace(compared_pin=other.pin)
        return diagram


def _action_groups(state: LessonState, offers: list[Offer]) -> tuple[ButtonGroup, ...]:
    """Place the actions. Those that the step doesn't need are collapsed."""
    offers = [
        replace(each, label="Lesson") if each.id == "view overview" else each for each in offers
    ]
    if state.has_unsolved_challenge:
        needed = needed_kinds(state.step)
        groups = (
            *button_groups(offers),
            needed_group(offers, needed),
            *control_groups(offers, "more", without=needed),
        )
    elif state.detour:
        groups = (*button_groups(offers), *control_groups(offers, "actions"))
    else:
        groups = (*button_groups(offers, _GUIDED_PLACES), *control_groups(offers, "more"))
    return (*groups, *button_groups(offers, {"lesson": "more"}))


def _with_challenge_goal(status: PageStatus, state: LessonState) -> PageStatus:
    """Reduce the card to the goal, its claims and the hint. The other text goes below the actions."""
    text, claims, hint = challenge_text(state)
    paragraphs = chain.from_iterable((*text[:1], claims, *hint))
    card = Card(
        paragraphs=tuple(CardParagraph(each.text, each.marker) for each in paragraphs),
        caption=f"{state.lesson.label} · {state.step.title}",
    )
    rest = ("".join(words for words, _ in each.text) for each in chain.from_iterable(text[1:]))
    return replace(status, card=card, is_challenge=True, instructions=" ".join(rest))


def _main_buttons(state: LessonState, offers: list[Offer], waiting_text: str) -> list[PageButton]:
    """Return the buttons that move through a lesson. A disabled button says what the lesson awaits."""
    labels = {offer.id: offer.label for offer in offers}
    if "to lesson" in labels:
        return [PageButton("to lesson", labels["to lesson"])]
    if state.has_unsolved_challenge and not state.has_failed_challenge:
        if "hint" in labels and state.hint == len(state.step.hints):
            labels["hint"] = "Hide the hint"
        return [PageButton(name, labels[name]) for name in ("hint", "restart") if name in labels]
    back = PageButton("previous", "Back", disabled="previous" not in labels)
    if "next" in labels:
        return [back, PageButton("next", labels["next"], "primary")]
    label = "Choose an answer" if state.next_action == "choose" else waiting_text or "Running…"
    return [back, PageButton("next", label, "primary", disabled=True)]


def _lesson_card(state: LessonState) -> Card:
    paragraphs = tuple(
        converted
        for section in card_sections(state)
        for paragraph in section
        if not (paragraph.answer and state.has_open_question)
        for converted in _page_paragraphs(paragraph)
    )
    caption = state.lesson.label
    if len(state.lesson.steps) > 1:
        caption += f" · step {state.shown + 1} of {len(state.lesson.steps)}"
    if state.showing_result:
        caption += " · result"
    return Card(state.step.title, paragraphs, caption)


def name_tabs_without_keys(text: StyledText) -> StyledText:
    """Replace the shortcut in "the Ring tab (`2`)" with the button that leads to the page's tabs."""
    spans = list(text)
    for index, (before, _, after) in enumerate(zip(text, text[1:], text[2:], strict=False)):
        if before[0].endswith(" tab (") and after[0].startswith(")"):
            spans[index] = spans[index][0].removesuffix("("), before[1]
            spans[index + 1] = "of the Dashboard", before[1]
            spans[index + 2] = after[0].removeprefix(")"), after[1]
    return spans


def _page_paragraphs(paragraph: Paragraph) -> Iterator[CardParagraph]:
    """Replace the commands that open the manual in a terminal with links. The paragraph itself
    becomes the first link.
    """
    end = len(paragraph.text) - len(paragraph.links)
    text = name_tabs_without_keys(paragraph.text[:end])
    pages: list[tuple[str, str]] = []
    for url, note in zip(paragraph.links, paragraph.text[end:], strict=True):
        if page := manual_page_name(url):
            pages.append((page, f"manual/{page}.html{''.join(url.partition('#')[1:])}"))
        else:
            text.append(note)
    yield CardParagraph(text, paragraph.marker, url=pages[0][1] if pages else "")
    for page, url in pages[1:]:
        yield CardParagraph([(f"Open the manual: {page.rpartition('/')[2]}", "")], url=url)


def _load_completed_lessons(page: Page) -> CompletedLessons:
    """Return the completed lessons. The page stores each change in the browser."""
    return CompletedLessons(
        PROGRESS_FILE, lambda: page.send("progress", text=PROGRESS_FILE.read_text("utf-8"))
    )


def create_lesson_list(page: Page) -> LessonMenu:
    """Create the list of lessons that opens over the running cluster."""
    return LessonMenu(load_lessons()[0], _load_completed_lessons(page))


def create_tutorial(page: Page, lesson_number: int, appearance: AppearanceOptions) -> PageTutorial:
    """Create the tutorial. It starts the lesson with this number, or else shows the list."""
    lessons, film = load_lessons()
    first = next((lesson for lesson in lessons if lesson.number == lesson_number), None)
    if lesson_number and first is None:
        page.send(
            "warning", text=f"This site has no lesson {lesson_number}. Choose one from the list."
        )
    completed = _load_completed_lessons(page)
    app = PageTutorial(lessons, first, lambda: PageLessonBackend(SEED), completed, appearance)
    app.animations.film = film
    return app
