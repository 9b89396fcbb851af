"""Test helpers that run the node-to-node transport on real sockets, and record its packets and
connection events.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from random import Random

from cluster.facts.node import DropReason
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import Compound, Hello, Message, Packet, Ping
from cluster.runtime.encryption import Keyring
from cluster.runtime.network import addresses
from cluster.runtime.network.datagrams import UdpTransport
from cluster.runtime.network.faults import TransportFaults
from cluster.runtime.network.links import LossReason, PeerLinks
from cluster.runtime.network.stream import FramedStream, FrameReader
from cluster.values.members import Address, NodeId


def ping(sender: NodeId, number: int, *, cluster: str = "test") -> Packet:
    return Packet(cluster, sender, 1, number, 0, traced=False, body=Ping(number, NodeId("x")))


class Exchange:
    """One node's sockets, with a record of every packet and connection event that they report."""

    def __init__(self, name: str, address: Address, keyring: Keyring | None = None) -> None:
        self.name = NodeId(name)
        self.address = address
        self.packets: list[tuple[int, Address]] = []
        self.bodies: list[Message | Compound] = []
        self.bytes_in = 0
        self.rejections: list[tuple[DropReason, str]] = []
        self.details: list[str] = []
        self.lost: list[tuple[Address, LossReason]] = []
        self.client_streams: list[FramedStream] = []
        self.reader: FrameReader | None = None
        """The handler for client connections. None simulates a node that has reached its maximum
        number of clients.
        """
        self.faults = TransportFaults(Random(1))
        greeting = Hello(address)
        hello = Packet("test", self.name, 1, 0, 0, traced=False, body=greeting)
        self.links = PeerLinks(address, hello, self, self.faults, keyring)
        self.datagrams = UdpTransport(self, self.faults, keyring, name=self.name)
        self.server: asyncio.Server | None = None

    # --- Driver interface ----------------------------------------------------------------------

    def arrived(self, packets: list[PacketReceived]) -> None:
        assert all(each.size > 0 for each in packets)
        self.packets += [(each.packet.number, each.source) for each in packets]
        self.bodies += [each.packet.body for each in packets]
        self.bytes_in += sum(each.size for each in packets)

    def datagram_from(self, name: NodeId, source: Address) -> None:
        self.links.on_peer_datagram(name, source)

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None:
        assert detail
        self.rejections.append((reason, peer))
        self.details.append(detail)

    def link_lost(self, address: Address, reason: LossReason) -> None:
        self.lost.append((address, reason))

    def client(self, stream: FramedStream) -> FrameReader | None:
        self.client_streams.append(stream)
        return self.reader

    # --- Test interface ------------------------------------------------------------------------

    def send(self, other: Exchange, number: int) -> None:
        self.links.send(other.name, other.address, ping(self.name, number))

    def send_datagram(self, other: Exchange, number: int) -> None:
        self.datagrams.send(other.name, other.address, ping(self.name, number))

    @property
    def numbers(self) -> list[int]:
        return [number for number, _ in self.packets]

    async def close(self) -> None:
        if self.server is not None:
            self.server.close()
        await self.links.close()
        self.datagrams.close()


@asynccontextmanager
async def exchanges(
    *names: str, rings: dict[str, Keyring] | None = None
) -> AsyncGenerator[list[Exchange]]:
    """Yield started transports, ordered by address.

    `rings` has the keyring of each node that uses one.
    """
    loop = asyncio.get_running_loop()
    pairs = sorted(
        (addresses.bind_udp_and_tcp("127.0.0.1:0") for _ in names),
        key=lambda pair: addresses.bound_address(pair[0]),
    )
    made: list[Exchange] = []
    for name, (udp, tcp) in zip(names, pairs, strict=True):
        keyring = (rings or {}).get(name)
        each = Exchange(name, addresses.bound_address(udp), keyring)
        await loop.create_datagram_endpoint(lambda each=each: each.datagrams, sock=udp)
        each.server = await loop.create_server(each.links.new_incoming_stream, sock=tcp)
        made.append(each)
    try:
        yield made
    finally:
        for each in made:
            await each.close()
        await asyncio.sleep(0.01)  # The transports close in the next iterations of the loop.


async def raw(address: Address) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    host, _, port = address.rpartition(":")
    return await asyncio.open_connection(host, int(port))


def stream_count(links: PeerLinks) -> int:
    """Return the number of open connections to peers."""
    return len(links._peer_by_stream)
