"""No exception escapes from the transport, wherever a connection breaks.

The tests count iterations of the event loop, because the dangerous moments last for one iteration: the loop
has closed a socket and has not yet notified the protocol.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import closing, suppress
from itertools import count, product
from pathlib import Path

import pytest

from cluster.protocol.inputs import RequestId, RequestReceived
from cluster.protocol.messages import ClientCall, GetRequest, Hello, Packet, Refusal
from cluster.protocol.wire import encode_frame
from cluster.runtime.encryption import Keyring
from cluster.runtime.http_api.client import PeerClient
from cluster.runtime.network import addresses
from cluster.runtime.network.clients import ClientConnection, ResponseReceiver
from cluster.values.members import NOBODY, Address, NodeId
from tests.cluster.runtime.broken_connections import (
    BREAKS,
    LOOPS,
    Break,
    Relay,
    break_connection,
    connect,
    escaped_exceptions,
    turns,
)
from tests.cluster.runtime.network.linked_nodes import Exchange, exchanges, ping, stream_count
from tests.cluster.runtime.soon import soon

STEPS_MAX = 10_000
CHUNK_BYTES = (13, 65_536)
"""Bytes that the relay forwards per step. The small size splits every message across reads."""


@pytest.fixture(params=["clear", "secret"])
def keyring(request: pytest.FixtureRequest, tmp_path: Path) -> Keyring | None:
    if request.param == "clear":
        return None
    (tmp_path / "secret").write_text("a-secret-of-this-test-0123456789\n")
    return Keyring(tmp_path / "secret")


class FakeNode:
    """A fake node that responds to each request immediately. If `at_once` is false, it holds back
    all responses until a client cancels a request.
    """

    def __init__(self, *, at_once: bool = True) -> None:
        self._at_once = at_once
        self._ids = count(1)
        self.waiting: dict[RequestId, ResponseReceiver] = {}
        self.clients_gone = 0

    def next_request(self) -> RequestId:
        return RequestId(next(self._ids))

    def ask(self, requests: list[RequestReceived], receiver: ResponseReceiver) -> None:
        self.waiting |= {request.id: receiver for request in requests}
        if self._at_once:
            self._answer_all()

    def abandon(self, request_id: RequestId) -> None:
        self.waiting.pop(request_id, None)
        self._answer_all()

    def _answer_all(self) -> None:
        while self.waiting:
            request_id, receiver = self.waiting.popitem()
            receiver.answer(request_id, Refusal(503, "stopped", ""))

    def client_gone(self) -> None:
        self.clients_gone += 1

    def rejected(self, reason: str, peer: str, detail: str) -> None:
        pytest.fail(f"{reason} from {peer}: {detail}")


def serve_clients(node: Exchange, sink: FakeNode) -> None:
    node.client = lambda stream: ClientConnection(stream, sink, "test", node.name, 1)


async def break_after(
    relay: Relay, steps: int, chunk_bytes: int, how: Break, is_complete: Callable[[], bool]
) -> bool:
    """Let the TCP proxy forward data for the given number of steps, and then break its connections
    to both sides. Return whether the request and its response were delivered.
    """
    assert steps < STEPS_MAX
    with closing(relay):
        for _ in range(steps):
            await turns(1)
            relay.step(chunk_bytes)
        complete = is_complete()
        for end in relay.ends:
            break_connection(end, how)
        await turns(8)
    await turns(8)
    return complete


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("loop", LOOPS)
def test_nodes_reconnect_after_a_break_at_every_step_of_their_handshake(
    loop: str, keyring: Keyring | None
) -> None:
    async def attempt(steps: int, chunk_bytes: int, how: Break) -> bool:
        rings = {"a": keyring, "b": keyring} if keyring else None
        async with exchanges("a", "b", rings=rings) as (a, b):
            relay = Relay(b.address)
            a.links.send(b.name, relay.address, ping(a.name, 1))

            def is_complete() -> bool:
                return bool(b.numbers) and any(stream.heard for stream in a.links.streams())

            complete = await break_after(relay, steps, chunk_bytes, how, is_complete)

            def both_ways_work() -> bool:
                a.send(b, 2)
                b.send(a, 2)
                return 2 in a.numbers and 2 in b.numbers

            await soon(both_ways_work, f"a connection after a {how} at step {steps}")
            return complete

    async def scenario() -> None:
        for chunk_bytes, how in product(CHUNK_BYTES, BREAKS):
            steps = 0
            while not await attempt(steps, chunk_bytes, how):
                steps += 1
            assert steps > 3

    assert escaped_exceptions(loop, scenario) == []


@pytest.mark.slow
@pytest.mark.parametrize("loop", LOOPS)
def test_client_and_node_survive_a_break_at_every_step_of_a_call(
    loop: str, keyring: Keyring | None
) -> None:
    async def attempt(node: Exchange, steps: int, chunk_bytes: int, how: Break) -> bool:
        relay = Relay(node.address)
        client = PeerClient(relay.address, cluster="test", ring=keyring)
        call = asyncio.create_task(client.get(b"key"))
        complete = await break_after(relay, steps, chunk_bytes, how, call.done)
        response = await call
        await client.close()
        assert isinstance(response, Refusal)
        assert not complete or response.error == "stopped"
        return complete

    async def scenario() -> None:
        async with exchanges("a", rings={"a": keyring} if keyring else None) as (node,):
            serve_clients(node, FakeNode())
            for chunk_bytes, how in product(CHUNK_BYTES, BREAKS):
                steps = 0
                while not await attempt(node, steps, chunk_bytes, how):
                    steps += 1
            await soon(lambda: stream_count(node.links) == 0, "the end of every connection")

    assert escaped_exceptions(loop, scenario) == []


def call_frame(number: int) -> bytes:
    call = ClientCall(number, GetRequest(b"key"))
    return encode_frame(Packet("test", NOBODY, 0, 0, 0, False, call))


@pytest.mark.slow
@pytest.mark.parametrize("loop", LOOPS)
def test_answer_for_a_client_that_is_disconnecting_is_dropped(loop: str) -> None:
    async def scenario() -> None:
        async with exchanges("a") as (node,):
            sink = FakeNode(at_once=False)
            serve_clients(node, sink)
            with connect(node.address) as connection:
                connection.send(call_frame(1) + call_frame(2))
                await soon(lambda: len(sink.waiting) == 2, "both calls")
                break_connection(connection, "reset")
            await soon(lambda: not sink.waiting, "the end of both calls")
            assert sink.clients_gone == 1

    assert escaped_exceptions(loop, scenario) == []


@pytest.mark.slow
@pytest.mark.parametrize("loop", LOOPS)
def test_dialled_program_that_sends_first_leaves_no_connection_behind(loop: str) -> None:
    hello = Packet("test", NodeId("b"), 1, 0, 0, False, Hello(Address("127.0.0.1:0")))

    async def scenario() -> None:
        for frame in (call_frame(1), encode_frame(hello)):
            async with exchanges("a") as (node,):
                with addresses.bind_listener("127.0.0.1:0") as listener:
                    node.links.send(NOBODY, addresses.bound_address(listener), ping(node.name, 1))
                    accepted: list[socket.socket] = []
                    listener.setblocking(False)
                    while not accepted:
                        await turns(1)
                        with suppress(BlockingIOError):
                            accepted.append(listener.accept()[0])
                with accepted[0] as connection:
                    connection.send(frame)
                    await turns(10)
                await soon(lambda: node.lost and not stream_count(node.links), "the lost link")

    assert escaped_exceptions(loop, scenario) == []


@pytest.mark.slow
@pytest.mark.parametrize("loop", LOOPS)
def test_datagram_socket_works_after_send_errors(loop: str, keyring: Keyring | None) -> None:
    async def scenario() -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as unused:
            unused.bind(("127.0.0.1", 0))
            closed_port = addresses.bound_address(unused)
        rings = {"a": keyring, "b": keyring} if keyring else None
        async with exchanges("a", "b", rings=rings) as (a, b):
            # The first address causes an ICMP error, and the second causes EINVAL.
            for address in (closed_port, Address("127.0.0.1:0")) * 3:
                a.datagrams.send(b.name, address, ping(a.name, 1))
                await turns(3)
            a.send_datagram(b, 2)
            await soon(lambda: b.numbers == [2], "the datagram")

    assert escaped_exceptions(loop, scenario) == []
