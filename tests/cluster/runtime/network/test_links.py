"""Tests of TCP links between nodes: connecting, sharing and reporting their loss."""

from __future__ import annotations

import asyncio
import socket

import pytest

from cluster.protocol.messages import (
    KINDS,
    ClientCall,
    Compound,
    GetRequest,
    Hello,
    Message,
    Packet,
    ReplicaRead,
    ReplicaValue,
    ReplicaWritten,
)
from cluster.protocol.records.versions import EMPTY
from cluster.protocol.wire import LENGTH_BYTES, encode_frame
from cluster.runtime import clock
from cluster.runtime.network import addresses, links
from cluster.runtime.network.faults import TransportFault
from cluster.runtime.network.stream import FramedStream
from cluster.values.members import Address, NodeId
from tests.cluster.runtime.broken_connections import turns
from tests.cluster.runtime.failures import raises_kind
from tests.cluster.runtime.network.linked_nodes import Exchange, exchanges, ping, raw, stream_count
from tests.cluster.runtime.soon import soon
from tests.support.loopback import TcpServer, never_respond


async def test_first_send_connects_and_the_reply_uses_the_same_link() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        a.send(b, 2)
        await soon(lambda: b.numbers == [1, 2])
        assert {source for _, source in b.packets} == {a.address}
        b.send(a, 3)
        await soon(lambda: a.packets == [(3, b.address)])
        assert stream_count(a.links) == stream_count(b.links) == 1


async def test_sends_in_one_loop_iteration_share_one_write(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 0)
        await soon(lambda: b.numbers == [0])
        chunks: list[int] = []
        received = FramedStream.data_received

        def counting(self: FramedStream, data: bytes) -> None:
            if self in b.links.streams():
                chunks.append(len(data))
            received(self, data)

        monkeypatch.setattr(FramedStream, "data_received", counting)
        for number in range(1, 101):
            a.send(b, number)
        await soon(lambda: len(b.numbers) == 101)
        assert len(chunks) == 1


async def test_replica_messages_are_batched() -> None:
    first, key = ReplicaRead(1, 5, b"k"), b"k"
    reads = [ReplicaRead(number, 5, key) for number in (2, 3, 4)]
    written = [ReplicaWritten(5), ReplicaWritten(6)]
    messages = [*reads, ReplicaValue(7, EMPTY), *written]
    async with exchanges("n1", "n2") as (a, b):

        def send(body: Message, *, traced: bool = False) -> None:
            packet = Packet("test", a.name, 1, 7, 8, traced, body)
            a.links.send(b.name, b.address, packet)

        send(first)
        await soon(lambda: b.bodies == [first])
        b.send(a, 1)
        await soon(lambda: a.numbers == [1])
        for body in messages:
            send(body)
        send(first, traced=True)
        shared = [Compound(tuple(reads)), messages[3], Compound(tuple(written))]
        await soon(lambda: b.bodies == [first, *shared, first])
        sent = a.links.sent_bytes.take_bytes_by_message_type()
        assert sum(sent.values()) == b.bytes_in + len(b.bodies) * LENGTH_BYTES
        assert sent.keys() == {KINDS[type(each)] for each in (first, *messages)}


async def test_refused_connection_is_reported_once_for_all_queued_messages() -> None:
    udp, tcp = addresses.bind_udp_and_tcp("127.0.0.1:0")
    gone = addresses.bound_address(tcp)
    udp.close()
    tcp.close()
    async with exchanges("n1") as (a,):
        for number in range(5):
            a.links.send(NodeId("x"), gone, ping(a.name, number))
        await soon(lambda: a.lost)
        assert a.lost == [(gone, "refused")]
        a.links.send(NodeId("x"), gone, ping(a.name, 9))
        await soon(lambda: len(a.lost) == 2)


async def test_self_connection_counts_as_refused() -> None:
    # On loopback, a connection to a free ephemeral port can get that same port as its source.
    async with exchanges("n1") as (a,):
        with socket.socket() as looped:
            looped.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            looped.bind(("127.0.0.1", 0))
            place = looped.getsockname()
            looped.connect(place)
            looped.setblocking(False)
            _, stream = await asyncio.get_running_loop().create_connection(
                lambda: FramedStream(a.links), sock=looped.dup()
            )
            assert stream.is_self_connection
            stream.abort()


async def test_peer_exit_is_reported_as_closed_and_then_refused() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        await soon(lambda: b.numbers == [1])
        b.send(a, 2)
        await soon(lambda: a.numbers == [2])
        await b.close()
        await soon(lambda: len(a.lost) == 2)
        assert a.lost == [(b.address, "closed"), (b.address, "refused")]


@pytest.mark.parametrize("steps", range(12))
async def test_exit_is_reported_as_refused_if_the_listening_socket_closes_last(steps: int) -> None:
    # The kernel closes the sockets of a killed process one by one, so a redial can still connect.
    async with exchanges("n1") as (a,):
        with addresses.bind_listener("127.0.0.1:0") as listener:
            address = addresses.bound_address(listener)
            await connect_and_greet(a, address)
            await soon(lambda: a.lost)
            await turns(steps)
        await soon(lambda: (address, "refused") in a.lost, "the refused connection")


async def test_peer_that_closes_every_connection_gets_a_limited_number_of_redials() -> None:
    accepted: list[asyncio.StreamWriter] = []

    async def close_at_once(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        accepted.append(writer)

    async with exchanges("n1") as (a,), TcpServer(close_at_once) as server:
        address = Address(server.address)
        await connect_and_greet(a, address)
        await soon(lambda: len(a.lost) > links.REDIALS_MAX)
        assert not a.links._peers[address].dialling
        assert len(accepted) == links.REDIALS_MAX


async def connect_and_greet(node: Exchange, address: Address) -> None:
    """Open a connection to the node as the peer that listens at `address`, and close it again."""
    _, writer = await raw(node.address)
    hello = Packet("test", NodeId("n2"), 1, 0, 0, False, Hello(address))
    writer.write(encode_frame(hello) + encode_frame(ping(NodeId("n2"), 1)))
    await soon(lambda: node.numbers == [1])
    writer.close()


async def test_close_includes_a_newly_established_link() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        await asyncio.sleep(0)
        ((_, attempt),) = a.links._dialler._attempts.values()
        while not attempt.done():  # noqa: ASYNC110 (before the dialler is notified)
            await asyncio.sleep(0)
        await a.links.close()
        assert attempt.result().closed


async def test_broken_link_is_reconnected() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        await soon(lambda: b.numbers == [1])
        b.send(a, 2)
        await soon(lambda: a.numbers == [2])
        for stream in list(b.links.streams()):
            stream.abort()
        await soon(lambda: a.lost == [(b.address, "closed")])
        a.send(b, 3)
        await soon(lambda: b.numbers == [1, 3])
        assert a.lost == [(b.address, "closed")]


async def test_simultaneous_connections_leave_one_link(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("cluster.runtime.network.peer_link.IDLE_S", 0.05)
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        b.send(a, 2)
        await soon(lambda: b.numbers == [1] and a.numbers == [2])
        await soon(lambda: stream_count(a.links) == 1 and stream_count(b.links) == 1)
        a.send(b, 3)
        b.send(a, 4)
        await soon(lambda: b.numbers == [1, 3] and a.numbers == [2, 4])
        assert a.lost == b.lost == []


async def test_a_peer_too_slow_to_read_loses_its_link(monkeypatch: pytest.MonkeyPatch) -> None:

    monkeypatch.setattr("cluster.runtime.network.stream.BACKLOG_BYTES_MAX", 100_000)
    with socket.create_server(("127.0.0.1", 0)) as stopped:
        address = addresses.bound_address(stopped)
        async with exchanges("n1") as (a,):
            body = ClientCall(1, GetRequest(b"k" * 60_000))
            packet = Packet("test", a.name, 1, 1, 0, traced=False, body=body)
            for _ in range(400):
                a.links.send(NodeId("n2"), address, packet)
                await asyncio.sleep(0)
                if a.lost:
                    break
            await soon(lambda: a.lost[:1] == [(address, "closed")])


async def test_an_oversized_frame_closes_the_link() -> None:
    async with exchanges("n1") as (a,):
        reader, writer = await raw(a.address)
        writer.write(b"\x7f\xff\xff\xff")
        assert await reader.read() == b""
        writer.close()
        assert [reason for reason, _ in a.rejections] == ["oversized"]


async def test_malformed_frame_is_dropped_and_the_link_stays_open() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        await soon(lambda: b.numbers == [1])
        (stream,) = a.links.streams()
        stream.write(b"\0\0\0\3abc")
        a.send(b, 2)
        await soon(lambda: b.numbers == [1, 2])
        assert [reason for reason, _ in b.rejections] == ["malformed"]


@pytest.mark.parametrize(
    ("packet", "reason", "data"),
    [
        (ping(NodeId("n9"), 1), "unknown", ()),
        (ping(NodeId("n9"), 1, cluster="other"), "foreign", ("n9", "other")),
    ],
)
async def test_peer_without_a_valid_hello_is_disconnected(
    packet: Packet, reason: str, data: tuple[str, ...]
) -> None:
    async with exchanges("n1") as (a,):
        reader, writer = await raw(a.address)
        writer.write(encode_frame(packet) * 3)
        assert await reader.read() == b""
        writer.close()
        assert [found for found, _ in a.rejections] == [reason]
        assert all(datum in a.details[0] for datum in data)
        assert a.packets == []


async def test_silent_connection_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.runtime.network.links.IDENTIFY_TIMEOUT_S", 0.05)
    async with exchanges("n1") as (a,):
        reader, writer = await raw(a.address)
        assert await reader.read() == b""
        writer.close()


async def test_message_to_an_invalid_address_is_dropped() -> None:
    async with exchanges("n1") as (a,):
        for nonsense in ("", "n2", "host.example:1", "1.2.3.4:99999", "1.2.3.4:-1", ":1", "::1"):
            a.links.send(NodeId("x"), Address(nonsense), ping(a.name, 1))
            a.datagrams.send(NodeId("x"), Address(nonsense), ping(a.name, 1))
        assert {reason for reason, _ in a.rejections} == {"unknown"}


async def test_peer_dialled_at_a_different_address_has_one_link() -> None:
    """Behind a load balancer or NAT, a node connects to a peer at an address other than the one
    that the peer advertises.
    """
    async with exchanges("n1", "n2") as (a, b):
        known = Address("192.0.2.7:7400")
        b.links.change_advertised_address(known)
        a.send(b, 1)
        await soon(lambda: b.numbers == [1])
        b.send(a, 2)
        await soon(lambda: a.packets == [(2, known)])
        a.links.send(b.name, known, ping(a.name, 3))
        await soon(lambda: b.numbers == [1, 3])
        assert stream_count(a.links) == stream_count(b.links) == 1
        assert a.lost == []


async def test_datagram_for_another_address_family_is_dropped_and_reported() -> None:
    async with exchanges("n1") as (a,):
        a.datagrams.send(NodeId("n2"), Address("[::1]:7400"), ping(a.name, 1))
        assert a.rejections == [("family", "[::1]:7400")]


async def test_datagrams_arrive_and_junk_is_counted() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send_datagram(b, 1)
        await soon(lambda: b.packets == [(1, a.address)])
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as junk:
            host, port = b.address.split(":")
            junk.sendto(b"junk", (host, int(port)))
            junk.sendto(bytes(2_000), (host, int(port)))
        await soon(lambda: len(b.rejections) == 2)
        assert [reason for reason, _ in b.rejections] == ["malformed", "oversized"]


def test_both_ports_have_the_same_number() -> None:
    udp, tcp = addresses.bind_udp_and_tcp("127.0.0.1:0")
    assert udp.getsockname() == tcp.getsockname()
    with raises_kind(addresses.BindError, "address-in-use"):
        addresses.bind_udp_and_tcp(addresses.bound_address(tcp))
    udp.close()
    tcp.close()


# --- Links that lose packets silently, which only a timeout can detect ---------------------------------


@pytest.fixture
def short_deadlines(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten the keep-alive interval to 20 ms and the response timeout to 200 ms."""
    monkeypatch.setattr("cluster.runtime.network.monitor.KEEPALIVE_INTERVAL_S", 0.02)
    monkeypatch.setattr("cluster.runtime.network.monitor.RESPONSE_TIMEOUT_US", 200_000)


class SilentPeer:
    """A peer on a real socket that completes the handshake and then never sends again."""

    def __init__(self) -> None:
        self.links = 0
        self.address = Address("")

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.links += 1
        await reader.read(65_536)
        hello = Hello(self.address)
        writer.write(encode_frame(Packet("test", NodeId("n9"), 1, 0, 0, False, hello)))
        await never_respond(reader, writer)

    async def __aenter__(self) -> SilentPeer:
        self._server = await TcpServer(self._serve).start()
        self.address = Address(self._server.address)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._server.stop()


@pytest.mark.usefixtures("short_deadlines")
async def test_unresponsive_link_is_closed_and_reconnected() -> None:
    async with SilentPeer() as peer, exchanges("n1") as (a,):
        a.links.send(NodeId("n9"), peer.address, ping(a.name, 1))
        await soon(lambda: peer.links == 1 and stream_count(a.links) == 1)
        await asyncio.sleep(0.05)
        a.links.send(NodeId("n9"), peer.address, ping(a.name, 2))
        await soon(lambda: peer.links == 2)
        assert a.lost[0] == (peer.address, "timeout")


@pytest.mark.usefixtures("short_deadlines")
async def test_receive_only_peer_keeps_the_link_alive(monkeypatch: pytest.MonkeyPatch) -> None:
    async with exchanges("n1", "n2") as (a, b):
        # The clock advances once per message, so a busy machine can't delay an acknowledgement.
        began = clock.now()
        for number in range(20):
            monkeypatch.setattr(clock, "now", lambda at=began + number * 20_000: at)
            a.send(b, number)
            await asyncio.sleep(0.02)
        await soon(lambda: len(b.numbers) == 20)
        assert a.lost == b.lost == []
        assert a.packets == []


async def test_datagram_from_the_peer_restarts_a_hung_connection_attempt(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("cluster.runtime.network.dialler.DIAL_LOST_US", 0)
    async with exchanges("n1", "n2") as (a, b):
        a.faults.apply(TransportFault("cut", (b.name,)))
        a.send(b, 1)
        await asyncio.sleep(0.01)  # The connection attempt hangs, as if its SYN was dropped.
        a.faults.apply(TransportFault("heal"))
        b.send_datagram(a, 7)
        await soon(lambda: b.numbers == [1])
        assert a.lost == []
