"""Tests that an unstable period is one record, in `status`, `incidents` and recordings."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.state.data.coverage import nodes_failing_operations
from cluster.observe.state.nodes.stability import (
    Lapse,
    lapses_of,
    last_missed_probe_at,
    recent_periods,
    unstable_periods,
)
from cluster.observe.tunnels.findings import suggest_route_finding
from cluster.observe.view.model import ClusterView
from cluster.runtime.http_api.http_client import HANGS
from cluster.values.link_evidence import ENTRIES_MAX, Stall
from masterless.cli.text import incidents
from masterless.cli.text.incident_report import incident_report
from masterless.cli.text.status_report import build_status
from tests.system.truth.drill.cluster import Vantage
from tests.system.truth.drill.listing import Recorded, listing
from tests.system.truth.drill.watch import SAMPLES_PER_S, Scenario, WatchedCluster
from tests.system.truth.outputs import banner_of
from tests.tui.tabs.overview.simulated import card_regions, cards
from tui.draw.frame import style_by_id
from tui.explain.stages import scene_incident
from tui.pictures.node_box import FILLS
from tui.scene import Scene
from tui.tabs.registry import paint_screen

slow = pytest.mark.slow


def mentioned(cluster: WatchedCluster) -> list[list[str]]:
    report = assess_health(cluster.view_from(Vantage("all")), cluster.now)
    return [
        list(f.nodes) for f in report.findings if (f.code, f.subcode) == ("unstable", "earlier")
    ]


@pytest.mark.long
@slow
def test_a_flapping_link_is_one_record_everywhere() -> None:
    cluster = WatchedCluster(Scenario("flap", 7, seed=2))
    recording, began = Recorded(cluster), cluster.now
    cluster.run_fault(63).simulation.run(85)  # Anti-entropy must finish the last recovery.
    document, headings, sections = listing(cluster)
    (period,) = document.unstable_periods
    assert (period.kind, period.nodes) == ("node", ("n4",))
    assert period.began == pytest.approx(began, abs=2 * SECOND)
    assert period.ended == pytest.approx(began + 49 * SECOND, abs=2 * SECOND)
    assert period.failed_requests == cluster.failed_writes > 0
    assert {each.part_of for each in document.incidents} == {0}
    assert (len(headings), sections) == (1, ["## n4 was unstable"])

    history = recording.stop()
    assert incidents.recorded_incidents_document(history, "").unstable_periods == [period]
    assert history.impacts
    assert [line for line in incident_report(history, []) if line.startswith("## ")] == sections


@pytest.mark.long
@slow
def test_status_mentions_a_period_for_five_minutes_and_still_passes() -> None:
    cluster = WatchedCluster(Scenario("flap", 7, nodes=4)).run_fault(42)
    cluster.do("restart", "n4")  # The peers remember the period without its subject.
    cluster.simulation.run(270)
    view = cluster.view_from(Vantage("all"))
    status = build_status(view, cluster.now)
    assert mentioned(cluster) == [["n4"]]
    assert (assess_health(view, cluster.now).state, status.fine, status.verified) == (
        "HEALTHY",
        True,
        True,
    )
    cluster.simulation.run(20)
    assert not mentioned(cluster)


@slow
def test_an_outage_in_progress_is_the_latest_missed_probe() -> None:
    cluster = WatchedCluster(Scenario("flap", 7, nodes=4)).run_fault(42)
    cluster.isolate("n4", 4)
    (period,) = recent_periods(cluster.view, cluster.now)
    assert period.last_at < cluster.now - 4 * SECOND < last_missed_probe_at(cluster.view, period)


@slow
@pytest.mark.parametrize("fault", ["still down", "wiped", "other node"])
def test_a_serious_or_unrelated_incident_keeps_its_entry(fault) -> None:
    cluster = WatchedCluster(Scenario("loss", 30, seed=3)).run_fault(15)
    name = "n2" if fault == "other node" else "n4"
    cluster.do("pause" if fault == "other node" else "kill", name)
    cluster.simulation.run(12)
    if fault != "still down":
        cluster.do("replace" if fault == "wiped" else "resume", name)
        cluster.simulation.run(5)
        cluster.do("heal")
        cluster.simulation.run(40)
    document, headings, sections = listing(cluster)
    assert [each.subject for each in document.incidents if each.part_of is None] == [name]
    assert len(headings) == len(sections) == 2


@slow
def test_failures_at_an_unstable_node_are_no_outage_and_are_not_dismissed() -> None:
    cluster = WatchedCluster(Scenario("one-way", 70, "n3", seed=9)).run_fault(10)
    failing_s = 0
    for _ in range(50):
        cluster.watch(1)
        report = cluster.samples[-1].report
        if nodes_failing_operations(cluster.view.nodes, cluster.now):
            failing_s += 1
            assert report.effect.is_impaired
            status = assess_health(cluster.view_from(Vantage("all")), cluster.now)
            assert (status.state, bool(status.alarms)) == ("DEGRADED", True)
        incident = scene_incident(Scene(cluster.view, cluster.now))
        assert incident is None or incident.subjects == ("n3",)
    assert failing_s
    screen = paint_screen("overview", Scene(cluster.view, cluster.now), 120, 36)
    assert "n3" in next(line for line in screen.lines() if "Recovery ─" in line)
    assert {each.subject for each in cluster.view.incidents} > {"n3"}
    assert "UNAVAILABLE" not in {
        each.report.state for each in cluster.samples[10 * SAMPLES_PER_S :]
    }


@pytest.mark.long
@slow
def test_a_period_does_not_hide_discarded_writes() -> None:
    cluster = WatchedCluster(Scenario("flap", 8, "n1", nodes=3, architecture="failover"))
    cluster.run_fault(48).simulation.run(60)
    document, headings, sections = listing(cluster)
    (period,) = document.unstable_periods
    losses = [each for each in document.incidents if each.discarded]
    assert losses
    for loss in losses:
        assert not loss.open
        assert period.began - 2 * SECOND <= loss.began <= period.ended
        assert loss.part_of is None
    assert len(headings) == 1 + len(losses)
    assert len(sections) > 1


@pytest.mark.long
@slow
@pytest.mark.parametrize("is_read", [False, True])
def test_a_group_behind_a_flapping_uplink_is_named_and_marked(is_read) -> None:
    cluster = WatchedCluster(Scenario("none"))
    for _ in range(3):
        cluster.cut_uplink(("n4", "n5"), 8, is_read=is_read)
        cluster.watch(14)
    leading = cluster.samples[-1].report.entries[0].finding
    assert (leading.code, leading.subcode) == ("contact-unstable", "group")
    assert leading.nodes == ("n4", "n5")
    (period,) = listing(cluster)[0].unstable_periods
    assert (period.kind, period.nodes) == ("group", ("n4", "n5"))
    for size in ((120, 36), (80, 24)):
        frame = paint_screen("overview", Scene(cluster.view, cluster.now), *size)
        titles = {name: rows[0] for name, rows in cards(frame).items()}
        assert {name for name, title in titles.items() if title != name} == {"n4", "n5"}
        fills = {
            n: style_by_id(frame.inks[r.y][r.x + 1]).bg for n, r in card_regions(frame).items()
        }
        assert {name for name, fill in fills.items() if fill != FILLS["up"]} == {"n4", "n5"}


@slow
@pytest.mark.parametrize(("name", "is_lossy"), [("n4", True), ("n2", False)])
def test_a_lost_probe_of_a_lossy_host_proves_no_outage_and_needs_no_route(name, is_lossy) -> None:
    cluster = WatchedCluster(Scenario("flap", 4)).run_fault(24)
    view = cluster.view_from(Vantage("all but one", frozenset([name])))
    route = suggest_route_finding([view.nodes[name].window])
    findings = assess_health(replace(view, adapter_findings=(route,)), cluster.now).findings
    assert (route in findings) != is_lossy
    hanging = {**view.nodes, name: replace(view.nodes[name], http_failure=HANGS)}
    alarm = assess_health(replace(view, nodes=hanging), cluster.now).find_alarm("http-fails")
    assert ("might" in alarm.impact) == is_lossy


def outage(start_s: int, *cut_off: str, length_s: int = 8) -> list[Lapse]:
    others = {"n1", "n2", "n3", "n4", "n5"}.difference(cut_off)
    ends = (tuple(sorted((name, peer))) for name in cut_off for peer in others)
    return [Lapse((start_s + length_s) * SECOND, start_s * SECOND, e, "link") for e in ends]


def loss(name: str, start_s: int, end_s: int) -> list[Lapse]:
    return [each for at in range(start_s, end_s, 2) for each in outage(at, name, length_s=1)]


@pytest.mark.parametrize(
    ("lapses", "subjects"),
    [
        (outage(10, "n4") + outage(90, "n4"), [("n4",)]),
        (outage(10, "n4") + outage(120, "n4"), []),
        (outage(10, "n2") + outage(30, "n4"), []),
        (outage(10, "n1", "n2") + outage(60, "n1", "n3") + outage(110, "n1", "n4"), []),
        (outage(10, "n1", "n2") + outage(60, "n1", "n2") + outage(110, "n1", "n2"), [("n1", "n2")]),
        (loss("n4", 10, 40) + loss("n5", 10, 40), [("n4", "n5")]),
        (loss("n3", 10, 40) + loss("n4", 10, 40) + loss("n5", 10, 40), [()]),
        (loss("n2", 10, 200) + loss("n4", 200, 232), [("n2",), ("n4",)]),
        (loss("n2", 10, 40) + loss("n2", 100, 130), [("n2",)]),
    ],
    ids=[
        "flap",
        "rare",
        "two nodes",
        "three splits",
        "one split",
        "two lossy",
        "most lossy",
        "moving loss",
        "returning loss",
    ],
)
def test_only_related_lapses_form_a_period(lapses, subjects) -> None:
    assert [each.nodes for each in unstable_periods(ClusterView(), lapses)] == subjects


@pytest.mark.slow
def test_a_node_that_has_dropped_its_stalls_blames_no_link() -> None:
    cluster = WatchedCluster(Scenario("cut", node="n3", nodes=3)).run_fault(15)
    assert recent_periods(cluster.view, cluster.now)
    observed_cluster = cluster.view.incident_log.cluster
    stalls = tuple(Stall(cluster.now + n, cluster.now + n + 1, 1) for n in range(ENTRIES_MAX))
    busy = replace(
        observed_cluster.node("n3"), links=replace(observed_cluster.node("n3").links, stalls=stalls)
    )
    lapses = lapses_of(replace(observed_cluster, nodes={**observed_cluster.nodes, "n3": busy}))
    assert {each.cause for each in lapses} == {"excused"}


@pytest.mark.slow
def test_only_the_own_dashboard_omits_the_restarts_of_a_demo() -> None:
    cluster = WatchedCluster(Scenario("none", nodes=3, profile="interactive"))
    for _ in range(3):
        cluster.do("restart", "n2")
        cluster.simulation.run(2)
    cluster.simulation.run(12)
    view = fold(ClusterView(), cluster._snapshots())
    view = replace(view, nodes={n: replace(e, process="running") for n, e in view.nodes.items()})
    own = Scene(view, cluster.now, faults="all", source="demo")
    assert own.is_own_demo
    for scene in (own, replace(own, faults="none")):
        banner = banner_of(paint_screen("overview", scene, 120, 36))
        assert ("restarted" in banner.text) == (scene is not own)
