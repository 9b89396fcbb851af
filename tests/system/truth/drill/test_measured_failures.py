"""Tests that the verdict follows what the nodes and the observer have measured."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import HttpConnectionProbed
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.view.model import OBSERVER
from cluster.runtime.http_api.http_client import HANGS
from cluster.values.snapshot import ValidRequests
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.drill.watch import SAMPLES_PER_S, Scenario, WatchedCluster
from tests.system.truth.runs.late_observer import Schedule
from tests.tui.tabs.overview.simulated import SimulatedCluster


@pytest.mark.slow
def test_failed_writes_overrule_a_side_that_should_accept_them() -> None:
    cluster = WatchedCluster(Scenario("split", node="n1")).run_fault(30)
    assert cluster.samples[-1].report.effect.kind == "reads-fail"
    assert len(cluster.samples[-1].report.effect.writing) == 5
    # Each commit is within a request's timeout, but a write also waits for the previous commit.
    cluster.world.host("n5").disk.sync_us = (1_800 * MS, 1_900 * MS)
    cluster.watch(5)
    assert cluster.probe()["n1"].writes == 0
    cluster.watch(1.4)
    report = cluster.samples[-1].report
    assert not report.find_alarm("disk-hung")
    assert {"n1", "n4"}.intersection(report.effect.writing) == {"n4"}


@pytest.mark.slow
def test_a_stalling_disk_stays_hung_between_its_commits() -> None:
    cluster = WatchedCluster(Scenario("none", nodes=3))
    cluster.world.host("n2").disk.sync_us = (4 * SECOND, 5 * SECOND)
    cluster.watch(14)
    assert all(each.report.find_alarm("disk-hung") for each in cluster.samples[20:])


@pytest.mark.slow
@pytest.mark.parametrize(("commit_ms", "expected"), [(80, []), (700, [("n1", "n2", "n3")])])
def test_slow_commits_on_every_node_are_a_notice(commit_ms, expected) -> None:
    cluster = WatchedCluster(Scenario("none", nodes=3))
    for host in cluster.world.hosts.values():
        host.disk.sync_us = (commit_ms * MS, commit_ms * MS)
    cluster.watch(12)
    report = cluster.samples[-1].report
    assert [each.nodes for each in report.findings if each.code == "node-slow"] == expected
    assert not report.alarms
    assert (report.state == "HEALTHY") == (not expected)


@pytest.mark.slow
def test_a_probe_from_before_a_resume_counts_only_if_no_later_probe_succeeds() -> None:
    cluster = WatchedCluster(Scenario("none", nodes=3))
    cluster.do("pause", "n3")
    cluster.watch(5)
    probe = Fact(
        OBSERVER, 1, 1, cluster.now, cluster.now, HttpConnectionProbed("n3", HANGS), (), "inferred"
    )
    cluster.view = fold(cluster.view, [probe])
    cluster.do("resume", "n3")
    cluster.watch(4)
    assert not any(each.report.find_alarm("http-fails") for each in cluster.samples)
    assert not cluster.samples[-1].report.alarms
    cluster.watch(4)
    assert cluster.samples[-1].report.find_alarm("http-fails")


@pytest.mark.slow
def test_failures_at_a_paused_node_name_it() -> None:
    cluster = SimulatedCluster(profile="interactive", answers_per_s=20, rooms=4).run("pause n4", 8)
    scenes = [cluster.run(1).scene for _ in range(10)]
    effects = [assess_health(each.view, each.now).effect for each in scenes]
    failing = [each for each in effects if each.fails]
    assert failing
    assert all("n4" in each.text and "n4" in each.short for each in failing)


@pytest.mark.slow
def test_no_verdict_repeats_a_sentence() -> None:
    scenario = Scenario("cut", node="n5", architecture="failover", profile="interactive", seed=25)
    cluster = WatchedCluster(scenario).run_fault(7)
    assert cluster.samples[-1].report.effect.fails
    texts = [brief_verdict(cluster.view, cluster.now, width).text for width in (62, 100, 200)]
    for text in (*texts, verdict(cluster.view, cluster.now).full_text):
        sentences = f"{text} ".split(". ")
        assert len(sentences) == len(set(sentences)), text


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "majority"])
def test_full_disks_are_no_outage_while_they_save_writes(architecture) -> None:
    cluster = DrillCluster(Schedule((), 3, architecture), has_traffic=True)

    def report_with_full_disks():
        view = cluster.view_from(Vantage("all"))
        full = {"disk_error_at": cluster.now, "refusal": "the disk is full", "disk_full": True}
        nodes = {name: replace(node, **full) for name, node in view.nodes.items()}
        return assess_health(replace(view, nodes=nodes), cluster.now)

    cluster.simulation.run(3)
    assert not cluster.failed_at
    report = report_with_full_disks()
    assert (report.state, report.effect.kind) == ("DEGRADED", "some-fail")
    assert [alarm.code for alarm in report.alarms] == ["writes-refused"]
    for name in cluster.running:
        cluster.do("fill", name)
    cluster.simulation.run(8)
    report = report_with_full_disks()
    assert (report.state, report.effect.kind) == ("UNAVAILABLE", "writes-fail")


@pytest.mark.slow
def test_only_a_write_after_the_lost_quorum_refutes_that_all_writes_fail() -> None:
    cluster = DrillCluster(Schedule((), 3))
    cluster.simulation.client("n1").put("earlier", "saved")
    cluster.play([("kill", "n2"), ("kill", "n3"), 4])
    assert "All requests" in verdict(cluster.status(), cluster.now).full_text
    cluster.simulation.client("n1").put("later", "saved", w=1)
    cluster.play([1])
    text = verdict(cluster.status(), cluster.now).full_text
    assert ("All " in text, "with the default quorum fail" in text) == (False, True)


@pytest.mark.slow
def test_failures_at_one_node_are_no_outage_while_another_node_serves() -> None:
    cluster = WatchedCluster(Scenario("none", nodes=3))
    cluster.watch(12)
    states = []
    for failing in (["n2"], ["n1", "n2", "n3"]):
        nodes = dict(cluster.view.nodes)
        for name in failing:
            recent = replace(nodes[name].recent, valid=ValidRequests(20, 10, 5))
            nodes[name] = replace(nodes[name], recent=recent)
        report = assess_health(replace(cluster.view, nodes=nodes), cluster.now)
        assert report.find_alarm("operations-fail")
        states.append(report.state)
    assert states == ["DEGRADED", "UNAVAILABLE"]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("is_read", [False, True])
@pytest.mark.parametrize("names", [("n4", "n5"), ("n4",)])
def test_nodes_that_are_silent_again_are_not_back(names, is_read) -> None:
    cluster = WatchedCluster(Scenario("none"))
    cluster.cut_uplink(names, 8, is_read=is_read)
    cluster.watch(6)
    assert cluster.samples[-1].report.entries[0].is_good_news
    cluster.samples.clear()
    cluster.cut_uplink(names, 8, is_read=is_read)
    # No report can show the outage before a probe has timed out.
    for sample in cluster.samples[3 * SAMPLES_PER_S :]:
        assert not any(entry.is_good_news for entry in sample.report.entries), sample.banner.text
