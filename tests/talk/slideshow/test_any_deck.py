"""Property tests that `Director`, the state machine that runs a slide deck, never raises an
exception, hangs or injects a fault without a key press.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.config import MS, SECOND
from talk.deck.model import (
    Act,
    ClusterSpec,
    Cue,
    CueTrigger,
    Deck,
    Diagram,
    Freeze,
    Hold,
    Say,
    Show,
    Sleep,
    Slide,
    Step,
    Wait,
)
from tests.talk.slideshow.decks import Board, so

pytestmark = pytest.mark.slow

NAMES = ("a", "b", "c")
TIMES = st.integers(0, 10_000).map(lambda ms: ms * MS)
PREDICATES = st.sampled_from(NAMES).map(so)
STEPS: st.SearchStrategy[Step] = st.one_of(
    st.sampled_from(["kill n1", "heal", "put 9", "play modulo", "start n1"]).map(
        lambda words: Act(words.split()[0], tuple(words.split()[1:]))
    ),
    st.builds(Wait, PREDICATES, TIMES, st.booleans()),
    st.just(Hold()),
    st.builds(Say, st.sampled_from(NAMES)),
    st.just(Show(Diagram("cluster"))),
    st.builds(Freeze, st.booleans()),
    st.builds(Sleep, TIMES),
)
TRIGGERS = st.one_of(
    st.just(CueTrigger("enter")),
    st.just(CueTrigger("key")),
    st.builds(CueTrigger, st.just("after"), TIMES),
    st.builds(CueTrigger, st.just("at"), st.just(0), PREDICATES),
)
CUES = st.builds(Cue, TRIGGERS, st.lists(STEPS, max_size=6).map(tuple), st.sampled_from(("", "x")))
NEEDS = st.none() | st.builds(ClusterSpec, nodes=st.integers(1, 3), fresh=st.booleans())
SLIDES = st.builds(
    Slide,
    st.just(0),
    steps=st.integers(0, 3),
    cues=st.lists(CUES, max_size=3).map(tuple),
    diagrams=st.sampled_from(((), (Diagram("matrix"),))),
    need=NEEDS,
    question=st.sampled_from((0, 0, 0, 1)),
    appendix=st.sampled_from((False, False, True)),
    skipped=st.sampled_from((False, False, False, True)),
)
DECKS = st.lists(SLIDES, min_size=1, max_size=6).map(
    lambda slides: Deck("", tuple(replace(s, number=n) for n, s in enumerate(slides, 1)))
)
INPUTS = st.lists(
    st.one_of(
        st.sampled_from(
            [
                "space",
                "back",
                "again",
                "prepared",
                "no cluster",
                "did",
                "did not",
                "tick",
                "flip a",
                "flip b",
            ]
        ),
        st.integers(0, 7).map(lambda place: f"go {place}"),
        st.integers(0, 20_000).map(lambda ms: f"pass {ms}"),
    ),
    max_size=40,
)


def presses(deck: Deck) -> int:
    """Return an upper bound on the number of key presses needed to reach the end of the deck."""
    return sum(2 + s.steps + sum(4 + 3 * len(cue.steps) for cue in s.cues) for s in deck.slides)


def at_the_end(board: Board) -> bool:
    return (
        board.director.wait_reason() == "end" or board.director.notice == "this is the last slide"
    )


def walk(board: Board) -> set[int]:
    """Run the talk to its end with the space bar, and return the visited slide numbers."""
    most = presses(board.director.deck)
    seen = {board.director.slide.number}
    for _ in range(most):
        board.obey()
        if at_the_end(board):
            return seen
        board.space()
        board.passes(10 * SECOND)
        if "late" in board.states:
            board.true = set(NAMES)  # Space never abandons a wait.
        seen.add(board.director.slide.number)
    raise AssertionError(f"not at the end after {most} keys")


@given(DECKS, st.sets(st.sampled_from(NAMES)))
def test_space_visits_every_slide_of_the_main_sequence(deck: Deck, true: set[str]) -> None:
    way = {s.number for s in deck.slides if not (s.skipped or s.question or s.appendix)}
    board = Board(deck)
    board.true = true
    board.go()
    assert walk(board) >= (way if deck.slides[0].number in way else set())


@given(DECKS, INPUTS)
def test_no_input_sequence_raises_or_hangs(deck: Deck, inputs: list[str]) -> None:
    board = Board(deck)
    board.go()
    for word in inputs:
        happens(board, word)
        assert 0 <= board.director.place < len(deck.slides)
        assert 0 <= board.director.step <= board.director.slide.steps
        assert len(board.director.runs) == len(board.director.slide.cues)
    walk(board)


@given(DECKS, st.integers(0, 5), st.integers(1, 20))
def test_returning_to_a_slide_runs_no_action_before_a_key(
    deck: Deck, place: int, ticks: int
) -> None:
    board = Board(deck)
    board.true = set(NAMES)
    board.take(board.director.go_to_slide(place, board.moment, is_revisit=True))
    for _ in range(ticks):
        if board.director.preparing:
            board.prepared()
        board.passes(2 * SECOND)
    assert not board.acts


@given(DECKS, INPUTS)
def test_the_same_inputs_give_the_same_orders(deck: Deck, inputs: list[str]) -> None:
    one, two = Board(deck), Board(deck)
    for board in (one, two):
        board.go()
        for word in inputs:
            happens(board, word)
    assert one.orders == two.orders


def happens(board: Board, word: str) -> None:
    """Pass one input to the `Director`, such as a key press or the completion of an action."""
    match word.split():
        case ["space"]:
            board.space()
        case ["back"]:
            board.back()
        case ["again"]:
            board.again()
        case ["prepared"] if board.director.preparing:
            board.prepared()
        case ["no", "cluster"] if board.director.preparing:
            board.prepared("none")
        case ["did", *no] if any(
            run.state == "running" and isinstance(run.step, Act) for run in board.director.runs
        ):
            board.did(done=not no)
        case ["go", place]:
            board.go(int(place))
        case ["pass", ms]:
            board.passes(int(ms) * MS)
        case ["flip", name]:
            board.true ^= {name}
        case _:
            board.passes()
