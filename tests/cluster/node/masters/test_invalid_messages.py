"""Tests that a node survives arbitrary messages about masters, terms and replicas."""

from __future__ import annotations

from collections.abc import Callable
from random import Random

import pytest

from cluster.config import ArchitectureName
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import (
    PROTOCOL,
    Accept,
    Accepted,
    CopyPage,
    CopyRequest,
    DeleteRequest,
    GetRequest,
    Heartbeat,
    HeartbeatAck,
    Message,
    Packet,
    PutRequest,
    ReadResponse,
    Refusal,
    Relay,
    Relayed,
    Vote,
    VoteRequest,
    WriteResponse,
)
from cluster.protocol.records.versions import Sibling, Versions
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered

ACTORS = ("n1.1.0", "x", "n1.zz.0", "..", "n9.7fffffffff.0", "a.b.c.d", "n1.-5.0")
SENDERS = (*FOUNDERS, "n9", "")


class Junk:
    """A generator of well-formed messages with random content."""

    def __init__(self, rng: Random) -> None:
        self.rng = rng

    def _any(self, *values: int) -> int:
        return self.rng.choice(values)

    def _number(self) -> int:
        return self._any(0, 1, 2, 3, -1, 2**53, self.rng.randrange(100))

    def _count(self) -> int:
        return self._any(0, 1, 2, 3, 5, 2**40)

    def _partition(self) -> int:
        return self._any(0, 1, 63, 64, 65_535)

    def _key(self) -> bytes:
        return self.rng.choice((b"", b"k", b"k" * 2_000, b"z"))

    def _versions(self) -> Versions:
        actor = self.rng.choice(ACTORS)
        siblings = tuple(
            Sibling(actor, self._any(1, 2, 2**53), self.rng.choice((b"v", None)), "", 0)
            for _ in range(self._any(0, 1, 1, 2))
        )
        return Versions({actor: self._any(1, 2**53)}, siblings)

    def _page(self) -> tuple[tuple[bytes, Versions], ...]:
        return tuple((self._key(), self._versions()) for _ in range(self._any(0, 1, 3)))

    def _flag(self) -> bool:
        return self.rng.random() < 0.5

    def body(self) -> Message:
        """Return one random message."""
        key, count, number = self._key, self._count, self._number
        requests = (PutRequest(key(), b"v"), GetRequest(key()), DeleteRequest(key()))
        answers = (
            Refusal(503, "a", "b"),
            WriteResponse("ok", (), 0, {}, 0),
            ReadResponse(self._versions(), (), 0),
        )
        makers: tuple[Callable[[], Message], ...] = (
            lambda: Relay(number(), self.rng.choice(requests)),
            lambda: Relayed(number(), self.rng.choice(answers)),
            lambda: Heartbeat(count(), count(), count()),
            lambda: HeartbeatAck(count(), count(), count()),
            lambda: Accept(number(), count(), count(), self._partition(), key(), self._versions()),
            lambda: Accepted(number(), count(), self.rng.choice(("", "no"))),
            lambda: VoteRequest(count(), self._flag()),
            lambda: Vote(count(), self._flag(), self._flag(), count()),
            lambda: CopyRequest(number(), count(), self._partition(), key()),
            lambda: CopyPage(number(), self._partition(), self._page(), self._flag(), count()),
        )
        return self.rng.choice(makers)()


def give(world: World, name: str, packet: Packet) -> None:
    host = world.host(name)
    world._deliver_input(host, PacketReceived(packet, host.address, 100))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("kind", ["single", "primary", "failover", "majority", "masterless"])
def test_random_master_messages_never_crash_a_node(kind: ArchitectureName, seed: int) -> None:
    print(f"seed {seed}")
    rng = Random(seed)
    junk = Junk(rng)
    cluster = Mastered(kind, seed)
    for number in range(600):
        name, sender = rng.choice(FOUNDERS), rng.choice(SENDERS)
        if cluster.world.host(name).node is None:
            # The node stopped, because a random message said that a newer process has its name.
            cluster.start(name)
        epoch = cluster.world.host(sender).disk.epoch if sender in FOUNDERS else 5
        packet = Packet(
            "masterless", NodeId(sender), epoch, number, 0, False, junk.body(), protocol=PROTOCOL
        )
        give(cluster.world, name, packet)
        if number % 20 == 0:
            cluster.wait(0.05)
    for name in FOUNDERS:
        if cluster.world.host(name).node is None:
            cluster.start(name)
    cluster.wait(2)
    assert all(cluster.world.host(name).node is not None for name in FOUNDERS)
