"""Tests of the message diagram that has a proportional time axis. They cover the nodes' lifelines,
the messages between nodes, and the idle periods that the axis skips.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged, MessageReceived, MessageSent, OperationFinished
from cluster.observe.fold.fold import fold
from cluster.observe.traces.causal_trace import STEPS_MAX, CausalTrace, TraceStep
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trace import Trace
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from tests.tui.picture import assert_golden_body, assert_known_roles, target_at
from tests.tui.story import (
    BACK,
    DEAD,
    QUIET,
    RECOVERED,
    START,
    SUSPECTED,
    paused_story,
    scene_at,
    split_story,
    story,
)
from tests.tui.traced import death, looked, missed, operations, put, text, told, view
from tui.draw.axis import TimeAxisWithBreaks, build_axis_with_breaks
from tui.draw.frame import Frame, style_by_id
from tui.scene import Scene
from tui.tabs.messages import screen as flow
from tui.tabs.messages.screen import describe_cause
from tui.tabs.messages.true_scale import inferred_gossip_lines, lay_out_trace
from tui.trace_selection import TraceSelection, displayed_trace, select_adjacent_step

SIZES = [(120, 36), (80, 24)]


def paint(scene: Scene, width: int, height: int) -> Frame:
    return flow.paint(looked(scene, true_scale=True), width, height)


MOMENTS: dict[str, Callable[[], Scene]] = {
    "missed": missed,
    "death": death,
    "turned": lambda: looked(missed(), turned=True),
    "closer": lambda: looked(missed(), zoom=1, gossip=True),
}


@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", MOMENTS)
def test_diagram_matches_golden_file(moment: str, width: int, height: int) -> None:
    assert_golden_body(f"flow-{moment}-{width}x{height}", paint(MOMENTS[moment](), width, height))


@pytest.mark.slow
@given(
    st.integers(1, 220),
    st.integers(1, 70),
    st.sampled_from([story, paused_story, split_story]),
    st.sampled_from([START, QUIET, SUSPECTED, DEAD, BACK, RECOVERED]),
    st.integers(0, 5),
)
def test_frame_has_the_requested_size_at_any_time(
    width: int, height: int, scenario: Callable[[], tuple[Fact, ...]], at: int, steps: int
) -> None:
    scene = scene_at(at, scenario)
    selection = scene.trace_selection
    for _ in range(steps):
        selection = select_adjacent_step(scene.view, at, selection, +1)
    frame = paint(replace(scene, trace_selection=selection), width, height)
    assert [len(row) for row in frame.chars] == [width] * height
    assert [len(row) for row in frame.inks] == [width] * height
    assert_known_roles(frame)


def test_participants_have_lanes_and_other_nodes_are_collapsed() -> None:
    scene = put(0)
    held = scene.trace_selection.trace
    assert held is not None
    shown = text(paint(scene, 120, 36))
    quiet = [name for name in scene.view.nodes if name not in held.participants]
    assert f"{' '.join(quiet)} took no part" in shown
    picture = lay_out_trace(scene, held, (0, 3), (120, 25))
    assert list(picture.rows) == sorted(
        held.participants, key=lambda n: list(scene.view.nodes).index(n)
    )


def test_lost_message_is_crossed_out_and_labelled_inferred() -> None:
    shown = text(paint(missed(), 120, 36))
    assert "✕" in shown
    assert "inferred" in shown


def test_selected_step_dims_unrelated_steps() -> None:
    scene = missed()
    held = scene.trace_selection.trace
    assert held is not None
    arrow = next(a for a in held.arrows if a.lost)

    def faint(step: object) -> int:
        frame = paint(replace(scene, trace_selection=TraceSelection(held, step)), 120, 36)  # type: ignore[arg-type]
        return sum(style_by_id(ink).fg == "faint" for row in frame.inks[4:26] for ink in row)

    assert faint(arrow.sent) > faint(None)
    assert faint(held.root) == faint(None)


def test_selected_step_shows_its_cause_and_effect() -> None:
    shown = text(paint(missed(), 120, 36))
    assert "selected" in shown
    assert "cause" in shown
    assert "effect" in shown


def test_belief_from_an_untraced_message_names_its_source() -> None:
    scene = death()
    causal_trace = displayed_trace(scene.view, scene.now, scene.trace_selection)
    assert causal_trace is not None
    trace = scene.view.trace
    kept = [fact for chunk in trace.chunks for fact in chunk.facts()] + list(trace.tail)
    gossiped = 0
    for fact in kept:
        if isinstance(fact.payload, MemberChanged) and fact.payload.reporter not in (fact.node, ""):
            gossiped += 1
            cause = describe_cause(causal_trace, TraceStep(fact, ()))
            assert cause == f"reported by {fact.payload.reporter} in a message that was not traced"
    assert gossiped


def test_the_picture_does_not_change_within_its_slot() -> None:
    seen, now = view()
    slot = now // 5_000_000 * 5_000_000
    first = paint(Scene(seen, max(now, slot + 900_000)), 120, 36).lines()[3:30]
    later = paint(Scene(seen, max(now, slot + 900_000) + 33_000), 120, 36).lines()[3:30]
    assert first == later


def test_more_lanes_than_rows_are_folded_and_counted() -> None:
    seen, now = view()
    scene = Scene(seen, now)
    trace = select_adjacent_step(seen, now, scene.trace_selection, +1).trace
    assert isinstance(trace, CausalTrace)
    picture = lay_out_trace(scene, trace, (0, 3), (80, 4))
    assert len(picture.rows) + len(picture.folded) == len(trace.participants)
    assert picture.folded


# --- the axis -----------------------------------------------------------------------------------

TIMES = st.lists(st.integers(0, 5_000_000), min_size=1, max_size=STEPS_MAX)


@given(TIMES, st.integers(24, 200), st.integers(1, 12))
def test_time_axis_is_monotonic_and_within_bounds(times: list[int], room: int, cut: int) -> None:
    axis = build_axis_with_breaks(times, 8, 8 + room, cut)
    columns = [axis.column(at) for at in sorted(times)]
    assert columns == sorted(columns)
    assert all(8 <= column < 8 + room for column in columns)


@given(TIMES, st.integers(24, 200), st.integers(1, 12))
def test_axis_cut_contains_no_event(times: list[int], room: int, cut: int) -> None:
    axis = build_axis_with_breaks(times, 0, room, cut)
    columns = {axis.column(at) for at in times}
    for each in axis.cuts:
        assert not columns & set(range(each.left, each.right))
        assert each.us > 0
    assert drawn(axis) + sum(each.us for each in axis.cuts) == max(times) - min(times)


def drawn(axis: TimeAxisWithBreaks) -> int:
    return sum(piece.until - piece.since for piece in axis.pieces)


def test_long_idle_period_is_cut_and_its_length_is_kept() -> None:
    axis = build_axis_with_breaks([0, 900, 1_900, 52_000, 54_000, 354_000], 0, 100, 12)
    assert [each.us for each in axis.cuts] == [50_100, 300_000]
    assert axis.column(1_900) < axis.cuts[0].left < axis.column(52_000)


def test_a_steady_story_is_not_cut() -> None:
    assert build_axis_with_breaks([0, 400, 900, 1_200, 1_900], 0, 100, 12).cuts == ()


def test_clicking_a_lane_selects_its_node() -> None:
    frame = paint(put(0), 120, 36)
    rows = [y for y, line in enumerate(frame.lines()) if line.startswith("│ n1 ") and y > 2]
    assert target_at(frame, 2, rows[0]) == NodeId("n1")


def test_untraced_gossip_is_drawn_from_its_source() -> None:
    scene = scene_at(DEAD)
    trace = displayed_trace(scene.view, scene.now, scene.trace_selection)
    assert trace is not None
    ways = inferred_gossip_lines(trace)
    gossiped = {
        (step.fact.payload.reporter, step.fact.node)
        for step in trace.steps
        if isinstance(step.fact.payload, MemberChanged)
        and step.fact.payload.reporter not in ("", step.fact.node)
    }
    assert {(way.source, way.to) for way in ways} == gossiped
    assert gossiped
    assert all(way.received is not None and way.sent <= way.received for way in ways)
    knew = {step.fact.node: step.fact.at for step in trace.steps
            if isinstance(step.fact.payload, MemberChanged)}  # fmt: skip
    assert all(way.source in knew for way in ways), "a sender must have learned the change first"
    bare = replace(trace, steps=tuple(s for s in trace.steps if not is_told(s)))
    expired = replace(scene, view=replace(scene.view, trace=Trace()))
    frames = [
        paint(replace(expired, trace_selection=TraceSelection(each)), 120, 36)
        for each in (trace, bare)
    ]
    with_dots, without = (sum(drawn_row(frame, y) for y in range(36)) for frame in frames)
    assert with_dots > without


def is_told(step: TraceStep) -> bool:
    """Return whether a step is a membership change that a node learned through gossip."""
    news = step.fact.payload
    return isinstance(news, MemberChanged) and news.reporter not in ("", step.fact.node)


@pytest.mark.slow
def test_replica_without_traced_messages_is_still_drawn() -> None:
    facts, now = told()
    seen = view()[0]
    held = operations(TraceIndex(seen.trace), now)[0]
    (end,) = [s.fact for s in held.steps if isinstance(s.fact.payload, OperationFinished)]
    assert isinstance(end.payload, OperationFinished)
    copy = next(name for name in end.payload.replicas if name != end.node)
    kept = [
        fact
        for fact in facts
        if not (isinstance(fact.payload, MessageSent) and copy in (fact.node, fact.payload.to))
        and not (
            isinstance(fact.payload, MessageReceived) and copy in (fact.node, fact.payload.sender)
        )
    ]
    thin = fold(ClusterView(), kept)
    story = operations(TraceIndex(thin.trace), now)[0]
    assert [name for _, name in story.untraced_replicas] == [copy]
    scene = Scene(thin, now, faults="all", trace_selection=TraceSelection(story))
    shown = text(paint(scene, 120, 36))
    assert f"{joined(end.payload.replicas)} stored it" in shown
    quiet = shown.split(" took no part")[0].splitlines()[-1]
    assert copy not in quiet.split(), "a node in the trace must not be listed as idle"
    frame = paint(scene, 120, 36)
    rows = {hit.target: hit.y for hit in frame.hits if hit.x == 1 and hit.y > 2}
    step = 1 if rows[copy] < rows[end.node] else -1
    assert drawn_row(frame, rows[copy] + step), "a dotted line reaches its lane"


def drawn_row(frame: Frame, y: int) -> bool:
    return any("\u2800" < char <= "\u28ff" for char in frame.chars[y])
