"""Tests of topics over HTTP: publishing with POST and subscribing with a WebSocket."""

from __future__ import annotations

import asyncio
from base64 import b64encode
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import Any

import aiohttp
import msgspec
import pytest

from cluster.protocol.effects import PerSubscriberPublishResult, Response, TopicHistory
from cluster.protocol.inputs import PublishCommand, PublishPerSubscriberCommand, Request
from cluster.protocol.messages import BroadcastItem, Refusal
from cluster.runtime.http_api import routes_streams as topics_module
from cluster.runtime.http_api.http import HttpRequest
from cluster.values.members import Address, NodeId
from tests.cluster.runtime.http_api.fake_node import N1, FakeNode, exchange, http, parse, window
from tests.cluster.runtime.soon import soon

UPGRADE = {
    "Upgrade": "websocket",
    "Sec_WebSocket_Version": "13",
    "Sec_WebSocket_Key": b64encode(bytes(16)).decode(),
}


def item(number: int, payload: bytes = b"hello", topic: str = "news") -> BroadcastItem:
    return BroadcastItem(topic, NodeId("n3"), 1, number, payload, 2)


@asynccontextmanager
async def listener(
    address: Address, path: str = "/topics/news"
) -> AsyncGenerator[aiohttp.ClientWebSocketResponse]:
    async with (
        aiohttp.ClientSession() as session,
        session.ws_connect(f"http://{address}{path}") as socket,
    ):
        yield socket


async def heard(socket: aiohttp.ClientWebSocketResponse) -> dict[str, Any]:
    return msgspec.json.decode(await asyncio.wait_for(socket.receive_str(), 30))


async def asked(address: Address, method: str, path: str, body: bytes = b"") -> tuple[int, Any]:
    status, _, content = parse(await exchange(address, http(method, path, body)))
    return status, msgspec.json.decode(content)


async def test_each_message_is_one_frame_with_its_origin_and_route() -> None:
    node = FakeNode()
    async with window(node) as address, listener(address) as one, listener(address) as two:
        node.listeners.deliver(item(1), 0)
        node.listeners.deliver(item(2, b"\xff\x00"), 0)
        for socket in (one, two):
            assert await heard(socket) == {
                "topic": "news",
                "origin": "n3",
                "number": 1,
                "hops": 2,
                "encoding": "utf-8",
                "payload": "hello",
                "epoch": 1,
            }
            second = await heard(socket)
            assert (second["encoding"], second["payload"]) == ("base64", "/wA=")


async def test_topic_name_can_contain_any_character() -> None:
    node = FakeNode()
    async with window(node) as address, listener(address, "/topics/room%2F%C3%BCber") as socket:
        node.listeners.deliver(item(1, topic="room/über"), 0)
        assert (await heard(socket))["topic"] == "room/über"


@pytest.mark.slow
async def test_slow_subscriber_gets_a_missed_count_and_blocks_no_other() -> None:
    node = FakeNode(listener_patience_us=0)
    async with window(node) as address:
        host, _, port = address.rpartition(":")
        reader, writer = await asyncio.open_connection(host, int(port), limit=1_024)
        writer.write(http("GET", "/topics/news", b"", **UPGRADE))
        await reader.readuntil(b"\r\n\r\n")
        async with listener(address) as quick:
            number = missed = 0
            # Publish until the slow subscriber's socket buffers and queue are full.
            while not missed:
                number += 1
                node.listeners.deliver(item(number, b"x" * 50_000), 0)
                assert (await heard(quick))["number"] == number
                missed = node.listeners.take_missed_count()
        node.listeners.close_all()
        notice = b'"missed":%d}' % missed
        assert notice in await asyncio.wait_for(reader.read(-1), 30)
        writer.close()


async def test_plain_http_subscriber_receives_ndjson() -> None:
    node = FakeNode()
    async with (
        window(node) as address,
        aiohttp.ClientSession(f"http://{address}") as session,
        listener(address) as socket,
    ):
        async with session.get("/topics/news") as answer:
            assert answer.content_type == "application/x-ndjson"
            for payload in (b"a\nb", b"\xff"):
                node.listeners.deliver(item(1, payload), 0)
                line = await asyncio.wait_for(answer.content.readline(), 30)
                assert msgspec.json.decode(line) == await heard(socket)
            answer.close()
        await soon(lambda: node.listening == [("news", 1)])
        async with session.head("/topics/news") as head:
            assert head.status == 200


async def test_resuming_subscriber_gets_the_history_without_duplicates() -> None:
    node = FakeNode()

    def history(_request: Request) -> Response:
        # These messages arrive while the node fetches the topic's history. Messages 2 and 3 are
        # also in the history. The number 0 marks a message that the node doesn't retain.
        for number in (2, 0, 3):
            node.listeners.deliver(item(number), 0)
        return TopicHistory((item(1), item(2), item(3)))

    node.answer = history
    async with window(node) as address, listener(address, "/topics/news?kept=1") as socket:
        found = [await heard(socket) for _ in range(4)]
        node.listeners.deliver(item(4), 0)
        found.append(await heard(socket))
    assert [each["number"] for each in found] == [1, 2, 3, 0, 4]


async def test_disconnect_unsubscribes() -> None:
    node = FakeNode()
    async with window(node) as address:
        async with listener(address) as one, listener(address):
            await one.close()
            await soon(lambda: node.listening == [("news", 1)])
        await soon(lambda: node.listening == [("news", 1), ("news", 0)])


async def test_node_shutdown_closes_the_subscription() -> None:
    node = FakeNode()
    async with window(node) as address, listener(address) as socket:
        node.listeners.deliver(item(1), 0)
        await heard(socket)
        node.listeners.close_all()
        ending = await asyncio.wait_for(socket.receive(), 30)
        assert (ending.type, ending.data) == (aiohttp.WSMsgType.CLOSE, 1001)


async def test_rejected_subscriber_gets_the_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    node = FakeNode()
    async with window(node) as address:
        async with listener(address, "/topics/refused") as socket:
            assert (await heard(socket))["error"] == "too many topics"
        monkeypatch.setattr(topics_module, "LISTENERS_MAX", 1)
        async with listener(address) as one:
            node.listeners.deliver(item(1), 0)
            await heard(one)
            status, _, _ = parse(await exchange(address, http("GET", "/topics/b", b"", **UPGRADE)))
            assert status == 503
        await soon(lambda: ("news", 0) in node.listening)
        async with listener(address) as again:
            node.listeners.deliver(item(2), 0)
            assert (await heard(again))["number"] == 2


async def test_subscriber_limit_holds_for_concurrent_connections(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(topics_module, "LISTENERS_MAX", 3)
    feeds, content = topics_module.TopicFeeds(FakeNode()), list[str]()

    async def send(message: bytes | str) -> None:
        content.append(str(message))

    upgrades = [feeds.connect("news", HttpRequest("GET", "/", "", {})) for _ in range(5)]
    feeding = [asyncio.ensure_future(upgrade.feed(send)) for upgrade in upgrades]
    await asyncio.sleep(0)
    assert [feed.done() for feed in feeding] == [False, False, False, True, True]
    assert len(content) == 2
    assert all("too many listeners" in each for each in content)
    for feed in feeding:
        feed.cancel()


async def test_publish_returns_its_result() -> None:
    node = FakeNode()

    def answer(request: Request) -> Response:
        match request:
            case PublishCommand(topic, payload):
                return BroadcastItem(topic, N1, 1, 7, payload)
            case PublishPerSubscriberCommand():
                return PerSubscriberPublishResult(
                    {N1: 60, NodeId("n2"): 60, NodeId("n3"): 5}, (NodeId("n4"),)
                )
            case _:
                return Refusal(400, "no", "nothing else was asked")

    node.answer = answer
    async with window(node) as address:
        assert await asked(address, "POST", "/topics/a%20b", b"\xff\x00") == (
            200,
            {"topic": "a b", "origin": "n1", "number": 7},
        )
        assert await asked(address, "POST", "/topics/a?apart=1", b"x") == (
            200,
            {
                "topic": "a",
                "subscribers": {"n1": 60, "n2": 60, "n3": 5},
                "messages": 65,
                "silent": ["n4"],
            },
        )
    assert node.asked == [
        PublishCommand("a b", b"\xff\x00"),
        PublishPerSubscriberCommand("a", b"x"),
    ]


@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("GET", "/topics/", 400),
        ("GET", "/topics/%zz", 400),
        ("GET", "/topics/%ff", 400),
        ("GET", "/topics/" + "t" * 129, 400),
        ("GET", "/topics/a?since=1", 400),
        ("GET", "/topics/a?kept=all", 400),
        ("PUT", "/topics/a", 405),
        ("POST", "/topics/a?apart=2", 400),
        ("POST", "/topics/a?far=1", 400),
        ("POST", "/topics/a", 418),
        ("POST", "/topics/" + "%C3%BC" * 129, 400),
        ("POST", "/topics/room%2Fparty", 400),
    ],
)
async def test_invalid_request_is_rejected(method: str, path: str, status: int) -> None:
    node = FakeNode()
    async with window(node) as address:
        assert (await asked(address, method, path))[0] == status
    assert node.listening == []
