"""Tests of a Mix workload's ledger, outages and audits, without BEAM nodes."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.lab.beam.driver import Reply, Status
from cluster.lab.beam.workload.audit import Audit, Read, Reading
from cluster.lab.beam.workload.file import WorkloadFile
from cluster.lab.beam.workload.ledger import (
    SPANS_MAX,
    AcknowledgedWrite,
    Ledger,
    count_by_state,
    spans_of,
)
from cluster.lab.beam.workload.outcomes import NodeOutcomes
from cluster.values.members import NodeId
from cluster.values.observer.writes import WriteSpan, WriteState

A, B, C = NODES = tuple(map(NodeId, "abc"))
SECOND = 1_000_000


def audit(
    read: Read,
    writes: list[AcknowledgedWrite],
    timeout_s: float = 0.05,
    *,
    has_all_nodes: bool = True,
) -> list[Reading]:
    return asyncio.run(Audit(read, NODES, has_all_nodes=has_all_nodes).run(writes, timeout_s))


def answering(*statuses: Status) -> Read:
    async def read(node: NodeId, _write_id: int) -> Reply:
        return Reply(statuses[NODES.index(node)])

    return read


@pytest.mark.parametrize(
    ("statuses", "state"),
    [
        (("ok", "ok", "ok"), None),
        (("absent", "absent", "absent"), "lost"),
        (("ok", "absent", "absent"), "missing"),
        (("ok", "absent", "error"), "missing"),
        (("ok", "ok", "error"), "unreadable"),
        (("absent", "absent", "unknown"), "unreadable"),
    ],
)
def test_write_is_lost_only_if_every_node_denies_it(
    statuses: tuple[Status, ...], state: WriteState | None
) -> None:
    (reading,) = audit(answering(*statuses), [AcknowledgedWrite(1, A, 0)])
    assert reading.state == state


def test_write_is_not_lost_while_a_stopped_node_might_have_it() -> None:
    read = answering("absent", "absent", "absent")
    (reading,) = audit(read, [AcknowledgedWrite(1, A, 0)], has_all_nodes=False)
    assert reading.state == "missing"


def test_loss_is_reported_for_only_one_fault() -> None:
    read = answering("absent", "absent", "error")
    (reading,) = audit(read, [AcknowledgedWrite(1, A, 0, "lost")])
    assert (reading.state, reading.is_new_failure) == ("lost", False)


def test_audit_waits_for_replicas_to_converge(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.lab.beam.workload.audit.RETRY_EVERY_S", 0)
    replies = iter([Reply("absent")] * 7)

    async def read(_node: NodeId, _write_id: int) -> Reply:
        return next(replies, Reply("ok"))

    (reading,) = audit(read, [AcknowledgedWrite(1, A, 0)], timeout_s=60)
    assert reading.state is None


def test_slow_reads_end_at_the_deadline_without_a_false_loss() -> None:
    async def read(_node: NodeId, _write_id: int) -> Reply:
        await asyncio.sleep(0.02)
        return Reply("ok")

    readings = audit(read, [AcknowledgedWrite(number, A, 0) for number in range(1_000)])
    assert 0 < len(readings) < 200
    assert not any(reading.state for reading in readings)


def test_writes_that_were_never_read_come_first() -> None:
    order: list[int] = []

    async def read(_node: NodeId, write_id: int) -> Reply:
        order.append(write_id)
        return Reply("ok")

    writes = [AcknowledgedWrite(number, A, 0, was_read=number < 90) for number in range(100)]
    audit(read, writes, timeout_s=60)
    assert set(order[: 10 * len(NODES)]) == set(range(90, 100))


def test_audit_does_not_overload_a_slow_server(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.lab.beam.workload.audit.RETRY_EVERY_S", 0)
    monkeypatch.setattr("cluster.lab.beam.workload.audit.SLOW_READ_S", 0.005)
    queue: list[int] = []

    async def read(_node: NodeId, write_id: int) -> Reply:
        queue.append(write_id)
        await asyncio.sleep(0)
        is_overloaded = len(queue) > 10
        await asyncio.sleep(0.01 if is_overloaded else 0)
        queue.remove(write_id)
        return Reply("unknown" if is_overloaded else "ok")

    readings = audit(read, [AcknowledgedWrite(number, A, 0) for number in range(48)], 10)
    assert [reading.state for reading in readings] == [None] * 48


def test_spans_say_when_and_through_which_node() -> None:
    lost = [(A, 1), (B, 1), (A, 2), (A, 9)]
    writes = [AcknowledgedWrite(0, node, second * SECOND, "lost") for node, second in lost]
    assert spans_of([*writes, AcknowledgedWrite(0, C, 0)]) == [
        WriteSpan(A, SECOND, 2 * SECOND, 2),
        WriteSpan(A, 9 * SECOND, 9 * SECOND, 1),
        WriteSpan(B, SECOND, SECOND, 1),
    ]


def test_full_ledger_keeps_its_size_and_its_totals() -> None:
    ledger = Ledger(writes_max=100)
    for number in range(5_000):
        at = number * 2 * SECOND
        ledger.add(AcknowledgedWrite(number, NODES[number % 3], at, "lost", was_read=True))
    assert (len(ledger.writes), ledger.read_count()) == (100, 5_000)
    assert len(ledger.failed_spans()) <= SPANS_MAX
    assert count_by_state(ledger.failed_spans()) == {"lost": 5_000}


def test_outage_includes_waiting_and_belongs_to_one_report() -> None:
    outcomes = NodeOutcomes(A)
    outcomes.begin_write(1, SECOND)
    outcomes.begin_write(2, 4 * SECOND)
    assert outcomes.totals(4 * SECOND).current_outage_us == 3 * SECOND
    outcomes.end_write(2, "ok", 5 * SECOND)
    outcomes.end_write(1, "ok", 5 * SECOND)
    assert outcomes.take_report(6 * SECOND).longest_outage_s == 4
    assert outcomes.take_report(7 * SECOND).longest_outage_s == 0
    assert outcomes.totals(7 * SECOND).longest_outage_us == 4 * SECOND


def test_time_in_which_a_node_is_stopped_is_not_its_outage() -> None:
    outcomes = NodeOutcomes(A)
    outcomes.begin_write(1, SECOND)
    outcomes.stop_measuring(SECOND)
    outcomes.begin_write(2, 5 * SECOND)
    outcomes.end_write(1, "maybe", 5 * SECOND)
    outcomes.end_write(2, "ok", 5 * SECOND)
    report = outcomes.take_report(6 * SECOND)
    assert (report.acknowledged, report.unknown, report.longest_outage_s) == (1, 1, 0)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_file_from_windows_has_the_same_lines(encoding: str, tmp_path: Path) -> None:
    source = "defmodule Workload do\n\n  def read(_id), do: true\nend\n"
    path = tmp_path / "w.exs"
    path.write_text(source, encoding=encoding, newline="\r\n")
    file = WorkloadFile.read(path)
    assert (file.source, file.locate("read")) == (source, f"{path}:3")


def test_ledger_remembers_which_nodes_lack_writes() -> None:
    ledger = Ledger(writes_max=1)
    for statuses in (("ok", "absent", "error"), ("ok", "ok", "error")):
        (reading,) = audit(answering(*statuses), [AcknowledgedWrite(1, A, 0)])
        reading.update_write()
        ledger.add(reading.write)
    assert (ledger.failing_nodes("missing"), ledger.failing_nodes("unreadable")) == ((B,), (C,))
    Reading(ledger.writes[0], None, {}).update_write()
    assert not ledger.failing_nodes("unreadable")
