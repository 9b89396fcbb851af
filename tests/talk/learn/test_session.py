"""Tests of how a lesson reacts when a node's process exits unexpectedly."""

from __future__ import annotations

import pytest

from cluster.values.members import NodeId
from talk.learn.backends import SimulatedLessonBackend
from talk.learn.session import LessonSession
from tests.talk.learn.support import short_lesson


class ExitingBackend(SimulatedLessonBackend):
    exited = frozenset[NodeId]()

    def exited_nodes(self) -> frozenset[NodeId]:
        return self.exited


@pytest.mark.slow
@pytest.mark.parametrize(("during_cue", "expected"), [(False, "rebuild"), (True, "advance")])
async def test_exit_between_actions_starts_a_detour(during_cue: bool, expected: str) -> None:
    backend = ExitingBackend(1)
    session = LessonSession(short_lesson(), backend)
    try:
        while session.state.next_action == "wait":
            await session.advance_one_tick()
        if during_cue:
            session.advance_lesson()
        backend.exited = frozenset({NodeId("n2")})
        while session.state.next_action == "wait":
            await session.advance_one_tick()
        await session.advance_one_tick()
        assert session.state.next_action == expected
    finally:
        await session.stop()
