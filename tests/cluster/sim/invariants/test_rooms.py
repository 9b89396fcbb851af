"""Tests that the room invariants detect injected bugs."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.node.rooms.attempts import AcquisitionAttempts
from cluster.node.rooms.process import RoomProcess
from cluster.node.rooms.quiz import QuizBehaviour
from cluster.node.rooms.quiz_state import Quiz, encode_quiz
from cluster.node.rooms.router import RoomRouter
from cluster.node.rooms.runner import RoomRunner
from cluster.node.rooms.service import RoomService
from cluster.sim.options import FaultProfile, options_from_seed
from cluster.values.rooms import Token
from tests.cluster.sim.trials import run_trial

ROOMS = 12
SEEDS = range(1, 9)


def first_broken(faults: FaultProfile, known: int = 1) -> str:
    """Run seeds until one violates an invariant, and return that invariant's name. The seed `known`
    runs first, because it has caused a violation before.
    """
    for seed in (known, *SEEDS):
        broken = run_trial(options_from_seed(seed, faults, 14 * SECOND, rooms=ROOMS)).broken
        if broken is not None:
            print(seed, broken.message)
            return broken.check
    return "none"


@pytest.mark.slow
def test_merge_that_keeps_only_one_side_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    def coin(_self: QuizBehaviour, a: Quiz, b: Quiz) -> Quiz:
        return max(a, b, key=encode_quiz)

    monkeypatch.setattr(QuizBehaviour, "merge", coin)
    assert first_broken("twins") == "scores"


@pytest.mark.slow
def test_replies_without_a_checkpoint_are_detected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def carefree(self: RoomProcess) -> bool:
        return not self.stored

    monkeypatch.setattr(RoomProcess, "has_unsaved_changes", property(carefree))
    assert first_broken("kills") == "scores"


@pytest.mark.slow
def test_reused_token_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    def same(self: AcquisitionAttempts, room: str, floor: int) -> Token:
        out = getattr(self, "_out")  # noqa: B009
        return Token(7, out.name, out.epoch)

    monkeypatch.setattr(AcquisitionAttempts, "next_token", same)
    assert first_broken("churn") == "tokens"


@pytest.mark.slow
def test_room_that_is_never_restarted_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    def blind(_self: RoomService) -> None:
        return None

    monkeypatch.setattr(RoomService, "_reconcile_placement", blind)
    assert first_broken("kills", known=6) in ("names", "liveness")


@pytest.mark.slow
def test_ignored_fencing_token_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    def forgetful(_self: RoomRouter, _room: str, _token: Token) -> None:
        return None

    monkeypatch.setattr(RoomRouter, "_record_fencing_token", forgetful)
    assert first_broken("vanish") == "fences"


@pytest.mark.slow
@pytest.mark.long
def test_question_without_a_timer_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RoomRunner, "restore_timers", lambda _self, _process: None)
    assert first_broken("kills") in ("names", "liveness")
