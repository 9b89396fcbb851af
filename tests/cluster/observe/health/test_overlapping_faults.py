"""Tests of the badge, the verdict and the forecast when data is missing or faults overlap."""

from __future__ import annotations

import re

import pytest

from cluster.config import ArchitectureName
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.data.coverage import nodes_failing_operations
from cluster.sim.interactive.commands import Setup
from masterless import Simulation
from tests.cluster.observe.diagnoses import figures, shown
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.forecast import RECONNECTED, upcoming_events
from tui.scene import Scene

pytestmark = pytest.mark.slow


def split_after_a_kill(architecture: ArchitectureName) -> list[Scene]:
    scenario = Scenario(("kill n3", 2, "split n1,n2", 5), architecture=architecture)
    return list(ScenarioRun(scenario).scenes())[2:]


def test_a_split_after_a_kill_is_the_headline_from_its_first_second() -> None:
    for scene in split_after_a_kill("masterless"):
        line = brief_verdict(scene.view, scene.now, 100)
        assert shown(line)[0] in ("several-failed/cut-off", "split-sides")
        assert "member-away/dead" in shown(line)
        for event in upcoming_events(scene):
            assert event.when != RECONNECTED or "n3" not in figures(event.what)


def test_a_restarted_node_is_not_down_while_its_peers_have_not_heard_from_it() -> None:
    steps = ("kill n1", "kill n2", 4, "lose 90%", "start n2", 1)
    *_, scene = ScenarioRun(Scenario(steps, nodes=3, partitions=16)).scenes()
    findings = assess_health(scene.view, scene.now).findings
    (failures,) = [finding for finding in findings if finding.code == "several-failed"]
    assert "n2 is rejoining" in failures.impact
    for width in range(20, 100):
        assert "n2 are down" not in brief_verdict(scene.view, scene.now, width).text


def test_a_split_without_a_majority_is_a_total_outage() -> None:
    for scene in split_after_a_kill("majority"):
        assert shown(brief_verdict(scene.view, scene.now, 60))[-1] == "split-service/none-serves"


@pytest.mark.parametrize(
    ("is_wiped", "subcode", "state"),
    [(False, "owners-removed", "UNAVAILABLE"), (True, "replicas-lost", "DATA LOSS")],
)
def test_one_poll_reports_partitions_that_started_empty(
    is_wiped: bool, subcode: str, state: str
) -> None:
    cluster = Simulation(4, architecture="primary")
    cluster.kill("n2")
    cluster.run(15)
    if is_wiped:
        cluster.wipe("n2")
        cluster.start("n2")
        cluster.run(8)
    status = cluster.status()
    report = assess_health(status.view, status.at)
    assert (report.alarms[0].subcode, report.alarms[0].nodes) == (subcode, ("n2",))
    assert report.state == state
    assert len(brief_verdict(status.view, status.at, 60).text) <= 60
    assert str(status).count("--accept-loss") == 1


def test_the_verdict_says_whose_hints_it_counts_while_another_node_has_hints() -> None:
    cluster = SimulatedCluster(answers_per_s=10, partitions=8)
    cluster.run("isolate n2", 1, "kill n4", 2, "start n4", 1, "heal", 4)
    text = brief_verdict(cluster.view, cluster.now, 200).text
    assert re.search(r"\d+ hints (for n4|from the split) ", text), text


def test_no_node_is_back_after_a_split_because_none_was_away() -> None:
    cluster = SimulatedCluster(partitions=8).run("split n1,n2", 2, "heal", 4)
    assert brief_verdict(cluster.view, cluster.now, 200).text.startswith("The split has ended.")


@pytest.mark.slow
@pytest.mark.long
def test_calls_from_before_a_heal_do_not_degrade_the_cluster() -> None:
    load = {"rooms": Setup(1, 7).rooms, "answers_per_s": Setup(1, 7).answers_per_s}
    cluster = SimulatedCluster(
        7, 15456, profile="interactive", partitions=8, rotate_writes=True, **load
    )
    cluster.run(3, "leave n6", 4, "isolate n3", 7, "heal", 7)
    assert nodes_failing_operations(cluster.view.nodes, cluster.now, of_rooms=True)
    assert assess_health(cluster.view, cluster.now).state == "HEALTHY"
