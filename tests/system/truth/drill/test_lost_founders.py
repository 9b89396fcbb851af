"""Follows the advice for the absent founders of a cluster with a master."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, LAN, SECOND
from cluster.observe.health.advice import operator_advice
from cluster.observe.health.findings import assess_health
from cluster.observe.health.problems.voters import STARTUP_US
from cluster.protocol.inputs import CorruptionFound
from masterless.cli.text.status_report import build_status
from tests.system.truth.drill.cluster import SERVED, DrillCluster, Vantage
from tests.system.truth.runs.late_observer import Schedule

pytestmark = pytest.mark.slow
ALL = Vantage("all")


def cluster_without(architecture: str, *names: str) -> DrillCluster:
    cluster = DrillCluster(Schedule((), 3, architecture, config=DEMO))
    for name in names:
        cluster.do("kill", name)
    cluster.settle()
    return cluster


def lost_disk_steps(cluster: DrillCluster) -> list[str]:
    advice = operator_advice(cluster.view_from(ALL), cluster.now)
    return [text for text in advice if "empty data directory" in text]


@pytest.mark.parametrize("architecture", ["failover", "majority"])
@pytest.mark.parametrize("with_data", [(), ("n2",)])
def test_replacing_a_disk_as_advised_keeps_the_data(architecture, with_data) -> None:
    cluster = cluster_without(architecture, "n1", *with_data)
    (step,) = lost_disk_steps(cluster)
    assert step.startswith("Once every node that has its data is back") == bool(with_data)
    assert ("are lost" in step) == (architecture == "failover")
    for name in with_data:
        cluster.do("start", name)
        cluster.settle()
    cluster.do("replace", "n1")
    cluster.settle()
    assert list(cluster.probe().values()) == [SERVED] * 3


def test_replacing_most_voters_disks_leads_to_the_next_step() -> None:
    cluster = cluster_without("majority", "n1", "n2")
    assert "can reach n3" in lost_disk_steps(cluster)[0]
    cluster.do("replace", "n1")
    cluster.do("replace", "n2")
    cluster.settle()
    cluster.simulation.run(STARTUP_US / SECOND)
    alarms = assess_health(cluster.view_from(ALL), cluster.now).alarms
    assert "voters-lost-data" in {alarm.subcode for alarm in alarms}


def test_damaged_voters_are_not_told_to_restart_as_restored() -> None:
    cluster = cluster_without("majority", "n3")
    world = cluster.simulation._world
    for name in ("n1", "n2"):  # A corrupt page hides which keys are affected.
        world._deliver_input(world.host(name), CorruptionFound("record", 0, 1))
    cluster.do("start", "n3")
    cluster.simulation.run(STARTUP_US / SECOND + 5)
    alarms = assess_health(cluster.view_from(ALL), cluster.now).alarms
    (alarm,) = (each for each in alarms if each.subcode == "voters-lost-data")
    assert "--restored" not in alarm.next_step


def test_an_empty_disk_is_not_offered_for_a_fixed_master() -> None:
    assert not lost_disk_steps(cluster_without("primary", "n1"))


def test_a_silent_node_has_the_same_step_while_suspect_and_when_dead() -> None:
    cluster = DrillCluster(Schedule((), 3, "majority", config=LAN))
    cluster.do("power-off", "n3")
    steps = {}
    for _ in range(20):
        cluster.simulation.run(0.5)
        status = build_status(cluster.view_from(ALL), cluster.now)
        steps[status.nodes[2].state] = status.advice[:1]
    assert steps["suspect"] == steps["dead"] != []
