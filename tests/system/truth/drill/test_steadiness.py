"""Tests that a lasting fault has a lasting verdict, which hides nothing and decides no exit status."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.analysis.node_clocks import to_local_time
from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.findings import assess_health
from cluster.observe.health.problems.nodes import instability
from cluster.observe.view.model import ClusterView
from cluster.values.snapshot import PathProblem
from masterless.cli.text.status_report import build_status, predict_outage
from tests.system.truth.drill.cluster import Vantage
from tests.system.truth.drill.steadiness import badge, count_changes, headline
from tests.system.truth.drill.watch import SAMPLES_PER_S, Sample, Scenario, WatchedCluster

UNSTABLE = "contact-unstable"
slow = pytest.mark.slow


def lead(sample: Sample) -> tuple[str, str, set[str]]:
    finding = sample.banner.spans[0].finding
    return finding.code, finding.subcode, set(finding.nodes)


def steady_badge(sample: Sample) -> str:
    """Return the badge. An election or an absent node, which fails `status`, counts as NOTICE."""
    report = sample.report
    fails = report.unverified or any(not entry.is_lasting_notice for entry in report.headlines)
    return "NOTICE" if fails and report.state in ("DEGRADED", "UNVERIFIED") else report.state


def codes(sample: Sample) -> set[tuple[str, str]]:
    return {(each.code, each.subcode) for each in sample.report.findings}


def is_unstable(sample: Sample) -> bool:
    return any(code == UNSTABLE for code, _ in codes(sample))


@pytest.fixture(scope="module")
def lossy() -> WatchedCluster:
    return WatchedCluster(Scenario("loss", 30)).run_fault(20)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("scenario", "subcode"),
    [
        (Scenario("delay", 600), "node"),
        pytest.param(Scenario("loss", 30, architecture="majority"), "node", marks=slow),
        pytest.param(Scenario("loss", 50, profile="interactive"), "node", marks=slow),
        pytest.param(Scenario("one-way", 60), "node", marks=slow),
        pytest.param(Scenario("everywhere", 20), "network", marks=slow),
        pytest.param(Scenario("pauses", 2, architecture="failover"), "pauses", marks=slow),
    ],
)
def test_every_observer_keeps_one_headline(scenario, subcode) -> None:
    cluster = WatchedCluster(scenario).run_fault(45)
    assert "NETWORK SPLIT" not in map(badge, cluster.samples)
    assert count_changes(cluster.samples, steady_badge) <= 4
    settled = [*cluster.samples[21 * SAMPLES_PER_S :], *cluster.open_late_observers()]
    assert count_changes(settled, headline) == 0
    for sample in settled:
        assert (steady_badge(sample), *lead(sample)) == (
            "NOTICE",
            UNSTABLE,
            subcode,
            cluster.faulty,
        )


@pytest.mark.long
@slow
def test_every_observer_keeps_the_alarm_of_a_cut_link() -> None:
    cluster = WatchedCluster(Scenario("cut")).run_fault(30)
    for sample in (*cluster.samples[10 * SAMPLES_PER_S :], *cluster.open_late_observers()):
        expected = ("DEGRADED", "links-missing", "no-response", cluster.faulty)
        assert (badge(sample), *lead(sample)) == expected
        assert not is_unstable(sample)


@pytest.mark.long
@slow
def test_a_crash_loop_keeps_its_headline_and_its_badge() -> None:
    cluster = WatchedCluster(Scenario("crashes", 4)).run_fault(60)
    assert count_changes(cluster.samples, steady_badge) <= 6
    for sample in cluster.samples[21 * SAMPLES_PER_S : 34 * SAMPLES_PER_S]:
        assert lead(sample) == (UNSTABLE, "crashes", cluster.faulty)
    for sample in [*cluster.samples[36 * SAMPLES_PER_S :], *cluster.open_late_observers()]:
        assert (badge(sample), *lead(sample)) == ("DEGRADED", "crash-loop", "", cluster.faulty)


@pytest.mark.long
@slow
@pytest.mark.parametrize("profile", ["lan", "interactive"])
@pytest.mark.parametrize("fault", ["kill", "split", "blip", "rolling"])
def test_a_clean_fault_is_never_unstable(fault, profile) -> None:
    cluster = WatchedCluster(Scenario(fault, 3, nodes=4, profile=profile)).run_fault(30)
    assert (badge(cluster.samples[-1]) == "NETWORK SPLIT") == (fault == "split")
    cluster.repair()
    assert not any(map(is_unstable, cluster.samples))


@pytest.mark.long
@slow
@pytest.mark.parametrize("architecture", ["masterless", "failover"])
@pytest.mark.parametrize("fault", ["outage", "split", "kill"])
def test_the_memory_hides_and_delays_nothing(fault, architecture, monkeypatch) -> None:
    scenario = Scenario(f"loss-then-{fault}", 30, architecture=architecture)
    samples = WatchedCluster(scenario).run_fault(44).samples
    monkeypatch.setattr(instability, "instabilities", lambda _view, _now: ())
    assert is_unstable(samples[-1])
    assert samples[-1].report.alarms
    for sample, afresh in zip(samples, WatchedCluster(scenario).run_fault(44).samples, strict=True):
        assert sample.report.alarms == afresh.report.alarms
        assert sample.report.effect == afresh.report.effect
        assert sample.delays_restart == afresh.delays_restart
        assert codes(sample) >= codes(afresh)
        if badge(afresh) not in ("HEALTHY", "RECOVERING", "UNVERIFIED", "NOTICE", "DEGRADED"):
            assert badge(sample) == badge(afresh)
            assert lead(sample)[0] != UNSTABLE
    assert afresh.banner.spans[0].finding in [span.finding for span in sample.banner.spans]


@pytest.mark.slow
def test_the_notice_outlasts_the_fault_without_blocking_anything() -> None:
    cluster = WatchedCluster(Scenario("loss", 30)).run_fault(15)
    cluster.do("heal")
    cluster.watch(15)
    view = cluster.view_from(Vantage("all"))
    status, sample = build_status(view, cluster.now), Sample.of(view, cluster.now)
    assert lead(sample) == (UNSTABLE, "node", {"n4"})
    assert status.fine
    assert not sample.delays_restart
    assert "n4" in status.advice[0]
    assert predict_outage(view, cluster.now, ["n4"]).outcome == "safe"
    assert not predict_outage(view, cluster.now, ["n4"]).warnings
    assert predict_outage(view, cluster.now, ["n1"]).warnings
    cluster.watch(18)
    assert not is_unstable(cluster.samples[-1])


@pytest.mark.slow
def test_a_demo_can_restart_a_node_repeatedly() -> None:
    cluster = WatchedCluster(Scenario("crashes", 4, "n2", nodes=3)).run_fault(30)
    assert is_unstable(cluster.samples[-1])
    assert not is_unstable(Sample.of(replace(cluster.view, launcher="demo"), cluster.now))


@pytest.mark.slow
def test_a_pause_of_the_whole_machine_blames_no_node() -> None:
    cluster = WatchedCluster(Scenario("none", nodes=3))
    for verb in ("pause", "resume") * 3:
        for name in cluster.simulation.nodes:
            cluster.do(verb, name)
        cluster.watch(3)
    assert not is_unstable(cluster.samples[-1])


@pytest.mark.slow
def test_the_record_follows_the_correction_of_a_clock(lossy) -> None:
    snapshots = to_local_time(lossy._snapshots(), -600 * SECOND)
    sample = Sample.of(fold(ClusterView(), snapshots), lossy.now + 600 * SECOND)
    assert lead(sample) == (UNSTABLE, "node", {"n4"})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("problem", "is_named"),
    [
        (PathProblem("n4", "udp-blocked", 5 * SECOND, 7), False),
        (PathProblem("n4", "udp-blocked", 28 * SECOND, 3), True),
        (PathProblem("n2", "udp-blocked", 5 * SECOND, 3), True),
        (PathProblem("n4", "mtu-too-small", 50 * SECOND, 2), False),
        (PathProblem("n4", "mtu-too-small", 50 * SECOND, 6), True),
    ],
)
def test_a_lossy_link_needs_lasting_evidence_of_a_cause(lossy, problem, is_named) -> None:
    node = replace(lossy.view.nodes["n1"], path_problems=(problem,))
    report = assess_health(replace(lossy.view, nodes=lossy.view.nodes | {"n1": node}), lossy.now)
    assert report.entries[0].finding.subcode == (problem.kind if is_named else "node")
    is_explained = is_named and problem.peer == "n4"
    assert (UNSTABLE in {each.code for each in report.findings}) != is_explained


@pytest.mark.slow
def test_missed_probes_are_reported_as_past_events(lossy) -> None:
    finding = assess_health(lossy.view, lossy.now).entries[0].finding
    assert finding.cause.startswith("probes timed out, most recently ")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("peer", "error", "is_named"),
    [("n4", "timeout", False), ("n4", "refused", True), ("n2", "timeout", True)],
)
def test_a_lossy_link_is_not_called_a_firewall(lossy, peer, error, is_named) -> None:
    problem = PathProblem(peer, "tcp-blocked", 20 * SECOND, 3, error=error)
    node = replace(lossy.view.nodes["n1"], path_problems=(problem,))
    report = assess_health(replace(lossy.view, nodes=lossy.view.nodes | {"n1": node}), lossy.now)
    assert bool(report.find_alarm("tcp-blocked")) == is_named


@pytest.mark.slow
def test_an_unread_lossy_node_is_not_blamed_on_a_firewall(lossy) -> None:
    view = lossy.view_from(Vantage("all but one", frozenset({"n4"})))
    assert lead(Sample.of(view, lossy.now)) == (UNSTABLE, "node", {"n4"})
    steps = advice_steps(view, lossy.now)
    assert steps[0].repeats_notice
    assert "open-route" not in [step.action for step in steps]


@pytest.mark.slow
def test_a_node_that_fails_during_its_recovery_is_not_back() -> None:
    cluster = WatchedCluster(Scenario("crashes", 4)).run_fault(15)
    assert badge(cluster.samples[-1]) == "RECOVERING"
    cluster.crash("n4")
    cluster.watch(2)
    assert lead(cluster.samples[-1]) == ("node-failed", "silent", {"n4"})
