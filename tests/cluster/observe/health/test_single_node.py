"""Tests of the recovery of a cluster that has only one node."""

from __future__ import annotations

import pytest

from cluster.observe.health.findings import assess_health
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("steps", "state"),
    [
        (("kill n1", 1, "start n1"), "HEALTHY"),
        (("pause n1", 1, "resume n1"), "HEALTHY"),
        (("wipe n1", 1, "start n1"), "DATA LOSS"),
    ],
)
def test_incident_ends_although_no_peer_sees_the_node_return(
    steps: tuple[str | int, ...], state: str
) -> None:
    *_, scene = ScenarioRun(Scenario((*steps, 6), nodes=1, replicas=1)).scenes()
    (incident,) = scene.view.incidents
    assert incident.ended
    assert assess_health(scene.view, scene.now).state == state


def test_incident_does_not_wait_for_a_node_that_has_left() -> None:
    steps = ("leave n2", 5, "kill n1", 1, "start n1", 6)
    *_, scene = ScenarioRun(Scenario(steps, nodes=2, replicas=1)).scenes()
    (incident,) = (each for each in scene.view.incidents if each.subject == "n1")
    assert incident.ended
    assert assess_health(scene.view, scene.now).state == "HEALTHY"
