"""Tests of the dispatch of protocol messages to their handlers."""

from __future__ import annotations

from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.node.inbox import MESSAGE_HANDLERS
from cluster.protocol.effects import Persist, PutRecord
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import Compound, Message, ReplicaWrite
from cluster.protocol.records.versions import EMPTY, merge, put
from cluster.protocol.store.ring import partition_of
from cluster.values.members import Address
from tests.support.world import World

KEY = b"key"


def test_every_message_type_has_one_handler() -> None:
    assert set(MESSAGE_HANDLERS) == set(get_args(Message))


@pytest.mark.slow
def test_writes_in_one_packet_are_applied_in_order() -> None:
    world = World(3)
    world.until(world.agreed, 10, "a ring")
    partition = partition_of(KEY, 64)
    one, other = (put(EMPTY, {}, f"{n}.1.1", b"v", "text/plain", 5) for n in ("n2", "n3"))
    writes = tuple(ReplicaWrite(n, partition, KEY, v) for n, v in enumerate((one, other), 1))
    sent = next(packet for sender, _, packet in reversed(world.sent) if sender == "n2")
    packet = replace(sent, traced=False, body=Compound(writes), records=())
    effects = world.node("n1").handle(
        PacketReceived(packet, Address("10.0.0.2:7000"), 1), world.now
    )
    stored = [write for e in effects if isinstance(e, Persist) for write in e.writes]
    held = [write.record.versions for write in stored if isinstance(write, PutRecord)]
    assert held == [one, merge(one, other)]
