"""Finishes every lesson and challenge through the list of offers, without a key press."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.config import SECOND
from tests.talk.learn.visitor import LESSONS, visit

pytestmark = pytest.mark.slow
SOLUTIONS = {
    11: "select n3; isolate n3",
    12: "step_mode; write; deliver until the reply; drop; run; read",
    13: "select n1; move n1; select n2; move n2; wait 5; select n3; write; undo",
    14: "write; wait 1; select n3; move n3; select n1; move n1; select n4; write; select n3; read",
    15: "menu quorums; quorum w=1; select n3; isolate n3; select n1; isolate n1; write; "
    "select n3; write; select n4; write; undo; wait 15; read",
}
GIVEAWAYS = {
    (1, 4): ("any one can fail",),
    (2, 3): ("single point of failure",),
    (3, 3): ("accept writes",),
    (6, 4): ("hints wait",),
    (7, 2): ("accept writes",),
    (9, 4): ("client  saved", " saved ╌"),
    (9, 7): ("repair", "a write is in flight"),
}
"""Texts of the dashboard that would answer a question, by lesson and step."""


@pytest.mark.long
@pytest.mark.parametrize("number", [each.number for each in LESSONS if not each.steps[0].hints])
async def test_lesson_is_finished_without_typing(tmp_path: Path, number: int) -> None:
    async with visit(tmp_path, number) as visitor:
        state = visitor.session.state
        while not visitor.app.in_menu:
            if state.has_open_question:
                assert "next" not in visitor.labels
                visible = visitor.pictures + "\n".join(visitor.labels.values())
                for text in GIVEAWAYS.get((number, state.shown + 1), ()):
                    assert text not in visible
                await visitor.tap("answer 1")
            await visitor.tap("next")
        assert all(outcome.is_as_expected for outcome in state.outcomes.values())
        assert state.lesson.progress_id in visitor.app.completed.names


@pytest.mark.long
@pytest.mark.parametrize("number", [each.number for each in LESSONS if each.steps[0].hints])
async def test_challenge_is_solved_without_typing(tmp_path: Path, number: int) -> None:
    async with visit(tmp_path, number) as visitor:
        state = visitor.session.state
        await visitor.play("hint; hint; hint")
        assert state.has_unsolved_challenge
        await visitor.play(SOLUTIONS[number])
        deadline = visitor.session.backend.now + 30 * SECOND
        await visitor.until(lambda: state.is_complete or visitor.session.backend.now > deadline)
        assert state.is_complete, state.goals
        await visitor.tap("next")
        assert visitor.app.in_menu


async def test_challenge_rejects_a_write_to_another_key(tmp_path: Path) -> None:
    async with visit(tmp_path, 14) as visitor:
        await visitor.play(f"menu key; key dog; {SOLUTIONS[14]}")
        assert not any(each.is_write for each in visitor.session.operations)
        assert visitor.session.state.has_unsolved_challenge


async def test_extra_enter_does_not_skip_the_explanation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("talk.learn.app.SOLVED_PAUSE_S", 600)
    async with visit(tmp_path, 12) as visitor:
        await visitor.play("step_mode; write; deliver until the reply; drop; read")
        await visitor.play("deliver until the reply; deliver")
        await visitor.until(lambda: visitor.session.state.is_complete)
        visitor.app.action_do("run")
        assert not visitor.app.in_menu


async def test_moving_a_node_keeps_one_split_and_the_other_cuts(tmp_path: Path) -> None:
    async with visit(tmp_path, 15) as visitor:

        def cuts() -> list[tuple[str, str, tuple[str, ...]]]:
            faults = visitor.app.feed.view.incident_log.cluster.faults
            return sorted((fault.kind, fault.subject, fault.peers) for fault in faults)

        await visitor.play("select n1; move n1; select n2; move n2")
        await visitor.play("select n4; menu cut; cut n4 n5; select n3; move n3")
        link = ("cut", "n4", ("n5",))
        assert cuts() == [link, ("partition", "n1", ("n4", "n5"))]
        await visitor.play("select n4; move n4; select n5; move n5")
        assert cuts() == [link]
        assert not visitor.app.perform_offer("kill n4")
