"""Tests of the workload's operation history and of the checks that run on it."""

from __future__ import annotations

from cluster.analysis.availability import Outage
from cluster.analysis.history import RunHistory
from cluster.analysis.linearizability.check import check_linearizable
from cluster.analysis.masters import MasterSpan
from cluster.analysis.measures import compute_run_metrics
from cluster.config import TimeUs
from cluster.lab.quiz_load import WorkloadHistory
from tests.cluster.lab.test_workload import Board, new_workload, until


def to_run_history(
    log: WorkloadHistory,
    master_spans: tuple[MasterSpan, ...] = (),
    *,
    siblings: bool,
    until: TimeUs,
) -> RunHistory:
    """Return the history for the consistency checker.

    Pause and audit the workload first, or the checker cannot detect lost writes.
    """
    return RunHistory(
        tuple(log.operations.values()),
        master_spans,
        final=dict(log.final),
        siblings=siblings,
        complete=log.complete,
        until=until,
    )


async def test_history_without_losses_reports_none() -> None:
    board = Board()
    workload = new_workload(board, [], keys_max=40, kept_max=10_000)
    workload.start()
    await until(lambda: workload.acknowledged >= 100)
    await workload.pause()
    await workload.check_lost_writes()
    await workload.stop()
    evidence = to_run_history(
        workload.history,
        siblings=False,
        until=max(op.ended for op in workload.history.operations.values()),
    )
    found = compute_run_metrics(evidence)
    assert found.acknowledged == workload.acknowledged
    assert found.total.ok == found.total.attempted_count == len(evidence.operations)
    assert (found.lost_count, found.unread, found.stale_count, found.unexplained_count) == (
        0,
        0,
        0,
        0,
    )
    assert check_linearizable(evidence.operations).result == "yes"
    assert workload.history.running.total.ok == found.total.ok
    assert any(operation.dependencies for operation in evidence.operations)


async def test_keys_missing_in_the_audit_are_reported_as_lost() -> None:
    board = Board()
    workload = new_workload(board, [], kept_max=10_000)
    workload.start()
    await until(lambda: workload.acknowledged >= 30)
    await workload.pause()
    lost, hidden = sorted(board.values)[3], sorted(board.values)[7]
    del board.values[lost]
    board.values[hidden] = b"junk"
    audit = await workload.check_lost_writes()
    await workload.stop()
    found = compute_run_metrics(to_run_history(workload.history, siblings=True, until=0))
    assert sorted(loss.write.key for loss in found.lost) == sorted(audit.missing) == [lost, hidden]
    assert [(n.key, n.value) for n in found.unexplained] == [(hidden, "junk")]


async def test_rejections_count_as_failed_and_unknown_outcomes_as_maybe() -> None:
    board = Board()
    board.broken = {"n1": "refused", "n2": "maybe", "n3": "refused"}
    workload = new_workload(board, [], kept_max=10_000)
    workload.start()
    await until(lambda: workload.maybe >= 5)
    board.broken["n2"] = "refused"
    await until(lambda: workload.failed >= 5)
    await workload.pause()
    await workload.stop()
    total = workload.history.running.total
    assert (total.ok, total.maybe, total.failed) == (0, workload.maybe, workload.failed)
    assert (
        compute_run_metrics(to_run_history(workload.history, siblings=True, until=0)).availability
        == 0
    )


async def test_write_retried_after_an_unknown_outcome_is_marked_as_repeatable() -> None:
    board = Board()
    board.broken = {"n2": "maybe"}
    workload = new_workload(board, [], kept_max=10_000, avoid_us=0)
    workload.start()
    await until(lambda: workload.acknowledged >= 30)
    await workload.pause()
    await workload.stop()
    written = [
        operation for operation in workload.history.operations.values() if operation.kind == "write"
    ]
    assert {operation.retried for operation in written} == {False, True}
    assert {str(operation.node) for operation in written} == {"n1", "n3"}


async def test_totals_are_counted_without_keeping_operations_by_default() -> None:
    board = Board()
    workload = new_workload(board, [])
    workload.start()
    await until(lambda: workload.acknowledged >= 30)
    await workload.pause()
    await workload.stop()
    assert not workload.history.operations
    assert workload.history.running.total.ok >= 30


def test_evicting_old_operations_causes_no_false_violations() -> None:
    log = WorkloadHistory(0, operations_max=2)
    for at, value in ((10, b"a"), (20, b"b"), (30, b"c")):
        log.end(log.begin_operation("write", "k", at, value), "ok", at + 5)
    log.end(log.begin_operation("read", "k", 40), "ok", 45, ("a",))
    log.final = {"k": ("a",)}
    assert [op.value for op in log.operations.values()] == ["c", ""]
    found = compute_run_metrics(to_run_history(log, siblings=False, until=50))
    assert (found.lost_count, found.stale_count, found.unexplained_count) == (0, 0, 0)
    assert log.running.total.ok == 4


def test_pending_operation_is_a_maybe_and_counts_toward_the_outage() -> None:
    log = WorkloadHistory(0, operations_max=10)
    first = log.begin_operation("write", "k", 10, b"a")
    assert (first.outcome, first.ended) == ("maybe", 0)
    assert log.running.current_outage(90, first.invoked) == Outage(10, 90)
    log.end(first, "ok", 95)
    assert not log._pending
    second = log.begin_operation("write", "k", 100, b"b", (b"a", b"from elsewhere"))
    assert second.dependencies == (first.number,)
