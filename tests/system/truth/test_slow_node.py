"""Tests that one slow node is one incident, and that its healthy peers aren't blamed."""

import pytest
from msgspec.structs import replace

from cluster.config import PROFILES, SECOND, ProfileName
from cluster.observe.health.advice import operator_advice
from cluster.observe.health.findings import HealthReport, assess_health
from cluster.observe.state.assessment import assess
from cluster.observe.view.model import ClusterView
from masterless.cli.text.incidents import build_incidents_document
from tests.system.truth.drill.watch import Scenario as WatchedScenario
from tests.system.truth.drill.watch import WatchedCluster
from tests.system.truth.runs.late_observer import Schedule
from tests.system.truth.runs.open_observer import OpenObserver
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 7))
def test_slow_node_is_one_incident_and_marks_only_its_own_replicas(seed: int) -> None:
    steps = ("slow n4 500ms", 12, "slow n4 nothing", 5)
    scenario = Scenario(steps, partitions=8, operations_per_s=40, seed=seed)
    scenes = list(ScenarioRun(scenario).scenes())
    marked = {name for scene in scenes for name in assess(scene.view, scene.now).missing_writes}
    assert marked == {"n4"}
    (incident,) = scenes[-1].view.incidents
    assert (incident.subject, incident.fault, bool(incident.ended)) == ("n4", "delay", True)


def with_slow_n2(seconds: float, *, seed: int = 1, profile: ProfileName = "local") -> OpenObserver:
    steps = [3, ("slow", "n2"), seconds]
    return OpenObserver(Schedule(steps, nodes=3, seed=seed, config=PROFILES[profile]), delay_ms=800)


def about_peers(report: HealthReport) -> list[str]:
    """Return the findings that name a node other than n2, unless they report its effect or return."""
    others = [
        f for f in report.findings if f.code != "client-effect" and f.subcode != "seen-by-some"
    ]
    return [each.impact for each in others if set(each.nodes) - {"n2"}]


def views_of(observer: OpenObserver) -> tuple[ClusterView, ClusterView]:
    """Return the views of `status` and of an open `inspect`."""
    return observer.status(), observer.view


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 5))
def test_verdict_about_a_slow_node_is_steady_and_names_no_other_node(seed: int) -> None:
    observer = with_slow_n2(1, seed=seed)
    for _ in range(60):
        observer.follow([0.25])
        for view in views_of(observer):
            report = assess_health(view, observer.now)
            assert not report.alarms
            assert report.entries[0].finding.subcode == "delay"
            assert (report.state, report.effect.kind) == ("NOTICE", "can-time-out")
            assert not about_peers(report)


@pytest.mark.slow
def test_advice_ends_an_injected_delay() -> None:
    observer = with_slow_n2(2)
    (step,) = operator_advice(observer.status(), observer.now)
    assert "fault heal --everywhere --at" in step


@pytest.mark.slow
@pytest.mark.parametrize("name", ["n1", "n2"])
@pytest.mark.parametrize("fault", ["pause", "split"])
@pytest.mark.parametrize("is_healed", [False, True])
def test_delay_hides_no_failure(name: str, fault: str, is_healed: bool) -> None:
    observer = with_slow_n2(5)
    observer.follow([("end_delay", "n2")] * is_healed + [(fault, name), 4])
    for view in views_of(observer):
        assert any(name in alarm.nodes for alarm in assess_health(view, observer.now).alarms)


@pytest.mark.slow
@pytest.mark.parametrize("quarters", range(40, 48))
def test_end_of_a_delay_starts_no_incident_and_no_alarm(quarters: int) -> None:
    observer = with_slow_n2(quarters / 4)
    observer.follow([("end_delay", "n2")])
    for _ in range(16):
        observer.follow([0.25])
        for view in views_of(observer):
            report = assess_health(view, observer.now)
            assert not report.alarms
            assert not about_peers(report)
    (incident,) = observer.view.incidents
    assert (incident.subject, incident.fault) == ("n2", "delay")
    assert incident.ended - incident.began >= quarters / 4 * SECOND


@pytest.mark.slow
@pytest.mark.parametrize("profile", ["local", "lan"])
def test_every_command_knows_that_a_delay_has_ended(profile: ProfileName) -> None:
    observer = with_slow_n2(25, profile=profile)
    observer.follow([("end_delay", "n2"), 5])
    for view in views_of(observer):
        assert assess_health(view, observer.now).state == "HEALTHY"
        assert not operator_advice(view, observer.now)
    document = build_incidents_document(observer.failure_history(), observer.now)
    assert all(period.ended for period in document.unstable_periods)


@pytest.mark.slow
def test_advice_has_no_ping_of_a_loopback_address() -> None:
    cluster = WatchedCluster(WatchedScenario("delay", 900, node="n2", nodes=3)).run_fault(20)
    view = cluster.status()
    assert "ping -c" in " ".join(operator_advice(view, cluster.now))
    nodes = {name: replace(node, gossip="127.0.0.1:7000") for name, node in view.nodes.items()}
    steps = operator_advice(replace(view, nodes=nodes), cluster.now)
    assert steps
    assert "ping -c" not in " ".join(steps)
