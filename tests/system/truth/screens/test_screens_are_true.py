"""Tests that the dashboard's screens match the actual state of a simulated cluster. Run `python -m
tests.system.truth` to check more random seeds.
"""

from __future__ import annotations

from itertools import takewhile

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND, ArchitectureName
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.details.node_detail import summarize_node
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import cluster_state, health_findings
from cluster.observe.health.problems.connectivity.agreement import FRESH_US
from cluster.sim.faults import TimedFault
from cluster.sim.interactive.commands import Setup
from cluster.values.fault_actions import parse_fault, toggle_if_repeated
from tests.system.truth.judges.checks import false_statements, node_states, press
from tests.system.truth.runs.run import FAULTS_US, Run, setup_of
from tui.actions.footer import footer_actions
from tui.panels.ring.summary import summarise_cluster
from tui.scene import Scene


def run_of(architecture: ArchitectureName, nodes: int, episode: TimedFault) -> Run:
    setup = replace(setup_of(0), architecture=architecture, nodes=nodes)
    return Run(replace(setup, duration_us=FAULTS_US + 3 * SECOND), (episode,))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 23, 161, pytest.param(9, marks=pytest.mark.slow)])
def test_frames_of_a_random_run_are_true(seed: int) -> None:
    assert not false_statements(Run(setup_of(seed)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "nodes", "episode"),
    [
        pytest.param("masterless", 5, TimedFault(1, "partition", 0, 0, "n1", ("n2",)), id="split"),
        pytest.param("masterless", 4, TimedFault(1, "partition", 0, 0, "n1", ("n2",)), id="halves"),
        pytest.param("masterless", 5, TimedFault(1, "isolate", 0, 0, "n4"), id="isolated"),
        pytest.param("masterless", 3, TimedFault(1, "kill", 0, 0, "n3"), id="no-spare"),
        pytest.param(
            "failover", 5, TimedFault(1, "partition", 0, 0, "n1", ("n2",)), id="two-masters"
        ),
        pytest.param("masterless", 5, TimedFault(1, "stop", 0, 0, "n3"), id="stopped"),
        pytest.param(
            "majority", 3, TimedFault(1, "stop", 0, 5 * SECOND, "n1"), id="stopped-master"
        ),
        pytest.param("single", 3, TimedFault(1, "kill", 0, 0, "n1"), id="only-master"),
    ],
)
def test_frames_of_a_long_fault_are_true(
    architecture: ArchitectureName, nodes: int, episode: TimedFault
) -> None:
    assert not false_statements(run_of(architecture, nodes, episode), press_keys=False)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("replicas", "seconds", "commands"),
    [
        pytest.param(1, 20, {1: "kill n4"}, id="only-replica"),
        pytest.param(2, 18, {1: "kill n4", 3: "kill n5", 15: "start n4"}, id="both-replicas"),
        pytest.param(2, 22, {1: "kill n4", 12: "kill n5"}, id="rebuilt-in-time"),
        pytest.param(3, 36, {1: "split n1,n2", 8: "add", 13: "kill n4", 27: "split n1,n3"}, id="kill-in-split"),
        pytest.param(3, 14, {1: "split n1,n2", 6: "heal", 12: "cut n1,>,n2"}, id="cut-after-split"),
    ],
)  # fmt: skip
def test_frames_of_combined_faults_are_true(
    replicas: int, seconds: int, commands: dict[float, str]
) -> None:
    run = Run(Setup(1, 5, "calm", seconds * SECOND, 0, answers_per_s=2, replicas=replicas))
    words = {at: command.partition(" ") for at, command in commands.items()}
    script = {
        at: toggle_if_repeated(parse_fault(f"{verb} {rest}"))
        for at, (verb, _, rest) in words.items()
    }
    assert not false_statements(run, press_keys=False, script=script)


@pytest.mark.slow
def test_heal_key_heals_a_cut_that_the_dashboard_did_not_make() -> None:
    run = run_of("masterless", 3, TimedFault(1, "cut", SECOND, 0, "n1", ("n2",)))
    scenes = run.scenes()
    next(scenes)
    run.simulation.apply_action(parse_fault("pause n3"))
    scene = next(scene for scene in scenes if run.elapsed_s > 1)
    (label,) = (a.labels[0] for a in footer_actions(scene, "overview") if a.actions == ("undo",))
    assert label == "heal"
    assert not list(press(run, scene, "undo", label))


@pytest.mark.slow
def test_node_that_refuses_to_start_is_not_shown_as_alive() -> None:
    run = Run(Setup(4, 5, "voters", FAULTS_US, rooms=0, answers_per_s=0))
    for scene in takewhile(lambda _: run.elapsed_s <= 3, run.scenes()):
        assert not list(node_states(run, scene))
    assert run.world.host("n2").halted


@pytest.mark.slow
def test_start_and_join_are_not_told_as_failures() -> None:
    run = Run(Setup(1, 5, rooms=0, answers_per_s=0))

    def states_during(span_us: int) -> set[str]:
        states = set[str]()
        for _ in range(span_us // (20 * MS)):
            run.world.run(run.world.now + 20 * MS)
            run.view = fold(run.view, run.take_facts())
            scene = Scene(run.view, run.world.now)
            state = cluster_state(scene.view, scene.now)
            if state != "UNVERIFIED" or all(node.epoch for node in run.view.nodes.values()):
                states.add(state)  # A new node is unverified until its first report arrives.
            assert state != "STARTING" or summarise_cluster(scene).status_role != "bad"
            assert "replicas-reduced" not in {
                f.code for f in health_findings(scene.view, scene.now)
            }
        return states

    assert states_during(1_500 * MS) == {"STARTING", "HEALTHY"}
    run.world.run(run.world.now + FRESH_US)
    run.simulation.apply_action(parse_fault("add"))
    assert states_during(SECOND) == {"DEGRADED", "NOTICE", "HEALTHY"}  # The rings differ at first.


@pytest.mark.slow
def test_node_added_during_a_split_joins_one_side() -> None:
    run = Run(Setup(1, 5, duration_us=9 * SECOND, rooms=0, answers_per_s=0))
    for scene in takewhile(lambda _: run.elapsed_s < 9, run.scenes()):
        if run.elapsed_s == 0.5:
            run.simulation.apply_action(parse_fault("split n1,n2"))
        elif run.elapsed_s == 5:
            run.simulation.apply_action(parse_fault("add"))
        elif run.elapsed_s > 5:
            (split,) = scene.view.incidents
            assert not split.stage("back").began
            assert {*map(frozenset, split.sides)} == run.truth().sides
            assert cluster_state(scene.view, scene.now) == "NETWORK SPLIT"


@pytest.mark.slow
def test_killed_master_of_one_side_needs_a_failover() -> None:
    run = Run(Setup(1, 5, "calm", 10 * SECOND, 0, "failover", answers_per_s=0))
    scenes = run.scenes()
    for fault, until_s in (parse_fault("split n1,n2"), 7), (parse_fault("kill n1"), 9):
        next(scenes)
        run.simulation.apply_action(fault)
        scene = next(scene for scene in scenes if run.elapsed_s >= until_s)
    stages = incident_stages(scene.view, scene.now, scene.view.incidents[-1])
    assert [stage.witness for stage in stages if stage.name == "promoted"] == ["n2"]


@pytest.mark.slow
def test_steady_light_load_is_never_called_unusual() -> None:
    for scene in Run(Setup(1, 5, "calm", 25 * SECOND, 0, answers_per_s=5)).scenes():
        # Skip the frames after the check for lost writes, because its reads increase the load.
        for name in () if scene.view.audited_at else scene.view.nodes:
            assert "usual load" not in summarize_node(scene.view, name, scene.now).text
