"""Helpers that drive a single node with hand-made packets and timers."""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from cluster.config import DEMO, Config
from cluster.node.node import Node
from cluster.protocol.effects import Effect, Emit, Send
from cluster.protocol.inputs import Booted, PacketReceived, TimerFired
from cluster.protocol.messages import PROTOCOL, Ack, Gossip, Nack, Packet, Ping, PingReq, PushPull
from cluster.sim.disk import Disk
from cluster.values.members import NOBODY, Address, MemberRecord, MemberState, NodeId
from tests.support.world import START

ALIVE = MemberState.ALIVE
EPOCH = 1_000


def member_record(
    name: str,
    state: MemberState = ALIVE,
    incarnation: int = 0,
    accuser: NodeId = NOBODY,
    epoch: int = EPOCH,
) -> MemberRecord:
    return MemberRecord(
        NodeId(name),
        epoch,
        incarnation,
        state,
        Address(f"10.0.0.{name[1:]}:7000"),
        Address(f"10.0.0.{name[1:]}:8000"),
        accuser,
    )


def packet(
    sender: str, body: Ack | Gossip | Nack | Ping | PingReq | PushPull, *records: MemberRecord
) -> Packet:
    return Packet(
        "masterless", NodeId(sender), EPOCH, 1, 0, False, body, records, protocol=PROTOCOL
    )


class Lone:
    """A test harness that passes packets and timer events directly to a single node."""

    def __init__(self, *peers: str, config: Config = DEMO) -> None:
        self.now = START
        self.node = Node(
            NodeId("n1"),
            EPOCH,
            Address("10.0.0.1:7000"),
            Address("10.0.0.1:8000"),
            config,
            Disk(),
            Random(1),
        )
        self.node.handle(Booted((), 1), self.now)
        self.hear(packet(peers[0], Gossip(), *(member_record(p) for p in peers)))

    def hear(self, heard: Packet) -> list[Effect]:
        source = Address(f"10.0.0.{heard.sender[1:]}:7000")
        heard = replace(heard, identity=self.node.identity.cluster_id)
        return self.node.handle(PacketReceived(heard, source, 100), self.now)

    def fire(self, *timer: str, late_us: int = 0) -> list[Effect]:
        return self.node.handle(TimerFired(timer, self.now - late_us), self.now)

    def belief(self, name: str) -> MemberRecord:
        return self.node.members.records[NodeId(name)]


def sends(effects: list[Effect]) -> list[tuple[str, str]]:
    return [(s.to, type(s.packet.body).__name__) for s in effects if isinstance(s, Send)]


def facts(effects: list[Effect]) -> list[object]:
    return [e.fact.payload for e in effects if isinstance(e, Emit)]
