"""Sends corrupt packets to simulated nodes, and checks for exceptions, queue overflows and memory growth.

    python -m tests.bench.fuzz [--packets 10000000] [--secret] [--seed 1]

The fuzzer mutates, truncates or concatenates real packets of nodes and clients, or generates random
ones, and passes them to a node's UDP handler. Packets that can still be decoded are delivered to
the nodes of a simulated cluster. With `--secret`, half of the packets are corrupted before
encryption, as a defective member would do, and half in transit.

Stored data grows legitimately, so the cluster is replaced every 100,000 packets. The sockets and
the encryption state last for the whole run.
"""

from __future__ import annotations

import argparse
import asyncio
import json
from collections import Counter
from itertools import count
from pathlib import Path
from random import Random
from secrets import token_hex
from tempfile import TemporaryDirectory
from time import process_time
from typing import Any, Final, cast

import msgspec
from msgspec.structs import replace

from cluster.config import DEMO, MS, SECOND
from cluster.facts.node import DropReason
from cluster.protocol.inputs import PacketReceived, PacketRejected
from cluster.protocol.messages import (
    ClientCall,
    Compound,
    DeleteRequest,
    GetRequest,
    Packet,
    PutRequest,
    UpdateRequest,
)
from cluster.protocol.records.crdt import CounterAdd, SetAdd
from cluster.protocol.wire import DATAGRAM_MARK, SealError, encode
from cluster.runtime.encryption import Keyring, SocketAddress
from cluster.runtime.network.datagrams import UdpTransport
from cluster.runtime.network.faults import TransportFaults
from cluster.runtime.network.sent_bytes import COMPOUNDED
from cluster.sim.clients.keys import KeyOperationLog
from cluster.sim.invariants.base import InvariantContext
from cluster.sim.invariants.nodes import QueueLimitInvariant
from cluster.sim.simulator import START, World
from cluster.values.members import Address, NodeId
from tests.bench.node_cost import PAGE_BYTES
from tests.bench.soak import NoDiskLost

CLUSTER_PACKETS: Final = 100_000
TURN: Final = 50
"""Number of packets to send before each advance of the simulated clock."""
SAMPLES: Final = 12
"""Number of sample packets to keep for each message type."""
GROWTH_MB_MAX: Final = 8.0
"""Maximum memory growth after the first fifth of the run, in megabytes."""
NAMES: Final = ("n1", "n2", "n3")
SENDER: Final[SocketAddress] = ("10.0.0.9", 7_000)


def formed(seed: int) -> World:
    """Return a cluster of three nodes that store some keys."""
    world = World(seed, DEMO)
    for name in NAMES:
        world.start(name, () if name == "n1" else ("n1",))
    world.run(START + 3 * SECOND)
    for number in range(20):
        world.ask("n1", PutRequest(b"key%d" % number, b"v"), lambda _answer: None)
    world.run(world.now + SECOND)
    return world


def sent_packets(seed: int) -> list[bytes]:
    """Return the packets of clients and nodes from a run in which one node is killed and restarted."""
    kinds: dict[str, list[bytes]] = {}

    def keep(packet: Packet) -> None:
        body = packet.body
        same = kinds.setdefault(type(body).__name__, [])
        if len(same) < SAMPLES:
            same.append(encode(packet))
            if type(body) in COMPOUNDED:
                same.append(encode(replace(packet, body=Compound((cast("Any", body),) * 2))))

    world = formed(seed)
    world.packet_watchers.append(lambda _host, packet: keep(packet))
    for asked in range(60):
        key = b"key%d" % asked
        requests = (PutRequest(key, b"v"), GetRequest(key), DeleteRequest(key), UpdateRequest(b"c%d" % asked, CounterAdd(1)), UpdateRequest(b"s%d" % asked, SetAdd(("a",))))  # fmt: skip
        for number, request in enumerate(requests):
            keep(Packet("", NodeId(""), 0, number, 0, False, ClientCall(number, request)))
            world.ask(NAMES[asked % 2], request, lambda _answer: None)
        if asked == 10:
            world.kill("n3")
        if asked == 40:
            world.start("n3", ("n1",))
        world.run(world.now + SECOND // 4)
    return [data for same in kinds.values() for data in same]


NUMBERS: Final = (0, 1, -1, 2**31, 2**53, 2**62, 2**63 - 1)


def damaged(rng: Random, packets: list[bytes]) -> bytes:
    data = bytearray(rng.choice(packets))
    how = rng.random()
    if how < 0.4 and data[:1] != DATAGRAM_MARK:
        return _other_values(rng, data)
    if how < 0.85:
        for _ in range(rng.randint(1, 4)):
            data[rng.randrange(len(data))] = rng.randrange(256)
    elif how < 0.9:
        del data[rng.randrange(len(data)) :]
    elif how < 0.95:
        data[rng.randrange(len(data)) :] = rng.choice(packets)
    else:
        data = bytearray(rng.randbytes(rng.randrange(200)))
    return bytes(data)


def _other_values(rng: Random, data: bytearray) -> bytes:
    """Corrupt a packet by replacing up to three of its fields with random values, usually of the
    same type. The result is still valid MessagePack.
    """
    packet = msgspec.msgpack.decode(data)
    for _ in range(rng.randint(1, 3)):
        inside = packet
        while True:
            place = rng.choice(list(inside) if isinstance(inside, dict) else range(len(inside)))
            value = inside[place]
            if not isinstance(value, list | dict) or not value:
                break
            inside = value
        inside[place] = _other_value(rng, value)
    return msgspec.msgpack.encode(packet)


def _other_value(rng: Random, value: object) -> object:
    match value:
        case _ if rng.random() < 0.05:
            return rng.choice((None, True, 1, "", b"", [], {}, 1.5))
        case bool():
            return not value
        case int():
            return rng.choice((*NUMBERS, value + 1, value - 1, value // 2, rng.randrange(300)))
        case str():
            return rng.choice(("", "n1", "n2", "n9", value + "x", value * 9, "10.0.0.7:7000"))
        case bytes():
            return rng.choice((b"", value * 9, rng.randbytes(rng.randrange(40))))
        case _:
            return rng.choice((value, [], 1))


class Socket(asyncio.DatagramTransport):
    """A fake socket that records the datagrams that are sent."""

    def __init__(self) -> None:
        super().__init__()
        self.sent: list[bytes] = []

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return ("10.0.0.1", 7_000) if name == "sockname" else default

    def is_closing(self) -> bool:
        return False

    def sendto(self, data: bytes, addr: object = None) -> None:
        self.sent.append(data)


class Fuzz:
    """The fuzzer. It passes corrupt packets to a real UDP handler, and delivers those that can be
    decoded to a simulated cluster.
    """

    def __init__(self, seed: int, ring: Keyring | None) -> None:
        self._rng = Random(seed)
        self._packets = sent_packets(seed)
        self._seeds = count(seed)
        self.said: Counter[str] = Counter()
        self.packets = 0
        self._socket = Socket()
        self._datagrams = UdpTransport(self, TransportFaults(self._rng), ring)
        self._datagrams.connection_made(self._socket)
        self._member = None if ring is None else ring.datagrams(self._put)
        self._begin()

    def _begin(self) -> None:
        self._world = formed(next(self._seeds))
        judged = InvariantContext(
            self._world, KeyOperationLog(), NoDiskLost(), DEMO.data.write_quorum
        )
        self._queues = QueueLimitInvariant(judged)

    # --- callbacks of the handler-------------------------------------------------------------------

    def arrived(self, packets: list[PacketReceived]) -> None:
        (event,) = packets
        self.said["taken"] += 1
        name = self._rng.choice(NAMES)
        host = self._world.host(name)
        if host.node is None:
            return
        if isinstance(event.packet.body, ClientCall):
            self._world.ask(name, event.packet.body.request, lambda _answer: None)
        self._world._deliver_input(host, event)

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None:
        self.said[reason] += 1
        host = self._world.host("n1")
        if host.node is not None:
            self._world._deliver_input(host, PacketRejected(reason, peer, detail))

    def datagram_from(self, name: NodeId, source: Address) -> None:
        pass

    # --- sending -----------------------------------------------------------------------------------

    def _put(self, data: bytes, _place: SocketAddress) -> None:
        self._datagrams.datagram_received(data, SENDER)

    def _send(self) -> None:
        member = self._member
        if member is None:
            self._put(damaged(self._rng, self._packets), SENDER)
            return
        if self._rng.random() < 0.5:
            self._put(member.encrypt(damaged(self._rng, self._packets), SENDER), SENDER)
        else:
            sealed = member.encrypt(self._rng.choice(self._packets), SENDER)
            self._put(damaged(self._rng, [sealed]), SENDER)
        answers, self._socket.sent = self._socket.sent, []
        for answer in answers:
            try:
                member.decrypt(answer, SENDER)
            except SealError:
                self.said["responses rejected"] += 1

    def play(self, packets: int) -> None:
        for _ in range(packets):
            self._send()
            self.packets += 1
            if self.packets % TURN == 0:
                self._world.run(self._world.now + 50 * MS)
                self._datagrams.refresh(changed=False)
                self._queues.check_periodically()
                self._revive()
            if self.packets % CLUSTER_PACKETS == 0:
                self._begin()

    def _revive(self) -> None:
        """Restart nodes that have exited. A node correctly exits if a valid packet says that it was
        replaced or forgotten.
        """
        for name in NAMES:
            host = self._world.host(name)
            if host.node is None:
                self.said["nodes exited"] += 1
                if host.halted is not None and host.halted.kind in ("forgotten", "newer-disk"):
                    self._world.wipe_disk(name)
                self._world.start(name, tuple(other for other in NAMES if other != name))


def resident_mb() -> float:
    return int(Path("/proc/self/statm").read_text().split()[1]) * PAGE_BYTES / 1e6


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("--packets", type=int, default=200_000)
    parser.add_argument("--secret", action="store_true", help="Use a cluster with a shared secret")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    with TemporaryDirectory() as folder:
        secret = Path(folder, "secret")
        secret.write_text(token_hex(32))
        fuzz = Fuzz(args.seed, Keyring(secret) if args.secret else None)
        resident = [resident_mb()]
        try:
            while fuzz.packets < args.packets:
                fuzz.play(min(CLUSTER_PACKETS, args.packets - fuzz.packets))
                resident.append(resident_mb())
                print(fuzz.packets, f"{resident[-1]:.1f} MB", dict(fuzz.said), flush=True)
        except KeyboardInterrupt:
            pass  # Ctrl-C ends the run, and the results so far are reported.
    growth_mb = resident[-1] - resident[len(resident) // 5]
    figures = {
        "packets": fuzz.packets,
        "secret": args.secret,
        "said": dict(fuzz.said),
        "resident_mb": round(resident[-1], 1),
        "growth_mb": round(growth_mb, 1),
        "cpu_s": round(process_time()),
    }
    print(json.dumps(figures))
    return 0 if growth_mb <= GROWTH_MB_MAX else 1


if __name__ == "__main__":
    raise SystemExit(main())
