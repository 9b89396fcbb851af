"""Tests that the health summary reports full disks, and client operations that keep failing."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported
from cluster.lab.quiz_load import WorkloadHistory
from cluster.observe.details.node_detail import summarize_node
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import alarms, assess_health
from cluster.observe.health.refusals import SPAN_US
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import OperationRates, RecentOperations
from tests.cluster.observe.diagnoses import figures, shown, shown_text
from tests.cluster.observe.scenarios import (
    END,
    FULL,
    FULL_CAUSE,
    SCENARIOS,
    changed,
    disks_full,
    with_operations,
)
from tests.tui.story import MS, SECOND
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.checks import check_guarantees, check_read_write_guarantees
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.tabs.overview.screen import paint

N1, N3, N5 = NodeId("n1"), NodeId("n3"), NodeId("n5")


def lines_about_disks(view: ClusterView) -> Sequence[str]:
    return [f"{line.node}: {line.text}" for line in view.events if line.kind == "upkeep.refused"]


@pytest.mark.slow
def test_node_is_marked_refusing_until_five_seconds_after_a_failed_write() -> None:
    view = disks_full("n3")
    assert node_state(view, NodeId("n3"), END).word == "refusing"
    assert node_state(view, NodeId("n1"), END).word == "alive"
    screen = paint(Scene(view, END), 120, 36).lines()
    assert any("n3" in row and "refusing" in row for row in screen)
    assert summarize_node(view, N3, END).tone == "bad"
    freed = disks_full("n3", until=END - 6 * SECOND)
    assert node_state(freed, NodeId("n3"), END).word == "alive"
    assert not alarms(freed, END)


@pytest.mark.slow
def test_node_stays_refusing_while_it_reports_a_full_disk() -> None:
    view = disks_full("n3", until=END - 8 * SECOND)
    assert node_state(view, NodeId("n3"), END).word == "alive"
    n3 = view.nodes[NodeId("n3")]
    metrics_report = MetricsReported(
        250 * MS,
        0,
        OperationRates(),
        {},
        {},
        {},
        0,
        0,
        0,
        0,
        0,
        (),
        {},
        "v",
        "r",
        0,
        0,
        disk_error=FULL,
        disk_full=True,
        disk_cause=FULL_CAUSE,
    )
    view = fold(view, [Fact(n3.name, n3.epoch, 1_000_000, END, END, metrics_report)])
    assert node_state(view, NodeId("n3"), END).word == "refusing"
    assert shown(verdict(view, END))[0] == "copies-missing/refusing"


@pytest.mark.slow
def test_failing_reads_are_reported_with_failing_writes() -> None:
    """n2 and n3 were wiped, and can't receive replicas because their disks are full."""
    view, _ = SCENARIOS["full-disks-cannot-copy"]()
    ring = view.nodes[N1].ring
    assert ring is not None
    unread = sum(
        sum(ring.members[owner] in ("n2", "n3") for owner in owners) == 2 for owners in ring.owners
    )
    share = str(round(100 * unread / ring.partitions))
    assert figures(shown_text(verdict(view, END), "too-few-owners")) == [share]
    began = changed(view, started_at=END - SECOND, disk_error_at=0)
    assert not alarms(began, END), "their first copies are on their way"


@pytest.mark.slow
def test_replicas_for_a_full_disk_wait_until_it_is_writable() -> None:
    due = upcoming_events(Scene(*SCENARIOS["hints-for-a-full-disk"]()))
    assert [(each.when, figures(each.what)) for each in due] == [
        ("once n3 can store writes", ["n3", "4"]),
        ("once n3 can store writes", ["n3", "7"]),
    ]


@pytest.mark.slow
def test_many_refusals_are_one_line_of_the_log() -> None:
    for names, expected in ((["n3"], []), (["n1", "n3"], ["n1", "n3"])):
        lines = [line for line in disks_full(*names).events if FULL.partition(":")[0] in line.text]
        assert [figures(line.text) for line in lines] == [expected]


@pytest.mark.slow
def test_wording_of_a_full_disk_in_the_log_and_on_the_node_screen() -> None:
    sentence = summarize_node(disks_full("n3"), N3, END).text
    assert sentence.startswith("n3 is refusing writes because of its disk (the disk is full)")
    assert lines_about_disks(disks_full("n3")) == [f"n3: failed to store writes: {FULL}"]
    (both,) = lines_about_disks(disks_full("n1", "n3"))
    assert both.endswith("n1 and n3 failed to store writes: the disk is full")


@pytest.mark.slow
def test_absent_node_is_listed_after_the_cluster_wide_failure() -> None:
    view = disks_full("n1", "n2", "n3", answered=3)
    lost = {n: replace(b, state=MemberState.REMOVED) for n, b in view.nodes[N1].beliefs.items()}
    rows = {
        name: replace(node, beliefs={**node.beliefs, N5: lost[N5]}, process=("gone" if name == N5 else "running"))
        for name, node in view.nodes.items()
    }  # fmt: skip
    status_line = verdict(replace(view, nodes=rows), END)
    assert shown(status_line)[:2] == ["writes-refused/refusing", "nodes-agree/node-removed"]
    assert figures(shown_text(status_line, "nodes-agree")) == ["n5"]


@pytest.mark.slow
def test_few_failed_operations_are_not_reported() -> None:
    assert "few-answered" not in shown(verdict(disks_full(answered=12), END))


@pytest.mark.slow
def test_availability_claim_fails_while_operations_fail() -> None:
    def claim(view: ClusterView) -> tuple[str, str]:
        (found,) = (c for c in check_guarantees(Scene(view, END)) if "served" in c.text)
        return found.mark, found.figure

    assert claim(disks_full("n1", answered=3)) == ("no", "not now")
    over = disks_full()
    assert claim(over) == ("yes", "no outage")
    assert over.load is not None
    refused = replace(over, load=replace(over.load, unwritten_us=42 * SECOND))
    assert claim(refused) == ("open", "write outage 42.0 s")


def test_write_outage_is_measured_although_reads_succeed() -> None:
    log = WorkloadHistory(0, 0)
    for at in range(0, 10 * SECOND, SECOND // 10):
        write = at % SECOND != 0
        operation = log.begin_operation("write" if write else "read", "k", at)
        log.end(operation, "failed" if write and at >= SECOND else "ok", at + 5 * MS)
    now = 10 * SECOND
    assert log.running.longest_outage(now).duration_us < 2 * SECOND
    assert log.writing.longest_outage(now).duration_us > 8 * SECOND


@pytest.mark.slow
def test_failures_reported_by_nodes_raise_an_alarm() -> None:
    view, now = SCENARIOS["most-operations-fail"]()
    (alarm,) = alarms(view, now)
    assert (alarm.code, alarm.nodes) == ("queries-refused", (N3,))
    assert verdict(view, now).spans[0].finding == alarm


@pytest.mark.slow
def test_alarm_survives_a_good_second_and_ignores_a_few_failures() -> None:
    mostly_good = RecentOperations(100, 12, 1)
    assert alarms(with_operations(disks_full(), n3=mostly_good), END)
    for over in (
        RecentOperations(6, 6, 0),
        RecentOperations(6, 2, 2),
        RecentOperations(1_000, 50, 9),
    ):
        view = with_operations(disks_full(), n3=over)
        assert not alarms(view, END)
        assert verdict(view, END).tone == "good"


def with_failures(view: ClusterView, *, since: int, until: int) -> ClusterView:
    tallies = tuple(
        replace(tally, succeeded=0) if since < tally.at <= until else tally
        for tally in view.masters.operation_counts
    )
    return replace(view, masters=replace(view.masters, operation_counts=tallies))


def test_badge_verdict_and_marks_change_with_the_same_window() -> None:
    failing = with_failures(disks_full(), since=END - SECOND, until=END)
    report = assess_health(failing, END)
    assert (report.state, report.effect.kind) == ("NOTICE", "some-fail")
    assert shown(verdict(failing, END))[0] == "few-answered"
    assert "yes" not in {claim.mark for claim in check_read_write_guarantees(Scene(failing, END))}

    over = with_failures(disks_full(), since=END - 9 * SECOND, until=END - SPAN_US - 500 * MS)
    report = assess_health(over, END)
    assert (report.state, report.effect.kind) == ("HEALTHY", "served")
    assert "no" not in {claim.mark for claim in check_read_write_guarantees(Scene(over, END))}


def test_counts_of_the_nodes_do_not_outlast_the_window_of_the_workload() -> None:
    nodes = with_operations(disks_full(), n3=RecentOperations(60, 30, 10)).nodes
    view = replace(disks_full(), nodes=nodes)
    failing = with_failures(view, since=END - SECOND, until=END)
    assert [(each.subcode, each.nodes) for each in alarms(failing, END)] == [
        ("operations-fail", (N3,))
    ]
    over = with_failures(view, since=END - 9 * SECOND, until=END - SPAN_US - 500 * MS)
    report = assess_health(over, END)
    assert (report.state, report.effect.kind, report.alarms) == ("HEALTHY", "served", ())


@pytest.mark.slow
def test_counts_of_the_nodes_decide_while_the_workload_has_no_results() -> None:
    nodes = with_operations(disks_full(), n3=RecentOperations(60, 30, 10)).nodes
    waiting = replace(disks_full(answered=0, of=0), nodes=nodes)
    assert [each.subcode for each in alarms(waiting, END)] == ["operations-fail"]


@pytest.mark.slow
def test_banner_of_a_split_says_which_requests_fail() -> None:
    cluster = SimulatedCluster(profile="interactive", partitions=8, rooms=8, answers_per_s=40)
    cluster.run(5, "split n1,n2", 3)
    findings = set()
    for _ in range(60):
        cluster.advance(200 * MS)
        effect = assess_health(cluster.view, cluster.now).effect
        if effect.kind == "some-fail":
            findings.add(effect.text)
            assert "that need both sides fail" in brief_verdict(cluster.view, cluster.now, 100).text
    assert findings == {"Some reads or writes fail"}
