"""Tests of the findings and the advice about nodes whose disks were wiped."""

from __future__ import annotations

import pytest

from cluster.observe.health.findings import assess_health
from cluster.observe.health.next_steps import required_action_texts
from cluster.observe.state.assessment import assess
from cluster.protocol.inputs import JoinCommand
from cluster.values.members import NodeId
from masterless import Simulation
from masterless.cli.text.partitions import loss_preview
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario


@pytest.mark.slow
def test_survivor_outside_the_cluster_of_wiped_nodes_is_reported_until_they_merge() -> None:
    cluster = Simulation(4)
    keys = [f"k{number}" for number in range(10)]
    for key in keys:
        cluster.client().put(key, "v")
    cluster.run(2)
    cluster.kill("n4")
    wiped = ("n1", "n2", "n3")
    for name in wiped:
        cluster.wipe(name)
    cluster._world.start("n1")  # Without seeds, it founds another cluster.
    cluster.run(1)
    for name in ("n2", "n3", "n4"):
        cluster.start(name)
        cluster.run(1)
    cluster.run(6)
    status = cluster.status()
    alarm = assess_health(status.view, status.at).alarms[0]
    assert (alarm.subcode, alarm.nodes) == ("new-cluster", wiped)

    address = status.view.nodes[NodeId("n4")].gossip
    cluster._world.ask("n1", JoinCommand(address), lambda _response: None)
    cluster.run(6)
    status = cluster.status()
    alarm = assess_health(status.view, status.at).alarms[0]
    assert (alarm.subcode, alarm.nodes) == ("replicas-lost", wiped)
    assert loss_preview(status.view, status.at)["new_disks"] == list(wiped)
    assert any(cluster.client("n1").get(key) for key in keys)


@pytest.mark.slow
def test_wiped_node_is_not_awaited_and_the_last_node_to_return_is_named() -> None:
    steps = ("kill n4", "wipe n3", 16, "start n3", 15, "start n4", 10)
    named: dict[str, set[str]] = {}
    for scene in ScenarioRun(Scenario(steps, replicas=2, seed=1)).scenes():
        for finding in assess_health(scene.view, scene.now).findings:
            for word in (finding.code, finding.subcode):
                named.setdefault(word, set()).update(finding.nodes)
    assert (named["owners-removed"], named["node-recovered"]) == ({"n4"}, {"n4"})


@pytest.mark.slow
def test_partitions_of_a_wiped_node_are_lost_before_it_returns() -> None:
    *_, scene = ScenarioRun(Scenario(("kill n3", 16, "wipe n3", 1), nodes=3, replicas=1)).scenes()
    alarm = assess_health(scene.view, scene.now).alarms[0]
    assert (alarm.subcode, alarm.nodes) == ("replicas-lost", ("n3",))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("count", "subcode", "state"),
    [(2, "possible-loss", "DATA AT RISK"), (3, "replicas-lost", "DATA LOSS")],
)
def test_loss_is_certain_only_if_every_replica_is_gone(
    count: int, subcode: str, state: str
) -> None:
    cluster = Simulation(5)
    wiped = ("n1", "n2", "n3")[:count]
    for name in wiped:
        cluster.wipe(name)
    for name in wiped:
        cluster.start(name)
    cluster.run(10)
    status = cluster.status()
    report = assess_health(status.view, status.at)
    assert (report.alarms[0].subcode, report.alarms[0].nodes, report.state) == (
        subcode,
        wiped,
        state,
    )
    assessment = assess(status.view, status.at)
    assert assessment.unreachable == assessment.certainly_lost < assessment.doubted


@pytest.mark.slow
def test_simulator_does_not_advise_a_command() -> None:
    steps = ("wipe n2", "wipe n3", 1, "start n2", "start n3", 4)
    *_, scene = ScenarioRun(Scenario(steps, nodes=3)).scenes()
    texts = required_action_texts(scene.view, scene.now)
    assert texts
    assert not any("`" in text for text in texts)


@pytest.mark.slow
def test_wiped_nodes_are_reported_as_waiting_for_the_absent_nodes() -> None:
    wipes = ("wipe n1", "wipe n2", "wipe n3", "kill n4", "kill n5", 3)
    *_, scene = ScenarioRun(Scenario((*wipes, "start n1", "start n2", "start n3", 5))).scenes()
    report = assess_health(scene.view, scene.now)
    waiting = {name for each in report.alarms if each.code == "node-waiting" for name in each.nodes}
    assert (report.state, waiting) == ("UNAVAILABLE", {"n1", "n2", "n3"})
