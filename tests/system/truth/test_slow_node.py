"""Tests that one slow node is one incident, and that its healthy peers aren't blamed."""

import pytest

from cluster.observe.state.assessment import assess
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 7))
def test_slow_node_is_one_incident_and_marks_only_its_own_replicas(seed: int) -> None:
    steps = ("slow n4 500ms", 12, "slow n4 nothing", 5)
    scenario = Scenario(steps, partitions=8, operations_per_s=40, seed=seed)
    scenes = list(ScenarioRun(scenario).scenes())
    marked = {name for scene in scenes for name in assess(scene.view, scene.now).missing_writes}
    assert marked == {"n4"}
    (incident,) = scenes[-1].view.incidents
    assert (incident.subject, incident.fault, bool(incident.ended)) == ("n4", "delay", True)
