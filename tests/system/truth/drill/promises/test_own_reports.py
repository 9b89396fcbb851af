"""A node's report of what it can't serve matches its requests, and reaches `status`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import LOCAL
from cluster.observe.details.troubled_links import troubled_links
from cluster.observe.health.findings import assess_health
from cluster.protocol.messages import UpdateRequest
from cluster.protocol.records.crdt import CounterAdd
from cluster.values.availability import Availability
from cluster.values.figures import ReportedFigures
from cluster.values.snapshot import PathProblem
from tests.system.truth.data import key_per_partition
from tests.system.truth.drill.cluster import PARTITIONS, Vantage
from tests.system.truth.drill.promises.cluster import CutCluster
from tests.system.truth.drill.promises.run import judge_moment
from tests.system.truth.runs.late_observer import Schedule

pytestmark = pytest.mark.slow


def idle_cluster(*steps: str, nodes: int = 5, architecture: str = "masterless") -> CutCluster:
    schedule = Schedule((), nodes, architecture=architecture, config=LOCAL)
    cluster = CutCluster(schedule, has_traffic=False, has_rooms=False)
    for step in steps:
        cluster.do(*step.split())
    cluster.wait(7)
    return cluster


def reports(cluster: CutCluster) -> dict[str, Availability]:
    nodes = cluster.view_from(Vantage("all")).nodes
    return {name: nodes[name].figures.availability for name in cluster.running}


def alarm_names(cluster: CutCluster) -> list[str]:
    report = assess_health(cluster.view_from(Vantage("all")), cluster.now)
    return [f"{alarm.code}/{alarm.subcode}" for alarm in report.alarms]


@pytest.mark.parametrize(
    ("architecture", "steps"),
    [
        ("masterless", ["firewall n3 n1 n2"]),
        ("masterless", ["firewall n3 n1", "kill n2"]),
        ("masterless", ["split n1"]),
        ("single", ["firewall n3 n1"]),
        ("single", ["kill n1"]),
    ],
)
def test_node_counts_the_partitions_whose_reads_fail(architecture, steps) -> None:
    cluster = idle_cluster(*steps, architecture=architecture)
    batches = judge_moment(cluster)[0].truth.batches
    failed = {batch.node: batch.failed for batch in batches if batch.kind == "stored reads"}
    assert any(failed.values())
    assert {name: report.unreadable for name, report in reports(cluster).items()} == failed


def test_link_that_drops_every_packet_is_an_alarm_until_it_is_repaired() -> None:
    cluster = idle_cluster("firewall n3 n1")
    silent = {name: report.silent_peers for name, report in reports(cluster).items()}
    assert silent == {"n1": ("n3",), "n2": (), "n3": ("n1",), "n4": (), "n5": ()}
    assert alarm_names(cluster) == ["links-missing/no-response"]
    links = troubled_links(cluster.view_from(Vantage("all")), cluster.now)
    assert links == [("n1", "n3", "no response", True)]
    cluster.do("uncut")
    cluster.wait(1)
    assert alarm_names(cluster) == []


@pytest.mark.parametrize(("is_healed", "failures"), [(False, 3), (True, 12)])
def test_missed_probes_of_one_cut_hide_no_blocked_path(is_healed, failures) -> None:
    cluster = idle_cluster("firewall n3 n1")
    if is_healed:
        cluster.do("uncut")
    cluster.wait(5)
    view = cluster.view_from(Vantage("all"))
    problem = PathProblem("n2", "tcp-blocked", 20_000_000, failures, "timeout")
    blocked = replace(view.nodes["n3"], path_problems=(problem,))
    report = assess_health(replace(view, nodes={**view.nodes, "n3": blocked}), cluster.now)
    assert report.find_alarm("tcp-blocked")


def test_lossy_link_and_paused_peer_are_not_silent() -> None:
    cluster = idle_cluster()
    for link in (("n1", "n3"), ("n3", "n1")):
        cluster.world.network.set_link_loss(*link, 0.4)
    checks = cluster.world.host("n1").node.prober.link_checks
    silent = cluster.world.host("n1").node.members.suspicions.silent_peers
    assert not cluster.world.run_until(lambda: bool(silent), 40_000_000)
    checks.on_indirect_ack("n2", cluster.world.host("n2").node.epoch)
    cluster.do("pause", "n2")
    assert not cluster.world.run_until(lambda: bool(silent), 6_000_000)


def test_update_is_not_forwarded_to_a_silent_peer() -> None:
    cluster = idle_cluster("firewall n3 n1")
    responses = []
    for name in ("n1", "n3"):
        for key in key_per_partition("counter", PARTITIONS).values():
            cluster.world.ask(name, UpdateRequest(key, CounterAdd(1)), responses.append)
    cluster.wait(3)
    assert [each.outcome for each in responses] == ["ok"] * 2 * PARTITIONS


def test_own_report_is_an_alarm_although_the_peers_see_no_cause() -> None:
    cluster = idle_cluster(nodes=3)
    view = cluster.view_from(Vantage("all"))
    failing = replace(view.nodes["n2"], figures=ReportedFigures(Availability(3, 0, "its reason")))
    report = assess_health(replace(view, nodes={**view.nodes, "n2": failing}), cluster.now)
    alarms = [(each.subcode, each.nodes, each.cause) for each in report.alarms]
    assert alarms == [("node-cannot-serve", ("n2",), "its reason")]
    assert report.effect.outcomes == {"n1": "served", "n2": "failing", "n3": "served"}


@pytest.mark.parametrize("is_disk_full", [False, True])
def test_transfer_awaits_a_dead_owner_unless_its_own_disk_is_full(is_disk_full) -> None:
    cluster = idle_cluster("kill n1", "kill n2", nodes=3)
    name = cluster.begin_join(remaining=PARTITIONS)
    cluster.world.host(name).disk.full = is_disk_full
    cluster.wait(15)
    rows = cluster.view_from(Vantage("all")).nodes[name].transfers.values()
    assert rows
    awaited = {owner for row in rows for owner in row.awaited}
    assert awaited == (set() if is_disk_full else {"n1", "n2"})
