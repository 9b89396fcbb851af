"""Tests that the driver performs the I/O that a node's state machine requests in order, and stops
at the first internal error.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random

import pytest

from cluster.config import DEMO
from cluster.facts.envelope import Fact
from cluster.facts.node import NodeStopped
from cluster.protocol.effects import (
    CancelTimer,
    Effect,
    Emit,
    Halt,
    Persist,
    PutMeta,
    Reply,
    Send,
    SetTimer,
)
from cluster.protocol.inputs import (
    FaultChanged,
    Input,
    JoinCommand,
    PacketReceived,
    PacketRejected,
    Persisted,
    ProcessMeasured,
    Request,
    RequestAbandoned,
    RequestId,
    RequestReceived,
    RequestRefused,
    SnapshotQuery,
    TimerFired,
)
from cluster.protocol.messages import (
    PROTOCOL,
    ClientAnswer,
    ClientCall,
    Compound,
    GetRequest,
    Packet,
    Ping,
    PutRequest,
    Refusal,
    RoomRequest,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.wire import DATAGRAM_MARK, Deframer, decode, encode_frame
from cluster.runtime import clock
from cluster.runtime.driver import Driver
from cluster.runtime.http_api import client as client_module
from cluster.runtime.http_api.client import PeerClient
from cluster.runtime.network import addresses
from cluster.runtime.storage.store import Store
from cluster.values.members import Address, NodeId
from tests.cluster.runtime.soon import soon

N1 = NodeId("n1")
REFUSAL = Refusal(418, "teapot", "short and stout")

Script = Callable[[Input, int], list[Effect]]


class ScriptedMachine:
    """A fake node state machine that records its inputs, and returns the I/O requests that the test
    has specified.
    """

    def __init__(self, script: Script) -> None:
        self.inputs: list[Input] = []
        self.script = script

    def handle(self, event: Input, now: int) -> list[Effect]:
        self.inputs.append(event)
        return self.script(event, now)

    def of(self, kind: type[Input]) -> list[Input]:
        return [event for event in self.inputs if isinstance(event, kind)]


class RunningDriver(Driver):
    """A driver that runs a scripted state machine with real sockets and a real disk."""

    machine: ScriptedMachine
    gossip: Address


@asynccontextmanager
async def running_driver(path: Path, script: Script) -> AsyncGenerator[RunningDriver]:
    store = Store(path, "n1", "test", 64)
    driver = RunningDriver(N1, DEMO, store, Random(0))
    driver.machine = ScriptedMachine(script)
    udp, tcp = addresses.bind_udp_and_tcp("127.0.0.1:0")
    driver.gossip = addresses.bound_address(tcp)
    await driver.start(driver.machine, udp, tcp, driver.gossip)
    try:
        yield driver
    finally:
        await driver.stop()
        await asyncio.sleep(0.01)


def fact(seq: int) -> Fact:
    return Fact(N1, 1, seq, 0, 0, NodeStopped("x"))


async def test_input_caused_by_an_effect_is_queued(tmp_path: Path) -> None:
    depth = 0

    def script(event: Input, _now: int) -> list[Effect]:
        nonlocal depth
        depth += 1
        assert depth == 1
        depth -= 1
        if isinstance(event, ProcessMeasured) and event.lag_us == 0:
            # Neither message can be sent, which the driver reports immediately.
            nowhere = Packet("test", N1, 1, 1, 0, traced=False, body=Ping(1, N1), protocol=PROTOCOL)
            bad = Send(NodeId("x"), Address("nowhere"), "datagram", nowhere)
            return [bad, Emit(fact(1)), bad, Emit(fact(2))]
        return []

    async with running_driver(tmp_path, script) as driver:
        driver.handle_inputs(ProcessMeasured(0, 0))
        assert len(driver.machine.inputs) == 3
        assert [f.seq for f in driver.log.read(0, 9)] == [1, 2]


async def test_timers_fire_in_order_once_and_never_early(tmp_path: Path) -> None:
    fired: list[tuple[str, int]] = []

    def script(event: Input, now: int) -> list[Effect]:
        if isinstance(event, TimerFired):
            fired.append((event.timer[0], now - event.due))
            return []
        return [
            SetTimer(("late",), now + 30_000),
            SetTimer(("early",), now + 10_000),
            SetTimer(("moved",), now + 5_000),
            SetTimer(("moved",), now + 20_000),
            SetTimer(("cancelled",), now + 1_000),
            CancelTimer(("cancelled",)),
            CancelTimer(("never set",)),
        ]

    async with running_driver(tmp_path, script) as driver:
        driver.handle_inputs(ProcessMeasured(0, 0))
        await soon(lambda: len(fired) == 3)
        assert [name for name, _ in fired] == ["early", "moved", "late"]
        assert all(late >= 0 for _, late in fired)


@pytest.mark.slow
async def test_cancelled_timers_do_not_accumulate(tmp_path: Path) -> None:
    async with running_driver(tmp_path, lambda _event, _now: []) as driver:
        timers = driver._timers
        for number in range(10_000):
            timers.set((str(number),), clock.now() + 10**9)
            timers.cancel((str(number),))
        assert len(timers._heap) < 1_000


async def test_the_process_is_measured_just_before_each_pulse(tmp_path: Path) -> None:
    def script(event: Input, now: int) -> list[Effect]:
        return [SetTimer(("pulse",), now + 1_000)] if isinstance(event, Persisted) else []

    async with running_driver(tmp_path, script) as driver:
        driver.handle_inputs(Persisted(0))
        await soon(lambda: driver.machine.of(TimerFired))
        measured, fired = driver.machine.inputs[-2:]
        assert isinstance(measured, ProcessMeasured)
        assert isinstance(fired, TimerFired)
        assert measured.resident_bytes > 1_000_000
        assert measured.lag_us >= 0


async def test_completed_persist_is_reported(tmp_path: Path) -> None:
    def script(event: Input, _now: int) -> list[Effect]:
        return [Persist(7, (PutMeta("m", b"x"),))] if isinstance(event, ProcessMeasured) else []

    async with running_driver(tmp_path, script) as driver:
        driver.handle_inputs(ProcessMeasured(0, 0))
        await soon(
            lambda: driver.machine.of(Persisted) == [Persisted(7, "", driver._store.commit_count)]
        )


def answer_with(response: Refusal | Fact | None) -> Script:
    def script(event: Input, _now: int) -> list[Effect]:
        return [Reply(event.id, response)] if isinstance(event, RequestReceived) else []

    return script


async def test_request_returns_its_response(tmp_path: Path) -> None:
    async with running_driver(tmp_path, answer_with(REFUSAL)) as driver:
        assert await driver.request(JoinCommand(Address("127.0.0.1:1"))) == REFUSAL


async def test_a_cancelled_request_is_abandoned(tmp_path: Path) -> None:
    async with running_driver(tmp_path, lambda _event, _now: []) as driver:
        asking = asyncio.ensure_future(driver.request(SnapshotQuery()))
        await soon(lambda: driver.machine.of(RequestReceived))
        asking.cancel()
        await soon(lambda: driver.machine.of(RequestAbandoned) == [RequestAbandoned(RequestId(1))])


async def test_open_requests_fail_when_the_node_halts(tmp_path: Path) -> None:
    def script(event: Input, _now: int) -> list[Effect]:
        return [Halt("done", failed=False)] if isinstance(event, ProcessMeasured) else []

    async with running_driver(tmp_path, script) as driver:
        asking = asyncio.ensure_future(driver.request(SnapshotQuery()))
        await soon(lambda: driver.machine.of(RequestReceived))
        driver.handle_inputs(ProcessMeasured(0, 0))
        answer = await asking
        assert isinstance(answer, Refusal)
        assert answer.status == 503
        assert driver.halted.result() == Halt("done", failed=False)
        seen = len(driver.machine.inputs)
        driver.handle_inputs(ProcessMeasured(0, 0))
        assert len(driver.machine.inputs) == seen
        assert await driver.request(SnapshotQuery()) == answer


@pytest.mark.parametrize(
    ("request_", "expected"),
    [
        (UpdateRequest(b"k", CounterAdd(1)), "maybe written"),
        (PutRequest(b"k", b"v"), "maybe written"),
        (RoomRequest("quiz", "call", b"{}"), "unknown"),
        (GetRequest(b"k"), "stopped"),
    ],
)
async def test_halt_makes_pending_writes_unknown_and_rejects_later_ones(
    tmp_path: Path, request_: Request, expected: str
) -> None:
    def outcome(answer: object) -> str:
        return answer.outcome if isinstance(answer, WriteResponse) else getattr(answer, "error", "")

    def script(event: Input, _now: int) -> list[Effect]:
        return [Halt("done", failed=False)] if isinstance(event, ProcessMeasured) else []

    async with running_driver(tmp_path, script) as driver:
        asking = asyncio.ensure_future(driver.request(request_))
        await soon(lambda: driver.machine.of(RequestReceived))
        driver.handle_inputs(ProcessMeasured(0, 0))
        assert outcome(await asking) == expected
        assert outcome(await driver.request(request_)) == "stopped"


async def test_defect_is_logged_once_and_halts_the_driver(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    def script(event: Input, _now: int) -> list[Effect]:
        if isinstance(event, ProcessMeasured):
            raise ZeroDivisionError("half done")
        return []

    async with running_driver(tmp_path, script) as driver:
        driver.handle_inputs(ProcessMeasured(0, 0))
        driver.handle_inputs(Persisted(1))
        assert driver.halted.result().failed
        assert driver.machine.inputs == [ProcessMeasured(0, 0)]
        assert caplog.text.count("ZeroDivisionError: half done") == 1


async def test_node_is_notified_when_a_fault_starts_and_ends(tmp_path: Path) -> None:
    async with running_driver(tmp_path, lambda _event, _now: []) as driver:
        n2 = NodeId("n2")
        (description,) = driver.fault("cut", (n2,), "both", 0, 0)
        assert n2 in description
        assert driver.fault("heal", (), "both", 0, 0) == ()
        assert driver.machine.of(FaultChanged) == [
            FaultChanged("cut", (n2,), description, False, (description,)),
            FaultChanged("cut", (n2,), "", True, ()),
        ]


# --- Clients on the gossip port ---------------------------------------------------------------------


def call(number: int, *, cluster: str = "") -> bytes:
    body = ClientCall(number, GetRequest(b"k"))
    return encode_frame(Packet(cluster, NodeId(""), 0, number, 0, traced=False, body=body))


async def answers(reader: asyncio.StreamReader, count: int) -> dict[int, Refusal]:
    deframer = Deframer()
    found: dict[int, Refusal] = {}
    while len(found) < count:
        data = await reader.read(65_536)
        assert data, "the connection was closed"
        for frame in deframer.feed(data):
            body = decode(frame).body
            for answer in body.messages if isinstance(body, Compound) else (body,):
                assert isinstance(answer, ClientAnswer)
                assert isinstance(answer.response, Refusal)
                found[answer.number] = answer.response
    return found


async def test_responses_carry_the_numbers_of_their_calls(tmp_path: Path) -> None:
    async with running_driver(tmp_path, answer_with(REFUSAL)) as driver:
        host, port = driver.gossip.split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(call(900) + call(7))
        writer.write(call(8, cluster="masterless"))
        assert await answers(reader, 3) == {900: REFUSAL, 7: REFUSAL, 8: REFUSAL}
        writer.close()


async def test_calls_and_responses_are_batched_if_both_ends_support_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    bodies: list[object] = []

    def recording_decode(data: memoryview) -> Packet:
        packet = decode(data)
        bodies.append(packet.body)
        return packet

    monkeypatch.setattr("cluster.runtime.network.clients.decode", recording_decode)
    monkeypatch.setattr(client_module, "decode", recording_decode)
    async with running_driver(tmp_path, answer_with(REFUSAL)) as driver:
        client = PeerClient(driver.gossip)
        assert await client.get(b"k") == REFUSAL
        assert type(bodies[-1]) is ClientAnswer
        bodies.clear()
        assert await asyncio.gather(*[client.get(b"k") for _ in range(3)]) == [REFUSAL] * 3
        assert [type(body) for body in bodies] == [Compound, Compound]
        await client.close()


async def test_malformed_call_does_not_affect_other_calls_in_its_packet(tmp_path: Path) -> None:
    async with running_driver(tmp_path, answer_with(REFUSAL)) as driver:
        client = PeerClient(driver.gossip, timeout_s=0.2)
        assert await client.get(b"k") == REFUSAL
        bad, good = await asyncio.gather(client.get(b"k", r=1_000), client.get(b"k"))
        assert good == REFUSAL
        assert isinstance(bad, Refusal)
        assert bad.error == "no answer"
        assert [event for event in driver.machine.inputs if isinstance(event, PacketRejected)]
        await client.close()


async def test_calls_are_abandoned_when_the_client_disconnects(tmp_path: Path) -> None:
    async with running_driver(tmp_path, lambda _event, _now: []) as driver:
        host, port = driver.gossip.split(":")
        _, writer = await asyncio.open_connection(host, int(port))
        writer.write(call(1) + call(2))
        await soon(lambda: len(driver.machine.of(RequestReceived)) == 2)
        writer.close()
        await soon(lambda: len(driver.machine.of(RequestAbandoned)) == 2)


async def test_too_many_open_calls_on_one_connection_are_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cluster.runtime.network.clients.CALLS_OPEN_MAX", 3)
    async with running_driver(tmp_path, lambda _event, _now: []) as driver:
        host, port = driver.gossip.split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(b"".join(call(number) for number in range(5)))
        assert {number: r.error for number, r in (await answers(reader, 2)).items()} == {
            3: "overload",
            4: "overload",
        }
        assert [event.code for event in driver.machine.of(RequestRefused)] == ["overload"] * 2
        writer.close()


async def test_connection_that_sends_hello_is_a_peer(tmp_path: Path) -> None:
    from cluster.protocol.messages import Hello

    async with running_driver(tmp_path, lambda _event, _now: []) as driver:
        host, port = driver.gossip.split(":")
        _, writer = await asyncio.open_connection(host, int(port))
        there = Address("127.0.0.1:9")
        hello = Packet("masterless", NodeId("n9"), 1, 0, 0, traced=False, body=Hello(there))
        ping = Packet(
            "masterless", NodeId("n9"), 1, 1, 0, traced=False, body=Ping(1, N1), protocol=PROTOCOL
        )
        writer.write(encode_frame(hello) + encode_frame(ping))
        await soon(lambda: driver.machine.of(PacketReceived))
        (received,) = driver.machine.of(PacketReceived)
        assert isinstance(received, PacketReceived)
        assert (received.packet, received.source) == (ping, there)
        writer.close()


async def test_the_code_of_a_seal_error_reaches_the_node(tmp_path: Path) -> None:
    async with running_driver(tmp_path, lambda _event, _now: []) as driver:
        host, _, port = driver.gossip.rpartition(":")
        with socket.socket(type=socket.SOCK_DGRAM) as peer:
            peer.sendto(DATAGRAM_MARK + bytes(64), (host, int(port)))
        await soon(lambda: driver.machine.of(PacketRejected))
        (rejected,) = driver.machine.of(PacketRejected)
        assert (rejected.reason, rejected.code, type(rejected.detail)) == (
            "secret",
            "no-secret",
            str,
        )
