"""Tests of the WebSocket feed of a node's events (facts), mostly with a third-party client."""

from __future__ import annotations

import asyncio

import aiohttp
import msgspec
import pytest

from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost, TreeRebuilt
from cluster.runtime.http_api import routes_admin as facts_module
from cluster.runtime.http_api.http import HttpRequest
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError
from cluster.runtime.http_api.routes_admin import structs_to_dicts
from tests.cluster.runtime.http_api.fake_node import EPOCH, FakeNode, exchange, http, parse, window

DECODE = msgspec.msgpack.Decoder(list[Fact]).decode


UPGRADE = {
    "Upgrade": "websocket",
    "Sec_WebSocket_Version": "13",
    "Sec_WebSocket_Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}


class WebSocketReader:
    """A reader that takes one WebSocket frame at a time, without reading ahead."""

    def __init__(self, reader: asyncio.StreamReader) -> None:
        self._reader = reader

    async def facts(self) -> list[Fact]:
        _, length = await self._reader.readexactly(2)
        if length >= 126:
            length = int.from_bytes(
                await self._reader.readexactly(2 if length == 126 else 8), "big"
            )
        return DECODE(await self._reader.readexactly(length))


async def seqs(client: HttpApiClient, since: tuple[int, int] | None, count: int) -> list[int]:
    """Return the sequence numbers of the first `count` events that the node streams."""
    found: list[int] = []
    async for batch in client.stream_facts(since):
        found += [fact.seq for fact in batch]
        if len(found) >= count:
            break
    return found


async def test_feed_starts_with_a_snapshot_and_continues_with_new_facts() -> None:
    node = FakeNode()
    node.say(3)
    async with window(node) as address, HttpApiClient(address) as client:
        stream = client.stream_facts()
        assert [f.seq for f in await anext(stream)] == [3]
        node.say(2)
        assert [f.seq for f in await anext(stream)] == [4, 5]


async def test_facts_emitted_together_are_batched() -> None:
    node = FakeNode()
    async with window(node) as address, HttpApiClient(address) as client:
        stream = client.stream_facts()
        await anext(stream)
        node.say(1)
        first = await anext(stream)
        for _ in range(30):
            node.say(1)
        assert [len(first), len(await anext(stream))] == [1, 30]


async def test_observer_resumes_from_its_last_position() -> None:
    node = FakeNode()
    node.say(10)
    async with window(node) as address, HttpApiClient(address) as client:
        assert await seqs(client, (EPOCH, 6), 4) == [7, 8, 9, 10]


async def test_observer_that_resumes_too_late_gets_facts_lost() -> None:
    node = FakeNode()
    node.say(200)
    async with window(node) as address, HttpApiClient(address) as client:
        lost, snapshot = await anext(client.stream_facts((EPOCH, 20)))
        assert (lost.payload, snapshot.seq) == (FactsLost(180), 200)


@pytest.mark.slow
async def test_slow_observer_does_not_block_the_node_and_gets_facts_lost() -> None:
    node = FakeNode()
    async with window(node) as address:
        host, _, port = address.rpartition(":")
        reader, writer = await asyncio.open_connection(host, int(port), limit=1_024)
        writer.write(http("GET", "/facts", b"", **UPGRADE))
        await reader.readuntil(b"\r\n\r\n")
        # Imitate a stalled client: emit events until the socket buffers and the event log overflow.
        while not node.log.start_position > 60_000:
            node.say(40)
            await asyncio.sleep(0)
        socket = WebSocketReader(reader)
        seen: list[Fact] = []
        while not seen or seen[-1].seq < node.seq:
            seen += await asyncio.wait_for(socket.facts(), 30)
        writer.close()
    lost = [fact for fact in seen if isinstance(fact.payload, FactsLost)]
    assert lost
    assert len(seen) < node.seq


async def test_server_responds_to_ping_and_close_frames() -> None:
    node = FakeNode()
    async with (
        window(node) as address,
        aiohttp.ClientSession() as session,
        session.ws_connect(f"http://{address}/facts", autoping=False) as socket,
    ):
        await socket.receive_bytes()
        await socket.ping(b"are you there")
        pong = await socket.receive()
        assert (pong.type, pong.data) == (aiohttp.WSMsgType.PONG, b"are you there")
        await socket.send_bytes(b"ignored" * 1_000)
        await socket.send_str("ignored too")
        await socket.close()
        assert socket.close_code == 1000


async def test_node_shutdown_closes_the_feed() -> None:
    node = FakeNode()
    async with (
        window(node) as address,
        aiohttp.ClientSession() as session,
        session.ws_connect(f"http://{address}/facts") as socket,
    ):
        await socket.receive_bytes()
        node.say(1)
        node.log.close()
        assert len(DECODE(await socket.receive_bytes())) == 1
        ending = await socket.receive()
        assert (ending.type, ending.data) == (aiohttp.WSMsgType.CLOSE, 1001)


@pytest.mark.parametrize(
    "frame",
    [
        b"\x89\xfe\x01\x00" + bytes(4),  # A ping frame that exceeds the size limit.
        # A message that exceeds the size limit.
        b"\x82\xff" + (1 << 40).to_bytes(8, "big") + bytes(4),
        b"\x88\x80" + bytes(4),  # A WebSocket close frame.
    ],
)
async def test_invalid_frame_closes_the_connection(frame: bytes) -> None:
    node = FakeNode()
    async with window(node) as address:
        answer = await exchange(address, http("GET", "/facts", b"", **UPGRADE) + frame)
        assert answer.startswith(b"HTTP/1.1 101 ")
        assert b"\x88\x02\x03" in answer


async def test_observer_limit_is_enforced_and_slots_are_released(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(facts_module, "OBSERVERS_MAX", 1)
    node = FakeNode()
    async with window(node) as address, HttpApiClient(address) as client:
        stream = client.stream_facts()
        await anext(stream)
        with pytest.raises(HttpApiError):
            await anext(client.stream_facts())
        await stream.aclose()

        async def again() -> bool:
            try:
                return await seqs(client, None, 1) == [0]
            except HttpApiError:
                return False

        for _ in range(200):
            if await again():
                break
        else:
            raise AssertionError("no room was left")


async def test_observer_limit_holds_for_concurrent_connections(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(facts_module, "OBSERVERS_MAX", 2)
    feeds, asked = facts_module.FactWebSockets(FakeNode()), HttpRequest("GET", "/facts", "", {})

    async def send(_message: bytes | str) -> None: ...

    upgrades = [feeds.connect(asked) for _ in range(3)]
    feeding = [asyncio.ensure_future(upgrade.feed(send)) for upgrade in upgrades]
    await asyncio.sleep(0)
    assert [feed.done() for feed in feeding] == [False, False, True]
    for feed in feeding:
        feed.cancel()


def test_json_uses_the_stored_names_of_renamed_fields() -> None:
    assert structs_to_dicts(TreeRebuilt(1, 2, corrected_leaves=3))["mended"] == 3


async def test_snapshot_is_served_as_json_and_msgpack() -> None:
    node = FakeNode()
    node.answer = lambda _request: Fact(node.name, EPOCH, 5, 1, 1, FactsLost(3), basis="polled")
    async with window(node) as address:
        status, _, body = parse(await exchange(address, http("GET", "/snapshot")))
        decoded = msgspec.json.decode(body)
        assert (status, decoded["seq"], decoded["basis"]) == (200, 5, "polled")
        assert decoded["payload"] == {"type": "facts.lost", "count": 3}
        sent = http("GET", "/snapshot", b"", Accept="application/msgpack")
        _, headers, body = parse(await exchange(address, sent))
        assert headers["content-type"] == "application/msgpack"
        assert msgspec.msgpack.decode(body, type=Fact).payload == FactsLost(3)


async def test_record_is_served_as_json_and_msgpack() -> None:
    node = FakeNode()
    node.say(3)
    async with window(node) as address:
        _, _, body = parse(await exchange(address, http("GET", "/record")))
        assert [each["seq"] for each in msgspec.json.decode(body)] == [1, 2, 3]
        sent = http("GET", "/record", b"", Accept="application/msgpack")
        _, _, body = parse(await exchange(address, sent))
        assert msgspec.msgpack.decode(body, type=list[Fact]) == node.record()
