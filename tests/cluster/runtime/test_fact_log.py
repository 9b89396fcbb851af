"""Tests of a node's event log: independent readers, resuming, and reporting of missed events."""

from __future__ import annotations

import asyncio

from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost, NodeStopped
from cluster.runtime.feeds import FactLog, FactLogReader, StoppedError
from cluster.values.members import NodeId

N1 = NodeId("n1")
EPOCH = 5


def fact(seq: int) -> Fact:
    return Fact(N1, EPOCH, seq, 0, 0, NodeStopped(f"fact {seq}"))


class FakeNode:
    """A fake node that emits events with sequence numbers. Its state snapshot carries the sequence
    number of the latest event.
    """

    def __init__(self, facts_max: int) -> None:
        self.name = N1
        self.epoch = EPOCH
        self.log = FactLog(facts_max)
        self.seq = 0
        self.stopped = False

    def emit(self, count: int) -> None:
        for _ in range(count):
            self.seq += 1
            self.log.append(fact(self.seq))

    async def snapshot(self) -> tuple[Fact, int]:
        await asyncio.sleep(0)
        if self.stopped:
            raise StoppedError
        return fact(self.seq), self.log.end_position


async def test_a_new_observer_gets_a_snapshot_and_then_every_fact() -> None:
    node = FakeNode(100)
    node.emit(10)
    observer = FactLogReader(node, None)
    assert [f.seq for f in await observer.read(100)] == [10]
    node.emit(3)
    assert [f.seq for f in await observer.read(2)] == [11, 12]
    assert [f.seq for f in await observer.read(2)] == [13]


async def test_resumed_observer_gets_only_the_missed_facts() -> None:
    node = FakeNode(100)
    node.emit(10)
    observer = FactLogReader(node, (EPOCH, 7))
    assert [f.seq for f in await observer.read(100)] == [8, 9, 10]


async def test_resuming_after_the_latest_fact_waits_for_the_next() -> None:
    node = FakeNode(100)
    node.emit(10)
    reading = asyncio.ensure_future(FactLogReader(node, (EPOCH, 10)).read(100))
    await asyncio.sleep(0)
    assert not reading.done()
    node.emit(1)
    assert [f.seq for f in await reading] == [11]


async def test_slow_observer_gets_the_number_of_lost_facts() -> None:
    node = FakeNode(8)
    node.emit(5)
    observer = FactLogReader(node, (EPOCH, 3))
    assert [f.seq for f in await observer.read(1)] == [4]
    node.emit(20)  # This emits events 6 to 25, of which the log retains 18 to 25.
    lost, snapshot = await observer.read(100)
    assert snapshot.seq == 25
    assert lost.payload == FactsLost(21)  # The reader missed events 5 to 25.
    assert lost.seq == 25
    node.emit(1)
    assert [f.seq for f in await observer.read(100)] == [26]


async def test_resuming_after_facts_no_longer_kept_starts_with_a_snapshot() -> None:
    node = FakeNode(8)
    node.emit(30)
    lost, snapshot = await FactLogReader(node, (EPOCH, 2)).read(100)
    assert (lost.payload, snapshot.seq) == (FactsLost(28), 30)


async def test_resuming_from_another_epoch_starts_with_a_snapshot() -> None:
    node = FakeNode(8)
    node.emit(3)
    lost, snapshot = await FactLogReader(node, (EPOCH - 1, 2)).read(100)
    assert (lost.payload, snapshot.seq) == (FactsLost(0), 3)


async def test_resuming_from_an_unknown_position_starts_with_a_snapshot() -> None:
    node = FakeNode(8)
    node.emit(3)
    facts = await FactLogReader(node, (EPOCH, 99)).read(100)
    assert [f.seq for f in facts] == [3, 3]


async def test_the_log_is_exact_at_every_size() -> None:
    for emitted in range(20):
        node = FakeNode(7)
        node.emit(emitted)
        for since in range(emitted + 1):
            observer = FactLogReader(node, (EPOCH, since))
            if since == emitted:
                continue
            seqs = [f.seq for f in await observer.read(100)]
            kept = list(range(max(1, emitted - 6), emitted + 1))
            if since + 1 in kept:
                assert seqs == list(range(since + 1, emitted + 1))
            else:
                assert len(seqs) == 2


async def test_closed_log_returns_its_remaining_facts_and_then_nothing() -> None:
    node = FakeNode(8)
    node.emit(1)
    observer = FactLogReader(node, (EPOCH, 0))
    reading = asyncio.ensure_future(FactLogReader(node, (EPOCH, 1)).read(100))
    await asyncio.sleep(0)
    node.log.close()
    node.stopped = True
    assert await reading == []
    assert [f.seq for f in await observer.read(100)] == [1]
    assert await observer.read(100) == []
    assert await FactLogReader(node, None).read(100) == []
