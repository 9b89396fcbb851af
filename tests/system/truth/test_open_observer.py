"""After all faults have ended, a dashboard that saw them agrees with one that is opened now."""

from __future__ import annotations

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.observer import HttpConnectionLost
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import OBSERVER, ClusterView
from cluster.values.members import NodeId
from tests.system.truth.judges.late_checks import screen_text
from tests.system.truth.runs.late_observer import Schedule, Step
from tests.system.truth.runs.open_observer import OpenObserver, draw_overlapping_faults

SETTLED_S = 20


def present_state(view: ClusterView, now: int) -> dict[str, object]:
    """Return what a dashboard says about the present. Its notices can also be about the past."""
    report = assess_health(view, now)
    return {
        "badge": report.state,
        "alarms": sorted((each.code, each.subcode, each.nodes) for each in report.alarms),
        "nodes": {name: state.word for name, state in node_states(view, now).items()},
        "faults": [(each.kind, each.subject) for each in view.incident_log.cluster.faults],
    }


def assert_agrees_with_fresh_dashboard(schedule: Schedule) -> OpenObserver:
    observer = OpenObserver(schedule)
    observer.follow([SETTLED_S])
    fresh = observer.second_dashboard()
    now = observer.now
    assert present_state(observer.view, now) == present_state(fresh, now), schedule.steps
    return observer


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_open_dashboard_agrees_with_a_fresh_one_after_overlapping_faults(seed: int) -> None:
    assert_agrees_with_fresh_dashboard(draw_overlapping_faults(seed))


@pytest.mark.slow
@pytest.mark.parametrize("first_seed", range(8, 108, 20))
def test_open_dashboard_agrees_after_many_schedules(first_seed: int) -> None:
    for seed in range(first_seed, first_seed + 20):
        assert_agrees_with_fresh_dashboard(draw_overlapping_faults(seed))


@pytest.mark.slow
@pytest.mark.parametrize("exit_", ["kill", "leave"])
def test_cut_ends_when_its_process_exits(exit_: str) -> None:
    steps = [("split", "n1", "n4"), 14, (exit_, "n2"), 1, ("heal",)]
    observer = assert_agrees_with_fresh_dashboard(Schedule(steps))
    assert "cut to" not in screen_text(observer.view, observer.now, "overview")
    assert not observer.view.nodes[NodeId("n2")].active_faults


@pytest.mark.slow
def test_cut_counts_again_when_the_same_process_reports_again() -> None:
    observer = OpenObserver(Schedule([("cut_one_way", "n1", "n2"), 1]))
    cuts = observer.view.incident_log.cluster.cuts
    closed = Fact(OBSERVER, 1, 1, observer.now, observer.now, HttpConnectionLost(NodeId("n1")))
    observer.view = fold(observer.view, [closed])
    assert not observer.view.incident_log.cluster.cuts
    observer.follow([1])  # A resumed stream has no snapshot.
    assert observer.view.incident_log.cluster.cuts == cuts != ()


@pytest.mark.slow
def test_snapshot_ends_a_cut_whose_heal_was_missed() -> None:
    observer = OpenObserver(Schedule([("cut", "n1", "n2"), 1]))
    before_heal = observer.view
    observer.follow([("heal",), 1])
    assert not fold(before_heal, observer.snapshots()).incident_log.cluster.faults


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault",
    [("split", "n1", "n4"), ("split", "n2"), ("cut", "n1", "n2"), ("lose", "n2")],
    ids=" ".join,
)
def test_heal_is_no_return_of_a_node_that_has_exited(fault: Step) -> None:
    observer = OpenObserver(Schedule([fault, 3, ("kill", "n2"), 3, ("heal",), SETTLED_S]))
    *_, incident = (each for each in observer.view.incidents if each.is_failure_of(NodeId("n2")))
    assert (incident.fault, incident.stage("back").began) == ("", 0)
    assert incident.removed


@pytest.mark.slow
def test_heal_of_a_cut_does_not_claim_that_a_stopped_peer_is_reachable() -> None:
    observer = OpenObserver(Schedule([("kill", "n5"), ("split", "n4", "n5"), 3, ("heal",), 1]))
    events = screen_text(observer.view, observer.now, "events")
    assert "n1 no longer blocks n4 and n5" in events
    assert "can reach" not in events


@pytest.mark.slow
def test_end_of_packet_loss_during_a_split_is_no_heal_of_the_network() -> None:
    observer = OpenObserver(Schedule([("lose",), 2, ("split", "n1"), 1, ("end_losses",)]))
    for _ in range(8):
        observer.follow([1])
        findings = assess_health(observer.view, observer.now).findings
        assert "node-returning" not in [each.code for each in findings]
