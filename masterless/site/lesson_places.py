"""Returns a reader to a place in a lesson, by repeating the earlier steps as fast as possible."""

from __future__ import annotations

import msgspec
from msgspec import Struct

from talk.learn.backends import RealTimeSimLessonBackend
from talk.learn.session import LessonSession
from talk.learn.state import LessonState


class LessonPlace(Struct, frozen=True):
    current: int = 0
    has_outcome: bool = False
    """Whether the reader has seen the result of the step `current`."""
    shown: int = 0
    showing_result: bool = False
    choices: dict[int, int] = {}


class PageLessonBackend(RealTimeSimLessonBackend):
    is_hurried = False
    """Whether the simulation runs as fast as possible, instead of following the wall clock."""

    async def pass_time(self, duration_us: int) -> None:
        if self.is_hurried:
            self.simulate_for(duration_us)
        else:
            await super().pass_time(duration_us)


def format_place(state: LessonState) -> str:
    """Return the reader's place as text, which is empty at the start of the lesson."""
    has_outcome = state.current in state.outcomes
    place = LessonPlace(
        state.current, has_outcome, state.shown, state.showing_result, state.choices
    )
    return "" if place == LessonPlace() else msgspec.json.encode(place).decode()


def parse_place(text: str) -> LessonPlace | None:
    try:
        return msgspec.json.decode(text, type=LessonPlace)
    except msgspec.DecodeError:
        return None


def try_reach(session: LessonSession, place: LessonPlace) -> bool:
    """Take one step towards a place, and return whether the lesson has come as close as it can. The
    reader's actions in a challenge aren't known, so a challenge starts again.
    """
    state = session.state
    if state.phase == "failed" or state.has_unsolved_challenge:
        return True
    if state.next_action == "wait" or session.is_starting:
        return False
    if 0 <= (choice := place.choices.get(state.current, -1)) < len(state.step.choices):
        state.choices[state.current] = choice
    lacks_outcome = place.has_outcome and state.is_awaiting_user
    if (state.current < place.current or lacks_outcome) and state.next_action not in (
        "choose",
        "finish",
    ):
        session.advance_lesson()
        return False
    state.shown = max(0, min(place.shown, state.current))
    state.showing_result = place.showing_result and state.shown in state.outcomes
    return True
