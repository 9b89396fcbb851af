"""The truth tests receive imperfect reports of an unchanged simulation."""

from __future__ import annotations

import pytest

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost, SnapshotTaken
from cluster.facts.observer import HttpConnectionLost
from tests.system.truth.runs.delivery import StreamedCluster
from tests.tui.tabs.overview.simulated import SimulatedCluster

pytestmark = pytest.mark.slow

STEPS = ("kill n3", 1, "start n3", 1)


class ReceivedFacts(StreamedCluster):
    def __init__(self) -> None:
        self.facts: list[Fact] = []
        super().__init__(3, partitions=8)

    def observed(self, fact: Fact) -> None:
        self.facts.append(fact)


def test_each_process_has_an_ordered_stream_that_starts_with_a_snapshot() -> None:
    facts = ReceivedFacts().run(*STEPS).facts
    epoch = max(fact.epoch for fact in facts if fact.node == "n3")
    lost, snapshot, *later = (fact for fact in facts if (fact.node, fact.epoch) == ("n3", epoch))
    assert isinstance(lost.payload, FactsLost)
    assert isinstance(snapshot.payload, SnapshotTaken)
    assert snapshot.at >= snapshot.payload.started_at + 20 * MS
    assert [fact.seq - snapshot.seq for fact in later] == list(range(1, len(later) + 1))
    assert HttpConnectionLost("n3") in [fact.payload for fact in facts]
    assert facts != sorted(facts, key=lambda fact: fact.at)


def test_delivery_does_not_change_the_simulation() -> None:
    clusters = ReceivedFacts(), SimulatedCluster(3, partitions=8)
    assert len({each.run(*STEPS).session.simulation.world.state_digest() for each in clusters}) == 1
