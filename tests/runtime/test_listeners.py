"""Tests of topic subscribers: delivery order, bounded queues and missed counts."""

from __future__ import annotations

import asyncio

from cluster.config import SpreadConfig
from cluster.membership.members import NodeId
from cluster.messages import BroadcastItem
from cluster.runtime.feeds import TopicListener, TopicListeners


def item(number: int, topic: str = "news", size: int = 1) -> BroadcastItem:
    return BroadcastItem(topic, NodeId("n1"), 1, number, b"x" * size)


class Hall:
    """Subscribers, and the subscriber counts that were reported to the node."""

    def __init__(self, **bounds: int) -> None:
        self.told: list[tuple[str, int]] = []
        self.listeners = TopicListeners(
            SpreadConfig(**bounds), lambda topic, count: self.told.append((topic, count))
        )

    def say(self, *numbers: int, to: int = 0) -> None:
        for number in numbers:
            self.listeners.deliver(item(number), to)


async def numbers(listener: TopicListener) -> list[int]:
    _, items = await asyncio.wait_for(listener.read(), 1)
    return [each.number for each in items]


async def test_every_subscriber_gets_the_messages_in_order() -> None:
    hall = Hall()
    a, _ = hall.listeners.open("news")
    b, count = hall.listeners.open("news")
    other, _ = hall.listeners.open("else")
    assert count == 2
    hall.say(1, 2, 3)
    assert await numbers(a) == await numbers(b) == [1, 2, 3]
    reading = asyncio.create_task(other.read())
    await asyncio.sleep(0)
    assert not reading.done()
    hall.listeners.deliver(item(9, "else"), 0)
    assert (await reading)[1] == [item(9, "else")]


async def test_addressed_message_reaches_only_its_subscriber() -> None:
    hall = Hall()
    a, _ = hall.listeners.open("news")
    b, _ = hall.listeners.open("news")
    hall.say(5, to=2)
    hall.say(6, to=3)  # This subscriber no longer exists.
    hall.say(7)
    assert (await numbers(a), await numbers(b)) == ([7], [5, 7])


async def test_slow_subscriber_loses_the_oldest_messages_and_gets_their_count() -> None:
    hall = Hall(listener_queue_max=10, listener_patience_us=0)
    slow, _ = hall.listeners.open("news")
    quick, _ = hall.listeners.open("news")
    for number in range(1, 36):
        hall.say(number)
        assert await quick.read() == (0, [item(number)])
    dropped, items = await slow.read()
    assert (dropped, [each.number for each in items]) == (25, list(range(26, 36)))
    assert hall.listeners.take_missed() == 25
    assert hall.listeners.take_missed() == 0
    hall.say(36)
    assert await slow.read() == (0, [item(36)])


async def test_active_subscriber_loses_nothing_in_a_catch_up_burst() -> None:
    hall = Hall(listener_queue_max=10, kept_max=600)
    listener, _ = hall.listeners.open("news")
    hall.say(*range(300))
    found = await numbers(listener)
    hall.say(*range(300, 600))
    while found[-1] < 599:
        found += await numbers(listener)
    assert found == list(range(600))
    hall.say(*range(700))
    assert (await listener.read())[0] == 100  # `kept_max` also bounds a burst.


async def test_queue_is_bounded_in_bytes_and_keeps_the_newest_message() -> None:
    hall = Hall(listener_bytes_max=100, listener_patience_us=0)
    slow, _ = hall.listeners.open("news")
    for number in range(1, 6):
        hall.listeners.deliver(item(number, size=40), 0)
    hall.listeners.deliver(item(6, size=1_000), 0)
    assert await slow.read() == (5, [item(6, size=1_000)])


async def test_unsubscribe_notifies_the_node_and_does_not_affect_others() -> None:
    hall = Hall()
    a, _ = hall.listeners.open("news")
    b, _ = hall.listeners.open("news")
    a.close()
    a.close()
    hall.say(1)
    assert await numbers(b) == [1]
    assert await a.read() == (0, [])
    b.close()
    assert hall.told == [("news", 1), ("news", 0)]


async def test_shutdown_ends_reads_after_the_queued_messages() -> None:
    hall = Hall()
    listener, _ = hall.listeners.open("news")
    idle, _ = hall.listeners.open("news")
    reading = asyncio.create_task(idle.read())
    await asyncio.sleep(0)
    hall.listeners.deliver(item(1), 1)
    hall.listeners.end()
    assert await reading == (0, [])
    assert await numbers(listener) == [1]
    assert await listener.read() == (0, [])
    assert hall.told == []  # The node has stopped, so it is not notified.
