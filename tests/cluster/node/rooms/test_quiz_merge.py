"""Tests that diverged quiz states converge in any merge order.

Each history runs on three processes that merge occasionally, as they do after partitions and moves.
The expected totals are computed independently from the answers.
"""

from __future__ import annotations

import json
from functools import reduce
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import Struct

from cluster.node.rooms.quiz import QuizBehaviour
from cluster.node.rooms.quiz_state import REMEMBERED_QUESTIONS, Quiz
from cluster.values.rooms import CallbackContext

QUIZ = QuizBehaviour()
SIDES = 3
CHOICES = ["yes", "no", "perhaps"]

sides = st.integers(0, SIDES - 1)
names = st.sampled_from(["ada", "bob", "cleo", "dan"])
numbers = st.integers(1, 6)
events = st.one_of(
    st.tuples(sides, st.just("join"), names),
    st.tuples(sides, st.just("ask"), numbers),
    st.tuples(sides, st.just("answer"), st.tuples(names, numbers, st.integers(0, 2))),
    st.tuples(sides, st.just("cheer"), names),
    st.tuples(sides, st.just("close"), st.none()),
    st.tuples(sides, st.just("meet"), sides),
    st.tuples(sides, st.just("restart"), st.none()),
)
histories = st.lists(events, max_size=40)


class Played(Struct):
    """The states of three replicas of a quiz, and the totals that their merged state must have."""

    states: list[Quiz]
    points: dict[str, int]
    answers: int
    cheers: int


def moment(actor: str) -> CallbackContext:
    return CallbackContext(0, "room-7", actor)


def told(step_reply: bytes) -> dict[str, object]:
    return json.loads(step_reply)


def play(history: list[tuple[int, str, object]]) -> Played:
    """Apply a history of events to the replicas of a quiz. Each replica writes under its own CRDT
    actor ID. A restart keeps the replica's state, but changes its actor ID.
    """
    played = Played([Quiz()] * SIDES, {}, 0, 0)
    lives = [0] * SIDES
    for side, event, detail in history:
        at = moment(f"{lives[side]}.n{side}")
        state = played.states[side]
        match event, detail:
            case "join", str(name):
                message = {"join": {"player": name}}
                state = QUIZ.handle_call(state, json.dumps(message).encode(), at).state
            case "ask", int(number):
                text = f"{number} by {at.actor}?"
                ask = {"number": number, "question": text, "choices": CHOICES, "right": 0}
                state = QUIZ.handle_call(state, json.dumps({"ask": ask}).encode(), at).state
            case "answer", (str(name), int(number), int(choice)):
                answer = {"player": name, "question": number, "choice": choice}
                step = QUIZ.handle_call(state, json.dumps({"answer": answer}).encode(), at)
                state = step.state
                reply = told(step.reply)
                if reply.get("again") is False:
                    played.answers += 1
                    if reply["right"]:
                        played.points[name] = played.points.get(name, 0) + 10
            case "cheer", str(name):
                state = QUIZ.handle_cast(state, b'{"cheer": {"player": "%s"}}' % name.encode(), at)
                state = state.state
                played.cheers += 1
            case "close", None:
                state = QUIZ.handle_info(state, "close", at).state
            case "meet", int(other):
                state = QUIZ.merge(state, played.states[other])
            case _:
                lives[side] += 1
                state = QUIZ.restored(QUIZ.checkpoint(state))
        played.states[side] = state
    return played


@pytest.mark.slow
@given(histories)
def test_merging_diverged_quizzes_is_commutative_associative_and_idempotent(
    history: list[tuple[int, str, object]],
) -> None:
    states = play(history).states
    outcomes = [reduce(QUIZ.merge, order) for order in permutations(states)]
    a, b, c = states
    outcomes.append(QUIZ.merge(a, QUIZ.merge(b, c)))
    assert all(outcome == outcomes[0] for outcome in outcomes)
    assert len({QUIZ.checkpoint(outcome) for outcome in outcomes}) == 1
    for state in states:
        assert QUIZ.merge(state, state) == state
        assert QUIZ.merge(outcomes[0], state) == outcomes[0]


@pytest.mark.slow
@given(histories)
def test_merged_quiz_counts_every_answer_point_and_cheer_once(
    history: list[tuple[int, str, object]],
) -> None:
    played = play(history)
    whole = reduce(QUIZ.merge, played.states)
    assert whole.scores() == played.points
    assert whole.answer_count() == played.answers
    assert whole.cheer_count() == played.cheers
    assert sum(played.points.values()) == 10 * whole.correct_answer_count()


@pytest.mark.slow
@given(histories)
def test_quiz_round_trips_through_a_checkpoint(
    history: list[tuple[int, str, object]],
) -> None:
    for state in play(history).states:
        assert QUIZ.restored(QUIZ.checkpoint(state)) == state
        assert len(state.answered) <= REMEMBERED_QUESTIONS


@pytest.mark.slow
@given(histories)
def test_merge_prefers_the_higher_question_and_closed_over_open(
    history: list[tuple[int, str, object]],
) -> None:
    a, b, _ = play(history).states
    asked = [game.question for game in (a, b) if game.question is not None]
    won = QUIZ.merge(a, b).question
    if won is None:
        assert not asked
        return
    best = max((question.number, question.actor) for question in asked)
    assert (won.number, won.actor) == best
    assert won.closed == any(q.closed for q in asked if (q.number, q.actor) == best)


def test_the_score_after_a_split_is_the_sum_of_both_sides() -> None:
    def ask(state: Quiz, number: int, actor: str) -> Quiz:
        body = {"number": number, "question": "?", "choices": CHOICES, "right": 0}
        return QUIZ.handle_call(state, json.dumps({"ask": body}).encode(), moment(actor)).state

    def answer(state: Quiz, player: str, number: int, actor: str) -> Quiz:
        body = {"answer": {"player": player, "question": number, "choice": 0}}
        return QUIZ.handle_call(state, json.dumps(body).encode(), moment(actor)).state

    before = answer(ask(Quiz(), 1, "1.n1"), "ada", 1, "1.n1")
    left = answer(ask(before, 2, "2.n2"), "ada", 2, "2.n2")
    right = answer(answer(ask(before, 3, "2.n4"), "ada", 3, "2.n4"), "bob", 3, "2.n4")
    whole = QUIZ.merge(left, right)
    assert whole.scores() == {"ada": 30, "bob": 10}
    assert whole.answer_count() == before.answer_count() + 1 + 2
    assert whole.question is not None
    assert whole.question.number == 3


def test_answer_from_the_other_side_of_a_partition_is_deduplicated() -> None:
    body = {"number": 1, "question": "?", "choices": CHOICES, "right": 0}
    start = QUIZ.handle_call(Quiz(), json.dumps({"ask": body}).encode(), moment("1.n1")).state
    message = b'{"answer": {"player": "ada", "question": 1, "choice": 0}}'
    left = QUIZ.handle_call(start, message, moment("2.n2")).state
    whole = QUIZ.merge(start, left)
    again = QUIZ.handle_call(whole, message, moment("3.n1"))
    assert told(again.reply) == {"right": True, "score": 10, "again": True}
    assert again.state is whole
