"""Tests of the binary client: pipelining, timeouts and unknown outcomes."""

from __future__ import annotations

import asyncio
import tracemalloc
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

from cluster.protocol.messages import (
    ClientAnswer,
    ClientCall,
    GetRequest,
    Packet,
    PutRequest,
    ReadResponse,
    Refusal,
    RoomRequest,
    WriteResponse,
)
from cluster.protocol.records.versions import Sibling, Versions
from cluster.protocol.store.ring import build_ring, partition_of
from cluster.protocol.wire import Deframer, decode, encode_frame
from cluster.runtime.encryption import Keyring
from cluster.runtime.http_api import client as client_module
from cluster.runtime.http_api.client import PeerClient
from cluster.values.members import Address, NodeId
from cluster.values.snapshot import RingTable
from tests.bench.ring_client import RingClient
from tests.cluster.runtime.soon import soon
from tests.support.loopback import TcpServer, never_respond

N1, N2 = NodeId("n1"), NodeId("n2")
OK = WriteResponse("ok", (N1,), 1, {"a": 1}, 1)
READ = ReadResponse(Versions({}, ()), (N1,), 1)

Say = Callable[[ClientCall], WriteResponse | ReadResponse | Refusal | None]


class Server:
    """A fake node that sends scripted responses over TCP. None in the script means no response."""

    def __init__(self, say: Say) -> None:
        self.say = say
        self.calls: list[ClientCall] = []
        self.writers: list[asyncio.StreamWriter] = []
        self.address = Address("")

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writers.append(writer)
        deframer = Deframer()
        while data := await reader.read(65_536):
            for frame in deframer.feed(data):
                call = decode(frame).body
                assert isinstance(call, ClientCall)
                self.calls.append(call)
                self.answer(writer, call)

    def answer(self, writer: asyncio.StreamWriter, call: ClientCall) -> None:
        response = self.say(call)
        if response is not None:
            body = ClientAnswer(call.number, response)
            packet = Packet("c", N1, 1, 0, 0, traced=False, body=body)
            writer.write(encode_frame(packet))

    def hang_up(self) -> None:
        for writer in self.writers:
            writer.transport.abort()


@asynccontextmanager
async def server(say: Say, port: int = 0) -> AsyncGenerator[Server]:
    made = Server(say)
    async with TcpServer(made.serve, port=port) as listening:
        made.address = Address(listening.address)
        yield made


def fine(call: ClientCall) -> WriteResponse | ReadResponse:
    return READ if isinstance(call.request, GetRequest) else OK


async def test_pipelined_calls_share_a_connection_and_get_their_own_responses() -> None:
    async with server(lambda _call: None) as node:
        client = PeerClient(node.address)
        putting = [asyncio.ensure_future(client.put(b"%d" % i, b"v")) for i in range(3)]
        await soon(lambda: len(node.calls) == 3)

        def own_number(call: ClientCall) -> WriteResponse:
            return WriteResponse("ok", (), 0, {}, call.number)

        node.say = own_number
        for call in reversed(node.calls):
            node.answer(node.writers[0], call)
        answers = await asyncio.gather(*putting)
        numbers = [a.siblings for a in answers if isinstance(a, WriteResponse)]
        assert numbers == [call.number for call in node.calls]
        assert len(node.writers) == 1
        await client.close()


async def test_requests_carry_their_arguments() -> None:
    async with server(fine) as node:
        client = PeerClient(node.address)
        assert await client.put(b"k", b"v", context={"a": 2}, content_type="a/b", w=3, pw=1) == OK
        assert await client.get(b"k", r=1, pr=2) == READ
        assert await client.delete(b"k", w=2) == OK
        requests = [call.request for call in node.calls]
        assert requests[:2] == [
            PutRequest(b"k", b"v", "a/b", {"a": 2}, 3, 1),
            GetRequest(b"k", 1, 2),
        ]
        await client.close()


async def test_write_to_an_unreachable_node_is_reported_as_unreachable() -> None:
    async with server(fine) as node:
        pass
    client = PeerClient(node.address)
    answer = await client.put(b"k", b"v")
    assert isinstance(answer, Refusal)
    assert (answer.status, answer.error) == (503, "unreachable")
    await client.close()


async def test_client_disconnects_from_a_node_that_sends_no_handshake(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client_module, "CONNECT_S", 0.03)
    (tmp_path / "secret").write_bytes(b"only this client knows it, for 32 bytes\n")
    hung_up = asyncio.Event()

    async def keep_silent(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            await never_respond(reader, writer)
        hung_up.set()

    async with TcpServer(keep_silent) as listening:
        address = Address(listening.address)
        client = PeerClient(address, ring=Keyring(tmp_path / "secret"))
        answer = await client.get(b"k")
        assert isinstance(answer, Refusal)
        assert answer.error == "unreachable"
        async with asyncio.timeout(60):
            await hung_up.wait()
        await client.close()


async def test_write_on_a_broken_connection_has_an_unknown_outcome() -> None:
    async with server(lambda _call: None) as node:
        client = PeerClient(node.address)
        writing = asyncio.ensure_future(client.put(b"k", b"v"))
        reading = asyncio.ensure_future(client.get(b"k"))
        await soon(lambda: len(node.calls) == 2)
        node.hang_up()
        written, read = await writing, await reading
        assert isinstance(written, WriteResponse)
        assert written.outcome == "maybe written"
        assert isinstance(read, Refusal)
        node.say = fine
        assert await client.put(b"k", b"v") == OK
        assert len(node.writers) == 2
        await client.close()


async def test_call_times_out_and_its_late_response_is_dropped() -> None:
    async with server(lambda _call: None) as node:
        client = PeerClient(node.address, timeout_s=0.03)
        written = await client.put(b"k", b"v")
        assert isinstance(written, WriteResponse)
        assert written.outcome == "maybe written"
        node.say = fine
        node.answer(node.writers[0], node.calls[0])
        async with asyncio.timeout(60):
            # Retry, because a read can time out on a busy machine.
            while await client.get(b"k") != READ:
                pass
        assert len(node.writers) == 1
        await client.close()


async def test_client_does_not_retain_delivered_responses() -> None:
    value = Sibling("a", 1, bytes(200_000), "text/plain", 0)
    async with server(lambda _call: ReadResponse(Versions({"a": 1}, (value,)), (N1,), 1)) as node:
        client = PeerClient(node.address)
        await client.get(b"k")
        tracemalloc.start()
        try:
            for _ in range(20):
                await client.get(b"k")
            kept, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        await client.close()
    assert kept < 5 * 200_000


async def test_client_disconnects_after_an_invalid_response() -> None:
    async with server(lambda _call: None) as node:
        client = PeerClient(node.address)
        writing = asyncio.ensure_future(client.put(b"k", b"v"))
        await soon(lambda: node.calls)
        node.writers[0].write(b"HTTP/1.1 200 OK\r\n")
        written = await writing
        assert isinstance(written, WriteResponse)
        assert written.outcome == "maybe written"
        await client.close()


async def test_ring_client_routes_to_the_owner_and_fails_over() -> None:
    ring = build_ring((N1, N2), 64, 2, 1.06)
    places = tuple(tuple(ring.members.index(o) for o in owners) for owners in ring.owners)
    table = RingTable(ring.digest, ring.members, 64, 2, places)
    async with server(fine) as first, server(fine) as second:
        nodes = {N1: first, N2: second}
        client = RingClient(table, {name: node.address for name, node in nodes.items()})
        for number in range(20):
            key = b"key %d" % number
            owner = nodes[ring.owners[partition_of(key, 64)][0]]
            before = len(owner.calls)
            assert await client.put(key, b"v") == OK
            assert len(owner.calls) == before + 1
        busy = Refusal(503, "overload", "not written: try again")

        def refuse(_call: ClientCall) -> Refusal:
            return busy

        first.say = refuse
        assert {type(await client.get(b"key %d" % n)) for n in range(20)} == {ReadResponse}
        second.say = refuse
        assert await client.get(b"key 1") == busy
        await client.close()


async def test_room_call_that_times_out_has_an_unknown_outcome() -> None:
    ask = RoomRequest("room-7", "call", b"{}")
    async with server(lambda _call: None) as node:
        client = PeerClient(node.address, timeout_s=0.03)
        answer = await client.send_room_request(ask)
        assert isinstance(answer, Refusal)
        assert (answer.status, answer.error) == (504, "unknown")
        await client.close()
    nobody = await PeerClient(node.address).send_room_request(ask)
    assert isinstance(nobody, Refusal)
    assert (nobody.status, nobody.error) == (503, "unreachable")
