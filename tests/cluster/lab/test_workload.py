"""Tests of the workload's counts, retries and check for lost writes, against in-memory
fake nodes.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from random import Random

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.observer import WorkloadCounted
from cluster.lab.connections import PutResult, QuorumReadResult
from cluster.lab.lab_facts import LabFactEmitter
from cluster.lab.processes import NodeAddresses
from cluster.lab.quiz_load import Workload, WorkloadOptions
from cluster.values.members import Address, NodeId
from cluster.values.replicas import Context


def address(name: str) -> NodeAddresses:
    return NodeAddresses(NodeId(name), Address(f"{name}:1"), Address(f"{name}:2"))


class Board:
    """A fake cluster whose nodes store their data in one shared dictionary. A test can make each
    node fail.
    """

    def __init__(self) -> None:
        self.values: dict[str, bytes] = {}
        self.broken: dict[str, PutResult] = {}
        self.tried: list[str] = []
        self.contexts: list[Context] = []

    async def put(self, node: NodeAddresses, key: str, value: bytes, context: Context) -> PutResult:
        await asyncio.sleep(0)
        self.tried.append(node.name)
        self.contexts.append(context)
        if node.name in self.broken:
            return self.broken[node.name]
        self.values[key] = value
        return "acknowledged"

    async def get(self, node: NodeAddresses, key: str) -> QuorumReadResult | None:
        await asyncio.sleep(0)
        if node.name in self.broken:
            return None
        if key in self.values:
            return QuorumReadResult((self.values[key],), {"n1.1.1": 1})
        return QuorumReadResult((), {})

    async def close(self) -> None:
        pass


def new_workload(board: Board, facts: list[Fact], **options: float) -> Workload:
    return Workload(
        WorkloadOptions(answers_per_s=2_000, period_us=10_000, **options),
        LabFactEmitter(facts.append),
        Random(3),
        lambda: [address("n1"), address("n2"), address("n3")],
        board,
    )


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.002)


async def test_every_acknowledged_answer_is_readable_when_nothing_was_lost() -> None:
    board, facts = Board(), list[Fact]()
    workload = new_workload(board, facts)
    workload.start()
    await until(lambda: workload.acknowledged >= 50)
    await workload.pause()
    audit = await workload.check_lost_writes()
    await workload.stop()
    assert audit.checked == workload.acknowledged
    assert audit.unreadable_keys == ()


async def test_audit_lists_exactly_the_lost_and_changed_answers() -> None:
    board = Board()
    workload = new_workload(board, [])
    workload.start()
    await until(lambda: workload.acknowledged >= 20)
    await workload.pause()
    lost, changed = sorted(board.values)[3], sorted(board.values)[7]
    del board.values[lost]
    board.values[changed] = b"not what was acknowledged"
    audit = await workload.check_lost_writes()
    await workload.stop()
    assert audit.missing == tuple(sorted((lost, changed)))
    assert audit.unanswered == ()


async def write_rounds(workload: Workload, rounds: int) -> None:
    for _ in range(rounds * workload.options.keys_max):
        await workload._write_quiz_answer()


@pytest.mark.parametrize(("loss_kept_us", "is_kept"), [(10**9, True), (0, False)])
async def test_later_rounds_do_not_hide_a_lost_answer(loss_kept_us: int, is_kept: bool) -> None:
    board = Board()
    workload = new_workload(board, [], keys_max=40, loss_kept_us=loss_kept_us)
    await write_rounds(workload, 2)
    lost, reverted = sorted(board.values)[:2]
    del board.values[lost]
    board.values[reverted] = b"an earlier answer"
    await write_rounds(workload, 3)
    assert (workload.acknowledged, len(board.values)) == (200, 41)
    assert (await workload.check_lost_writes()).missing == (lost, reverted)
    await asyncio.sleep(0.001)
    await write_rounds(workload, 1)
    assert bool((await workload.check_lost_writes()).missing) == is_kept


async def test_stale_read_before_an_overwrite_is_not_a_loss() -> None:
    board = Board()
    workload = new_workload(board, [], keys_max=40)
    await write_rounds(workload, 1)
    key, value = board.values.popitem()
    await write_rounds(workload, 1)
    board.values[key] = value
    assert (await workload.check_lost_writes()).unreadable_keys == ()


async def test_extra_answers_get_keys_of_their_own() -> None:
    board = Board()
    await new_workload(board, [], keys_max=40).write_extra_quiz_answers(100)
    assert len(board.values) == 100


@pytest.mark.slow
async def test_failing_node_is_temporarily_avoided() -> None:
    board = Board()
    board.broken["n2"] = "refused"
    workload = new_workload(board, [], avoid_us=60_000_000)
    workload.start()
    # On a busy machine, many writes start before the workload learns that n2 is failing. Wait
    # until those writes are a small part of the total.
    await until(lambda: workload.acknowledged >= 3 * workload.options.in_flight_max)
    await workload.stop()
    assert workload.failed == 0
    assert "n2" in board.tried
    assert "n2" not in board.tried[-workload.options.in_flight_max :]


@pytest.mark.slow
async def test_process_stall_does_not_fail_overdue_operations() -> None:
    workload = new_workload(Board(), [])
    workload.start()
    for many in (50, 100, 150):
        await until(lambda many=many: workload.acknowledged >= many)
        # Block the whole process, so that a thousand writes become overdue.
        time.sleep(0.5)  # noqa: ASYNC251
    await until(lambda: workload.acknowledged >= 400)
    await workload.stop()
    assert workload.failed == 0


async def test_unknown_outcome_is_a_maybe_and_rejection_by_all_nodes_is_a_failure() -> None:
    board = Board()
    board.broken = {"n1": "refused", "n2": "maybe", "n3": "refused"}
    workload = new_workload(board, [])
    workload.start()
    await until(lambda: workload.maybe >= 5)
    board.broken["n2"] = "refused"
    failed = workload.failed
    await until(lambda: workload.failed >= failed + 5)
    await workload.stop()
    assert workload.acknowledged == 0


async def test_repeated_key_is_written_with_the_context_of_a_read() -> None:
    board = Board()
    workload = new_workload(board, [], keys_max=40)
    workload.start()
    await until(lambda: workload.acknowledged >= 100)
    await workload.pause()
    audit = await workload.check_lost_writes()
    await workload.stop()
    assert audit.checked == 40
    assert audit.unreadable_keys == ()
    assert board.contexts[0] == {}
    assert board.contexts[-1] == {"n1.1.1": 1}


async def test_reported_counts_are_consistent() -> None:
    board, facts = Board(), list[Fact]()
    workload = new_workload(board, facts)
    workload.start()
    await until(lambda: workload.acknowledged >= 30)
    await workload.pause()
    counted = len(facts)
    await until(lambda: len(facts) > counted + 1)
    await workload.stop()
    totals = [fact.payload for fact in facts if isinstance(fact.payload, WorkloadCounted)]
    assert totals[-1].acknowledged == workload.acknowledged
    assert sum(t.attempts for t in totals) == sum(t.successes for t in totals)
    assert [fact.seq for fact in facts] == list(range(1, len(facts) + 1))
    assert totals[-1].unreadable == -1
    total = workload.history.running.total
    assert totals[-1].answered == total.ok / total.attempted_count == 1.0
    assert totals[-1].outage_us >= workload.history.running.longest.duration_us
