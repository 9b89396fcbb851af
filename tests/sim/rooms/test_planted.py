"""The judges of rooms find what is planted: each bug is patched in for the length of one test."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.rooms.behaviour import Token
from cluster.rooms.claims import RoomClaims
from cluster.rooms.quiz import Quiz, QuizBehaviour, encode_quiz
from cluster.rooms.router import RoomRouter, RoomService
from cluster.rooms.runner import RoomProcess, RoomRunner
from cluster.sim.options import FaultsName, draw_options
from cluster.sim.trial import run_trial

ROOMS = 12
SEEDS = range(1, 9)


def first_broken(faults: FaultsName, known: int = 1) -> str:
    """The judge that finds something, in the first of some seeds in which one does. `known`: a seed
    in which one did."""
    for seed in (known, *SEEDS):
        broken = run_trial(draw_options(seed, faults, 14 * SECOND, rooms=ROOMS)).broken
        if broken is not None:
            print(seed, broken.sentence)
            return broken.judge
    return "none"


def test_a_merge_that_keeps_one_side_loses_scores(monkeypatch: pytest.MonkeyPatch) -> None:
    def coin(_self: QuizBehaviour, a: Quiz, b: Quiz) -> Quiz:
        return max(a, b, key=encode_quiz)

    monkeypatch.setattr(QuizBehaviour, "merge", coin)
    assert first_broken("twins") == "scores"


@pytest.mark.slow
def test_answers_that_rest_on_no_checkpoint_are_found_missing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def carefree(self: RoomProcess) -> bool:
        return not self.stored

    monkeypatch.setattr(RoomProcess, "dirty", property(carefree))
    assert first_broken("kills") == "scores"


def test_a_token_given_twice_is_seen(monkeypatch: pytest.MonkeyPatch) -> None:
    def same(self: RoomClaims, name: str, over: Token) -> Token:
        out = getattr(self, "_out")  # noqa: B009
        return Token(7, out.name, out.epoch)

    monkeypatch.setattr(RoomClaims, "_next_token", same)
    assert first_broken("churn") == "tokens"


@pytest.mark.slow
def test_names_that_nobody_starts_again_are_missed(monkeypatch: pytest.MonkeyPatch) -> None:
    def blind(_self: RoomService) -> None:
        return None

    monkeypatch.setattr(RoomService, "_review_placement", blind)
    assert first_broken("kills", known=6) in ("names", "liveness")


def test_a_fence_that_nobody_minds_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    def forgetful(_self: RoomRouter, _room: str, _token: Token) -> None:
        return None

    monkeypatch.setattr(RoomRouter, "_record_token", forgetful)
    assert first_broken("vanish") == "fences"


def test_questions_that_nothing_will_close_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RoomRunner, "set_timers", lambda _self, _process: None)
    assert first_broken("kills") in ("names", "liveness")
