"""Tests that the panels say only what is known, and agree with each other, under several faults."""

from __future__ import annotations

from functools import cache

import pytest

from cluster.config import MS, SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.state.assessment import assess
from cluster.observe.state.rates import current_rate
from cluster.observe.traces.causal_trace import (
    CausalTrace,
    build_trace,
    operation_result,
    trace_roots,
)
from cluster.observe.traces.sequence import sequence_diagram_of
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.message_rates import FAMILY_RATES, message_family_of
from cluster.observe.view.model import ClusterView, EventLine
from cluster.observe.wording.event_rows import merge_lines
from cluster.observe.wording.key_operations import describe_operation
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.members import NodeId
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import EXAMPLES, Scenario
from tui.draw.wrapping import fit_sentence
from tui.explain.ring_state import ring_state
from tui.explain.stale_reads import annotate_stale_read
from tui.panels.events.rows import merged_event_rows
from tui.panels.messages.sequence_diagram import choose_lifelines
from tui.panels.ring.nodes import nodes_by_netsplit_side
from tui.scene import Scene
from tui.tabs.messages.sequence_screen import count_uninvolved_nodes

pytestmark = pytest.mark.slow
N1, N2, N3, N4 = map(NodeId, ("n1", "n2", "n3", "n4"))


@cache
def last_scene(scenario: Scenario) -> Scene:
    *_, scene = ScenarioRun(scenario).scenes()
    return scene


def latest_operations(scene: Scene) -> list[CausalTrace]:
    index = TraceIndex(scene.view.trace)
    traces = [build_trace(index, root, scene.now) for root in trace_roots(index, scene.now, 10)]
    operations = [trace for trace in traces if operation_result(trace)]
    assert operations
    return operations


@pytest.mark.parametrize("offset_ms", range(0, 250, 50))
def test_only_replica_is_missing_whenever_it_dies_between_two_reports(offset_ms: int) -> None:
    run = ScenarioRun(Scenario((1, "kill n3", 10), nodes=3, replicas=1, partitions=16))
    scenes = run.scenes()
    next(scenes)
    run.world.run(run.world.now + offset_ms * MS)
    *_, scene = scenes
    (incident,) = scene.view.incidents
    assert incident.stage("rebuilt").missing == len(run.observations[-1].missing) > 0


def test_missing_data_is_not_called_reachable_after_any_fact() -> None:
    run = ScenarioRun(Scenario(("kill n3", 8), nodes=3, replicas=1, partitions=16))
    *_, scene = run.scenes()
    run.world.run(run.world.now + 2 * SECOND)
    view = scene.view
    for fact in run.take_facts():
        view = fold(view, [fact])
        assert not assess(view, view.at).is_all_data_reachable
    assert view.incidents[0].ended


def test_rebuilt_replicas_are_those_that_the_node_had() -> None:
    run = ScenarioRun(Scenario(("kill n2", 1, "kill n3", 12)))
    *_, scene = run.scenes()
    for incident in scene.view.incidents:
        assert incident.stage("rebuilt").count == run.load_before(incident.began)[incident.subject]


def test_split_ends_only_after_a_master_is_elected() -> None:
    view = last_scene(EXAMPLES["no-majority"]).view
    assert view.incidents[-1].ended >= view.masters.terms[-1].began > view.incidents[-1].began


def test_ring_and_messages_put_each_node_on_the_same_side() -> None:
    scene = last_scene(Scenario(("kill n3", 1, "split n1,n2", 7), partitions=16))
    sides = nodes_by_netsplit_side(ring_state(scene))
    assert sides == [["n1", "n2"], ["n3", "n4", "n5"]]
    for trace in latest_operations(scene):
        for lane in choose_lifelines(scene, sequence_diagram_of(trace, scene.view), 100):
            assert (lane.name or trace.about) in sides[lane.side]


def test_nodes_with_untraced_replies_took_part() -> None:
    scene = last_scene(Scenario((2,), partitions=16))  # The run leaves out all messages.
    for trace in latest_operations(scene):
        result = operation_result(trace)
        assert result is not None
        idle = count_uninvolved_nodes(scene.view, sequence_diagram_of(trace, scene.view), ())
        assert idle + len(result.replicas) <= len(scene.view.nodes)


def test_stopped_nodes_send_no_messages() -> None:
    scene = last_scene(Scenario(("kill n1", "kill n2", "pause n3", 3), nodes=3, partitions=16))
    nodes = scene.view.nodes.values()
    assert not any(current_rate(nodes, scene.now, rate) for rate in FAMILY_RATES.values())


def test_no_row_removes_a_node_before_it_is_dead() -> None:
    events = ("dead", N2), ("removed", N2), ("dead", N3), ("removed", N3)
    lines = [
        EventLine(index * 300 * MS, N1, "", "bad", kind=kind, subject=name)
        for index, (kind, name) in enumerate(events)
    ]
    removal = next(row for row in merge_lines(lines, (N1, N2, N3)) if lines[3] in row.lines)
    assert removal.at >= lines[2].at


def test_split_does_not_rejoin_when_one_side_stops() -> None:
    view = last_scene(Scenario(("split n1", 1, "kill n1", 3), partitions=16)).view
    assert view.incidents[0].sides
    assert view.incidents[0].ended
    assert not view.incidents[0].returned


def test_stale_read_blames_no_other_master_if_the_master_is_fixed() -> None:
    view = last_scene(EXAMPLES["two-workers"]).view
    write = KeyOperation("put", "cat", "x", N1, outcome="ok", replicas=(N2,))
    read = KeyOperation("get", "cat", node=N1, outcome="absent", replicas=(N4,))
    stale = annotate_stale_read(read, [write], view)
    assert stale.missed is not None
    assert stale.missed.cause == "left-ring"


def test_sentences_about_lost_data_are_never_cut_off() -> None:
    scene = last_scene(EXAMPLES["two-masters"])
    assert scene.view.incidents[-1].discarded == sum(e.count for e in scene.view.masters.discards)
    rows = [row for row in merged_event_rows(scene) if row.tone == "bad"]
    losses = [row.texts[-1] for row in rows if "writes" in row.texts[-1]]
    assert len(losses) >= 2
    detail = "the key might exist: no other node has it, and n4 cannot confirm whether it exists"
    read = KeyOperation("get", "cat", node=N1, outcome="failed", detail=detail)
    for width in range(30, 120):
        for text in losses:
            assert "…" not in fit_sentence(text, width)
        assert fit_sentence(describe_operation(read), width)[-1] != "…"


def test_story_of_a_probe_has_only_probes() -> None:
    simulation = InteractiveSim(Setup(1, 12, rooms=0))
    simulation.world.run(simulation.world.now + SECOND)
    view = fold(ClusterView(), simulation.take_facts())
    index = TraceIndex(view.trace)
    families: set[str] = set()
    for root in index.exchange_starting_messages("ping"):
        families.update(message_family_of(a.kind) for a in build_trace(index, root, view.at).arrows)
    assert families == {"probe"}
