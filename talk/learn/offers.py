"""The actions that a lesson adds to the dashboard's offers, and the order of those offers."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from cluster.sim.stepping.steps import STEP_SYNTAX
from cluster.values.key_requests import REQUESTS
from talk.deck.model import Act, line_text
from talk.learn.card_text import next_key_prompt
from talk.learn.lesson import LessonStep
from talk.learn.state import LessonState
from tui.actions.commands import PressKey
from tui.actions.model import LessonCommand, Offer

ALL_LESSONS: Final = Offer(
    "lessons", "All lessons", "lesson", PressKey("tutorial"), "t", shortcut="tutorial"
)
RESTART: Final = Offer(
    "restart", "Restart the lesson", "lesson", LessonCommand("restart"), "ctrl+r"
)
BACK_TO_LESSON: Final = Offer(
    "to lesson", "Back to the lesson", "lesson", PressKey("overview"), "esc"
)
_KINDS_OF_VERBS: Final = {
    "split": "move",
    "heal": "undo",
    "cut": "menu cut",
    "resume": "pause",
    "quorum": "menu quorums",
    **dict.fromkeys(REQUESTS, "menu requests"),
    "put": "write",
    "get": "read",
    **dict.fromkeys(STEP_SYNTAX, "step_mode"),
}
"""The kind of offer that performs a cue's verb, if their names differ."""
_DECOYS: Final = ("menu cut", "kill", "pause")
_CHOICES_MIN: Final = 3


def lesson_offers(state: LessonState) -> Iterator[Offer]:
    """Yield the answers of an open question, and the actions that move through the lesson."""
    if state.has_open_question:
        for index, answer in enumerate(state.step.choices):
            number = index + 1
            yield Offer(
                f"answer {number}",
                line_text(answer.text),
                "answers",
                LessonCommand("answer", number),
                key=str(number),
                chosen=state.choices.get(state.shown) == index,
            )
    key, instruction = next_key_prompt(state, "")
    if key and state.next_action != "choose":
        is_hint = state.has_unsolved_challenge and not state.has_failed_challenge
        label = instruction if ". " in instruction else instruction.removesuffix(".")
        yield Offer("hint" if is_hint else "next", label, "lesson", LessonCommand("next"))
    if state.can_go_back:
        yield Offer(
            "previous", "Back", "lesson", LessonCommand("previous"), "PgUp", shortcut="return"
        )
    yield RESTART
    yield ALL_LESSONS


def needed_kinds(step: LessonStep) -> frozenset[str]:
    """Return the kinds of offers that a challenge's solution uses, without their order or targets.

    A single action would be the answer, so a short solution gets further ones to choose from.
    """
    actions = (each for each in step.cue.steps if isinstance(each, Act)) if step.cue else ()
    kinds = {_KINDS_OF_VERBS.get(action.verb, action.verb) for action in actions}
    for decoy in _DECOYS:
        if len(kinds) < _CHOICES_MIN:
            kinds.add(decoy)
    return frozenset(kinds)


def relevant_offers(offers: Iterable[Offer], state: LessonState) -> list[Offer]:
    """Return the dashboard's offers for a step. A challenge has the actions that it needs first, and
    a guided step suggests no request that its text doesn't mention.
    """
    step = state.step
    if step.is_challenge:
        needed = needed_kinds(step)
        offers = sorted(offers, key=lambda offer: offer.kind not in needed)
        omitted = () if step.tracked_key else {"write", "read"} - needed
    elif state.detour or step.requested_write:
        omitted = ()
    else:
        reads = step.action is not None and step.action.verb == "get"
        omitted = ("write", "menu requests") if reads else ("write", "read", "menu requests")
    return [offer for offer in offers if offer.kind not in omitted]
