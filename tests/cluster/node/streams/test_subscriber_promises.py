"""A seeded property test of what subscribers receive under kills and splits.

Simulated nodes with skewed clocks feed the real listeners, HTTP streams and client decoder. The
judge is the test's own ledger of what was published, and when.
"""

from __future__ import annotations

import asyncio
import json
from collections import Counter
from random import Random
from typing import NamedTuple

import pytest

from cluster.client.failover import Failover
from cluster.client.operations import TopicReader
from cluster.config import SECOND, SpreadConfig
from cluster.protocol.effects import DeliverToListeners, ReportMissed, Response
from cluster.protocol.inputs import Request, SetListenerCountCommand
from cluster.runtime.feeds import TopicListener, TopicListeners
from cluster.runtime.http_api.routes_streams import TopicFeeds, encode_topic_message
from cluster.runtime.tasks import cancel_and_wait
from cluster.sim.hosts import Host
from cluster.values.members import NodeId
from tests.cluster.node.streams.topic_world import cluster, publish
from tests.support.world import World

pytestmark = pytest.mark.slow

NAMES = ("n1", "n2", "n3", "n4")


class Process:
    """One boot of a simulated node, with the part of the driver that serves subscribers."""

    def __init__(self, world: World, name: str) -> None:
        self.world, self.name = world, name
        self.started_at = world.now
        self.is_running = True
        self.listeners = TopicListeners(world.config.spread, lambda _topic, _count: None)

    async def request(self, request: Request) -> Response:
        return self.world.call(self.name, request)

    async def listen(self, topic: str, *, with_history: bool) -> TopicListener:
        listener, count = self.listeners.subscribe(topic, with_history=with_history)
        await self.request(SetListenerCountCommand(topic, count))
        return listener


class Publication(NamedTuple):
    at: int
    origin: Process


class Subscriber:
    def __init__(self, process: Process, *, with_history: bool) -> None:
        self.with_history = with_history
        self.reader = TopicReader(Failover(("a:1",), 0, lambda: 0), "news", with_history)
        self.received: Counter[str] = Counter()
        self.reported_missed = 0
        self.connect(process)

    def connect(self, process: Process) -> None:
        self.process = process
        self.connected_at = process.world.now
        stream = TopicFeeds(process)._stream_topic(
            "news", encode_topic_message, self._on_line, with_history=self.with_history
        )
        self.task = asyncio.create_task(stream)

    async def _on_line(self, line: str) -> None:
        self.reported_missed += json.loads(line).get("missed", 0)
        if message := self.reader.decode(line.encode()):
            self.received[message.text] += 1


class Trial:
    def __init__(self, seed: int, kept_max: int) -> None:
        self.random = Random(seed)
        self.world = cluster(len(NAMES), seed, SpreadConfig(kept_max=kept_max, page_bytes=500))
        self.world._world.handover_watchers.append(self._deliver)
        self.world._world.missed_watchers.append(self._report_missed)
        self.ledger: dict[str, Publication] = {}
        self.processes: dict[str, Process] = {}
        self.subscribers: list[Subscriber] = []
        for name in NAMES:
            self._subscribe(name)

    def _deliver(self, host: Host, effect: DeliverToListeners) -> None:
        listeners = self.processes[host.name].listeners
        listeners.deliver(effect.item, effect.listener, is_history=effect.is_history)

    def _report_missed(self, host: Host, effect: ReportMissed) -> None:
        listeners = self.processes[host.name].listeners
        listeners.report_missed(effect.count, is_history=effect.is_history)

    def _subscribe(self, name: str) -> None:
        process = self.processes[name] = Process(self.world, name)
        for with_history in (False, True):
            self.subscribers.append(Subscriber(process, with_history=with_history))

    async def run(self, seconds: float) -> None:
        await asyncio.sleep(0.001)
        self.world.run(seconds)
        await asyncio.sleep(0.001)

    async def publish_burst(self) -> None:
        await self.run(0.05)
        origin = self.random.choice(list(self.processes.values()))
        for _ in range(self.random.randrange(1, 15)):
            text = f"message {len(self.ledger)}"
            self.ledger[text] = Publication(self.world.now, origin)
            publish(self.world, origin.name, text)
        if self.random.random() < 0.3:
            publish(self.world, origin.name, *["filler"] * 20, topic="other")
        await self.run(self.random.uniform(0.05, 0.8))

    async def restart(self, name: str) -> None:
        """Kill and start a node. Its subscribers with history move to another node."""
        self.world.kill(name)
        killed = self.processes.pop(name)
        killed.is_running = False
        killed.listeners.close_all()
        for subscriber in self.subscribers:
            if subscriber.process is killed and subscriber.with_history:
                subscriber.connect(self.random.choice(list(self.processes.values())))
        await self.publish_burst()
        self.world.hosts[NodeId(name)].clock.offset_us = self.random.randint(-30, 30) * SECOND
        self.world.start(name, seeds=tuple(self.processes))
        self._subscribe(name)

    async def inject_faults(self) -> None:
        for _ in range(3):
            names, size = self.random.sample(NAMES, len(NAMES)), self.random.randint(1, 2)
            self.world.partition(tuple(names[:size]), tuple(names[size:]))
            for action in self.random.sample(["restart", "heal", "wait", "wait"], 4):
                await self.publish_burst()
                if action == "restart":
                    await self.restart(self.random.choice(NAMES))
                elif action == "heal":
                    self.world.heal()
        await self.run(12)

    def surviving_messages(self) -> set[str]:
        """Return the messages that a running process has published or delivered."""
        texts = {text for text, entry in self.ledger.items() if entry.origin.is_running}
        for subscriber in self.subscribers:
            if subscriber.process.is_running and not subscriber.with_history:
                texts.update(subscriber.received)
        return texts


@pytest.mark.parametrize("seed", range(30))
@pytest.mark.parametrize("evicts", [False, True])
async def test_subscribers_get_what_the_manual_promises(seed: int, evicts: bool) -> None:
    trial = Trial(seed, kept_max=15 if evicts else 10_000)
    await trial.inject_faults()
    ended = [subscriber for subscriber in trial.subscribers if subscriber.task.done()]
    await cancel_and_wait(*(subscriber.task for subscriber in trial.subscribers))
    assert not any(subscriber.process.is_running for subscriber in ended)
    for subscriber in trial.subscribers:
        process, received = subscriber.process, subscriber.received
        assert max(received.values(), default=1) == 1
        owed = trial.surviving_messages()
        if not subscriber.with_history:
            earlier = {
                text for text, entry in trial.ledger.items() if entry.at < process.started_at
            }
            assert not earlier & received.keys()
            owed -= earlier
        elif evicts:
            # A node doesn't report the evictions from before a subscriber connected.
            owed = {text for text in owed if trial.ledger[text].at >= subscriber.connected_at}
        if process.is_running:
            assert len(owed - received.keys()) <= subscriber.reported_missed
        assert evicts or not subscriber.reported_missed


async def test_evicted_history_is_not_reported_to_a_subscriber_without_history() -> None:
    trial = Trial(1, kept_max=15)
    publish(trial.world, "n1", *["old"] * 40)
    await trial.run(1)
    await trial.restart("n2")
    await trial.run(6)
    await cancel_and_wait(*(subscriber.task for subscriber in trial.subscribers))
    without_history, with_history = trial.subscribers[-2:]
    assert without_history.reported_missed == 0 < with_history.reported_missed
