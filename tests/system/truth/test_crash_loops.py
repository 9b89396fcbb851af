"""Tests that a crash loop leads the verdict and fails `status`, and that deliberate restarts don't."""

from __future__ import annotations

import pytest

import masterless
from cluster.config import DEMO, LAN, Config
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.protocol.node_problems import knows_of_alarm
from cluster.util.quantities import duration
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.judges.advice_checks import advice_errors, printed_actions
from tests.system.truth.runs.late_observer import Schedule
from tests.tui.tabs.overview.simulated import SimulatedCluster

pytestmark = pytest.mark.slow
ALL = Vantage("all")


def after_restarts(verb: str, config: Config = LAN, architecture="masterless") -> DrillCluster:
    """Return a cluster in which n2 has just started for the fourth time, after runs of 5 seconds."""
    cluster = DrillCluster(Schedule((), 4, architecture, config=config))
    for _ in range(4):
        cluster.simulation.run(5)
        cluster.do(verb, "n2")
        cluster.record_stop("n2")
        cluster.simulation.run(2)
        cluster.do("start", "n2")
    return cluster


def leading_codes(cluster: DrillCluster) -> set[str]:
    """Return the first finding of each headline, for observers that have just opened."""
    codes: set[str] = set()
    for view in (cluster.view_from(ALL), cluster.view_from(ALL, is_dashboard=True)):
        assert not list(advice_errors(view, cluster.now, running=cluster.running))
        lines = [brief_verdict(view, cluster.now, width) for width in (66, 106)]
        lines.append(verdict(view, cluster.now))
        codes.update(line.spans[0].finding.code for line in lines)
    return codes


@pytest.mark.long
@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
@pytest.mark.parametrize("config", [LAN, DEMO], ids=["lan", "demo"])
def test_a_crash_loop_leads_as_an_alarm_and_then_as_a_notice(config, architecture) -> None:
    cluster = after_restarts("kill", config, architecture)
    for _ in range(4):
        cluster.simulation.run(2)
        report = assess_health(cluster.view_from(ALL), cluster.now)
        assert (report.outcome, report.state) == ("problem", "DEGRADED")
        assert leading_codes(cluster) == {"crash-loop"}
        assert any(knows_of_alarm(fact.payload) for fact in cluster._snapshots())
    assert len(printed_actions(cluster.view_from(ALL), cluster.now)) == 1
    cluster.simulation.run(8)
    for _ in range(4):
        report = assess_health(cluster.view_from(ALL), cluster.now)
        assert (report.outcome, report.state) == ("fine", "NOTICE")
        assert leading_codes(cluster) == {"unstable"}
        cluster.simulation.run(15)


def test_a_crashing_node_that_is_down_is_not_given_up() -> None:
    cluster = after_restarts("kill", DEMO)
    cluster.simulation.run(3)
    cluster.do("kill", "n2")
    cluster.simulation.run(20)
    assert leading_codes(cluster) == {"crash-loop"}
    log, restart = printed_actions(cluster.view_from(ALL), cluster.now)
    assert ("logs" in log, "restart" in restart) == (True, True)


def test_clean_restarts_are_no_crash_loop() -> None:
    cluster = after_restarts("stop")
    cluster.simulation.run(3)
    assert assess_health(cluster.view_from(ALL), cluster.now).outcome == "fine"


def test_the_kills_of_a_simulation_are_no_crash_loop() -> None:
    cluster = after_restarts("kill")
    cluster.simulation.run(3)
    assert cluster.simulation.status().healthy


@pytest.mark.long
def test_the_kills_of_a_demo_are_no_crash_loop() -> None:
    cluster = SimulatedCluster().run(*("kill n2", 1, "start n2", 3) * 5)
    assert assess_health(cluster.view, cluster.now).state == "HEALTHY"


@pytest.mark.real
def test_the_nodes_of_a_lab_count_no_restarts() -> None:
    with masterless.LocalCluster(3) as cluster:
        for _ in range(4):
            cluster.kill("n2")
            cluster.start("n2")
            cluster.wait_until_ready()
        status = masterless.inspect(cluster.address("n1"))
        assert not status.view.nodes["n1"].repeated_restarts


@pytest.mark.long
def test_earlier_restarts_give_the_uptime_and_yield_to_a_dead_node() -> None:
    cluster = after_restarts("kill", DEMO)
    cluster.simulation.run(40)
    view = cluster.view_from(ALL)
    uptime = duration(cluster.now - view.nodes["n2"].started_at)
    for line in (verdict(view, cluster.now), brief_verdict(view, cluster.now, 66)):
        assert f"has been up for {uptime}" in line.text
    assert len(printed_actions(view, cluster.now)) == 1
    cluster.do("kill", "n4")
    cluster.simulation.run(5)
    actions = printed_actions(cluster.view_from(ALL), cluster.now)
    assert ["n4" in action for action in actions] == [True] * 3


def test_a_clean_restart_of_every_node_is_no_crash() -> None:
    cluster = DrillCluster(Schedule((), 3, config=LAN))
    for verb in ("stop", "start"):
        for name in ("n1", "n2", "n3"):
            cluster.do(verb, name)
            if verb == "stop":
                cluster.record_stop(name)
            cluster.simulation.run(3)
    for _ in range(2):
        cluster.do("restart", "n3")
        cluster.simulation.run(4)
    nodes = cluster.view_from(ALL).nodes.values()
    assert not [series for node in nodes for series in node.repeated_restarts]
