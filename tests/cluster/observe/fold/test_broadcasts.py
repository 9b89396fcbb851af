"""Tests that the dashboard reconstructs the route of each broadcast message, regardless of the
order in which the nodes' events arrive.
"""

from __future__ import annotations

import re
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import MetricsReported, TopicDelivered, TopicPublished
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import BROADCASTS_MAX, TOPICS_SEEN_MAX, Broadcast, ClusterView
from cluster.values.members import NodeId
from cluster.values.snapshot import OperationRates, TopicCounts
from tests.tui.story import START

N1, N2, N3, N4 = map(NodeId, ("n1", "n2", "n3", "n4"))


def network_message_count(broadcast: Broadcast) -> int:
    """Return the number of messages that are known to have crossed the network for a broadcast."""
    return sum(broadcast.direct_messages.values()) + len(broadcast.legs)


class FactBuilder:
    """Builds the events that several nodes report, and numbers each node's events separately."""

    def __init__(self) -> None:
        self.facts: list[Fact] = []
        self._seqs: dict[NodeId, int] = {}

    def say(self, node: NodeId, payload: Payload, at: int = 0) -> None:
        seq = self._seqs[node] = self._seqs.get(node, 0) + 1
        self.facts.append(Fact(node, 7, seq, START + at, START + at, payload))

    def publish(self, number: int, topic: str = "show", at: int = 0) -> None:
        self.say(N1, TopicPublished(topic, number, 500, 60), at)

    def arrive(
        self,
        node: NodeId,
        number: int,
        came_from: NodeId = N1,
        hops: int = 1,
        *,
        at: int = 1_000,
        mended: bool = False,
    ) -> None:
        delivery = TopicDelivered("show", N1, 7, number, came_from, hops, 60, at, mended)
        self.say(node, delivery, at)

    def view(self) -> ClusterView:
        return fold(ClusterView(), self.facts)


def broadcast() -> FactBuilder:
    builder = FactBuilder()
    builder.publish(1)
    builder.arrive(N2, 1)
    builder.arrive(N3, 1, N2, 2, at=2_000)
    builder.arrive(N4, 1, N2, 2, at=900_000, mended=True)
    return builder


def test_broadcast_path_lists_links_in_hop_order() -> None:
    (found,) = broadcast().view().broadcasts["show"]
    assert (found.origin, found.number, found.at, found.bytes) == (N1, 1, START, 500)
    assert [(leg.came_from, leg.node, leg.hops, leg.repaired) for leg in found.legs] == [
        (N1, N2, 1, False),
        (N2, N3, 2, False),
        (N2, N4, 2, True),
    ]
    assert (network_message_count(found), found.delivery_count) == (3, 240)


def test_per_subscriber_broadcast_counts_its_network_messages() -> None:
    builder = FactBuilder()
    builder.say(N1, TopicPublished("show", 0, 500, 60, {N2: 60, N3: 120}))
    builder.say(N1, TopicPublished("show", 0, 500, 60, {N2: 60}), at=5)
    view = builder.view()
    assert [(network_message_count(b), b.delivery_count) for b in view.broadcasts["show"]] == [
        (180, 240),
        (60, 120),
    ]
    assert [line.node for line in view.events] == [N1, N1]


@pytest.mark.slow
@given(st.randoms(use_true_random=False))
def test_broadcast_path_does_not_depend_on_fact_order(rng: Random) -> None:
    builder = broadcast()
    late = next(
        f for f in builder.facts if isinstance(f.payload, TopicDelivered) and f.payload.recovered
    )
    others = [fact for fact in builder.facts if fact is not late]
    mixed = [*rng.sample(others, len(others)), late]
    view = ClusterView()
    while mixed:
        count = rng.randint(1, len(mixed))
        view = fold(view, mixed[:count])
        del mixed[:count]
    assert view.broadcasts == builder.view().broadcasts


def test_old_messages_delivered_to_a_new_node_evict_no_broadcast() -> None:
    builder = broadcast()
    for number in range(100, 140):
        builder.arrive(N4, number, mended=True)
    assert [b.number for b in builder.view().broadcasts["show"]] == [1]


def test_only_recent_broadcasts_of_recent_topics_are_kept() -> None:
    builder = FactBuilder()
    builder.publish(1, "first")
    for number in range(2, 200):
        builder.publish(number, f"topic {number % (TOPICS_SEEN_MAX + 10)}", at=number)
    for number in range(200, 230):
        builder.publish(number, "show", at=number)
    known = builder.view().broadcasts
    assert len(known) == TOPICS_SEEN_MAX
    assert "first" not in known
    assert [b.number for b in known["show"]] == list(range(230 - BROADCASTS_MAX, 230))


def test_only_repaired_deliveries_are_logged_with_a_rate_limit() -> None:
    builder = broadcast()
    builder.publish(2, at=5)
    builder.arrive(N4, 2, N2, 2, at=900_001, mended=True)
    assert [(line.node, re.findall(r"n\d", line.text)) for line in builder.view().events] == [
        (N4, ["n1", "n2"])
    ]


def test_node_row_has_the_topic_counts_of_its_last_pulse() -> None:
    tally = TopicCounts(2, 61, 5, 3)
    metrics_report = MetricsReported(
        250_000, 0, OperationRates(), {}, {}, {}, 0, 0, 0, 0, 0, (), {}, "", "", 0, 0, topics=tally
    )
    builder = FactBuilder()
    builder.say(N2, metrics_report)
    assert builder.view().nodes[N2].topics == tally


def test_log_lines_about_broadcasts_have_this_wording() -> None:
    builder = broadcast()
    builder.say(N1, TopicPublished("show", 0, 500, 60, {N2: 60, N3: 120}))
    assert {line.text for line in builder.view().events} == {
        "recovered a message of n1 on show from n2",
        "published to the subscribers of show one by one",
    }
