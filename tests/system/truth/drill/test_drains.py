"""Verdicts about a drain during which, or after which, the cluster loses members."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.client.errors import RequestError
from cluster.config import LAN, SECOND
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.findings import assess_health
from cluster.observe.state.assessment import assess
from cluster.observe.state.requirements import health_evidence, unmet_requirements
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.membership.membership import Membership
from cluster.protocol.store import progress
from cluster.values.members import NodeId
from tests.system.truth.data import key_per_partition
from tests.system.truth.drill.cluster import PARTITIONS, SERVED, DrillCluster, Vantage
from tests.system.truth.runs.late_observer import Schedule

pytestmark = pytest.mark.slow

COUNTERS = key_per_partition("counter", PARTITIONS)
MAJORITY = ("n1", "n4", "n5")


def cluster_after(*steps: str) -> DrillCluster:
    """Return five nodes with a counter in each partition. The owners of partition 2 are n2, n3 and
    n5, and n1 replaces n5 after a drain.
    """
    cluster = DrillCluster(Schedule((), config=LAN))
    for key in COUNTERS.values():
        cluster.simulation.client("n4").increment(key, 7)
    for step in steps:
        cluster.do(*step.split())
        cluster.settle()
    return cluster


def read_counter(cluster: DrillCluster, partition: int) -> bytes | None:
    return cluster.simulation.client("n4", retry_for=0).get(COUNTERS[partition]).value


def views_of(cluster: DrillCluster, *hidden: str) -> list[ClusterView]:
    """Return the views of `status` and of a dashboard that has just opened."""
    vantage = Vantage("own side", frozenset(map(NodeId, hidden)))
    return [cluster.view_from(vantage), cluster.view_from(vantage, is_dashboard=True)]


def test_a_drain_during_a_split_keeps_counters_readable() -> None:
    cluster = cluster_after("split n2 n3", "drain n5")
    assert cluster.world.host("n1").node.transfers.receiving == {2}
    assert read_counter(cluster, 2) == b"7"


@pytest.mark.parametrize("hidden", [(), ("n2", "n3")])
def test_an_owner_that_has_copied_the_drained_replica_serves_its_side(hidden) -> None:
    cluster = cluster_after("split n2 n3", "drain n5")
    for view in views_of(cluster, *hidden):
        report = assess_health(view, cluster.now)
        assert len(assess(view, cluster.now).side_of(NodeId("n1")).readable) == PARTITIONS
        assert set(report.effect.writing) >= set(MAJORITY)
        assert "too-few-owners" not in {alarm.code for alarm in report.alarms}
        assert assess(view, cluster.now).side_of(NodeId("n1")).holders[2] == ("n1",)
    results = cluster.probe()
    assert {results[name] for name in MAJORITY} == {SERVED}


def test_an_open_dashboard_learns_that_the_owner_has_copied_the_replica() -> None:
    cluster = cluster_after("split n2 n3")
    cluster.world.after(2 * SECOND, lambda: cluster.do("drain", "n5"))
    view = cluster.dashboard(watched_s=15)
    assert len(assess(view, cluster.now).side_of(NodeId("n1")).readable) == PARTITIONS


def test_an_owner_that_found_no_complete_replica_is_no_holder() -> None:
    cluster = cluster_after("split n2 n3", "power-off n5")
    cluster.simulation.client("n4").increment(COUNTERS[2], 1)
    new = NodeId(cluster.simulation.add())
    cluster.simulation.run(15)
    assert 2 in cluster.world.host(new).node.transfers.receiving
    for view in views_of(cluster):
        assert assess_health(view, cluster.now).effect.outcomes[new] == "failing"
        assert assess(view, cluster.now).side_of(new).holders[2] == ()
    with pytest.raises(RequestError):  # The side has only the last update.
        read_counter(cluster, 2)


def keepers_in(view: ClusterView, now: int) -> tuple[NodeId, ...]:
    alarm = assess_health(view, now).find_alarm("holders-stopped")
    return alarm.nodes if alarm else ()


@pytest.mark.parametrize(
    ("steps", "hidden"),
    [
        (["drain n3", "kill n3"], ()),
        (["drain n3", "stop n3"], ()),
        (["drain n3", "restart n3", "kill n3"], ()),
        (["drain n3", "kill n3", "restart n1"], ()),
        (["drain n3", "split n1 n2"], ("n3",)),
        (["drain n3", "split n1 n2"], ("n3", "n4", "n5")),
        (["power-off n4", "drain n2", "split n2 n5"], ("n2", "n5")),
    ],
)
def test_a_node_that_has_finished_its_drain_keeps_no_keys(steps, hidden) -> None:
    cluster = cluster_after(*steps)
    for view in views_of(cluster, *hidden):
        assert not keepers_in(view, cluster.now)
    assert cluster.probe()["n1"] == SERVED


@pytest.mark.parametrize("before", [(), ("drain n3", "undrain n3")])
def test_a_node_that_stops_during_its_drain_might_keep_keys(before) -> None:
    cluster = cluster_after(*before, "fill n1", "drain n3")
    assert not cluster.world.host("n3").node.drain.progress().done
    cluster.do("kill", "n3")
    cluster.settle()
    for view in views_of(cluster):
        assert keepers_in(view, cluster.now) == ("n3",)


def interrupt_drain(cluster: DrillCluster) -> None:
    """Kill n4 after it has announced its drain, and before any transfer."""
    cluster.do("drain", "n4")
    cluster.simulation.run(0.02)
    cluster.do("kill", "n4")


@pytest.mark.parametrize("nodes", [4, 5])
def test_an_interrupted_drain_is_an_ordinary_absence_after_the_transfers(nodes) -> None:
    cluster = DrillCluster(Schedule((), nodes=nodes, config=LAN))
    interrupt_drain(cluster)
    cluster.settle()
    assert cluster.world.host("n1").node.admission.awaited_members() == ("n4",)
    for view in views_of(cluster):
        alarms = assess_health(view, cluster.now).alarms
        assert [(alarm.code, alarm.nodes) for alarm in alarms] == [("member-away", ("n4",))]
    assert cluster.probe()["n1"] == SERVED
    for view in views_of(cluster, "n2"):
        assert keepers_in(view, cluster.now) == ("n4",)


@pytest.mark.parametrize("steps", [[], ["forget n1"], ["replace n1"], ["replace n1", "restart n1"]])
def test_an_interrupted_drain_keeps_its_alarm_if_a_second_disk_is_missing(
    steps, monkeypatch
) -> None:
    monkeypatch.setattr(progress, "DISK_REPLACEMENT_WINDOW_MS", 0)  # The other disks are old.
    cluster = DrillCluster(Schedule((), config=LAN))
    interrupt_drain(cluster)
    cluster.do("kill", "n1")
    cluster.settle()
    for verb, name in map(str.split, steps):
        if verb == "forget":
            cluster.world.ask("n2", ForgetCommand((NodeId(name),)), lambda _response: None)
        else:
            cluster.do(verb, name)
        cluster.simulation.run(15)
    for view in views_of(cluster):
        assert "n4" in assess(view, cluster.now).keepers


def test_an_interrupted_drain_keeps_its_alarm_while_a_record_is_corrupt() -> None:
    cluster = DrillCluster(Schedule((), nodes=4, config=LAN))
    interrupt_drain(cluster)
    cluster.settle()
    client = cluster.simulation.client("n1")
    client.put(COUNTERS[0], b"v", w=3)
    for name in ("n1", "n2", "n3"):  # No replica is left to repair the others.
        disk = cluster.world.host(name).disk
        for partition, key in disk.partition_key_pairs():
            disk.try_corrupt_record(partition, key)
    assert not client.keys(partial=True).complete
    for view in views_of(cluster):
        assert keepers_in(view, cluster.now) == ("n4",)


def test_each_step_that_gives_up_a_possible_only_holder_has_the_warning() -> None:
    cluster = cluster_after("fill n1", "drain n3", "kill n3")
    steps = advice_steps(cluster.view_from(Vantage("all")), cluster.now)
    last_resorts = [each for each in steps if "empty data" in each.text or "forget" in each.text]
    assert len(last_resorts) == 2
    for step in last_resorts:
        assert step.is_destructive
        assert all("can lose every key" in text for text in (step.text, *step.shorter))


def test_the_return_of_a_keeper_is_advised_once_and_first() -> None:
    cluster = cluster_after()
    cluster.do("drain", "n5")
    cluster.simulation.run(0.02)
    for step in ("kill n5", "kill n2", "replace n2"):
        cluster.do(*step.split())
    cluster.simulation.run(12)
    view, _ = views_of(cluster)
    superseded = assess_health(view, cluster.now).find_alarm("owners-removed")
    assert (superseded.steps, superseded.short_step) == ((), "")
    first = advice_steps(view, cluster.now)[0]
    assert (first.action, first.nodes) == ("restart", ("n5",))


def without_the_undo_guard(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the nodes announce a complete drain as version 0.16 does."""
    announce = Membership._gossip_own_record
    monkeypatch.setattr(
        Membership,
        "_gossip_own_record",
        lambda members, record: announce(members, replace(record, guards_undo=False)),
    )


@pytest.mark.long
@pytest.mark.parametrize("is_guarded", [True, False], ids=["current", "0.16"])
def test_prediction_and_advice_agree_with_the_effect_of_stopped_drained_nodes(
    is_guarded: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not is_guarded:
        without_the_undo_guard(monkeypatch)
    cluster = cluster_after("drain n4", "drain n5")
    evidence = health_evidence(views_of(cluster)[0], cluster.now)
    assert not unmet_requirements(evidence, [NodeId("n4")])
    assert bool(unmet_requirements(evidence, [NodeId("n4"), NodeId("n5")])) != is_guarded

    for name in ("n4", "n5", "n1", "n2", "n3"):
        cluster.do("kill", name)
    for name in ("n1", "n2", "n3"):
        cluster.do("start", name)
    cluster.settle()
    client = cluster.simulation.client("n1", retry_for=0)
    if is_guarded:
        assert client.get("missing").value is None
        assert client.keys().complete
    else:
        with pytest.raises(RequestError, match="n4 n5"):
            client.get("missing")
        assert not client.keys(partial=True).complete
    view = views_of(cluster)[0]
    steps = advice_steps(view, cluster.now)
    assert any(step.is_destructive for step in steps) != is_guarded
