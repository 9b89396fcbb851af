"""Tests that simulate user input in the tutorial's challenges, and in the lessons where the user
delivers messages one at a time.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.observe.view.key_operation import KeyOperation
from cluster.sim.stepping.steps import STEP_SYNTAX, parse_step
from cluster.values.fault_actions import parse_fault, toggle_if_repeated
from cluster.values.members import NodeId
from talk.deck.model import Act, DeckError
from talk.learn.backends import SimulatedLessonBackend
from talk.learn.lesson import open_lessons
from talk.learn.progress import CompletedLessons
from talk.learn.reader import LessonUserActions
from talk.learn.session import LessonSession
from talk.learn.state import LessonState
from tests.talk.learn.support import short_lesson, tutorial

LESSONS = {lesson.number: lesson for lesson in open_lessons()}
ATTEMPTS = {
    11: ("isolate n2; wait 10", "kill n2; wait 3"),
    12: ("drop n1 client reply; put n1 a; get n2", "drop client n1 request; put n1 a; get n2"),
    13: (
        "split n1 n2; wait 4; put n4 a; heal; wait 10",
        "split n1 n2; wait 4; put n1 a; heal; wait 10",
    ),
    14: (
        "put n4 a; wait 1; split n3 n1; put n4 b; get n3",
        "put n4 a; wait 1; split n3 n1; put n4 b 1; get n3",
    ),
    15: (
        "isolate n3; isolate n1; put n3 a 1; put n4 b 1; put n1 c 1; heal; wait 15; get n4",
        "put n3 a; put n4 b; put n5 c; get n4",
    ),
}
"""The commands of a solution and of a failed attempt, for each challenge. In a `put` command, a
number after the value is the write quorum.
"""


async def play(number: int, attempt: str) -> LessonState:
    session = LessonSession(LESSONS[number], SimulatedLessonBackend(1))
    user, key = LessonUserActions(lambda: session), session.state.step.tracked_key
    try:
        while session.state.phase == "preparing":
            await session.advance_one_tick()
        for line in f"{attempt}; wait 1".split("; "):
            match line.split():
                case "wait", seconds:
                    for _ in range(round(10 * float(seconds))):
                        await session.advance_one_tick()
                case "put", node, value, *w:
                    put = KeyOperation("put", key, value, NodeId(node), w=sum(map(int, w)))
                    await user.perform(put, session.performance.view)
                case "get", node:
                    get = KeyOperation("get", key, node=NodeId(node))
                    await user.perform(get, session.performance.view)
                case verb, *_ if verb in STEP_SYNTAX:
                    await user.step_and_describe(parse_step(line))
                case words:
                    await user.apply_fault(toggle_if_repeated(parse_fault(" ".join(words))))
    finally:
        await session.stop()
    return session.state


def test_every_challenge_has_attempts_and_hints() -> None:
    assert [each.number for each in LESSONS.values() if each.steps[0].hints] == list(ATTEMPTS)


@pytest.mark.slow
@pytest.mark.parametrize("number", ATTEMPTS)
async def test_solution_completes_the_challenge_and_a_near_miss_does_not(number: int) -> None:
    solution, failure = ATTEMPTS[number]
    assert (await play(number, solution)).is_complete
    failed = await play(number, failure)
    assert failed.has_unsolved_challenge
    assert failed.has_failed_challenge == (number in (11, 14))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("pause_s", [1.2, 1.3])
async def test_solution_loses_a_write_even_if_n2_is_moved_while_n3_copies_it(
    pause_s: float,
) -> None:
    """The site moves one node at a time, so n2 is the master for a moment."""
    actions = (each for each in LESSONS[13].steps[0].cue.steps if isinstance(each, Act))
    lines = []
    for action in actions:
        if action.request is not None:
            lines.append(f"put {action.request.node} {action.request.value}")
        elif action.verb == "split":
            lines.append(f"split n1; wait {pause_s}; split n1 n2; wait 3")
        elif action.verb == "heal":
            lines.append("heal; wait 3")
    assert (await play(13, "; ".join(lines))).is_complete


def test_wait_in_step_mode_is_rejected() -> None:
    with pytest.raises(DeckError, match="time stands still"):
        short_lesson("kill n3\n", "step\nkill n3\n")


@pytest.mark.slow
@pytest.mark.long
async def test_challenge_is_solved_on_the_step_screen_after_an_undo(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress", LESSONS[12]) as reader:
        await reader.press("enter")
        assert "good news" not in reader.screen
        await reader.press("enter")
        assert "good news" in reader.screen
        await reader.press("d", "w", *"cat", "enter", "a", "enter")
        steps = reader.app.steps
        while steps.view and getattr(steps.view.selected_item, "kind", "") != "reply":
            await reader.press("enter")
        await reader.press("enter", "backspace", "x", "space", "1")
        await reader.until(lambda: reader.state.latest_operation)
        wide = reader.app.frame(reader.app.displayed_scene(), 120, 36)
        assert "◆ Outcome unknown" in "".join(wide.lines())
        assert "SIMULATED" in reader.screen
        await reader.press("colon", *"get cat", "enter")
        await reader.until(lambda: "Solved." in reader.screen)
    assert CompletedLessons(tmp_path / "progress").names == {LESSONS[12].progress_id}


@pytest.mark.slow
async def test_reader_produces_a_stale_read_and_recovers_from_a_wrong_drop(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress", LESSONS[9]) as reader:
        await reader.press("enter")
        for keys in (("enter", "enter"), ("colon", *"quorum w=1 r=1", "enter"), ("d",)):
            await reader.press(*keys)
            await reader.until(lambda: reader.state.showing_result)
            await reader.press("enter")
        await reader.press("1", "x")
        assert reader.state.next_action == "rebuild"
        await reader.press("enter")
        await reader.press("h")
        await reader.press("enter")
        await reader.press("1", "colon", *"get cat", "enter")
        await reader.until(lambda: reader.state.showing_result)
        assert reader.state.outcomes[4].is_as_expected
        assert "Stale read" in reader.screen
