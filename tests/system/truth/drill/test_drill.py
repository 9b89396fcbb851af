"""The blind drill, and the conditions that it doesn't produce or that need a screen."""

from __future__ import annotations

import re
from functools import partial

import pytest
from msgspec import json
from msgspec.structs import replace

from cluster.config import DEMO, LAN, MS, SECOND
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.view.model import ClusterView
from masterless.cli.text.status_report import build_status, predict_outage
from tests.system.truth.drill.cluster import SERVED, DrillCluster, Vantage
from tests.system.truth.drill.operator import follow_advice, in_copy, stop_node
from tests.system.truth.drill.run import Drill
from tests.system.truth.runs.late_observer import Schedule
from tui.scene import Scene
from tui.tabs.registry import paint_screen

ALL = Vantage("all")


def cluster_after(*steps: str, nodes=3, architecture="masterless", config=DEMO) -> DrillCluster:
    cluster = DrillCluster(Schedule((), nodes, architecture, config=config), has_traffic=True)
    for step in steps:
        cluster.do(*step.split())
        cluster.settle()
    return cluster


def status_of(cluster: DrillCluster, vantage: Vantage = ALL):
    return build_status(cluster.view_from(vantage), cluster.now)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", [28, 48, 42, 7086, *range(20)])
def test_verdicts_predictions_and_advice_are_true(seed) -> None:
    assert not Drill(seed).errors


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["hang", "drain"])
def test_a_node_that_stores_nothing_makes_a_stop_unsafe(fault) -> None:
    cluster = cluster_after(f"{fault} n2")
    assert status_of(cluster).fine == (fault == "drain")
    assert predict_outage(cluster.view_from(ALL), cluster.now, ["n3"]).outcome == "fails"
    assert in_copy(partial(stop_node, cluster, "n3")) == ["n1", "n2"]


@pytest.mark.slow
@pytest.mark.parametrize("hidden", [("n2",), ("n2", "n3")])
def test_a_stop_that_depends_on_unread_nodes_is_not_safe(hidden) -> None:
    cluster = cluster_after("hang n2")
    view = cluster.view_from(Vantage("own side", frozenset(hidden), is_rejected=True))
    assert predict_outage(view, cluster.now, ["n1"]).outcome == "unknown"
    assert list(stop_node(cluster, "n1")) == ["n2", "n3"]


@pytest.mark.slow
def test_the_unread_node_itself_can_be_stopped() -> None:
    cluster = cluster_after()
    view = cluster.view_from(Vantage("all but one", frozenset({"n2"}), is_rejected=True))
    assert predict_outage(view, cluster.now, ["n2"]).outcome == "safe"
    assert not list(stop_node(cluster, "n2"))


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["hang", "fill"])
def test_a_successor_with_a_failed_disk_makes_a_failover_unsafe(fault) -> None:
    """A failed disk can't store a term, so n3 takes over. That disk could recover at any time."""
    cluster = cluster_after(f"{fault} n2", architecture="failover")
    assert predict_outage(cluster.view_from(ALL), cluster.now, ["n1"]).outcome != "safe"
    assert not list(stop_node(cluster, "n1"))


@pytest.mark.slow
@pytest.mark.parametrize("is_rejected", [False, True])
def test_a_split_seen_from_inside_says_nothing_about_the_other_side(is_rejected) -> None:
    cluster = cluster_after("split n1")
    status = status_of(cluster, Vantage("own side", frozenset({"n2", "n3"}), is_rejected))
    assert [node.requests for node in status.nodes] == ["failing", "unknown", "unknown"]
    assert status.nodes[1].diagnosis == ("refused" if is_rejected else "silent")
    assert cluster.probe()["n2"] == SERVED


@pytest.mark.slow
def test_a_node_that_has_met_no_member_says_nothing_about_its_cluster() -> None:
    cluster = cluster_after("kill n1", "split n1", "replace n1")
    view = cluster.view_from(Vantage("own side", frozenset({"n2", "n3"})))
    effect = assess_health(view, cluster.now).effect
    assert (effect.kind, effect.scope) == ("none-served", " through n1")
    assert cluster.probe()["n2"] == SERVED


@pytest.mark.slow
@pytest.mark.parametrize("hidden", [{"n1"}, {"n2", "n3"}])
def test_either_side_is_warned_of_the_writes_that_a_second_master_loses(hidden) -> None:
    cluster = cluster_after("split n1", architecture="failover")
    vantage = Vantage("own side", frozenset(hidden))
    assert list(advice_steps(cluster.view_from(vantage), cluster.now)[0].at_risk) == ["n2", "n3"]
    assert not list(follow_advice(cluster, vantage))


@pytest.mark.slow
def test_a_slow_link_leads_while_another_node_recovers() -> None:
    cluster = cluster_after("kill n3", "start n3", nodes=4, config=LAN)
    for peer in ("n1", "n3", "n4"):
        cluster.world.network.set_link_delay("n2", peer, 150 * MS)
    cluster.simulation.run(12)
    view = cluster.view_from(ALL, is_dashboard=True)
    assert "node-back" in {each.code for each in assess_health(view, cluster.now).findings}
    first = brief_verdict(view, cluster.now, 62).spans[0].finding
    assert (first.code, first.subcode, first.nodes) == ("node-slow", "link", ("n2",))
    assert status_of(cluster).fine


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
def test_only_a_node_without_its_disk_has_returned_empty(architecture) -> None:
    status = status_of(
        cluster_after("restart n2", "kill n3", "replace n3", architecture=architecture)
    )
    assert [each.nodes for each in status.notices if each.word == "returned-empty"] == [["n3"]]
    assert status.fine


@pytest.mark.slow
def test_demo_has_no_advice_for_a_node_that_returned_empty() -> None:
    cluster = cluster_after("kill n3", "replace n3")
    view = cluster.view_from(ALL, is_dashboard=True)
    assert advice_steps(view, cluster.now)
    assert not advice_steps(replace(view, launcher="demo"), cluster.now)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("steps", [("kill n3", "start n3"), ("split n3", "heal")])
def test_status_and_the_dashboard_end_a_recovery_together(steps) -> None:
    cluster, states = cluster_after(*steps, config=LAN), []
    for _ in range(6):
        views = cluster.view_from(ALL), cluster.view_from(ALL, is_dashboard=True)
        (state,) = {assess_health(view, cluster.now).state for view in views}
        states.append(state)
        cluster.simulation.run(10)
    assert (states[0], states[-1]) == ("RECOVERING", "HEALTHY")


@pytest.mark.slow
def test_long_names_leave_room_for_the_effect_on_clients() -> None:
    cluster = cluster_after("split n1", config=LAN)
    view = cluster.view_from(Vantage("own side", frozenset({"n2", "n3"})))
    renamed = re.sub(rb'"n(\d)"', rb'"orders-fra-0\1"', json.encode(view))
    scene = Scene(json.decode(renamed, type=ClusterView), cluster.now)
    banner = " ".join(" ".join(paint_screen("overview", scene, 80, 24).lines()[1:3]).split())
    assert re.search("orders-fra-03 are stopped or cut off.*orders-fra-01.* fail", banner)


@pytest.mark.slow
def test_a_banner_about_lost_data_has_the_effect_on_clients() -> None:
    cluster = cluster_after("split n1", "heal", architecture="failover")
    for effect in ("can read and write", "writes fail"):
        scene = Scene(cluster.view_from(ALL, is_dashboard=True), cluster.now)
        banner = " ".join(" ".join(paint_screen("overview", scene, 80, 24).lines()[1:4]).split())
        assert re.search(f"(DATA LOSS|UNAVAILABLE).*{effect}", banner), banner
        assert effect in status_of(cluster).verdict
        assert (cluster.probe()["n1"] == SERVED) == ("fail" not in effect)
        cluster.do("fill", "n1")
        cluster.settle()


@pytest.mark.slow
def test_a_present_failure_precedes_an_earlier_discard() -> None:
    cluster = cluster_after("split n1", "heal", architecture="failover")
    cluster.simulation.run(20)
    cluster.do("kill", "n3")
    cluster.settle()
    for view in (cluster.view_from(ALL), cluster.view_from(ALL, is_dashboard=True)):
        first, second, *_ = brief_verdict(view, cluster.now, 100).spans
        assert (first.finding.nodes, second.finding.code) == (("n3",), "client-effect")
        assert "writes-discarded" in {each.word for each in build_status(view, cluster.now).reasons}
        assert assess_health(view, cluster.now).state == "DEGRADED"


@pytest.mark.slow
def test_the_age_of_a_discard_does_not_change_the_order_of_the_steps() -> None:
    cluster = cluster_after("hang n3", "split n2", architecture="failover", nodes=4, config=LAN)
    cluster.do("heal")
    cluster.world.run_until(cluster.world.host("n2").node.policy.discarded_writes, 20 * SECOND)
    cluster.simulation.run(1)
    views = cluster.view_from(ALL), cluster.view_from(ALL, is_dashboard=True)
    for view, subcode in zip(views, ("earlier", "acknowledged"), strict=True):
        assert assess_health(view, cluster.now).find_alarm(subcode)
    status, dashboard = (advice_steps(view, cluster.now) for view in views)
    assert dashboard == status
    assert [step.action for step in status] == ["repair-disk", ""]


@pytest.mark.slow
def test_a_discard_that_a_full_disk_rejects_is_not_counted() -> None:
    cluster = cluster_after("split n2", architecture="failover")
    host = cluster.world.host("n2")
    cluster.do("heal")

    def has_counted() -> bool:
        return host.node.policy.discarded_writes() > 0

    assert cluster.world.run_until(has_counted, 5_000_000)
    host.disk.full = True  # A count that is only queued would now be undone.
    assert not cluster.world.run_until(lambda: not has_counted(), 1_000_000)


def test_full_disk_of_the_only_node_is_an_alarm() -> None:
    cluster = cluster_after(nodes=1, architecture="single")
    cluster.world.host("n1").disk.full = True
    cluster.simulation.run(0.5)
    assert [node.state for node in status_of(cluster).nodes] == ["refusing"]
    assert not status_of(cluster).fine
    view = cluster.view_from(ALL, is_dashboard=True)
    text = "\n".join(paint_screen("overview", Scene(view, cluster.now), 120, 36).lines())
    assert "No recovery is running." in text
