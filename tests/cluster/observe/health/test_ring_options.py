"""Tests that a node with other ring options is named, and that the remedy loses nothing."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureConfig, apply_architecture_quorums
from cluster.facts.node import MetricsReported
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.state.masters import architecture_of
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import SnapshotQuery
from cluster.protocol.node_problems import problems_by_code
from tests.support.world import World
from tests.system.truth.drill.cluster import SERVED, DrillCluster, Vantage
from tests.system.truth.runs.late_observer import Schedule


def _exporting_nodes(cluster: DrillCluster) -> set[str]:
    snapshots = cluster._snapshots()
    return {
        each.node for each in snapshots if problems_by_code(each.payload)["ring-options-differ"]
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "option"),
    [
        ({"ring": replace(DEMO.ring, partitions=8, replicas=2)}, "--replicas 2"),
        ({"ring": replace(DEMO.ring, partitions=8, replicas=5)}, "--replicas 5"),
        ({"architecture": ArchitectureConfig("primary", ("n1",))}, "--architecture primary"),
    ],
)
def test_status_and_log_name_the_option_until_the_node_is_restarted(changes, option) -> None:
    cluster = DrillCluster(Schedule((), nodes=4))
    host = cluster.world.host("n4")
    host.config = apply_architecture_quorums(replace(cluster.world.config, **changes))
    cluster.play([("kill", "n4"), ("start", "n4"), 4])
    report = assess_health(cluster.view_from(Vantage("all")), cluster.now)
    alarm = report.entries[0].finding
    assert (alarm.subcode, alarm.nodes, alarm.alarm) == ("ring-options-differ", ("n4",), True)
    assert option in alarm.cause
    assert "--replicas 3" in alarm.next_step
    assert not report.effect.outcomes
    assert architecture_of(cluster.view_from(Vantage("all"))) == "masterless"
    assert _exporting_nodes(cluster) == {"n1", "n2", "n3", "n4"}
    reports = [each for each in cluster._facts if isinstance(each.payload, MetricsReported)]
    assert {each.node for each in reports if option in each.payload.options_warning} > {"n4"}

    host.config = None
    cluster.play([("kill", "n4"), ("start", "n4"), 4])
    assert not assess_health(cluster.view_from(Vantage("all")), cluster.now).alarms
    assert set(cluster.probe().values()) == {SERVED}
    assert not _exporting_nodes(cluster)


@pytest.mark.slow
def test_advice_has_every_option_that_the_restart_needs() -> None:
    cluster = DrillCluster(Schedule((), nodes=3, architecture="failover"))
    config = replace(cluster.world.config, architecture=ArchitectureConfig())
    cluster.world.host("n3").config = apply_architecture_quorums(config)
    cluster.play([("kill", "n3"), ("start", "n3"), 4])
    report = assess_health(cluster.view_from(Vantage("all")), cluster.now)
    step = report.find_alarm("ring-options-differ").next_step
    assert step.endswith("--architecture failover --founders n1,n2,n3")


@pytest.mark.slow
@pytest.mark.parametrize("reported", [3, 0])
def test_a_ring_with_too_few_members_implies_no_other_option(reported) -> None:
    world = World(4)
    world.run(3)
    world.start("n5")
    assert world.node("n5").placement.ring.replicas == 1
    facts = [world.call(node.name, SnapshotQuery()) for node in world.live()]
    facts = [replace(each, payload=replace(each.payload, replicas=reported)) for each in facts]
    assert not assess_health(fold(ClusterView(), facts), world.now).find_alarm(
        "ring-options-differ"
    )
