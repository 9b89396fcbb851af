"""The screens say what really happens in a simulation. `python -m tests.tui.truth` runs more seeds."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND, ArchitectureName
from cluster.sim.faults import Episode
from cluster.sim.interactive.commands import ManualFault
from tests.tui.truth.checks import false_statements, press
from tests.tui.truth.run import FAULTS_US, Run, setup_of
from tui.footer import footer_actions


def run_of(architecture: ArchitectureName, nodes: int, episode: Episode) -> Run:
    setup = replace(setup_of(0), architecture=architecture, nodes=nodes)
    return Run(replace(setup, duration_us=FAULTS_US + 3 * SECOND), (episode,))


@pytest.mark.parametrize("seed", [1, 23])
def test_frames_of_a_random_run_are_true(seed: int) -> None:
    assert not false_statements(Run(setup_of(seed)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "nodes", "episode"),
    [
        pytest.param("masterless", 5, Episode(1, "partition", 0, 0, "n1", ("n2",)), id="split"),
        pytest.param("masterless", 4, Episode(1, "partition", 0, 0, "n1", ("n2",)), id="halves"),
        pytest.param("masterless", 5, Episode(1, "isolate", 0, 0, "n4"), id="isolated"),
        pytest.param("masterless", 3, Episode(1, "kill", 0, 0, "n3"), id="no-spare"),
        pytest.param("failover", 5, Episode(1, "partition", 0, 0, "n1", ("n2",)), id="two-masters"),
        pytest.param("single", 3, Episode(1, "kill", 0, 0, "n1"), id="only-master"),
    ],
)
def test_frames_of_a_long_fault_are_true(
    architecture: ArchitectureName, nodes: int, episode: Episode
) -> None:
    assert not false_statements(run_of(architecture, nodes, episode), press_keys=False)


def test_heal_key_heals_a_cut_that_the_dashboard_did_not_make() -> None:
    run = run_of("masterless", 3, Episode(1, "cut", SECOND, 0, "n1", ("n2",)))
    scenes = run.scenes()
    next(scenes)
    run.simulation.act(ManualFault("pause", "n3"))
    scene = next(scene for scene in scenes if run.elapsed_s > 1)
    (label,) = (a.labels[0] for a in footer_actions(scene, "home") if a.actions == ("undo",))
    assert label == "heal"
    assert not list(press(run, scene, "undo", label))
