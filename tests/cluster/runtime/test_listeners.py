"""Tests of pub/sub subscribers: delivery order, bounded queues, and reporting the number of dropped
messages.
"""

from __future__ import annotations

import asyncio

from cluster.config import SpreadConfig
from cluster.protocol.messages import BroadcastItem
from cluster.runtime.feeds import TopicListener, TopicListeners
from cluster.values.members import NodeId


def item(number: int, topic: str = "news", size: int = 1) -> BroadcastItem:
    return BroadcastItem(topic, NodeId("n1"), 1, number, b"x" * size)


class Subscribers:
    """A test wrapper around a node's pub/sub subscribers. It records the number of remaining
    subscribers after each unsubscribe.
    """

    def __init__(self, **bounds: int) -> None:
        self.reported: list[tuple[str, int]] = []
        self.listeners = TopicListeners(
            SpreadConfig(**bounds), lambda topic, count: self.reported.append((topic, count))
        )

    def publish(self, *numbers: int, to: int = 0) -> None:
        for number in numbers:
            self.listeners.deliver(item(number), to)


async def numbers(listener: TopicListener) -> list[int]:
    _, items = await asyncio.wait_for(listener.read(), 30)
    return [each.number for each in items]


async def test_every_subscriber_gets_the_messages_in_order() -> None:
    subscribers = Subscribers()
    a, _ = subscribers.listeners.subscribe("news")
    b, count = subscribers.listeners.subscribe("news")
    other, _ = subscribers.listeners.subscribe("else")
    assert count == 2
    subscribers.publish(1, 2, 3)
    assert await numbers(a) == await numbers(b) == [1, 2, 3]
    reading = asyncio.create_task(other.read())
    await asyncio.sleep(0)
    assert not reading.done()
    subscribers.listeners.deliver(item(9, "else"), 0)
    assert (await reading)[1] == [item(9, "else")]


async def test_addressed_message_reaches_only_its_subscriber() -> None:
    subscribers = Subscribers()
    a, _ = subscribers.listeners.subscribe("news")
    b, _ = subscribers.listeners.subscribe("news")
    subscribers.publish(5, to=2)
    subscribers.publish(6, to=3)  # Subscriber 3 has already disconnected.
    subscribers.publish(7)
    assert (await numbers(a), await numbers(b)) == ([7], [5, 7])


async def test_slow_subscriber_loses_the_oldest_messages_and_gets_their_count() -> None:
    subscribers = Subscribers(listener_queue_max=10, listener_patience_us=0)
    slow, _ = subscribers.listeners.subscribe("news")
    quick, _ = subscribers.listeners.subscribe("news")
    for number in range(1, 36):
        subscribers.publish(number)
        assert await quick.read() == (0, [item(number)])
    dropped, items = await slow.read()
    assert (dropped, [each.number for each in items]) == (25, list(range(26, 36)))
    assert subscribers.listeners.take_missed_count() == 25
    assert subscribers.listeners.take_missed_count() == 0
    subscribers.publish(36)
    assert await slow.read() == (0, [item(36)])


async def test_active_subscriber_loses_nothing_in_a_catch_up_burst() -> None:
    subscribers = Subscribers(listener_queue_max=10, kept_max=600)
    listener, _ = subscribers.listeners.subscribe("news")
    subscribers.publish(*range(300))
    found = await numbers(listener)
    subscribers.publish(*range(300, 600))
    while found[-1] < 599:
        found += await numbers(listener)
    assert found == list(range(600))
    subscribers.publish(*range(700))
    # Even during a burst, the queue holds at most 600 messages, so 100 of the 700 are dropped.
    assert (await listener.read())[0] == 100


async def test_queue_is_bounded_in_bytes_and_keeps_the_newest_message() -> None:
    subscribers = Subscribers(listener_bytes_max=100, listener_patience_us=0)
    slow, _ = subscribers.listeners.subscribe("news")
    for number in range(1, 6):
        subscribers.listeners.deliver(item(number, size=40), 0)
    subscribers.listeners.deliver(item(6, size=1_000), 0)
    assert await slow.read() == (5, [item(6, size=1_000)])


async def test_unsubscribe_notifies_the_node_and_does_not_affect_others() -> None:
    subscribers = Subscribers()
    a, _ = subscribers.listeners.subscribe("news")
    b, _ = subscribers.listeners.subscribe("news")
    a.close()
    a.close()
    subscribers.publish(1)
    assert await numbers(b) == [1]
    assert await a.read() == (0, [])
    b.close()
    assert subscribers.reported == [("news", 1), ("news", 0)]


async def test_shutdown_ends_reads_after_the_queued_messages() -> None:
    subscribers = Subscribers()
    listener, _ = subscribers.listeners.subscribe("news")
    idle, _ = subscribers.listeners.subscribe("news")
    reading = asyncio.create_task(idle.read())
    await asyncio.sleep(0)
    subscribers.listeners.deliver(item(1), 1)
    subscribers.listeners.close_all()
    assert await reading == (0, [])
    assert await numbers(listener) == [1]
    assert await listener.read() == (0, [])
    assert subscribers.reported == []  # The node has stopped, so it is not notified.
