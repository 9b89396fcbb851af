"""Tests that the gauge `masterless_problem`, its alerts and `status` report the same problems."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

import pytest
import yaml
from msgspec.structs import replace

from cluster.config import SECOND, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import AcceptLossCommand, LeaveCommand
from cluster.protocol.node_problems import OVERDUE_US, knows_of_alarm, problems_by_code
from cluster.values.availability import Availability
from cluster.values.figures import ReportedFigures
from cluster.values.members import Address, NodeId
from cluster.values.protection import ProtectionState, TokenFileProblem
from cluster.values.snapshot import (
    DiskUsage,
    LostPartitions,
    OtherClusterNode,
    PathProblem,
    RecentOperations,
    RepeatedRestarts,
    RoomCode,
    VotingState,
)
from tests.support.example_files import read_example
from tests.system.truth.runs.late_observer import LateObserver, Schedule

PAGE = (Path(__file__).parents[3] / "docs/operations/monitoring.md").read_text("utf-8")
ALERTS = read_example("monitoring/masterless-alerts.yml")
RULES = yaml.safe_load(ALERTS)["groups"][0]["rules"]
N1, N2, N3, N9 = map(NodeId, ("n1", "n2", "n3", "n9"))
VOTER = VotingState((N1, N2, N3), "voter", established=True)
STRANGER = OtherClusterNode(N9, Address("h:1"), Address("h:2"), "other", "member")
REPORTS = {
    "replicas-lost": {"lost_partitions": (LostPartitions((1,), "lost", (N9,), (), True),)},
    "owners-removed": {"lost_partitions": (LostPartitions((1,), "unreachable", (N9,), (N9,)),)},
    "holders-stopped": {"awaited_members": (N9,)},
    "new-disks": {"new_disks": (N1, N2), "unproven": 1},
    "writes-discarded": {"discarded_writes": 1},
    "corrupt-records": {"voting": replace(VOTER, blocked_keys=1)},
    "other-cluster": {"other_clusters": (STRANGER,)},
    "seed": {"other_clusters": (replace(STRANGER, relation="seed"),)},
    "disk-error": {"disk_error": "full"},
    "disk-low": {"disk_usage": DiskUsage(data_bytes=1_000, free_bytes=1_000)},
    "disk-hung": {"recent": RecentOperations(latest_commit_us=OVERDUE_US)},
    "founders-differ": {"voting": replace(VOTER, conflicts=(N9,))},
    "old-version": {"refused_nodes": (N9,)},
    "founder-without-vote": {"voting": replace(VOTER, role="damaged")},
    "room-worker-fails": {"room_code": RoomCode(worker_error="SyntaxError")},
    "room-kind-missing": {"room_code": RoomCode(unrunnable_count=1)},
    "room-diverged": {"room_code": RoomCode(diverged=("r",), diverged_count=1)},
    "room-quarantined": {"room_code": RoomCode(quarantined_count=1)},
    "room-lacks-majority": {"room_code": RoomCode(blocked=("r",), blocked_count=1)},
    "token-file": {"protection": ProtectionState(token_file_problem=TokenFileProblem("no-token"))},
    "secret-file": {"protection": ProtectionState(has_bad_secret_file=True)},
    "partial-link": {"path_problems": (PathProblem(N2, "tcp-blocked", 120 * SECOND, 99),)},
    "peer-restarts": {"repeated_restarts": (RepeatedRestarts(N2, 3, 60 * SECOND),)},
}
SUBCODES = {"disk-error": "refusing", "partial-link": "tcp-blocked", "peer-restarts": "restarts"}


@cache
def healthy_snapshots(architecture: ArchitectureName) -> list[Fact]:
    return LateObserver(Schedule([4], nodes=3, architecture=architecture))._snapshots()


def snapshots_with(fields: dict[str, object]) -> list[Fact]:
    healthy = healthy_snapshots("majority" if "voting" in fields else "masterless")
    return [replace(fact, payload=replace(fact.payload, **fields)) for fact in healthy]


def exported(snapshots: list[Fact]) -> set[str]:
    gauges = (problems_by_code(fact.payload) for fact in snapshots)
    return {code for gauge in gauges for code, is_present in gauge.items() if is_present}


@pytest.mark.slow
@pytest.mark.parametrize("code", REPORTS)
def test_gauge_and_status_report_the_same_problem(code):
    snapshots = snapshots_with(REPORTS[code])
    assert exported(snapshots) == {code}
    view = fold(ClusterView(), snapshots)
    findings = assess_health(view, view.at).findings
    assert any(SUBCODES.get(code, code) in (each.code, each.subcode) for each in findings)
    if code != "partial-link":  # Only a comparison of both ends proves a fault.
        assert knows_of_alarm(snapshots[0].payload) == any(each.alarm for each in findings)


@pytest.mark.slow
def test_room_that_several_nodes_report_counts_once():
    view = fold(ClusterView(), snapshots_with(REPORTS["room-diverged"]))
    (alarm,) = assess_health(view, view.at).alarms
    assert alarm.impact.startswith("Room `r` has diverged")


def test_silent_peer_is_a_problem_and_an_alarm_of_the_gauge():
    (snapshot, *_) = snapshots_with({"figures": ReportedFigures(Availability(silent_peers=(N2,)))})
    assert exported([snapshot]) == {"partial-link"}
    assert knows_of_alarm(snapshot.payload)


def test_wait_to_rejoin_is_an_alarm_of_the_gauge():
    (snapshot, *_) = snapshots_with({"rejoin_wait": "it is waiting for n2"})
    assert knows_of_alarm(snapshot.payload)


@pytest.mark.slow
@pytest.mark.parametrize(("step", "codes"), [("leave", {"founder-left"}), ("kill", set())])
def test_absent_founder_is_an_alarm_of_the_gauge_and_of_status(step, codes):
    cluster = LateObserver(Schedule([4], nodes=3, architecture="majority"))
    assert not any(knows_of_alarm(fact.payload) for fact in cluster._snapshots())
    if step == "leave":
        cluster.world.ask("n3", LeaveCommand(), lambda _response: None)
    else:
        cluster.simulation.kill("n3")
    cluster.play([5])
    assert exported(cluster._snapshots()) == codes
    assert all(knows_of_alarm(fact.payload) for fact in cluster._snapshots())
    assert assess_health(cluster.status(), cluster.now).outcome == "problem"


@pytest.mark.parametrize(
    "fields",
    [
        {"voting": VOTER},
        {"new_disks": (N1,), "unproven": 1},
        {"other_clusters": (replace(STRANGER, relation="seed", has_former_address=True),)},
        {"recent": RecentOperations(latest_commit_us=OVERDUE_US - 1)},
    ],
)
def test_harmless_report_is_neither_a_problem_nor_an_alarm(fields):
    snapshots = snapshots_with(fields)
    view = fold(ClusterView(), snapshots)
    assert not exported(snapshots)
    assert not assess_health(view, view.at).alarms


def test_node_that_is_no_founder_needs_no_vote():
    *founders, other = snapshots_with({"voting": VOTER})
    voting = VotingState((N1, N2), "non-voter", established=True)
    assert not exported([*founders, replace(other, payload=replace(other.payload, voting=voting))])


@pytest.mark.slow
def test_discarded_write_is_exported_across_a_restart_until_it_is_accepted():
    cluster = LateObserver(Schedule([], nodes=3, architecture="failover"))
    cluster.simulation.client("n1").put("cart", b"tea")
    cluster.play([("split", "n3"), 6])
    cluster.simulation.client("n3").put("order", b"rice")
    assert not exported(cluster._snapshots())
    cluster.play([("heal",), 6, ("kill", "n3"), 1, ("start", "n3"), 3])
    assert not cluster.simulation.client().get("order")
    assert exported(cluster._snapshots()) == {"writes-discarded"}
    cluster.world.ask("n3", AcceptLossCommand(), lambda _response: None)
    cluster.play([1])
    assert not exported(cluster._snapshots())


def test_every_code_is_documented_and_has_one_alert():
    codes = {*REPORTS, "founder-left"}
    codes.add("ring-options-differ")  # test_ring_options.py compares it with `status`.
    assert problems_by_code(healthy_snapshots("masterless")[0].payload).keys() == codes
    patterns = re.findall(r'masterless_problem\{code=~?"(.*?)"\}', ALERTS)
    patterns.append("disk-error")  # Its rule uses `masterless_disk_refusing`, which old nodes have.
    for code in codes:
        assert f"`{code}`" in PAGE
        assert sum(bool(re.fullmatch(pattern, code)) for pattern in patterns) == 1, code


def test_manual_lists_exactly_the_alerts_of_the_rules_file():
    listed = re.findall(r"^\| `(Masterless\w+)`", PAGE, re.MULTILINE)
    assert sorted(listed) == sorted(rule["alert"] for rule in RULES)


def test_every_alert_has_a_severity_a_summary_and_an_action():
    for rule in RULES:
        assert rule["labels"]["severity"] in ("warning", "critical")
        assert rule["annotations"].keys() == {"summary", "action"}
