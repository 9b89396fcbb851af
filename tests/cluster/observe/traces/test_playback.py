"""Tests which traces the dashboard retains and replays, and the shortcuts of the Messages tab."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.traces.causal_trace import operation_kind
from cluster.observe.traces.playback import (
    NO_TRACES,
    PLAY_US,
    count_played_rows,
    is_caused_by_netsplit,
    refresh_saved_traces,
)
from cluster.observe.traces.sequence import sequence_diagram_of
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.traces.trace_list import list_entry_id, trace_list_entries
from cluster.observe.view.model import ClusterView, TimelineMark
from cluster.observe.view.trace import Trace
from tests.tui.story import KILLED, split_story, view_at
from tests.tui.traced import KEY, death, put, told, view
from tui.action_names import Action
from tui.trace_selection import (
    EMPTY_SELECTION,
    ROW_TARGET,
    TRACE_TARGET,
    TraceSelection,
    apply_trace_click,
    apply_trace_shortcut,
    displayed_trace,
    selected_row_index,
    update_saved_traces,
)


def press(selection: TraceSelection, *actions: Action) -> TraceSelection:
    for action in actions:
        after = apply_trace_shortcut(selection, action, *view())
        assert after is not None
        selection = after
    return selection


def before_the_failure() -> tuple[ClusterView, int]:
    read = put(1).trace_selection.trace
    assert read is not None
    now = read.began + 900_000
    return fold(ClusterView(), [fact for fact in told()[0] if fact.at <= now]), now


def test_own_operations_and_the_failure_outlive_the_trace() -> None:
    seen, now = view()
    kept = refresh_saved_traces(NO_TRACES, seen, now, KEY.decode())
    later = refresh_saved_traces(
        kept, replace(seen, trace=Trace()), now + 60 * SECOND, KEY.decode()
    )
    assert [operation_kind(trace) for trace in later.user_operations] == ["get", "put"]
    assert later.detection is not None


def test_story_plays_to_its_end_after_the_trace_has_dropped_it() -> None:
    seen, now = before_the_failure()
    seen = replace(seen, marks=())
    kept = refresh_saved_traces(replace(NO_TRACES, at=now - SECOND), seen, now, "")
    assert kept.playing is not None
    assert operation_kind(kept.playing) == "put"
    expired = replace(seen, trace=Trace())
    assert refresh_saved_traces(kept, expired, now + PLAY_US - 1, "").playing is kept.playing
    assert refresh_saved_traces(kept, expired, now + 2 * PLAY_US, "").playing is None


def test_facts_that_arrive_while_the_clock_stands_still_are_found() -> None:
    seen, now = view()
    empty = refresh_saved_traces(NO_TRACES, ClusterView(), now, "")
    assert empty.playing is None
    kept = refresh_saved_traces(empty, seen, now, "")
    assert kept.playing is not None
    assert kept.detection is not None


def test_fast_simulation_plays_a_story_in_the_same_real_time() -> None:
    seen, now = before_the_failure()
    start = replace(NO_TRACES, at=now - SECOND)
    for speed in (1, 10):
        kept = refresh_saved_traces(start, seen, now, "", speed)
        assert count_played_rows(kept, now + 2 * SECOND * speed) == 4


def test_followed_key_plays_until_a_fault_makes_its_story_outdated() -> None:
    seen, now = before_the_failure()
    seen = replace(seen, marks=())
    kept = refresh_saved_traces(NO_TRACES, seen, now, KEY.decode())
    assert kept.playing is kept.user_operations[-1]
    failed = replace(seen, marks=(TimelineMark(now, "n3 killed", "fault"),), trace=Trace())
    assert refresh_saved_traces(kept, failed, now + 2 * SECOND, KEY.decode()).playing is None


def test_stories_from_the_future_are_hidden_after_a_rewind() -> None:
    selection = update_saved_traces(EMPTY_SELECTION, *view(), KEY.decode())
    seen, now = before_the_failure()
    selection = update_saved_traces(selection, seen, now, KEY.decode())
    entries = trace_list_entries(TraceIndex(seen.trace), selection.kept, now, None)
    stories = [
        displayed_trace(seen, now, selection),
        selection.kept.playing,
        *(e.trace for e in entries if e.trace),
    ]
    assert all(story is not None and story.began <= now for story in stories)


def test_down_visits_every_row_and_holds_the_story() -> None:
    selection = put(0).trace_selection
    assert selection.trace is not None
    diagram = sequence_diagram_of(selection.trace, view()[0])
    visited = [
        selected_row_index(diagram, selection := press(selection, "next_node"))
        for _ in diagram.rows
    ]
    assert visited == list(range(len(diagram.rows)))
    assert (
        displayed_trace(ClusterView(), view()[1] + 60 * SECOND, selection)
        == put(0).trace_selection.trace
    )


def test_right_visits_each_group_of_the_list_and_returns() -> None:
    selection = update_saved_traces(EMPTY_SELECTION, *view(), "")
    visited: list[str] = []
    while not visited or visited[-1] != "detection":
        selection = press(selection, "right")
        assert selection.trace is not None
        visited.append(list_entry_id(selection.trace, selection.kept))
        assert len(visited) == len(set(visited))
    assert {"write", "read", "ping"} <= set(visited)


def test_z_cycles_through_the_true_scale_and_escape_leaves_it() -> None:
    selections = [death().trace_selection]
    while len(selections) == 1 or selections[-1].true_scale:
        selections.append(press(selections[-1], "zoom"))
    assert [selection.zoom for selection in selections[1:-1]] == list(range(len(selections) - 2))
    back = press(selections[2], "back")
    assert (back.true_scale, back.trace) == (False, selections[1].trace)


def test_clicks_select_a_story_and_a_step() -> None:
    seen, now = view()
    selection = apply_trace_click(
        update_saved_traces(EMPTY_SELECTION, seen, now, ""), f"{TRACE_TARGET}read", seen
    )
    assert selection is not None
    assert selection.trace is not None
    assert operation_kind(selection.trace) == "get"
    clicked = apply_trace_click(selection, f"{ROW_TARGET}2", seen)
    assert clicked is not None
    assert selected_row_index(sequence_diagram_of(selection.trace, seen), clicked) == 2
    assert apply_trace_click(selection, "n1", seen) is None


@pytest.mark.slow
def test_detection_in_a_split_replaces_an_earlier_failure_and_keeps_its_subject() -> None:
    kept = replace(refresh_saved_traces(NO_TRACES, *view(), ""), at=KILLED)
    subjects: set[str] = set()
    for at in range(KILLED + 2 * SECOND, split_story()[-1].at, SECOND):
        seen = view_at(at, split_story)
        kept = refresh_saved_traces(kept, seen, at, "")
        assert kept.detection is not None
        assert is_caused_by_netsplit(kept.detection, seen, seen.at)
        subjects.add(kept.detection.about)
    assert len(subjects) == 1
