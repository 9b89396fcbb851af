"""The lesson format, which is a deck with one slide per step. See docs/reference/writing-decks.md."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.sim.stepping.steps import MESSAGE_KINDS, STEP_SYNTAX
from talk.deck.markdown import join_lines
from talk.deck.model import (
    BEGIN,
    Act,
    Block,
    Cue,
    Deck,
    DeckError,
    Diagram,
    Hold,
    Say,
    Show,
    Sleep,
    Slide,
    StyledRun,
    Wait,
    diagrams_of,
)
from talk.deck.parser import read_deck, read_deck_text
from talk.deck.titles import with_heading_as_title
from talk.deck.vocabulary import BEAM, LIVES, MASTER, STEP_VERBS, DiagramKind
from talk.slideshow.key_measures import LESSON_MEASURES

BUNDLED: Final = Path(__file__).resolve().parents[1] / "lessons"
_RING: Final = DiagramKind(
    "ring", "", "right", "the ring, with the position and the replicas of a key"
)
"""The view that only lessons have."""
VIEWS: Final = ("cluster", "nodes", "ring", "matrix", "sequence", "events", "overlay")
"""The kinds of `live` block that a lesson can show."""
PANELS: Final = ("address", "modulo", "scores", "ranking", "moves", "versions", "steps")
"""The values of a view's `panel` option, which replaces its usual panel."""
SOLUTION: Final = "solution"
"""The name of the cue that makes a step a challenge. Only a check or an export plays it."""
_CHECKBOXES: Final = {"[ ] ": False, "[x] ": True, "[X] ": True}
_SUFFIXES: Final = (".md", ".markdown")
_REPLICA_MEASURES: Final = ("copies", "stores", "stores-value", "tombstones", "purged")
"""The measures that need the replicas of a key, which is their last argument."""


class AnswerChoice(Struct, frozen=True):
    """One answer to a step's question."""

    text: tuple[StyledRun, ...]
    correct: bool
    feedback: tuple[StyledRun, ...] = ()
    """The explanation for a reader who chose this answer."""


class LessonStep(Struct, frozen=True):
    title: str
    text: tuple[Block, ...]
    choices: tuple[AnswerChoice, ...]
    explanation: tuple[Block, ...]
    """The text that appears with the result."""
    cue: Cue | None
    view: Diagram | None
    """The picture beside the text, or None if the text fills the screen."""

    @property
    def has_result(self) -> bool:
        return bool(self.cue or self.choices or self.explanation)

    @property
    def is_challenge(self) -> bool:
        """Whether the reader must make the claims true in any way, instead of starting the cue."""
        return self.cue is not None and self.cue.alias == SOLUTION

    @property
    def hints(self) -> tuple[Block, ...]:
        """The block quotes of a challenge, which appear only on request."""
        return tuple(block for block in self.text if self.is_challenge and block.kind == "quote")

    @property
    def action(self) -> Act | None:
        """The cue's first action, which the reader performs."""
        steps = self.cue.steps if self.cue else ()
        return next((step for step in steps if isinstance(step, Act)), None)

    @property
    def requested_write(self) -> tuple[str, str] | None:
        """The key and the value of the cue's first write. A challenge doesn't reveal them."""
        steps = self.cue.steps if self.cue and not self.is_challenge else ()
        for step in steps:
            if isinstance(step, Act) and step.request is not None and step.is_put:
                return step.request.key, step.request.value
        return None

    @property
    def instruction(self) -> str:
        """The instruction for the user, taken from the cue's opening caption."""
        first = self.cue.steps[0] if self.cue else None
        return first.text if isinstance(first, Say) else ""

    @property
    def diagram_after_action(self) -> Diagram | None:
        """The diagram that is shown after the step's cue has started."""
        steps = reversed(self.cue.steps) if self.cue else ()
        return next((step.live for step in steps if isinstance(step, Show)), self.view)

    @property
    def tracked_key(self) -> str:
        """The stored key that the step's diagram tracks, or an empty string if there is none."""
        views = (view for view in (self.diagram_after_action, self.view) if view is not None)
        return next((view.options["key"] for view in views if "key" in view.options), "")


class Lesson(Struct, frozen=True):
    name: str
    """The file name without its extension."""
    number: int
    title: str
    part: str
    """The `part` setting of the first step, which groups the list of lessons."""
    terms: str
    """The deck's `sub_title`, which the list of lessons shows with the title."""
    steps: tuple[LessonStep, ...]
    deck: Deck
    """The cues and claims, with one slide for each step."""

    @property
    def is_challenge(self) -> bool:
        return all(step.is_challenge for step in self.steps)

    @property
    def label(self) -> str:
        """The kind and the number, such as "Lesson 3" or "Challenge 11"."""
        return f"{'Challenge' if self.is_challenge else 'Lesson'} {self.number}"

    @property
    def progress_id(self) -> str:
        """The name under which progress in this lesson is saved.

        A lesson that isn't bundled uses its absolute path, because two courses can use the same
        file names.
        """
        path = Path(self.deck.path)
        return self.name if path.parent == BUNDLED else os.path.abspath(path)

    @property
    def actions(self) -> tuple[Act, ...]:
        return tuple(action for slide in self.deck.slides for action in slide.cue_steps(Act))

    @property
    def needs_simulator(self) -> bool:
        """Whether the lesson or its reader may control single messages, which real nodes don't allow."""
        has_challenge = any(step.is_challenge for step in self.steps)
        return has_challenge or any(action.verb in STEP_SYNTAX for action in self.actions)

    @property
    def accessed_keys(self) -> frozenset[str]:
        """The keys that the lesson reads or writes."""
        return frozenset(act.request.key for act in self.actions if act.request is not None)


class _PathError(DeckError):
    """An error about a whole file or directory, formatted without a line number."""

    def __init__(self, path: Path, message: str) -> None:
        super().__init__(str(path), 1, message)
        self.args = (f"cannot read lessons from {self.path!r}: {self.sentence}",)


def open_lessons(path: Path = BUNDLED) -> tuple[Lesson, ...]:
    """Read one lesson, or all lessons of a directory in name order. Raise `DeckError` on failure.

    Links use the numbers of the bundled lessons, so a new one gets the next number. It is still
    listed before the challenges.
    """
    paths = _lesson_files(path) if path.is_dir() else [path]
    if not paths:
        raise _PathError(path, "this directory contains no lessons (.md files)")
    lessons: list[Lesson] = []
    for number, file in enumerate(paths, start=1):
        try:
            text = read_deck_text(str(file))
        except OSError as error:
            raise _PathError(file, error.strerror or str(error)) from None
        lessons.append(read_lesson(text, str(file), number))
    if path == BUNDLED:
        lessons.sort(key=lambda lesson: lesson.is_challenge)
    return tuple(lessons)


def _lesson_files(directory: Path) -> list[Path]:
    """Return the Markdown files of a directory, except hidden files and the README."""
    files = (
        file
        for file in directory.glob("[!.]*")
        if file.suffix.lower() in _SUFFIXES and file.stem.lower() != "readme"
    )
    return sorted(files, key=_natural_sort_key)


def _natural_sort_key(file: Path) -> tuple[list[int | str], str]:
    """Return a sort key that ignores case and compares numbers by value, so that 2 precedes 10."""
    parts = enumerate(re.split(r"([0-9]+)", file.stem.casefold()))
    return [int(part) if index % 2 else part for index, part in parts], file.name


def read_lesson(text: str, path: str, number: int = 1) -> Lesson:
    """Parse the text of a lesson. Raise `DeckError` if it is invalid."""
    deck = read_deck(
        text,
        path,
        measures=LESSON_MEASURES,
        load=read_deck_text,
        extra_verbs=STEP_VERBS,
        diagrams=LIVES | {_RING.name: _RING},
    )
    title_slide, *slides = map(with_heading_as_title, deck.slides)
    if not (title_slide.centred and title_slide.title and slides):
        raise DeckError(path, 1, "a lesson needs front matter with a title, and at least one step")
    need = slides[0].need
    if need is None:
        message = "the first step needs a cue block with a start line, such as `start nodes=5`"
        raise DeckError(path, slides[0].line, message)
    for slide in slides:
        _check_slide(slide, is_first=slide is slides[0])
    _reject_waits_in_step_mode(slides)
    steps = tuple(map(_build_step, slides))
    for slide, step in zip(slides, steps, strict=True):
        _check_key_operations(slide, step.tracked_key)
    slides[0] = replace(slides[0], need=replace(need, fresh=True))
    # The lesson reveals the text itself, so the director's next key press always starts the cue.
    deck = replace(deck, slides=tuple(replace(slide, steps=0) for slide in slides))
    return Lesson(Path(path).stem, number, deck.title, slides[0].part, deck.sub_title, steps, deck)


def _check_slide(slide: Slide, *, is_first: bool) -> None:
    def reject(line: int, message: str) -> None:
        raise DeckError(slide.path, line, message)

    if slide.need is not None and not is_first:
        reject(slide.need.line, "a lesson has one cluster, so only its first step can start one")
    for cue in slide.cues[1:]:
        reject(cue.line, "a step can have only one cue; move this cue to a new step")
    for cue in slide.cues:
        if cue.trigger.kind != "key" or not isinstance(cue.steps[0], Say):
            reject(cue.line, 'start the cue with `on key` and an instruction: say "Kill n3."')
        for step in cue.steps:
            if isinstance(step, Hold) or (
                isinstance(step, Act) and step.verb in ("play", BEAM, BEGIN)
            ):
                reject(step.line, "a lesson cannot use `hold`, `begin`, `play` or `beam`")
    _check_diagrams(slide)
    for claim in slide.claims:
        is_rule = claim.when == "always" and any(cue.alias == SOLUTION for cue in slide.cues)
        if claim.when == "until":
            reject(claim.line, "a lesson cannot use `until`; use `at end`")
        if not slide.cues or not (claim.alias or is_rule) or claim.pair:
            reject(claim.line, "a claim needs a cue in its step, and must name it or use `at end`")


def _reject_waits_in_step_mode(slides: list[Slide]) -> None:
    """Reject a wait between `step` and `run`, which would never end because time stands still."""
    stepping = False
    for slide in slides:
        for step in (step for cue in slide.cues for step in cue.steps):
            if isinstance(step, Act) and step.verb in ("step", "run"):
                stepping = step.verb == "step"
            elif stepping and isinstance(step, Wait | Sleep):
                raise DeckError(slide.path, step.line, "time stands still here; add `run` first")


def _check_diagrams(slide: Slide) -> None:
    for view in diagrams_of(slide):
        if view.kind not in VIEWS:
            message = f"a lesson cannot show {view.kind}; use one of: {', '.join(VIEWS)}"
        elif view.options.get("panel", PANELS[0]) not in PANELS:
            message = f"unknown panel; use one of: {', '.join(PANELS)}"
        elif view.options.get("hide", MESSAGE_KINDS[0]) not in MESSAGE_KINDS:
            message = f"`hide` needs a kind of message; use one of: {', '.join(MESSAGE_KINDS)}"
        else:
            continue
        raise DeckError(slide.path, view.line, message)


def _check_key_operations(slide: Slide, tracked_key: str) -> None:
    """Validate a slide's key requests and the conditions on its keys.

    Raise `DeckError` if a read or write doesn't name a node, or if a condition checks the replicas
    of a key other than `tracked_key`.
    """
    for step in slide.cue_steps(Act):
        if step.request is not None and step.request.node == MASTER:
            raise DeckError(slide.path, step.line, f"{step.verb} needs a node name, such as n1")
    for condition in (*slide.cue_steps(Wait), *slide.claims):
        predicate = condition.predicate
        if predicate is None or predicate.measure not in _REPLICA_MEASURES:
            continue
        if (key := predicate.args[-1]) != tracked_key:
            message = f"`{predicate.measure}` needs a view with key={key} in this step"
            raise DeckError(slide.path, condition.line, message)


def _build_step(slide: Slide) -> LessonStep:
    text: list[Block] = []
    choices: list[AnswerChoice] = []
    for block in (block for block in slide.blocks if not block.step):
        runs = join_lines(block.lines)
        checkbox = runs[0][0][:4] if block.kind == "item" and runs else ""
        if checkbox in _CHECKBOXES:
            label = ((runs[0][0][4:], runs[0][1]), *runs[1:])
            choices.append(AnswerChoice(label, _CHECKBOXES[checkbox]))
        elif choices and block.depth:
            earlier = (*choices[-1].feedback, (" ", "")) if choices[-1].feedback else ()
            choices[-1] = replace(choices[-1], feedback=(*earlier, *runs))
        else:
            text.append(block)
    if choices and sum(choice.correct for choice in choices) != 1:
        raise DeckError(slide.path, slide.line, "mark exactly one answer of this step with [x]")
    if any(not choice.correct and not choice.feedback for choice in choices):
        message = "each wrong answer of this step needs an explanation, as a nested list item"
        raise DeckError(slide.path, slide.line, message)
    explanation = tuple(block for block in slide.blocks if block.step)
    cue, view = next(iter(slide.cues), None), next(iter(slide.diagrams), None)
    return LessonStep(slide.title, tuple(text), tuple(choices), explanation, cue, view)


def manual_page_name(url: str) -> str:
    """Return the name of the manual page that a link refers to, or an empty string."""
    _, docs, page = url.partition("#")[0].rpartition("docs/")
    return page.removesuffix(".md") if docs and "://" not in url else ""
