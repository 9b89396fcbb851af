"""Tests of the trace events that nodes report for a broadcast, and of their rate limits."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, ObserveConfig, SpreadConfig
from cluster.facts.envelope import Fact
from cluster.facts.node import TopicDelivered, TopicPublished
from cluster.protocol.inputs import PublishCommand, PublishPerSubscriberCommand, SubscribeCommand
from cluster.protocol.messages import Refusal
from cluster.values.members import NodeId
from tests.cluster.node.streams.topic_world import all_have, cluster, publish
from tests.support.world import World


def arrivals(world: World) -> list[Fact]:
    return [f for f in world.facts if isinstance(f.payload, TopicDelivered)]


def delivery_fact(world: World, name: str) -> TopicDelivered:
    reported = world.told(TopicDelivered, by=name)
    assert len(reported) == 1
    return reported[0]


@pytest.mark.slow
def test_delivery_facts_form_a_path_back_to_the_origin() -> None:
    world = cluster(9, spread=SpreadConfig(branches=2))
    for name in ("n2", "n5"):
        world.call(name, SubscribeCommand("news", 3))
    publish(world, "n4", "hello")
    world.until(lambda: all_have(world, 1), 0.5, "everywhere")
    assert world.told(TopicPublished) == [TopicPublished("news", 1, 5, 0)]
    assert [f.node for f in world.facts if isinstance(f.payload, TopicPublished)] == ["n4"]
    others = [f"n{i}" for i in range(1, 10) if i != 4]
    assert sorted(f.node for f in arrivals(world)) == others
    hops = {NodeId(name): delivery_fact(world, name).hops for name in others} | {NodeId("n4"): 0}
    for name in others:
        reported = delivery_fact(world, name)
        assert reported.hops == hops[reported.came_from] + 1
        assert (reported.origin, reported.number, reported.recovered) == ("n4", 1, False)
        assert reported.subscribers == (3 if name in ("n2", "n5") else 0)
        assert 0 < reported.took_us < 100_000
    assert max(hops.values()) > 1


@pytest.mark.slow
def test_only_deliveries_by_digest_exchange_are_marked_as_repairs() -> None:
    world = cluster(4, spread=SpreadConfig(branches=1))
    world.partition(("n1", "n2"), ("n3", "n4"))
    publish(world, "n1", "hello")
    world.run(1)
    world.heal()
    world.until(lambda: all_have(world, 1), 10, "everywhere")
    # Each peer receives the message once, through a tree link unless anti-entropy delivered it.
    ways = {name: delivery_fact(world, name) for name in ("n2", "n3", "n4")}
    assert [reported.recovered for reported in ways.values()].count(True) >= 1
    for name, reported in ways.items():
        links = world.node(name).topics.broadcast_neighbours("news")
        assert reported.recovered or reported.came_from in links


@pytest.mark.slow
def test_scattered_message_reports_its_count_per_node() -> None:
    world = cluster(3)
    for name, count in (("n1", 2), ("n2", 60), ("n3", 5)):
        world.call(name, SubscribeCommand("news", count))
    world.call("n1", PublishPerSubscriberCommand("news", b"hello"))
    assert world.told(TopicPublished) == [
        TopicPublished("news", 0, 5, 2, {NodeId("n2"): 60, NodeId("n3"): 5})
    ]
    assert world.told(TopicDelivered) == []


@pytest.mark.slow
def test_limited_number_of_broadcasts_is_traced_on_every_node() -> None:
    world = cluster(3)
    publish(world, "n1", *(f"m{i}" for i in range(100)))
    world.until(lambda: all_have(world, 100), 2, "everywhere")
    budget = world.config.observe.traced_broadcasts_per_s
    reported = {payload.number for payload in world.told(TopicPublished)}
    assert budget <= len(reported) <= 2 * budget
    for name in ("n2", "n3"):
        assert {payload.number for payload in world.told(TopicDelivered, by=name)} == reported


@pytest.mark.slow
def test_delivery_facts_are_rate_limited_per_node() -> None:
    world = World(
        3,
        config=replace(
            DEMO, observe=ObserveConfig(traced_broadcasts_per_s=1_000, told_broadcasts_per_s=7)
        ),
    )
    world.until(world.agreed, 10, "a ring")
    publish(world, "n1", *(f"m{i}" for i in range(100)))
    world.until(lambda: all_have(world, 100), 2, "everywhere")
    assert len(world.told(TopicPublished)) == 100
    assert 7 <= len(world.told(TopicDelivered, by="n2")) <= 14


@pytest.mark.slow
def test_room_messages_leave_trace_budget_for_client_messages() -> None:
    world = cluster(2)
    topics = world.node("n1").topics
    for number in range(50):
        topics.publish("room/r1", b"%d" % number)
    publish(world, "n1", "hello")
    world.run(0.5)
    reported = [payload.topic for payload in world.told(TopicPublished)]
    assert "news" in reported
    assert 1 <= reported.count("room/r1") <= world.config.observe.traced_broadcasts_per_s


def test_facts_contain_no_terminal_control_characters() -> None:
    world = cluster(2)
    answer = world.call("n1", PublishCommand("a\x1b[2J", b"x"))
    assert not isinstance(answer, Refusal)
    world.run(1)
    assert [p.topic for p in world.told(TopicPublished)] == ["a·[2J"]
    assert [p.topic for p in world.told(TopicDelivered)] == ["a·[2J"]
