"""Tests of the bounded history from which failure reports are built."""

from __future__ import annotations

from functools import cache

import pytest

from cluster.config import LAN, SECOND
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    FactsLost,
    HintsDelivered,
    HintStored,
    MasterChosen,
    MessageSent,
    MetricsReported,
    PartitionFilled,
    SnapshotTaken,
)
from cluster.runtime.incident_facts import IncidentFacts
from cluster.values.members import NodeId
from tests.system.truth.runs.late_observer import LateObserver, Schedule

pytestmark = pytest.mark.slow
N1, N2 = NodeId("n1"), NodeId("n2")


@cache
def sample(kind: type) -> Payload:
    facts = LateObserver(Schedule([("kill", "n2"), 1], nodes=3)).failure_history().facts
    return next(each.payload for each in facts if isinstance(each.payload, kind))


class Node:
    """Reports facts to a history, and adds the snapshots that it asks for."""

    def __init__(self, facts_max: int) -> None:
        self.history = IncidentFacts(facts_max)
        self.seq = self.now = 0

    def emit(self, *payloads: Payload) -> None:
        for payload in payloads:
            self.seq += 1
            self.history.append(Fact(N1, 5, self.seq, self.now, self.seq, payload))

    def report(self, count: int = 1) -> None:
        for _ in range(count):
            self.now += SECOND
            self.emit(sample(MetricsReported))
            if self.history.needs_snapshot:
                snapshot = Fact(N1, 5, self.seq, self.now, self.seq, sample(SnapshotTaken))
                self.history.append(snapshot)

    def retained(self, kind: type = object) -> list[Payload]:
        return [each.payload for each in self.history.read() if isinstance(each.payload, kind)]


def test_relevant_facts_are_read_back_in_order() -> None:
    node = Node(10)
    kept = [HintsDelivered(N2, 1, 0), sample(MetricsReported), HintsDelivered(N2, 2, 0)]
    node.emit(MessageSent(1, N1, "ping", 40), *kept)
    assert node.retained() == kept


def test_a_full_history_begins_with_a_marker_and_a_snapshot() -> None:
    node = Node(256)
    node.emit(sample(PartitionFilled))
    for total in range(300, 310):
        node.report(total - node.now // SECOND)
        marker, snapshot, *_ = node.retained()
        reports = len(node.retained(MetricsReported))
        assert isinstance(marker, FactsLost)
        assert marker.count > total - reports
        assert isinstance(snapshot, SnapshotTaken)
        assert 256 <= reports < 260
    assert not node.retained(PartitionFilled)


@pytest.mark.long
def test_a_busy_outage_leaves_the_documented_68_minutes() -> None:
    assert LAN.observe.metrics_period_us == SECOND
    node = Node(LAN.observe.record_facts_max)
    for second in range(70 * 60):
        node.emit(*(HintStored(N2, "k", 50 * second + n) for n in range(50)))
        node.report()
    assert node.now - node.history.read()[0].at >= 68 * 60 * SECOND
    assert node.retained(HintStored) == [HintStored(N2, "k", 50 * 70 * 60 - 1)]


def test_a_run_of_hints_keeps_its_ends_and_its_total() -> None:
    node = Node(10)
    for _ in range(2):
        node.emit(*(HintStored(N2, "k", depth) for depth in range(1, 101)))
        node.emit(*(HintsDelivered(N2, 10, left) for left in range(90, -1, -10)))
    stored = [HintStored(N2, "k", 1), HintStored(N2, "k", 100)]
    assert node.retained() == 2 * [*stored, HintsDelivered(N2, 10, 90), HintsDelivered(N2, 90, 0)]


def test_a_frequent_kind_displaces_only_itself_and_leaves_a_marker() -> None:
    node = Node(10)
    node.emit(HintsDelivered(N2, 1, 0))
    node.report(5)
    node.emit(*100 * [sample(PartitionFilled)])
    assert len(node.retained(MetricsReported)) == 5
    assert node.retained(HintsDelivered)
    assert node.retained()[-11:] == [FactsLost(90), *10 * [sample(PartitionFilled)]]


def test_choices_of_the_latest_two_masters_outlast_the_buffer() -> None:
    node = Node(2)
    masters = ["n1", "n2", "", "n3"]
    node.emit(*(MasterChosen(NodeId(name), term, "") for term, name in enumerate(masters, 1)))
    node.report(5)
    assert [each.master for each in node.retained(MasterChosen)] == ["n2", "n3"]
