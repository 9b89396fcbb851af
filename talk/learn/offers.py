"""The actions that a lesson adds to the dashboard's list of offers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from talk.deck.model import line_text
from talk.learn.card_text import next_key_prompt
from talk.learn.state import LessonState
from tui.commands import PressKey
from tui.offers.model import LessonCommand, Offer

ALL_LESSONS: Final = Offer(
    "lessons", "All lessons", "lesson", PressKey("tutorial"), "t", shortcut="tutorial"
)
RESTART: Final = Offer(
    "restart", "Restart the lesson", "lesson", LessonCommand("restart"), "ctrl+r"
)
BACK_TO_LESSON: Final = Offer("to lesson", "Back to the lesson", "lesson", PressKey("home"), "esc")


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
    if state.phase == "ready" and not state.detour and (state.shown or state.showing_result):
        yield Offer(
            "previous", "Back", "lesson", LessonCommand("previous"), "bksp", shortcut="return"
        )
    yield RESTART
    yield ALL_LESSONS
