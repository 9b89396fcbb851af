"""Tests of delivery to subscribers, and of the number of messages that nodes send for it."""

from __future__ import annotations

import pytest

from cluster.config import MS, SpreadConfig
from cluster.facts.node import MetricsReported
from cluster.protocol.effects import DeliverToListeners, PerSubscriberPublishResult
from cluster.protocol.inputs import (
    PublishCommand,
    PublishPerSubscriberCommand,
    SetListenerCountCommand,
    SubscribeCommand,
)
from cluster.protocol.messages import Refusal, SubscriberMessage, SubscribersAnswer, SubscribersAsk
from cluster.values.members import NodeId
from tests.cluster.node.streams.topic_world import carried, cluster, publish, seen
from tests.support.world import World


def subscribed(world: World, *counts: int) -> None:
    for number, count in enumerate(counts, 1):
        assert world.call(f"n{number}", SubscribeCommand("news", count)) is None
    world.run(0.3)  # Wait for the next periodic report.
    world.facts.clear()


def delivery_counts(world: World) -> list[int]:
    """Return the number of deliveries to subscribers that each node has reported."""
    return [
        sum(
            metrics_report.delivered for metrics_report in world.told(MetricsReported, by=host.name)
        )
        for host in world.hosts.values()
    ]


def delivers(world: World) -> int:
    return sum(1 for _, _, packet in world.sent if isinstance(packet.body, SubscriberMessage))


@pytest.mark.slow
def test_broadcast_reaches_every_subscriber_with_one_message_per_node() -> None:
    world = cluster(3)
    subscribed(world, 5, 0, 7)
    publish(world, "n2", "hello")
    publish(world, "n1", "of another topic", topic="else")
    world.run(2)
    assert delivery_counts(world) == [5, 0, 7]
    assert carried(world) == 4  # Each of the two broadcasts crosses two links.
    assert delivers(world) == 0


@pytest.mark.slow
def test_direct_delivery_sends_one_message_per_subscriber() -> None:
    world = cluster(3)
    subscribed(world, 5, 0, 7)
    apart = {NodeId("n1"): 5, NodeId("n3"): 7}
    assert world.call("n1", PublishCommand("news", b"hello", apart)) is None
    world.run(2)
    assert delivery_counts(world) == [5, 0, 7]
    assert delivers(world) == 7
    assert carried(world) == 0
    assert seen(world, "n3") == []


def test_removed_subscriber_receives_nothing() -> None:
    world = cluster(2)
    subscribed(world, 0, 3)
    world.call("n2", SubscribeCommand("news", 1))
    apart = {NodeId("n2"): 3, NodeId("nobody"): 2}
    assert world.call("n1", PublishCommand("news", b"late", apart)) is None
    world.run(1)
    assert delivers(world) == 3
    assert delivery_counts(world) == [0, 1]


def test_too_many_subscribers_are_rejected() -> None:
    world = cluster(1, spread=SpreadConfig(subscribers_max=10, topics_max=1))
    assert world.call("n1", SubscribeCommand("a", 10)) is None
    for request, status in (
        (SubscribeCommand("a", 11), 413),
        (SubscribeCommand("b", 1), 503),
        (SubscribeCommand("", 1), 400),
        (SubscribeCommand("a", -1), 400),
        (PublishCommand("a", b"x", {NodeId("n1"): 6, NodeId("n2"): 5}), 413),
    ):
        refusal = world.call("n1", request)
        assert isinstance(refusal, Refusal)
        assert refusal.status == status
    assert world.call("n1", SubscribeCommand("a", 0)) is None
    assert world.call("n1", SubscribeCommand("b", 1)) is None


# --- listeners -------------------------------------------------------------------------------------


def listening(world: World, *counts: int) -> None:
    for number, count in enumerate(counts, 1):
        assert world.call(f"n{number}", SetListenerCountCommand("news", count)) is None
    world.run(0.3)  # Wait for the next periodic report.
    world.facts.clear()


def given(world: World, name: str) -> list[DeliverToListeners]:
    return [handed for node, handed in world.handed if node == name]


@pytest.mark.slow
def test_driver_receives_each_message_once_for_any_number_of_listeners() -> None:
    world = cluster(3)
    listening(world, 5, 0, 7)
    publish(world, "n2", "hello", "again")
    publish(world, "n2", "of another topic", topic="else")
    world.run(2)
    for name in ("n1", "n3"):
        handed_over = given(world, name)
        assert [h.item.payload for h in handed_over] == [b"hello", b"again"]
        assert [(h.item.origin, h.item.topic) for h in handed_over] == [("n2", "news")] * 2
        assert [h.listener for h in handed_over] == [0, 0]
    assert given(world, "n2") == []
    assert delivery_counts(world) == [10, 0, 14]


@pytest.mark.slow
def test_message_carries_its_hop_count() -> None:
    world = cluster(7, spread=SpreadConfig(branches=1))
    listening(world, *[1] * 7)
    publish(world, "n3", "hello")
    world.run(1)
    hops = {name: given(world, name)[0].item.hops for name in sorted(world.hosts)}
    # With a fan-out of 1, the broadcast tree is a chain, so each node adds one hop.
    assert hops[NodeId("n3")] == 0
    assert sorted(hops.values()) in [sorted([*range(k + 1), *range(1, 7 - k)]) for k in range(7)]


def test_listeners_and_counted_subscribers_add_up() -> None:
    world = cluster(2)
    listening(world, 0, 3)
    subscribed(world, 0, 4)
    publish(world, "n1", "hello")
    world.run(1)
    assert delivery_counts(world) == [0, 7]
    assert len(given(world, "n2")) == 1
    metrics_report = world.told(MetricsReported, by="n2")[-1]
    assert (metrics_report.topics.topics, metrics_report.topics.subscribers) == (1, 7)
    assert world.call("n2", SetListenerCountCommand("news", 0)) is None
    publish(world, "n1", "nobody listens")
    world.run(1)
    assert delivery_counts(world) == [0, 11]
    assert len(given(world, "n2")) == 1


def test_listeners_and_counted_subscribers_share_one_bound() -> None:
    world = cluster(1, spread=SpreadConfig(subscribers_max=10))
    assert world.call("n1", SubscribeCommand("news", 6)) is None
    assert isinstance(world.call("n1", SetListenerCountCommand("news", 5)), Refusal)
    assert world.call("n1", SetListenerCountCommand("news", 4)) is None
    assert isinstance(world.call("n1", SetListenerCountCommand("news", -1)), Refusal)


# --- scatter: one message per subscriber ------------------------------------------------------------


@pytest.mark.slow
def test_scatter_sends_one_message_to_each_subscriber_in_the_cluster() -> None:
    world = cluster(3)
    listening(world, 2, 0, 3)
    subscribed(world, 1, 0, 4)
    answer = world.call("n2", PublishPerSubscriberCommand("news", b"hello"))
    assert answer == PerSubscriberPublishResult({NodeId("n1"): 3, NodeId("n3"): 7}, ())
    world.run(1)
    assert delivers(world) == 10
    assert carried(world) == 0
    assert delivery_counts(world) == [3, 0, 7]
    # Only the three connected clients on n3 receive the message. The other subscribers are simulated.
    assert sorted(h.listener for h in given(world, "n3")) == [1, 2, 3]
    assert {(h.item.number, h.item.hops, h.item.origin) for h in given(world, "n3")} == {
        (0, 1, "n2")
    }
    assert seen(world, "n3") == []


@pytest.mark.slow
def test_scatter_skips_and_reports_an_unresponsive_member() -> None:
    world = cluster(3, spread=SpreadConfig(census_timeout_us=300 * MS))
    listening(world, 2, 2, 2)
    world.pause("n3")
    answer = world.call("n1", PublishPerSubscriberCommand("news", b"hello"))
    assert answer == PerSubscriberPublishResult({NodeId("n1"): 2, NodeId("n2"): 2}, (NodeId("n3"),))
    world.run(1)
    assert delivers(world) == 2
    assert delivery_counts(world)[:2] == [2, 2]


def test_late_or_unsolicited_census_responses_are_ignored() -> None:
    world = cluster(2)
    listening(world, 1, 1)
    assert isinstance(
        world.call("n1", PublishPerSubscriberCommand("news", b"one")), PerSubscriberPublishResult
    )
    bodies = [packet.body for _, _, packet in world.sent]
    response = next(body for body in bodies if isinstance(body, SubscribersAnswer))
    before = delivers(world)
    node = world.node("n1")
    for number in (response.number, 7):
        node.topics.census.on_count_response(SubscribersAnswer(number, 50), NodeId("n2"))
    world.run(1)
    assert delivers(world) == before == 1


def test_number_of_pending_censuses_is_bounded() -> None:
    world = cluster(2, spread=SpreadConfig(censuses_max=2))
    world.pause("n2")
    asked = [world.ask("n1", PublishPerSubscriberCommand("news", b"x")) for _ in range(3)]
    last = world.replies[asked[2]]
    assert isinstance(last, Refusal)
    assert last.status == 503
    world.run(1)
    assert [type(world.replies[a]) for a in asked[:2]] == [
        PerSubscriberPublishResult,
        PerSubscriberPublishResult,
    ]
    assert isinstance(
        world.call("n1", PublishPerSubscriberCommand("news", b"x")), PerSubscriberPublishResult
    )
    asks = sum(1 for *_, p in world.sent if isinstance(p.body, SubscribersAsk))
    assert asks == 3


def test_scatter_has_the_same_limits_as_publish() -> None:
    world = cluster(1, spread=SpreadConfig(payload_bytes_max=3, subscribers_max=5))
    for command, status in (
        (PublishPerSubscriberCommand("t", b"long"), 413),
        (PublishPerSubscriberCommand("", b"x"), 400),
    ):
        refusal = world.call("n1", command)
        assert isinstance(refusal, Refusal)
        assert refusal.status == status
