"""Tests of the network traffic that publishing to 300 subscribers on five real nodes causes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import AsyncExitStack, asynccontextmanager

import aiohttp
import msgspec
import pytest

from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported, TopicDelivered
from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.lab_facts import LabFactEmitter
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.values.members import Address, NodeId
from tests.cluster.runtime.soon import soon

pytestmark = [pytest.mark.real, pytest.mark.slow]

NODES = 5
EACH = 60
TOPIC = "/topics/the%20show"
WITHIN_S = 30.0


class Hall:
    """A test harness that holds the pub/sub subscribers of all nodes, and collects the message
    counts that the nodes report.
    """

    def __init__(self) -> None:
        self.frames: list[tuple[NodeId, dict[str, object]]] = []
        self.ways: list[TopicDelivered] = []
        self.sent: dict[str, int] = {}
        self.delivered = 0
        self.missed = 0
        self.subscribers: dict[NodeId, int] = {}

    def forget(self) -> None:
        """Reset the collected message counts."""
        self.frames.clear()
        self.ways.clear()
        self.sent.clear()
        self.delivered = self.missed = 0

    async def listen(self, node: NodeId, socket: aiohttp.ClientWebSocketResponse) -> None:
        async for message in socket:
            self.frames.append((node, msgspec.json.decode(message.data, type=dict[str, object])))

    async def observe(self, window: Address) -> None:
        async with HttpApiClient(window) as client:
            async for batch in client.stream_facts():
                for fact in batch:
                    self._take(fact)

    def _take(self, fact: Fact) -> None:
        match fact.payload:
            case MetricsReported() as metrics_report:
                self.subscribers[fact.node] = metrics_report.topics.subscribers
                self.delivered += metrics_report.delivered
                self.missed += metrics_report.topics.missed
                for kind, count in metrics_report.sent.items():
                    self.sent[kind] = self.sent.get(kind, 0) + count
            case TopicDelivered() as way:
                self.ways.append(way)
            case _:
                pass


async def until(is_so: Callable[[], object], what: str) -> None:
    for _ in range(int(WITHIN_S / 5)):
        try:
            await soon(is_so, what)
        except AssertionError:
            continue
        return
    raise AssertionError(f"not within {WITHIN_S} s: {what}")


@asynccontextmanager
async def hall(lab: Lab) -> AsyncGenerator[Hall]:
    made = Hall()
    tasks: list[asyncio.Task[None]] = []
    async with AsyncExitStack() as open_:
        connector = aiohttp.TCPConnector(limit=0)
        session = await open_.enter_async_context(aiohttp.ClientSession(connector=connector))
        try:
            for node, window in lab.http_addresses_by_node().items():
                tasks.append(asyncio.create_task(made.observe(window)))
                for _ in range(EACH):
                    connecting = session.ws_connect(f"http://{window}{TOPIC}")
                    socket = await open_.enter_async_context(connecting)
                    tasks.append(asyncio.create_task(made.listen(node, socket)))
            everywhere = dict.fromkeys(lab.http_addresses_by_node(), EACH)
            await until(lambda: made.subscribers == everywhere, "sixty listen at each node")
            yield made
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


async def test_broadcast_to_300_subscribers_takes_4_messages_instead_of_240() -> None:
    lab = Lab(LabOptions(nodes=NODES), LabFactEmitter(lambda _fact: None))
    try:
        await lab.start()
        assert await lab.wait_until_serving()
        async with (
            hall(lab) as heard,
            HttpApiClient(lab.http_addresses_by_node()[NodeId("n2")]) as n2,
        ):
            heard.forget()
            response = await n2.send("POST", TOPIC, body=b"question 7")
            assert response.status == 200
            await until(lambda: heard.delivered == NODES * EACH, "all are handed it")
            await until(lambda: len(heard.frames) == NODES * EACH, "all have it")
            assert heard.sent.get("spread") == NODES - 1
            assert "deliver" not in heard.sent
            assert {frame["payload"] for _, frame in heard.frames} == {"question 7"}
            assert {frame["number"] for _, frame in heard.frames} == {response.json()["number"]}
            assert {frame["hops"] for node, frame in heard.frames if node == "n2"} == {0}
            await until(lambda: len(heard.ways) == NODES - 1, "its way is told")
            assert sum(way.subscribers for way in heard.ways) == (NODES - 1) * EACH

            heard.forget()
            apart = await n2.send("POST", f"{TOPIC}?apart=1", body=b"question 8")
            counted = dict.fromkeys(sorted(lab.http_addresses_by_node()), EACH)
            assert apart.json() == {
                "topic": "the show",
                "subscribers": counted,
                "messages": (NODES - 1) * EACH,
                "silent": [],
            }
            await until(lambda: heard.delivered == NODES * EACH, "all are handed it")
            await until(lambda: len(heard.frames) == NODES * EACH, "all have it")
            assert heard.sent.get("deliver") == (NODES - 1) * EACH
            assert "spread" not in heard.sent
            assert {frame["payload"] for _, frame in heard.frames} == {"question 8"}
            assert heard.missed == 0
    finally:
        await lab.stop()
