"""Tests that routine maintenance on several nodes is merged into one log line with counts."""

from __future__ import annotations

import pytest

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import CopiesDropped, TreeCompared
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import OBSERVER, ClusterView
from cluster.values.members import NodeId
from tests.cluster.observe.diagnoses import figures

START = 1_000_000_000


class FactBuilder:
    """Builds facts with consecutive sequence numbers."""

    def __init__(self) -> None:
        self.facts: list[Fact] = []
        self._seqs: dict[str, int] = {}

    def say(self, node: str, ms: int, payload: Payload) -> None:
        seq = self._seqs[node] = self._seqs.get(node, 0) + 1
        at = START + ms * 1_000
        self.facts.append(Fact(NodeId(node), 1, seq, at, at, payload))


def equal(peer: str, trees: int) -> TreeCompared:
    return TreeCompared(NodeId(peer), trees, 0, 0, 1_000, 0)


def after_a_kill() -> FactBuilder:
    builder = FactBuilder()
    for place in range(10):
        node = ("n1", "n2", "n4")[place % 3]
        builder.say(node, place * 50, CopiesDropped(place, 7))
        builder.say(node, place * 50 + 1, equal("n5", 20))
    return builder


def lines(view: ClusterView) -> list[tuple[str, list[str]]]:
    return [(line.node, figures(line.text)) for line in view.events]


@pytest.mark.parametrize("batch", [1, 3, 100])
def test_maintenance_is_merged_into_one_line_per_kind(batch: int) -> None:
    view, facts = ClusterView(), after_a_kill().facts
    for start in range(0, len(facts), batch):
        view = fold(view, facts[start : start + batch])
    assert lines(view) == [
        (OBSERVER, ["n1", "n2", "n4"]),
        (OBSERVER, ["n1", "n2", "n4"]),
    ]
    last = view.events[-1]
    assert (last.at, last.tone, last.upkeep) == (START + 451_000, "plain", True)


def test_maintenance_on_one_node_is_attributed_to_that_node() -> None:
    builder = FactBuilder()
    builder.say("n4", 0, CopiesDropped(33, 9))
    assert lines(fold(ClusterView(), builder.facts)) == [("n4", [])]
    builder.say("n4", 40, CopiesDropped(34, 1))
    assert lines(fold(ClusterView(), builder.facts)) == [("n4", [])]


@pytest.mark.parametrize("batch", [1, 100])
def test_maintenance_after_a_gap_starts_a_new_line(batch: int) -> None:
    builder = after_a_kill()
    builder.say("n1", 20_000, CopiesDropped(60, 3))
    view = ClusterView()
    for start in range(0, len(builder.facts), batch):
        view = fold(view, builder.facts[start : start + batch])
    assert len(view.events) == 3
    assert lines(view)[-1] == ("n1", [])


def test_repair_has_its_own_line() -> None:
    builder = after_a_kill()
    builder.say("n2", 900, TreeCompared(NodeId("n5"), 20, 2, 4, 1_000, 0))
    assert ("n2", ["n5"]) in lines(fold(ClusterView(), builder.facts))
    assert len(fold(ClusterView(), builder.facts).events) == 3


def test_wording_of_upkeep() -> None:
    builder = after_a_kill()
    builder.say("n2", 900, TreeCompared(NodeId("n5"), 20, 2, 4, 1_000, 0))
    builder.say("n4", 20_000, CopiesDropped(33, 9))
    builder.say("n4", 40_000, CopiesDropped(34, 9))
    builder.say("n4", 40_040, CopiesDropped(35, 1))
    assert [line.text for line in fold(ClusterView(), builder.facts).events] == [
        "n1, n2 and n4 deleted the keys of partitions that moved",
        "n1, n2 and n4 ran anti-entropy, and found no difference",
        "repaired keys by anti-entropy with n5",
        "deleted a partition that it no longer owns",
        "deleted the keys of partitions that moved",
    ]
