"""Compares the list of past trouble with the faults, with a recording and with `status`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.config import LAN, SECOND
from cluster.facts.node import HintStored
from cluster.observe.health.findings import assess_health
from cluster.observe.recording.trouble_rows import trouble_list
from cluster.observe.view.trouble import TroubleList
from cluster.observe.wording.incident_summary import summary
from cluster.observe.wording.trouble_list import UNCOUNTED_REQUESTS, coverage_texts
from cluster.runtime.http_api.http_client import HANGS
from masterless.cli.text.incident_report import incident_report
from masterless.cli.text.incidents import (
    build_incidents_document,
    history_of_running_nodes,
    incidents_text,
)
from tests.system.truth.drill.listing import Recorded, listing
from tests.system.truth.drill.written_cluster import WrittenCluster
from tests.system.truth.runs.late_observer import LateObserver, Schedule

pytestmark = pytest.mark.slow
ARCHITECTURES = ["masterless", "failover", "majority"]


def past_trouble(cluster: LateObserver) -> TroubleList:
    return trouble_list(history_of_running_nodes(cluster.failure_history(), cluster.now))


def fill_disk(cluster: WrittenCluster, name: str) -> None:
    cluster.world.host(name).disk.full = True
    cluster.write(15, "n1")
    cluster.world.host(name).disk.full = False
    cluster.write(3, "n1")
    cluster.simulation.run(15)


@pytest.mark.long
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_each_failure_is_one_row_as_in_a_recording(architecture) -> None:
    cluster = WrittenCluster(architecture, nodes=4)
    cluster.simulation.run(10)
    recording = Recorded(cluster)
    cluster.simulation.run(3)
    starts = [cluster.now]
    fill_disk(cluster, "n3")
    starts.append(cluster.now)
    cluster.play([("pause", "n4"), 15, ("resume", "n4"), 70])
    starts.append(cluster.now)
    cluster.fail_writes(20, "n1")
    cluster.simulation.run(20)
    rows, recorded = past_trouble(cluster).rows, trouble_list(recording.stop()).rows
    assert [row.kind for row in rows] == ["alarm", "incident", "alarm"]
    assert [row.nodes for row in rows[:2]] == [("n3",), ("n4",)]
    assert [row.failed_requests for row in rows] == [0, 0, len(cluster.failures)]
    for row, other, began in zip(rows, recorded, starts, strict=True):
        assert (row.kind, row.failed_requests) == (other.kind, other.failed_requests)
        assert row.began == pytest.approx(began, abs=4 * SECOND)
        assert (row.began, row.ended) == pytest.approx((other.began, other.ended), abs=2 * SECOND)


@pytest.mark.long
def test_a_node_that_stays_down_hides_no_later_failure() -> None:
    cluster = WrittenCluster(nodes=4)
    cluster.play([10, ("kill", "n4"), 40])
    fill_disk(cluster, "n3")
    cluster.simulation.run(30)
    cluster.fail_writes(10, "n1")
    down, disk, outage = past_trouble(cluster).rows
    assert (down.incident.subject, down.ended, down.failed_requests) == ("n4", 0, 0)
    assert (disk.nodes, disk.failed_requests) == (("n3",), 0)
    assert outage.failed_requests == len(cluster.failures) == 10


@pytest.mark.long
def test_writes_during_an_outage_do_not_shorten_the_history() -> None:
    steps = [30, ("pause", "n3"), 12, ("resume", "n3"), 25, ("kill", "n4"), 10]
    cluster = LateObserver(Schedule(steps, nodes=4, facts_max=70, config=LAN))
    for _ in range(25):
        for number in range(40):
            cluster.simulation.client("n1").put(f"{cluster.now} {number}", b"x")
        cluster.simulation.run(0.5)
    assert sum(isinstance(each.payload, HintStored) for each in cluster._facts) > 4 * 70
    trouble = past_trouble(cluster)
    assert trouble.partial_since == pytest.approx(cluster.now - 70 * SECOND, abs=2 * SECOND)
    assert [row.nodes for row in trouble.rows] == [("n3",), ("n4",)]
    assert (trouble.complete_since, trouble.shorter_memories) == (0, {"n4": 0})


@pytest.mark.long
@pytest.mark.parametrize("architecture", ARCHITECTURES)
@pytest.mark.parametrize("facts_max", [100_000, 20])
def test_a_start_and_a_truncated_history_are_no_trouble(architecture, facts_max) -> None:
    cluster = WrittenCluster(architecture, facts_max=facts_max)
    cluster.simulation.run(30)
    trouble = past_trouble(cluster)
    assert trouble == TroubleList(complete_since=trouble.complete_since)
    assert 0 < trouble.complete_since < cluster.now - 18 * SECOND


@pytest.mark.long
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_the_alarms_of_a_staggered_start_have_no_row(architecture) -> None:
    cluster = WrittenCluster(architecture)
    for name in cluster.running:
        cluster.do("kill", name)
    for name in ("n1", "n2", "n3"):
        cluster.do("start", name)
        cluster.write(40, *cluster.running)
    history = history_of_running_nodes(cluster.failure_history(), cluster.now)
    assert history.impacts
    assert not history.problems
    assert [row.kind for row in trouble_list(history).rows] == ["restart"]


def test_a_node_without_snapshots_is_named_and_causes_no_false_alarm() -> None:
    cluster = WrittenCluster(facts_max=20, without_snapshots=("n2",))
    cluster.simulation.run(30)
    trouble = past_trouble(cluster)
    assert (trouble.rows, trouble.without_snapshots) == ((), ("n2",))
    assert trouble.complete_since == pytest.approx(cluster.now, abs=SECOND)


def test_the_active_alarms_are_those_of_status() -> None:
    cluster = WrittenCluster(nodes=4)
    cluster.play([10, ("kill", "n4"), 12])
    failures, status = cluster.failure_history(), cluster.status()
    hanging = replace(status.nodes["n2"], http_failure=HANGS, connected=False)
    status = replace(status, nodes={**status.nodes, "n2": hanging})
    history = history_of_running_nodes(failures, cluster.now, (status, cluster.now))
    document = build_incidents_document(failures, cluster.now, history)
    expected = {each.impact for each in assess_health(status, cluster.now).problems}
    assert set(document.active_alarms) == expected
    assert [(row.nodes, row.began_earlier) for row in document.history.rows] == [
        (("n4",), False),
        (("n2",), True),
    ]


@pytest.mark.parametrize(
    ("trouble", "text"),
    [
        (TroubleList(is_reading=True), "The history is still being read"),
        (TroubleList(), "The history might be incomplete"),
        (TroubleList(complete_since=1), "Complete since 1"),
        (
            TroubleList(complete_since=1, is_external=True),
            "Complete since 1, because this system retains no history",
        ),
        (
            TroubleList(complete_since=3, partial_since=1, shorter_memories={"n1": 2, "n2": 3}),
            "Complete since 3. Earlier trouble can be missing, because n1 and n2 have lost their "
            "earlier events",
        ),
        (
            TroubleList(partial_since=1, shorter_memories={"n2": 0}),
            "Partial since 1. Trouble can be missing, because n2 could not be read",
        ),
        (
            TroubleList(complete_since=1, without_snapshots=("n1",)),
            "Complete since 1. Earlier trouble can be missing, because n1 retains no snapshots",
        ),
    ],
)
def test_wording_of_the_limits(trouble, text) -> None:
    assert coverage_texts(trouble, str)[0] == text


@pytest.mark.long
def test_no_stride_skips_a_brief_error() -> None:
    cluster = WrittenCluster()
    cluster.simulation.run(10)
    for calm_s in range(12, 18):
        cluster.world.host("n3").disk.full = True
        cluster.simulation.client("n1").put(f"a{calm_s}", b"x")
        cluster.simulation.run(1)
        cluster.world.host("n3").disk.full = False
        cluster.simulation.client("n1").put(f"b{calm_s}", b"x")
        cluster.simulation.run(calm_s)
    assert [row.nodes for row in past_trouble(cluster).rows] == 6 * [("n3",)]


@pytest.mark.long
def test_a_crash_loop_is_one_row() -> None:
    cluster = WrittenCluster(nodes=4)
    cluster.play([20, *5 * [("kill", "n3"), 4, ("start", "n3"), 6]])
    for waited_s in (5, 200):
        cluster.simulation.run(waited_s)
        (row,) = past_trouble(cluster).rows
        assert (row.kind, row.nodes, bool(row.ended)) == ("unstable", ("n3",), waited_s > 5)
    assert len(listing(cluster)[2]) == 1
    assert row.incident.began == max(each.began for each in listing(cluster)[0].incidents)


@pytest.mark.long
def test_a_full_disk_and_a_stop_are_explained() -> None:
    cluster = WrittenCluster(nodes=4)
    cluster.simulation.run(10)
    fill_disk(cluster, "n3")
    history = history_of_running_nodes(cluster.failure_history(), cluster.now)
    assert "no space" in trouble_list(history).rows[0].text
    assert "no space" in "".join(incident_report(history, [])).partition("Observed cause")[2]
    assert UNCOUNTED_REQUESTS not in incidents_text(listing(cluster)[0])

    cluster.do("stop", "n4")
    cluster.record_stop("n4")
    cluster.play([10, ("start", "n4"), 70])
    assert not past_trouble(cluster).rows[1].began_earlier
    lines = incidents_text(listing(cluster)[0])
    assert lines.count(UNCOUNTED_REQUESTS) == 1
    assert "2 failures recorded, none still open." in lines
    history = history_of_running_nodes(cluster.failure_history(), cluster.now)
    assert "injected" not in "".join(incident_report(history, []))

    cluster.do("restart", "n2")
    cluster.simulation.run(5)
    assert ", recovery took at least " in past_trouble(cluster).rows[1].text


def test_the_text_of_an_open_row_has_no_time_that_could_go_stale() -> None:
    cluster = WrittenCluster()
    cluster.play([5, ("kill", "n3"), 10])
    (row,) = past_trouble(cluster).rows
    assert row.text.startswith("n3 went silent: now dead")
    cluster.simulation.run(3)
    assert past_trouble(cluster).rows[0].text == row.text


def test_a_node_that_was_found_dead_is_timed_from_its_failure() -> None:
    found_at = 81 * SECOND
    stages = tuple(IncidentStage(name, found_at, found_at) for name in ("suspected", "dead"))
    incident = Incident("n2", 1, SECOND, "", (*stages, IncidentStage("back")))
    assert "1 min 25 s" in summary(incident, found_at + 5 * SECOND)


def test_an_alarm_that_begins_after_the_end_of_the_history_gets_a_row() -> None:
    cluster = WrittenCluster()
    cluster.simulation.run(10)
    cluster.world.host("n3").disk.full = True
    cluster.write(15, "n1")
    history = history_of_running_nodes(cluster.failure_history(), cluster.now)
    (alarm,) = history.problems
    (row,) = trouble_list(replace(history, end_us=alarm.began - SECOND)).rows
    assert row.nodes == ("n3",)


@pytest.mark.long
def test_each_broken_link_is_named_although_its_node_stays_unstable() -> None:
    cluster = WrittenCluster(nodes=4)
    cluster.simulation.run(10)
    for peer in ("n3", "n2"):
        cluster.world.network.cut(peer, "n1", both=False)
        cluster.simulation.run(20)
        cluster.world.network.heal()
        cluster.simulation.run(6)
    texts = " ".join(row.text for row in past_trouble(cluster).rows)
    assert "n1 cannot reach n3" in texts
    assert "n1 cannot reach n2" in texts
