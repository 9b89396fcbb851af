"""Tests that the end of a fault raises no alarm about that fault."""

import pytest

from cluster.config import MS
from cluster.observe.health.findings import assess_health
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("number", range(1, 4))
@pytest.mark.parametrize("fault", ["cut n1 > n2", "cut n1 n2", "slow n2 500ms"])
def test_heal_starts_no_alarm(fault: str, number: int) -> None:
    end = "slow n2 nothing" if fault.startswith("slow") else "heal"
    scenario = Scenario((fault, 7, end), nodes=3, rooms=40, operations_per_s=40, seed=number)
    run = ScenarioRun(scenario)
    *_, last = run.scenes()
    earlier = {alarm.subcode for alarm in assess_health(last.view, last.now).alarms}
    for scene in run.scenes_every(200 * MS, count=30):
        assert {alarm.subcode for alarm in assess_health(scene.view, scene.now).alarms} <= earlier
