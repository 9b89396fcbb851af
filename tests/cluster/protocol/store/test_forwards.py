"""Tests of the outcome of a write that is forwarded more than once."""

from __future__ import annotations

import pytest

from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import (
    PROTOCOL,
    Forward,
    Forwarded,
    Packet,
    PutRequest,
    Refusal,
    WriteResponse,
)
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId
from tests.support.world import World

pytestmark = pytest.mark.slow


def test_write_is_indeterminate_if_only_the_second_forward_is_rejected() -> None:
    # Found by `sim --faults hell --seed 312`. The first replica that received the write might have
    # applied it, so a rejection by the second replica doesn't prove that the write failed.
    world = World(5)
    world.until(world.agreed, 10)
    ring = world.node("n1").placement.ring
    keys = (b"k%d" % number for number in range(999))
    key = next(k for k in keys if "n1" not in ring.owners[partition_of(k, ring.partitions)])
    owners = ring.owners[partition_of(key, ring.partitions)]
    for owner in owners:  # Cut the return path, so that the forwarded writes get no responses.
        world.cut(owner, "n1")
    request = world.ask("n1", PutRequest(key, b"v"))
    world.run(0.4)
    forwards = [(to, p.body) for _, to, p in world.sent if isinstance(p.body, Forward)]
    assert len(forwards) == 2
    second, forward = forwards[1]
    refusal = Forwarded(forward.number, Refusal(503, "no quorum", "not written: 1 of 2"))
    epoch = world.node(second).epoch
    packet = Packet(
        "masterless", second, epoch, 10**6, world.now, False, refusal, protocol=PROTOCOL
    )
    world.give(world.hosts[NodeId("n1")], PacketReceived(packet, world.hosts[second].address, 50))
    assert request not in world.replies
    world.until(lambda: request in world.replies, 3)
    answer = world.replies[request]
    assert isinstance(answer, WriteResponse)
    assert answer.outcome == "maybe written"


def test_timeout_of_a_forwarded_write_does_not_invent_a_quorum() -> None:
    world = World(5)
    world.until(world.agreed, 10)
    owners = world.owners(b"cat")
    entry = next(name for name in world.hosts if name not in owners)
    for owner in owners:
        world.cut(owner, entry)
    answer = world.call(entry, PutRequest(b"cat", b"v"))
    assert isinstance(answer, WriteResponse)
    assert answer.detail == "the write was forwarded, but no replica responded in time"
