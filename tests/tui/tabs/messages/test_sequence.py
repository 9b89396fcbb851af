"""Tests of the sequence diagram that the Messages tab and the Overview tab show."""

from __future__ import annotations

from functools import cache
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureName
from cluster.facts.node import (
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
)
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.nodes.agreement import live_observers, split_sides
from cluster.observe.traces.message_wording import ordinal
from cluster.observe.traces.playback import NO_TRACES, ROW_US, SavedTraces, refresh_saved_traces
from cluster.observe.traces.sequence import CLIENT, SequenceDiagram, sequence_diagram_of
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trace import Trace
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.values.members import MemberState, NodeId
from tests.support.world import World
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import DEAD, KILLED, SECOND, START, paused_story, scene_at, split_story
from tests.tui.traced import KEY, death, looked, missed, operations, put, text, told
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.explain.followed import highlighted_key, message_arrows
from tui.panels.messages.node_traffic import paint_traffic_panel
from tui.panels.messages.sequence_diagram import _paint_node_roles, choose_lifelines
from tui.scene import Scene
from tui.tabs.messages.screen import paint
from tui.trace_selection import ROW_TARGET, TraceSelection, displayed_trace


def diagram_of(scene: Scene) -> SequenceDiagram:
    trace = displayed_trace(scene.view, scene.now, scene.trace_selection)
    assert trace is not None
    return sequence_diagram_of(trace, scene.view)


def panel(scene: Scene, width: int = 62, height: int = 14) -> Frame:
    frame = Frame(width, height)
    paint_traffic_panel(frame, scene, Box(0, 0, width, height))
    return frame


def playing(scene: Scene, rows: int) -> Scene:
    """Return the dashboard state partway through the animation of a sequence diagram. `rows` is the
    number of diagram rows shown so far.
    """
    since = scene.now - (rows - 1) * ROW_US
    kept = SavedTraces(scene.now, playing=scene.trace_selection.trace, playing_since=since)
    return replace(scene, trace_selection=TraceSelection(kept=kept))


def last_write(world: World) -> Scene:
    world.call("n1", PutRequest(KEY, b"red"))
    world.run(1)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    story = operations(TraceIndex(view.trace), world.now)[0]
    return Scene(view, world.now, trace_selection=TraceSelection(story))


@cache
def large_cluster() -> Scene:
    world = World(9, seed=3)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    return last_write(world)


def test_every_traced_message_is_one_arrow_between_its_sender_and_receiver() -> None:
    for scene in (put(0), put(1), missed()):
        assert scene.trace_selection.trace is not None
        sent = [
            (step.id, step.fact.node, step.fact.payload.to)
            for step in scene.trace_selection.trace.steps
            if isinstance(step.fact.payload, MessageSent)
        ]
        arrows = [row for row in diagram_of(scene).rows if row.is_arrow]
        assert (arrows[0].source, arrows[0].shape) == (CLIENT, "request")
        between_nodes = [row for row in arrows if CLIENT not in (row.source, row.target)]
        departures = {arrow.received: arrow.sent for arrow in scene.trace_selection.trace.arrows}
        drawn = [
            (departures.get(row.fact.id, row.fact.id), row.source, row.target)
            for row in between_nodes
        ]
        assert sorted(drawn) == sorted(sent)


def test_quorum_follows_an_acknowledgement_and_precedes_the_response() -> None:
    rows = diagram_of(put(0)).rows
    (quorum,) = [i for i, row in enumerate(rows) if row.shape == "decision"]
    result = rows[quorum].fact.payload
    assert isinstance(result, OperationFinished)
    acknowledged = {row.source for row in rows[:quorum] if row.shape == "reply"}
    assert set(result.replicas) - {rows[quorum].source} <= acknowledged
    assert [row.target for row in rows[quorum:]].count(CLIENT) == 1


@pytest.mark.slow
def test_forwarded_write_with_an_untraced_start_has_no_client() -> None:
    world = World(5, seed=6)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    trace = put(0).trace_selection.trace
    assert trace is not None
    request = trace.steps[0].fact.payload
    assert isinstance(request, OperationStarted)
    entry = next(name for name in put(0).view.nodes if name not in request.owners)
    world.call(entry, PutRequest(KEY, b"red"))
    world.run(1)

    def lanes(without: NodeId | None) -> set[NodeId]:
        facts = [
            fact
            for fact in world.facts
            if fact.node != without
            and not (isinstance(fact.payload, MessageReceived) and fact.payload.sender == without)
        ]
        view = fold(ClusterView(), facts)
        rows = sequence_diagram_of(operations(TraceIndex(view.trace), world.now)[-1], view).rows
        return {row.source for row in rows}

    assert CLIENT in lanes(without=None)
    assert CLIENT not in lanes(without=entry)


@pytest.mark.parametrize("size", [(80, 24), (120, 36), (200, 55)])
def test_every_row_is_drawn_with_a_label_and_the_right_line(size: tuple[int, int]) -> None:
    for scene in (put(0), missed(), death()):
        frame, rows = paint(scene, *size), diagram_of(scene).rows
        hits = [hit for hit in frame.hits if str(hit.target).startswith(ROW_TARGET)]
        assert len(hits) >= min(len(rows), 12)
        for hit in hits:
            row = rows[int(str(hit.target).removeprefix(ROW_TARGET))]
            cells = frame.chars[hit.y : hit.y + hit.height]
            drawn = "\n".join("".join(line[hit.x : hit.x + hit.width]) for line in cells)
            assert any(label in drawn for label in row.labels)
            if row.is_arrow:
                assert ("✕" in drawn) == row.lost
                assert ("╌" in drawn) == (row.shape == "reply")


def test_short_diagram_scrolls_to_the_selected_step() -> None:
    scene = death()
    rows = diagram_of(scene).rows
    last = looked(scene, step=rows[-1].fact.id, row=len(rows) - 1)
    targets = [{hit.target for hit in paint(each, 80, 15).hits} for each in (scene, last)]
    assert [f"{ROW_TARGET}{len(rows) - 1}" in each for each in targets] == [False, True]


@pytest.mark.slow
def test_large_cluster_has_lifelines_only_for_the_participants() -> None:
    scene = large_cluster()
    assert scene.trace_selection.trace is not None
    lanes = choose_lifelines(scene, diagram_of(scene), 200)
    assert {lane.name for lane in lanes} == {CLIENT, *scene.trace_selection.trace.participants}
    assert len(lanes) <= 5


@pytest.mark.slow
def test_wall_is_drawn_only_for_a_story_that_did_not_cross_the_split() -> None:
    split = scene_at(DEAD + 2_000_000, split_story)
    groups = split_sides(split.view, split.now)
    assert len(groups) == 2
    diagram = diagram_of(put(0))
    request = next(row for row in diagram.rows if row.is_arrow and row.source != CLIENT)
    for target, lost, walls in ((groups[0][1], False, 2), (groups[1][0], True, 2), (groups[1][0], False, 1)):  # fmt: skip
        row = replace(request, source=groups[0][0], target=target, lost=lost)
        lanes = choose_lifelines(split, replace(diagram, rows=(row,)), 58)
        assert len({lane.side for lane in lanes}) == 1, "the write ended before the split"
        row = replace(row, fact=replace(row.fact, at=split.now))
        lanes = choose_lifelines(split, replace(diagram, rows=(row,)), 58)
        assert len({lane.side for lane in lanes}) == walls


def test_detection_shows_suspect_before_dead() -> None:
    decisions = [row.fact.payload for row in diagram_of(death()).rows if row.shape == "decision"]
    states = [each.record.state for each in decisions if isinstance(each, MemberChanged)]
    assert states == [MemberState.SUSPECT, MemberState.DEAD]


def test_cluster_picture_gets_the_requests_that_have_played() -> None:
    calm = replace(put(0), view=replace(put(0).view, marks=(), incidents=()))
    assert message_arrows(playing(calm, 1)) == ()
    second = diagram_of(put(0)).rows[1]
    (arrow,) = message_arrows(playing(calm, 2))
    assert (arrow.sender, arrow.receiver) == (second.source, second.target)
    assert highlighted_key(playing(put(0), 2)) == ""
    assert highlighted_key(replace(put(0), followed_key="cat")) == "cat"


def test_write_from_before_a_fault_says_so_and_is_not_drawn_on_the_ring() -> None:
    scene = playing(put(0), 2)
    assert message_arrows(scene) == ()
    assert "before the fault" in text(paint(scene, 120, 36))


def test_source_without_a_trace_shows_a_row_for_each_reporting_node() -> None:
    scene = death()
    frame = panel(replace(scene, view=replace(scene.view, trace=Trace())))
    rows = [hit.target for hit in frame.hits if hit.y > 0]
    assert rows == list(live_observers(scene.view.nodes, scene.now)) != []


@pytest.mark.slow
@given(st.integers(1, 210), st.integers(1, 60), st.integers(0, 3))
def test_any_size_can_be_drawn(width: int, height: int, which: int) -> None:
    untraced = Scene(replace(death().view, trace=Trace()), told()[1])
    scene = (missed(), death(), untraced, Scene(ClusterView(), START))[which]
    for frame in (paint(scene, width, height), panel(scene, width, height)):
        assert [len(row) for row in frame.chars] == [width] * height
        assert_known_roles(frame)


def test_sequence_diagrams_match_golden_files() -> None:
    assert_golden_body("sequence-missed-120x36", paint(missed(), 120, 36))
    assert_golden_body("sequence-detection-120x36", paint(death(), 120, 36))
    assert_golden_body("sequence-put-80x24", paint(put(0), 80, 24))


@pytest.mark.slow
def test_a_read_of_a_missing_key_from_every_replica_is_not_a_sloppy_quorum() -> None:
    world = World(5, seed=3)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    world.call("n1", GetRequest(b"missing"))
    world.run(1)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    story = operations(TraceIndex(view.trace), world.now)[0]
    (decision,) = (row for row in sequence_diagram_of(story, view).rows if row.shape == "decision")
    assert isinstance(result := decision.fact.payload, OperationFinished)
    assert (len(result.replicas), result.primaries, decision.role) == (5, 3, "good")


def test_verdict_bar_shows_the_verdict_above_every_story() -> None:
    for scene in (put(0), death()):
        assert brief_verdict(scene.view, scene.now, 180).text in paint(scene, 200, 55).lines()[1]


@pytest.mark.slow
def test_replies_for_a_missing_key_are_not_labelled_as_values() -> None:
    world = World(3, seed=3)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    world.call("n1", GetRequest(b"missing"))
    world.run(1)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    rows = sequence_diagram_of(operations(TraceIndex(view.trace), world.now)[-1], view).rows
    replies = {row.labels[0] for row in rows if row.shape == "reply" and row.target != CLIENT}
    assert replies == {"2nd reply: no value", "3rd reply: no value"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "notes"), [("primary", 1), ("majority", 1), ("single", 0), ("failover", 0)]
)
def test_a_write_through_a_master_notes_its_untraced_replicas(
    architecture: ArchitectureName, notes: int
) -> None:
    chosen = replace(DEMO.architecture, kind=architecture, founders=("n1", "n2", "n3"))
    world = World(3, seed=2, config=replace(DEMO, architecture=chosen))
    world.run(6)
    world.call("n1", PutRequest(KEY, b"red"))
    world.run(0.5)
    facts = [f for f in world.facts if not isinstance(f.payload, MessageSent | MessageReceived)]
    view = fold(ClusterView(), sorted(facts, key=lambda fact: fact.at))
    nodes = {name: replace(node, architecture=architecture) for name, node in view.nodes.items()}
    story = operations(TraceIndex(view.trace), world.now)[0]
    rows = sequence_diagram_of(story, replace(view, nodes=nodes)).rows
    assert any(row.shape == "decision" and row.role == "good" for row in rows)
    assert sum(row.topic == "Untraced messages" for row in rows) == notes


@pytest.mark.slow
def test_replica_that_stores_a_hint_after_a_ring_change_is_not_called_a_fallback() -> None:
    world = World(5, seed=3)
    world.run(6)
    coordinator, replica, _ = world.owners(KEY)
    world.call(coordinator, PutRequest(KEY, b"red"))
    world.run(1)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    (story,) = operations(TraceIndex(view.trace), world.now)
    step = next(step for step in story.steps if step.fact.node == replica)
    hint = replace(step, fact=replace(step.fact, payload=HintStored(coordinator, story.key, 1)))
    diagram = sequence_diagram_of(replace(story, steps=(*story.steps, hint)), view)
    assert diagram.roles[replica] == "replica"


@pytest.mark.slow
def test_coordinator_whose_result_is_lost_still_shows_its_quorum() -> None:
    world = World(5, seed=3)
    world.run(6)
    owners = world.owners(KEY)
    entry = next(name for name in world.hosts if name not in owners)
    world.cut(owners[0], entry)
    world.call(entry, PutRequest(KEY, b"red"))
    world.run(1)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    stories = operations(TraceIndex(view.trace), world.now)
    rows = [row for story in stories for row in sequence_diagram_of(story, view).rows]
    results = [row for row in rows if isinstance(row.fact.payload, OperationFinished)]
    assert {row.shape for row in results if row.fact.node == owners[0]} == {"decision"}


@pytest.mark.slow
@pytest.mark.parametrize("entry", ["n1", "n2", "n3"])
def test_a_write_under_primary_is_traced_to_the_worker_and_back(entry: str) -> None:
    chosen = replace(DEMO.architecture, kind="primary", founders=("n1", "n2", "n3", "n4"))
    world = World(4, seed=2, config=replace(DEMO, architecture=chosen))
    world.run(4)
    world.call(entry, PutRequest(b"cat", b"red", trace=True))
    world.run(0.5)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    nodes = {name: replace(node, architecture="primary") for name, node in view.nodes.items()}
    (story,) = operations(TraceIndex(view.trace), world.now)
    diagram = sequence_diagram_of(story, replace(view, nodes=nodes))
    path = ["", *dict.fromkeys((entry, "n1")), "n3"]
    arrows = [(row.source, row.target) for row in diagram.rows if row.is_arrow]
    assert arrows == list(pairwise(path + path[-2::-1]))
    assert [row.source for row in diagram.rows if not row.is_arrow] == ["n3", "n1"]
    assert diagram.roles[NodeId("n1")] == "master"


@pytest.mark.slow
def test_a_refuted_suspicion_is_neither_a_failure_nor_the_default_story() -> None:
    assert "failure of n4" in text(paint(scene_at(DEAD), 120, 36))
    suspected = scene_at(KILLED + SECOND, paused_story)
    assert "suspicion of n4" in text(paint(suspected, 120, 36))
    refuted = scene_at(KILLED + 3 * SECOND, paused_story)
    kept = refresh_saved_traces(NO_TRACES, refuted.view, refuted.now, "")
    kept = replace(kept, playing=put(0).trace_selection.trace)
    frame = text(paint(replace(refuted, trace_selection=TraceSelection(kept=kept)), 120, 36))
    assert "Detection" in frame
    assert f"Sequence put {KEY.decode()}" in frame


@pytest.mark.parametrize("width", range(70, 101, 2))
def test_role_at_the_edge_does_not_touch_its_neighbour(width: int) -> None:
    scene = large_cluster()
    roles = {NodeId("n4"): "entry point", NodeId("n5"): "coordinator"}
    diagram = replace(diagram_of(scene), roles=roles)
    frame, area = Frame(width, 1), Box(0, 0, width, 1)
    gap = width // 6
    _paint_node_roles(
        frame, area, diagram, {NodeId("n4"): width - 3 - gap, NodeId("n5"): width - 3}, gap
    )
    assert set(frame.lines()[0].split()) <= {"entry", "point", "coordinator", "coord."}
    assert "coord" in frame.lines()[0]


@pytest.mark.slow
def test_a_counted_acknowledgement_is_named_between_neighbouring_lanes() -> None:
    world = World(3, seed=3)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    world.call("n1", PutRequest(b"cart", b"milk"))
    world.run(1)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    rows = sequence_diagram_of(operations(TraceIndex(view.trace), world.now)[-1], view).rows
    counted = [row for row in rows if row.shape == "reply" and row.copy_number]
    assert counted
    for row in counted:
        assert first_fitting(row.labels, len("write")) == ordinal(row.copy_number)
