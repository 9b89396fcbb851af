"""What the outputs claim when a node or the observer has missed a part of the past."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import MS, PROFILES, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import RingChanged
from cluster.facts.observer import WorkloadCounted
from cluster.observe.fold.fold import fold
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import live_replica_histogram
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.rates import saved_and_failed_writes
from cluster.observe.traces.playback import NO_TRACES, refresh_saved_traces
from cluster.observe.view.model import LAB, ClusterView
from cluster.observe.view.series import TimeSlots
from cluster.values.members import NodeId
from masterless.api.simulation import Simulation
from masterless.cli.text.incidents import build_incidents_document, incidents_text
from masterless.cli.text.status_report import build_status
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.late_observer import LateObserver, Schedule, Step
from tui.scene import Scene
from tui.tabs.registry import paint_screen


def restarts(*names: str) -> list[Step]:
    return [step for name in names for step in (("kill", name), 2, ("start", name), 3)]


def overview(scene: Scene) -> str:
    return "\n".join(paint_screen("overview", scene, 120, 36).lines())


@pytest.mark.slow
def test_node_that_knows_only_former_processes_of_its_peers_is_a_side() -> None:
    steps = [("kill", "n3"), *restarts("n1"), ("split", "n3"), ("start", "n3"), 5]
    observer = LateObserver(Schedule(steps, nodes=3))
    for view in (observer.status(), observer.dashboard()):
        sides = assess(view, observer.now).sides
        assert [side.nodes for side in sides] == [("n1", "n2"), ("n3",)]


@pytest.mark.slow
def test_replicas_are_not_counted_while_the_gained_partitions_are_unknown() -> None:
    steps = [*restarts("n2", "n3", "n4"), ("kill", "n5"), 11]
    observer = LateObserver(Schedule(steps, without_snapshots=("n1", "n2", "n3", "n4")))
    facts = observer.failure_history().facts
    last = max(n for n, fact in enumerate(facts) if isinstance(fact.payload, RingChanged))
    view = fold(ClusterView(), facts[: last + 1])
    assert live_replica_histogram(view.nodes, member_agreement(view, view.at), view.at) == ()
    assert observer.dashboard().history[-1].served == (0, 0, 0, 64)


@pytest.mark.slow
def test_split_that_only_one_side_remembers_is_not_called_a_failure() -> None:
    steps = [("split", "n3"), 5, ("heal",), 4, *restarts("n2", "n3")]
    observer = LateObserver(Schedule(steps, nodes=3))
    document = build_incidents_document(observer.failure_history(), observer.now)
    assert [each.subject for each in document.incidents if each.might_be_split] == ["n3"]
    text = " ".join(incidents_text(document))
    assert "node failure" not in text
    assert "network split" in text


@pytest.mark.slow
def test_request_from_before_the_last_stream_opened_is_no_example() -> None:
    cluster = StreamedCluster(3, background_writes=False, answers_per_s=12)
    late = replace(cluster.view.nodes[NodeId("n3")], snapshot_at=cluster.now)
    view = replace(cluster.view, nodes=cluster.view.nodes | {late.name: late}, history_begins_at=1)
    assert refresh_saved_traces(NO_TRACES, view, cluster.now, "").playing.subject != "operation"


@pytest.mark.slow
def test_partitions_that_fallbacks_serve_are_not_below_quorum() -> None:
    observer = LateObserver(Schedule([("kill", "n2"), ("kill", "n5"), 4]))
    text = overview(Scene(observer.dashboard(), observer.now))
    assert "Clients can write and read existing keys" in text
    assert text.count("need a fallback") == 2


@pytest.mark.slow
def test_node_that_waits_for_its_seeds_creates_and_copies_nothing() -> None:
    steps = [("kill", "n1"), ("kill", "n2"), ("kill", "n3"), ("wipe", "n3"), ("start", "n3"), 2]
    observer = LateObserver(Schedule(steps, nodes=3))
    assert "waiting to join" in build_status(observer.status(), observer.now).verdict
    for watched_s in (0, 25):
        text = overview(Scene(observer.dashboard(watched_s), observer.now))
        assert not re.search("creating|copies|copying", text)


def test_pause_of_the_workload_is_a_gap() -> None:
    facts, at = [], 100 * SECOND
    for number, interval_us in enumerate([250 * MS] * 4 + [7 * SECOND] + [250 * MS] * 4, 1):
        at += interval_us
        totals = WorkloadCounted(7 * number, 0, 0, -1, 0, interval_us, 7, 7, 1.0, 0)
        facts.append(Fact(LAB, 1, number, at, at, totals))
    saved, _ = saved_and_failed_writes(fold(ClusterView(), facts), TimeSlots(at, 9, SECOND))
    assert saved == [28, *[None] * 7, 28]


@pytest.mark.slow
def test_status_mentions_the_comparison_that_a_restarted_node_awaits() -> None:
    simulation = Simulation(5, seed=1, config=PROFILES["lan"])
    simulation.kill("n3")
    simulation.run(8)
    simulation.start("n3")
    simulation.run(22)
    assert "still checking the replicas of n3" in simulation.status().verdict
    simulation.run(120)
    assert "still checking" not in simulation.status().verdict
