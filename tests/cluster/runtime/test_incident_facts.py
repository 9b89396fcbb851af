"""Tests of the bounded log in which a node keeps the events that failure reports are built from."""

from __future__ import annotations

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FactsLost, HintsDelivered, MasterChosen, MessageSent
from cluster.runtime.feeds import IncidentFacts
from cluster.values.members import NodeId

N1 = NodeId("n1")


def fact(seq: int, payload: Payload | None = None) -> Fact:
    return Fact(N1, 5, seq, seq * 10, seq * 10, payload or HintsDelivered(N1, seq, 0))


def test_appended_facts_are_read_back() -> None:
    record = IncidentFacts(10)
    emitted = [fact(seq) for seq in range(1, 8)]
    for each in emitted:
        record.append(each)
    assert record.read() == emitted


def test_irrelevant_fact_is_not_kept() -> None:
    record = IncidentFacts(10)
    record.append(fact(1, MessageSent(1, N1, "ping", 40)))
    assert record.read() == []


def test_oldest_facts_are_dropped_and_counted() -> None:
    record = IncidentFacts(4)
    for seq in range(1, 11):
        record.append(fact(seq))
    lost, *kept = record.read()
    assert lost.payload == FactsLost(6)
    assert lost.seq == 6
    assert [each.seq for each in kept] == [7, 8, 9, 10]


def test_choices_of_the_latest_two_masters_outlast_the_buffer() -> None:
    record = IncidentFacts(2)
    masters = ["n1", "n2", "", "n3"]
    choices = [
        fact(seq, MasterChosen(NodeId(name), seq, "")) for seq, name in enumerate(masters, 1)
    ]
    for each in [*choices, fact(5)]:
        record.append(each)
    lost, *kept = record.read()
    assert lost.payload == FactsLost(3)
    assert [each.seq for each in kept] == [2, 4, 5]
