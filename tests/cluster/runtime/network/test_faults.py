"""Tests of transport faults: cuts, seeded packet loss and order-preserving delay."""

from __future__ import annotations

import asyncio
from random import Random
from time import monotonic

import pytest

from cluster.runtime.network.faults import Direction, FaultError, TransportFault, TransportFaults
from cluster.values.members import Address, NodeId
from tests.cluster.runtime.network.linked_nodes import exchanges, stream_count
from tests.cluster.runtime.soon import soon

N2, N3 = NodeId("n2"), NodeId("n3")
NOWHERE = Address("")


async def test_cut_drops_all_traffic_and_closes_no_connection() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        b.send(a, 1)
        await soon(lambda: a.numbers == b.numbers == [1])
        streams = stream_count(a.links)
        a.faults.apply(TransportFault("cut", (N2,)))
        a.send(b, 2)
        a.send_datagram(b, 2)
        b.send(a, 2)
        b.send_datagram(a, 2)
        await soon(lambda: len(a.rejections) >= 4)  # Keep-alive responses are dropped too.
        assert {reason for reason, _ in a.rejections} == {"cut"}
        assert a.numbers == b.numbers == [1]
        assert stream_count(a.links) == streams
        a.faults.apply(TransportFault("heal", (N2,)))
        a.send(b, 3)
        b.send_datagram(a, 3)
        await soon(lambda: b.numbers == a.numbers == [1, 3])
        assert a.lost == b.lost == []


@pytest.mark.parametrize("direction", ["in", "out"])
async def test_a_cut_may_be_one_way(direction: Direction) -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.faults.apply(TransportFault("cut", (N2,), direction))
        a.send_datagram(b, 1)
        b.send_datagram(a, 1)
        deaf, hears = (a, b) if direction == "in" else (b, a)
        await soon(lambda: a.rejections and hears.numbers == [1])
        assert deaf.numbers == []


async def test_connection_attempt_through_a_cut_times_out(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("cluster.runtime.network.dialler.DIAL_TIMEOUT_S", 0.05)
    async with exchanges("n1", "n2") as (a, b):
        a.faults.apply(TransportFault("cut", (N2,)))
        await b.close()
        a.send(b, 1)
        await soon(lambda: a.lost)
        assert a.lost == [(b.address, "timeout")]


async def test_disconnect_is_not_noticed_through_a_cut() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 1)
        await soon(lambda: b.numbers == [1])
        a.faults.apply(TransportFault("cut", (N2,)))
        await b.close()
        await soon(lambda: stream_count(a.links) == 0)
        assert a.lost == []


async def test_delay_preserves_order() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 0)
        await soon(lambda: b.numbers == [0])
        a.faults.apply(TransportFault("delay", (N2,), delay_ms=40))
        began = monotonic()
        for number in range(1, 6):
            a.send(b, number)
        a.faults.apply(TransportFault("heal"))
        a.send(b, 6)  # This frame queues behind the delayed frames, as in a TCP stream.
        await soon(lambda: len(b.numbers) == 7)
        assert b.numbers == list(range(7))
        assert monotonic() - began >= 0.039


async def test_frames_delayed_by_loss_are_sent_soon_after_healing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("cluster.runtime.network.links.RETRANSMIT_US", 10_000)
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 0)
        await soon(lambda: b.numbers == [0])
        a.faults.apply(TransportFault("loss", fraction=1.0))
        a.send(b, 1)  # With total packet loss, this frame would be delayed by 12.6 s.
        a.faults.apply(TransportFault("heal"))
        a.send(b, 2)
        a.links.on_faults_changed()
        a.send(b, 3)
        await soon(lambda: b.numbers == [0, 1, 2, 3])


async def test_frames_after_a_lost_frame_are_sent_with_it() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.send(b, 0)
        await soon(lambda: b.numbers == [0])
        a.faults.apply(TransportFault("loss", fraction=0.5))
        number = 0
        while not (held := [s.held_until for s in a.links.streams() if s.held_until]):
            number += 1
            a.send(b, number)
        for _ in range(100):
            number += 1
            a.send(b, number)
        assert [s.held_until for s in a.links.streams() if s.held_until] == held
        await soon(lambda: len(b.numbers) > number)
        assert b.numbers == list(range(number + 1))


async def test_delayed_datagrams_arrive() -> None:
    async with exchanges("n1", "n2") as (a, b):
        a.faults.apply(TransportFault("delay", delay_ms=10))
        a.send_datagram(b, 1)
        await asyncio.sleep(0)
        assert b.numbers == []
        await soon(lambda: b.numbers == [1])


def test_loss_drops_the_requested_fraction_deterministically() -> None:
    lots: list[list[bool]] = []
    for _ in range(2):
        faults = TransportFaults(Random(3))
        faults.apply(TransportFault("loss", (N2,), fraction=0.25))
        lots.append([faults.should_drop_datagram(N2, NOWHERE, "out") for _ in range(2_000)])
    assert lots[0] == lots[1]
    assert 0.2 < sum(lots[0]) / 2_000 < 0.3


@pytest.mark.parametrize("direction", ["in", "out"])
def test_loss_in_one_direction_spares_the_other(direction) -> None:
    faults = TransportFaults(Random(3))
    faults.apply(TransportFault("loss", direction=direction, fraction=1.0))
    lossy = [each for each in ("in", "out") if faults.should_drop_datagram(N2, NOWHERE, each)]
    assert lossy == [direction]
    assert bool(faults.delay_for_packet_us(N2, NOWHERE, is_tcp=True)) == (direction == "out")


def test_zero_for_all_peers_ends_the_rules_of_single_peers() -> None:
    faults = TransportFaults(Random(0))
    faults.apply(TransportFault("delay", (N2,), delay_ms=5))
    assert faults.apply(TransportFault("delay")) == (("delay", (N2,)),)
    assert not faults.active


def test_loss_only_delays_a_stream() -> None:
    faults = TransportFaults(Random(3))
    faults.apply(TransportFault("loss", fraction=1.0))
    assert faults.delay_for_packet_us(N2, NOWHERE, is_tcp=True) == 200_000 * (2**6 - 1)
    assert faults.delay_for_packet_us(N2, NOWHERE, is_tcp=False) == 0


def test_heal_returns_the_ended_faults_and_their_peers() -> None:
    faults = TransportFaults(Random(0))
    faults.apply(TransportFault("cut", (N2, N3)))
    faults.apply(TransportFault("loss", fraction=0.5))
    cut_n2, cut_n3, loss = faults.describe_active()
    assert (N2 in cut_n2, N3 in cut_n3, "50%" in loss) == (True, True, True)
    assert faults.apply(TransportFault("heal", (N2,))) == (("cut", (N2,)),)
    assert faults.describe_active() == (cut_n3, loss)
    assert faults.apply(TransportFault("heal")) == (("cut", (N3,)), ("loss", ()))
    assert faults.describe_active() == ()
    assert not faults.active
    assert faults.apply(TransportFault("heal")) == ()


@pytest.mark.parametrize(
    "fault",
    [
        TransportFault("loss", fraction=1.5),
        TransportFault("loss", fraction=float("nan")),
        TransportFault("delay", delay_ms=-1),
        TransportFault("delay", delay_ms=10**9),
        TransportFault("delay", direction="in", delay_ms=5),
        TransportFault("heal", direction="out"),
        TransportFault("kill"),
        TransportFault("cut", tuple(NodeId(f"n{i}") for i in range(2_000))),
    ],
)
def test_invalid_fault_is_rejected(fault: TransportFault) -> None:
    faults = TransportFaults(Random(0))
    with pytest.raises(FaultError):
        faults.apply(fault)
    assert not faults.active


def test_a_peer_may_be_named_by_its_address() -> None:
    faults = TransportFaults(Random(0))
    faults.apply(TransportFault("cut", (NodeId("127.0.0.1:7400"),)))
    assert faults.is_cut(NodeId(""), Address("127.0.0.1:7400"), "out")
    assert not faults.is_cut(N2, Address("127.0.0.1:7401"), "out")
