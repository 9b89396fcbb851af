"""`learn --check`: work through a lesson without a reader, and verify every claim."""

from __future__ import annotations

from collections.abc import Callable

from cluster.observe.wording.key_operations import describe_operation
from talk.learn.backends import LessonBackend
from talk.learn.lesson import Lesson
from talk.learn.session import TICK_US, LessonSession
from talk.learn.state import LessonState
from talk.slideshow.claims import format_claim


async def run_lesson(
    lesson: Lesson,
    backend: LessonBackend,
    *,
    page_delay_us: int = 0,
    on_tick: Callable[[LessonSession], None] = lambda _session: None,
) -> LessonState:
    """Run a lesson to its end, and return its final state.

    `page_delay_us` is how long to wait on each page before the next key press, in microseconds of
    cluster time.
    """
    session = LessonSession(lesson, backend)
    state = session.state
    try:
        while True:
            while state.next_action == "wait":
                await session.advance_one_tick()
                on_tick(session)
            if state.phase == "failed":
                return state
            for _ in range(page_delay_us // TICK_US + 1):  # In step mode, the clock stands still.
                await session.advance_one_tick()
                on_tick(session)
            if state.next_action == "finish":
                return state
            state.select_adjacent_answer(1)
            session.advance_lesson()
    finally:
        await session.stop()


def has_passed(state: LessonState) -> bool:
    return state.is_complete and all(outcome.is_as_expected for outcome in state.outcomes.values())


def format_step_results(state: LessonState) -> list[str]:
    """Describe the result of each step that acted on the cluster."""
    lesson = state.lesson
    lines = [f"Lesson {lesson.number}: {lesson.title}"]
    if state.error:
        lines.append(f"  ✕ the cluster did not start: {state.error}")
    for index, outcome in state.outcomes.items():
        if lesson.steps[index].cue is None:
            continue
        lines.append(f"  Step {index + 1}: {lesson.steps[index].title}")
        lines += [f"      {describe_operation(operation)}" for operation in outcome.operations]
        lines += [f"    {format_claim(result)}" for result in outcome.results]
        if outcome.error:
            lines.append(f"    ✕ {outcome.error}")
    return lines
