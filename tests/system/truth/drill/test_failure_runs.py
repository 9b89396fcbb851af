"""Compares the runs of failed requests in `incidents` with the responses that clients received."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from masterless.cli.text import incidents
from tests.system.truth.drill.listing import Recorded, listing
from tests.system.truth.drill.written_cluster import WrittenCluster

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
def test_an_outage_without_missed_probes_has_an_entry(architecture) -> None:
    cluster = WrittenCluster(architecture)
    recording, began = Recorded(cluster), cluster.now
    cluster.fail_writes(50, "n1", "n3")
    (running,) = listing(cluster)[0].failure_runs
    assert not running.ended
    assert running.last_failed_at == pytest.approx(cluster.failures[-1][0], abs=SECOND)
    cluster.simulation.run(12)
    document, headings, sections = listing(cluster)
    (run,) = document.failure_runs
    assert (run.nodes, run.failed_requests, len(cluster.failures)) == (("n1", "n3"), 50, 50)
    assert run.began == pytest.approx(began, abs=3 * SECOND)
    assert run.ended == pytest.approx(cluster.failures[-1][0], abs=SECOND)
    assert run.code
    assert (len(headings), len(sections), document.open) == (1, 1, 0)
    assert recording.stop().failure_runs == [run]


def test_a_run_lasts_as_long_as_its_calms_are_short() -> None:
    cluster = WrittenCluster()
    for _ in range(5):
        cluster.fail_writes(3, "n2")
        cluster.simulation.run(20)
    (run,) = listing(cluster)[0].failure_runs
    assert run.failed_requests == len(cluster.failures) == 15
    assert run.began == pytest.approx(cluster.failures[0][0], abs=3 * SECOND)
    assert run.ended == pytest.approx(cluster.failures[-1][0], abs=SECOND)


def test_an_open_incident_hides_no_failures() -> None:
    cluster = WrittenCluster(nodes=4)
    cluster.do("kill", "n4")
    for count in (5, 9):
        cluster.fail_writes(count, "n2")
        cluster.simulation.run(35)
    document = listing(cluster)[0]
    assert [each.open for each in document.incidents] == [True]
    assert [run.failed_requests for run in document.failure_runs] == [5, 9]


def test_invalid_requests_and_a_single_failure_add_no_entry() -> None:
    cluster = WrittenCluster()
    cluster.simulation.run(10)
    cluster.write(20, "n1", quorum=9)
    cluster.fail_writes(1, "n1")
    assert len(cluster.failures) == 21
    assert not listing(cluster)[0].failure_runs
    cluster.fail_writes(1, "n2")
    assert [run.failed_requests for run in listing(cluster)[0].failure_runs] == [2]


@pytest.mark.parametrize("architecture", ["masterless", "majority"])
def test_a_staggered_start_adds_no_entry(architecture) -> None:
    cluster = WrittenCluster(architecture)
    for name in cluster.running:
        cluster.do("kill", name)
    for name in ("n1", "n2", "n3"):
        cluster.do("start", name)
        cluster.write(40, *cluster.running)
        assert not listing(cluster)[0].failure_runs
    assert len(cluster.failures) > 20


def test_a_node_that_restarts_without_reaching_its_cluster_has_an_entry() -> None:
    cluster = WrittenCluster()
    cluster.write(5, "n1")
    cluster.do("split", "n3")
    cluster.do("restart", "n3")
    cluster.write(20, "n3")
    (run,) = listing(cluster)[0].failure_runs
    assert (run.nodes, run.failed_requests) == (("n3",), len(cluster.failures))


def test_the_output_says_how_far_back_each_node_remembers() -> None:
    cluster = WrittenCluster()
    cluster.simulation.run(60)
    cluster.do("restart", "n2")
    restarted_at = cluster.now
    cluster.simulation.run(20)
    document = listing(cluster)[0]
    assert document.remembered_since["n2"] == pytest.approx(restarted_at, abs=SECOND / 10)
    assert document.history.complete_since == document.remembered_since["n2"]
    assert document.history.partial_since == pytest.approx(
        restarted_at - 63 * SECOND, abs=9 * SECOND
    )
    assert document.history.shorter_memories == {"n2": document.remembered_since["n2"]}
    assert "because n2 has lost its earlier events" in incidents.incidents_text(document)[-1]


def test_the_report_counts_restarts_that_overlap() -> None:
    cluster = WrittenCluster(nodes=5)
    for names in (("n4", "n5"), ("n4",), ("n5",)):
        cluster.play([*(("kill", name) for name in names), 10])
        cluster.play([*(("start", name) for name in names), 130])
    assert any("4 restarts" in section for section in listing(cluster)[2])
