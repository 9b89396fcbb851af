"""Tests of large simulations, which report detailed events for only a sample of the nodes, and
totals for the whole cluster.
"""

from __future__ import annotations

import re
from functools import cache

import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MessageReceived, MessageSent
from cluster.facts.observer import WatchSampled
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.state.assessment import assess
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import WATCHED, WatchSession, sample_evenly
from cluster.sim.simulator import FAULT_SOURCE, START
from cluster.values.fault_actions import FaultAction, parse_fault
from tests.cluster.sim.interactive.test_session import play
from tui.explain.ring_state import sides_in_order
from tui.panels.members.matrix_groups import group_nodes_to_fit
from tui.scene import Scene
from tui.tabs.members.screen import paint as paint_matrix
from tui.tabs.registry import paint_screen
from tui.tabs.ring.screen import paint as paint_ring


@cache
def watch_a_large_world() -> tuple[ClusterView, ClusterView, str]:
    """Kill a node in a simulation so large that only some nodes report detailed events. The killed
    node isn't one of them. Return the cluster state before and after the kill, and the node's name.
    """
    session = WatchSession(Setup(3, 120, rooms=0))
    facts: list[Fact] = play(session, START + 5 * SECOND)
    watched = set(session.simulation.watched)
    assert len(watched) == WATCHED
    assert {f.node for f in facts} <= watched | {FAULT_SOURCE}
    for fact in facts:
        if isinstance(fact.payload, MessageSent):
            assert fact.payload.to in watched
        if isinstance(fact.payload, MessageReceived):
            assert fact.payload.sender in watched
    view = fold(ClusterView(), facts)
    assert len(view.nodes) == 120
    assert len(member_agreement(view, view.at).observers) == WATCHED
    assert view.sample is not None
    assert (view.sample.nodes, view.sample.agreeing, view.sample.views) == (120, 120, 1)
    healthy = view

    killed = next(name for name in session.simulation.faults.expected if name not in watched)
    assert not session.handle_command(FaultAction("kill", (killed,))).refused
    view = fold(view, play(session, START + 12 * SECOND))
    return healthy, view, killed


@pytest.mark.slow
@pytest.mark.long
def test_large_simulation_samples_some_nodes_and_counts_all() -> None:
    _, view, killed = watch_a_large_world()
    last = view.sample
    assert isinstance(last, WatchSampled)
    assert last.nodes == 119
    said = verdict(view, view.at).text
    assert killed in said, said
    scene = Scene(view=view, now=view.at)
    for size in ((120, 36), (80, 24), (200, 60)):
        matrix = "\n".join(paint_matrix(scene, *size).lines())
        assert killed in matrix
        assert killed in "\n".join(paint_ring(scene, *size).lines()), (
            "who is in trouble is named on the ring"
        )


@pytest.mark.slow
@pytest.mark.long
def test_wording_of_a_sampled_world() -> None:
    healthy, view, _ = watch_a_large_world()
    assert "120 nodes serve reads and writes" in verdict(healthy, healthy.at).text
    for size in ((120, 36), (80, 24), (200, 60)):
        matrix = "\n".join(paint_matrix(Scene(view=view, now=view.at), *size).lines())
        assert "per column" in matrix
        assert "32 of 119 sampled"[: size[0] - 80] in matrix


def test_node_groups_contain_every_node_once_in_order() -> None:
    names = [f"n{i}" for i in range(1, 1001)]
    for room in (1, 20, 48, 86, 999, 1_000):
        cut = group_nodes_to_fit([*names], [*names[:32]], room, 10)
        assert [name for held in cut.columns for name in held] == names
        assert len(cut.columns) <= room
        assert len({len(held) for held in cut.columns[:-1]}) <= 1
        assert len(cut.rows) <= 10


def test_sampled_nodes_are_spread_evenly() -> None:
    names = [f"n{i}" for i in range(1, 1001)]
    chosen = sample_evenly(names, 32)
    assert len(set(chosen)) == 32
    assert chosen[0] == "n1"
    assert chosen[-1] == "n1000"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(("size", "observed"), [(64, 64), (65, WATCHED)])
def test_the_sides_of_a_split_include_unsampled_nodes(size: int, observed: int) -> None:
    session = WatchSession(Setup(3, size, rooms=0, answers_per_s=0))
    world = session.simulation.world
    view = fold(ClusterView(), play(session, START + 2 * SECOND))
    view = fold(view, session.handle_command(parse_fault("split n2,n3,n4,n5,n6")).facts)
    near = {name for name in world.hosts if not world.network.is_cut("n1", name)}
    sides = [near, world.hosts.keys() - near]
    for second in (3, 9):  # Before and after the sides declare each other dead.
        view = fold(view, play(session, START + second * SECOND))
        assessment = assess(view, view.at)
        assert len(assessment.membership.observers) == observed
        assert [set(side.nodes) for side in assessment.sides] == sides
        assert list(map(set, sides_in_order(Scene(view, view.at)))) == sides
        assert not assessment.down
        assert not assessment.unreachable


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("faults", [["split n2,n4"], ["split n2,n3,n4", "kill n3"], ["isolate n2"]])
def test_the_sample_has_a_node_on_every_side(faults: list[str]) -> None:
    session = WatchSession(Setup(3, 65, rooms=0, answers_per_s=0))
    world = session.simulation.world
    assert {"n2", "n4"}.isdisjoint(session.simulation.watched)
    view = fold(ClusterView(), play(session, START + 2 * SECOND))
    for fault in faults:
        view = fold(view, session.handle_command(parse_fault(fault)).facts)
    running = {name for name, host in world.hosts.items() if host.running}
    far = {name for name in running if world.network.is_cut("n1", name)}
    for second in (3, 11):
        view = fold(view, play(session, START + second * SECOND))
        assessment = assess(view, view.at)
        assert [running & {*side.nodes} for side in assessment.sides] == [running - far, far]
        assert running.isdisjoint(assessment.down)
    assert view.sample is not None
    assert len(view.sample.watched) == WATCHED + 1


@pytest.mark.slow
@pytest.mark.long
def test_counts_from_a_sample_are_lower_bounds() -> None:
    session = WatchSession(Setup(3, 65, rooms=0, answers_per_s=100))
    view = fold(ClusterView(), play(session, START + 4 * SECOND))
    texts: list[str] = []
    for fault, second in (("kill n3", 7), ("start n3", 13)):
        view = fold(view, session.handle_command(parse_fault(fault)).facts)
        view = fold(view, play(session, START + second * SECOND))
        for screen in ("overview", "ring", "recovery", "events"):
            for size in ((160, 50), (80, 24), (40, 30)):
                texts += paint_screen(screen, Scene(view, view.at), *size).lines()
        texts += paint_screen("node", Scene(view, view.at, selected="n3"), 160, 50).lines()
    assert any(re.search(r"hints waiting +at least \d+", text) for text in texts)
    total = r"\b\d+ (hints? (stored|delivered|so far|for|in all)|nodes (marked|declared|suspect))"
    assert any(re.search(f"at least {total}", text) for text in texts)
    assert any("sampled nodes only" in text for text in texts)
    assert any(f"All {WATCHED} sampled nodes agree" in text for text in texts)
    unqualified = rf"(?<!least )(?<!keeps ){total}|(receives|delivered) \d+ hint"
    assert [text for text in texts if re.search(unqualified, text)] == []
