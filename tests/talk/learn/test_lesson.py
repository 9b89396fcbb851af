"""Tests of the lesson file format, navigation within a lesson, and saved progress."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.values.fault_actions import parse_fault
from talk.deck.model import Act, DeckError
from talk.learn.controls import matches_fault
from talk.learn.progress import CompletedLessons
from talk.learn.state import LessonState, StepOutcome
from tests.talk.learn.support import TEXT, short_lesson


def test_step_is_divided_into_text_answers_and_explanation() -> None:
    step = short_lesson().steps[1]
    assert [(choice.text, choice.correct) for choice in step.choices] == [
        ((("No.", ""),), False),
        ((("Yes.", ""),), True),
    ]
    assert step.choices[0].feedback == (("Two replicas are left.", ""),)
    assert (len(step.text), len(step.explanation)) == (1, 1)
    assert (step.instruction, step.tracked_key) == ("Kill n3.", "cat")
    assert step.action is not None
    assert step.action.command_text == "kill n3"


@pytest.mark.parametrize(
    ("old", "new", "reported_at"),
    [
        ("[x] Yes", "[ ] Yes", "Kill"),
        ("    - Two replicas are left.", "", "Kill"),
        ("start nodes=5 answers=2", "", "Write"),
        ("cluster key=cat", "plots", "cluster key=cat"),
        ("read cat n1", "hold", "read cat n1"),
        ("read cat n1", "read cat n9", "read cat n1"),
        ("acks >= 2 at end", "acks >= 2 within 3s", "acknowledged: acks >= 2 at end"),
        ("on key", "after 2s", "```cue"),
        ("read cat n1", "read cat master", "read cat n1"),
        ("read cat n1", "wait stores n1 dog = 1 within 5s", "read cat n1"),
        ("acks >= 2", "copies dog = 3", "acknowledged: acks >= 2 at end"),
    ],
)
def test_invalid_lesson_is_rejected_with_its_line(old: str, new: str, reported_at: str) -> None:
    with pytest.raises(DeckError) as caught:
        short_lesson(old, new)
    assert caught.value.line == TEXT.splitlines().index(reported_at) + 1


def test_going_back_neither_repeats_an_action_nor_changes_an_answer() -> None:
    state = LessonState(short_lesson())
    state.end_cluster_rebuild()
    state.begin_action()
    state.end_action(StepOutcome())
    assert state.go_to_next_page()
    assert state.next_action == "choose"
    state.select_adjacent_answer(1)
    state.begin_action()
    state.end_action(StepOutcome())
    for _ in range(5):
        state.go_back()
        state.select_adjacent_answer(1)
    assert (state.shown, state.current, state.next_action) == (0, 1, "reveal")
    assert [state.go_to_next_page() for _ in range(4)] == [False, False, False, True]
    assert (state.choices, state.next_action, state.is_complete) == ({1: 0}, "finish", True)
    state.record_unplanned_change("Killed n1.")
    assert state.next_action == "finish"


def test_split_can_be_entered_from_either_side() -> None:
    split, members = Act("split", ("n1,n2",)), ("n1", "n2", "n3")
    assert matches_fault(split, parse_fault("split n2 n1"), members)
    assert matches_fault(split, parse_fault("split n3"), members)
    assert not matches_fault(split, parse_fault("split n1"), members)


def test_completed_lessons_are_remembered(tmp_path: Path) -> None:
    path = tmp_path / "state" / "lessons.txt"
    first, second = CompletedLessons(path), CompletedLessons(path)
    first.add("one")
    second.add("two")
    assert CompletedLessons(path).names == {"one", "two"}


def test_unwritable_state_directory_is_not_an_error(tmp_path: Path) -> None:
    (tmp_path / "home").write_text("A file blocks the directory even for root.")
    completed = CompletedLessons(tmp_path / "home" / "lessons.txt")
    completed.add("one")
    assert completed.names == {"one"}
