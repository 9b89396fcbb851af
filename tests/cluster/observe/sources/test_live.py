"""Tests of streaming events from fake nodes: node discovery, reconnection, lost events and
unresponsive nodes.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest
from aiohttp import web

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    FactsLost,
    FaultInjected,
    MemberChanged,
    MetricsReported,
    NodeStarted,
    SnapshotTaken,
    StallNoticed,
)
from cluster.facts.observer import HttpConnectionLost, HttpConnectionProbed, ProcessObserved
from cluster.observe.sources import live
from cluster.observe.sources.live import SILENCE_S, LiveSource
from cluster.observe.view.model import LAB, OBSERVER
from cluster.runtime.http_api.http_client import HANGS, REFUSES, TOKEN_FILE
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from cluster.values.observer.request_failures import RequestFailure
from cluster.values.snapshot import KnownMember, OperationRates
from cluster.version import VERSION
from tests.cluster.observe.sources.polling import take_cluster_snapshot, wait_for_facts
from tests.tui.story import table

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")


class Window:
    """A fake HTTP API that streams the events that the test supplies."""

    def __init__(self, name: NodeId) -> None:
        self.name = name
        self.epoch = 7
        self.seq = 0
        self.asked: list[str] = []
        """The query string of each connection."""
        self.known: list[tuple[NodeId, Address]] = []
        self.junk = b""
        self.silent = False
        self.address = Address("h:1")
        self._sockets: list[web.WebSocketResponse] = []
        self._runner: web.AppRunner | None = None

    async def open(self, port: int = 0) -> None:
        app = web.Application()
        app.router.add_get("/facts", self._facts)
        app.router.add_get("/healthz", self._health)
        self._runner = web.AppRunner(app, shutdown_timeout=0.05)
        await self._runner.setup()
        site = web.TCPSite(self._runner, "127.0.0.1", port)
        await site.start()
        self.address = Address(f"127.0.0.1:{self._runner.addresses[0][1]}")

    async def close(self) -> None:
        """Close the server as if its process had died."""
        for socket in list(self._sockets):
            await socket.close()
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None

    async def say(self, *payloads: Payload) -> None:
        await self._send([self.fact(p) for p in payloads])

    def fact(self, payload: Payload) -> Fact:
        self.seq += 1
        return Fact(self.name, self.epoch, self.seq, self.seq, self.seq, payload)

    def record(self) -> MemberRecord:
        return MemberRecord(
            self.name, self.epoch, 0, MemberState.ALIVE, Address("127.0.0.1:9"), self.address
        )

    async def _send(self, facts: list[Fact]) -> None:
        for socket in self._sockets:
            await socket.send_bytes(msgspec.msgpack.encode(facts))

    async def _health(self, _request: web.Request) -> web.Response:
        return web.Response(text="fine")

    async def _facts(self, request: web.Request) -> web.WebSocketResponse:
        self.asked.append(request.query_string)
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        if self.junk:
            await socket.send_bytes(self.junk)
        elif not request.query_string and not self.silent:
            await socket.send_bytes(msgspec.msgpack.encode([self.fact(self._snapshot())]))
        self._sockets.append(socket)
        try:
            async for _ in socket:
                pass
        finally:
            self._sockets.remove(socket)
        return socket

    def _snapshot(self) -> SnapshotTaken:
        members = [KnownMember(self.record(), 1, 0)]
        for name, window in self.known:
            record = MemberRecord(name, 7, 0, MemberState.ALIVE, Address("127.0.0.1:9"), window)
            members.append(KnownMember(record, 1, 1))
        return SnapshotTaken(
            self.name, 0, "demo", 1, Address("h:1"), self.address, 1, 2, 2, tuple(members),
            table((N1, N2)), 0, (), (), (), False, version=VERSION,
        )  # fmt: skip


PULSE = MetricsReported(
    250_000, 0, OperationRates(), {}, {}, {}, 1, 1, 0, 1, 0, (), {}, "v", "r", 1, 1
)


@asynccontextmanager
async def windows(*names: NodeId) -> AsyncGenerator[list[Window]]:
    opened = [Window(name) for name in names]
    for window in opened:
        await window.open()
    try:
        yield opened
    finally:
        for window in opened:
            await window.close()


@asynccontextmanager
async def following(*addresses: Address) -> AsyncGenerator[LiveSource]:
    source = LiveSource(addresses, now=iter(range(1, 10**6)).__next__)
    source.start()
    try:
        yield source
    finally:
        await source.close()


async def until(source: LiveSource, seen: Callable[[list[Fact]], bool]) -> list[Fact]:
    """Collect events from the source until they satisfy the condition."""
    facts: list[Fact] = []
    async with asyncio.timeout(60):
        while not seen(facts):
            await wait_for_facts(source, 10)
            facts += source.drain()
    return facts


async def soon(condition: Callable[[], bool]) -> None:
    """Run the event loop until the condition holds."""
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110 - other people's sockets have no event
            await asyncio.sleep(0)


def from_node(name: NodeId, kind: type[Payload]) -> Callable[[list[Fact]], bool]:
    return lambda facts: any(f.node == name and isinstance(f.payload, kind) for f in facts)


async def test_node_sends_its_snapshot_and_then_its_facts_in_order() -> None:
    async with windows(N1) as (window,), following(window.address) as source:
        facts = await until(source, from_node(N1, SnapshotTaken))
        await window.say(StallNoticed(1), StallNoticed(2))
        facts += await until(source, lambda more: len(more) >= 2)
        assert [f.seq for f in facts] == [1, 2, 3]


async def test_other_nodes_are_discovered_from_the_snapshot() -> None:
    async with windows(N1, N2) as (one, two):
        one.known = [(N2, two.address)]
        async with following(one.address) as source:
            facts = await until(source, from_node(N2, SnapshotTaken))
            assert {f.node for f in facts} == {N1, N2}


async def test_a_member_that_comes_later_is_followed_too() -> None:
    async with windows(N1, N3) as (one, three), following(one.address) as source:
        await until(source, from_node(N1, SnapshotTaken))
        await one.say(MemberChanged(three.record(), None, "gossip", N2))
        await until(source, from_node(N3, SnapshotTaken))


@pytest.mark.slow
async def test_lost_connection_is_reported_and_resumed_after_the_last_fact() -> None:
    async with windows(N1) as (window,), following(window.address) as source:
        await until(source, from_node(N1, SnapshotTaken))
        port = int(window.address.rsplit(":")[-1])
        await window.close()
        facts = await until(source, from_node(OBSERVER, HttpConnectionLost))
        (closed,) = [f for f in facts if f.node == OBSERVER]
        assert closed.payload == HttpConnectionLost(N1)
        assert closed.basis == "inferred"
        await window.open(port)
        await soon(lambda: len(window.asked) >= 2)
        assert window.asked == ["", "since=7.1"]


def move(old: Window, new: Window) -> MemberChanged:
    """Return the report that the process behind `old` now listens at the address of `new`."""
    record = msgspec.structs.replace(old.record(), incarnation=1, http_address=new.address)
    return MemberChanged(record, MemberState.ALIVE, "gossip", old.name)


def open_addresses(source: LiveSource) -> dict[NodeId | None, Address]:
    return {each.name: each.address for each in source.connections() if each.open}


async def report_for(seconds: int, *reporting: Window) -> None:
    for _ in range(2 * seconds):
        for window in reporting:
            await window.say(PULSE)
        await asyncio.sleep(0.5)


@pytest.mark.parametrize("is_closed", [False, True])
async def test_moved_node_is_resumed_at_its_new_address(is_closed: bool) -> None:
    async with windows(N1, N2, N2) as (one, old, new):
        one.known = [(N2, old.address)]
        async with following(one.address) as source:
            await until(source, from_node(N2, SnapshotTaken))
            if is_closed:
                await old.close()
            outdated = MemberChanged(old.record(), MemberState.ALIVE, "gossip", N3)
            await one.say(move(old, new), outdated)
            await report_for(6, one, new)
            assert open_addresses(source) == {N1: one.address, N2: new.address}
            assert new.asked[-1] == "since=7.1"
            assert len(source.connections()) == 2, "the old address gets no further token"


@pytest.mark.parametrize("is_reachable", [False, True])
async def test_working_stream_outlasts_a_move(is_reachable: bool) -> None:
    """A forwarded port or a `--map` can still lead to the node."""
    async with windows(N1, N1) as (old, new), following(old.address) as source:
        await until(source, from_node(N1, SnapshotTaken))
        if not is_reachable:
            await new.close()
        await old.say(move(old, new))
        await report_for(6, old, new)
        assert open_addresses(source) == {N1: old.address}
        assert [f.seq for f in source.drain() if f.node == N1] == list(range(2, old.seq + 1))


async def test_node_is_followed_to_the_address_that_a_peer_has_left() -> None:
    async with windows(N1, N2, N3, N3) as (one, two, three, spare):
        one.known = [(N2, two.address), (N3, three.address)]
        async with following(one.address) as source:
            await soon(lambda: len(open_addresses(source)) == 3)
            await three.close()
            await one.say(move(three, spare), move(two, three))
            await report_for(3, one, spare)
            three.name = N2
            await three.open(int(three.address.rpartition(":")[2]))
            await report_for(6, one, three, spare)
            assert open_addresses(source) == {N1: one.address, N2: three.address, N3: spare.address}


async def test_address_that_was_never_tried_does_not_suggest_a_route() -> None:
    async with windows(N1, N1) as (old, new), following(old.address) as source:
        await until(source, from_node(N1, SnapshotTaken))
        await old.say(move(old, new))
        await report_for(1, old)
        await old.close()
        await until(source, from_node(OBSERVER, HttpConnectionLost))
        assert source._routable_members() == {N1}


async def test_two_addresses_of_one_node_are_followed_once() -> None:
    async with windows(N1) as (window,):
        port = window.address.rsplit(":")[-1]
        async with following(window.address, Address(f"localhost:{port}")) as source:
            facts = await until(source, from_node(N1, SnapshotTaken))
            await soon(
                lambda: (
                    len(window.asked) == 2 and sum(line.open for line in source.connections()) == 1
                )
            )
            facts += source.drain()
            assert not any(isinstance(f.payload, HttpConnectionLost) for f in facts)


async def test_invalid_fact_stream_is_an_unreadable_response() -> None:
    async with windows(N1) as (window,):
        window.junk = b"\xc1 nonsense"
        async with following(window.address) as source:
            await soon(lambda: bool(source.connections()[0].refused))
            assert source.connections()[0].failure.kind == "unreadable"
            assert source.drain() == []


@pytest.mark.slow
async def test_temporarily_missing_token_file_is_read_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The token is missing while its file is being replaced."""
    token = tmp_path / "token"
    monkeypatch.setenv(TOKEN_FILE, str(token))
    async with windows(N1) as (one,), following(one.address) as source:
        (line,) = source.connections()
        await soon(lambda: line.failure is not None)
        token.write_text("a-token-of-somebody")
        await soon(lambda: line.open)


async def test_failure_and_recovery_of_new_connections_are_reported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(live, "PROBE_INTERVAL_S", 0.3)
    monkeypatch.setattr(live, "PROBE_RETRY_S", 0.01)
    async with windows(N1, N2) as (one, two):
        one.known = [(N2, Address("127.0.0.1:1"))]
        source = LiveSource([one.address], probe_http=True)
        source.start()
        try:
            facts = await until(source, from_node(OBSERVER, HttpConnectionProbed))
            assert HttpConnectionProbed(N2, REFUSES) in [fact.payload for fact in facts]
            await one.say(MemberChanged(two.record(), None, "gossip", N2))
            facts = await until(source, from_node(OBSERVER, HttpConnectionProbed))
            assert HttpConnectionProbed(N2) in [fact.payload for fact in facts]
        finally:
            await source.close()


CAUSES = {HANGS: RequestFailure("timeout"), REFUSES: RequestFailure("refused")}


async def test_exit_of_a_hung_node_is_reported_after_it_was_declared_dead(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    failures: dict[Address, str] = {}

    async def probe(_session: object, address: Address, _timeout_s: float) -> RequestFailure | None:
        return CAUSES.get(failures.get(address, ""))

    monkeypatch.setattr(live, "PROBE_INTERVAL_S", 0.01)
    monkeypatch.setattr(live, "PROBE_RETRY_S", 0.01)
    monkeypatch.setattr(live, "probe_http_api", probe)
    async with windows(N1, N2) as (one, two):
        one.known, failures[two.address] = [(N2, two.address)], HANGS
        two.silent = True
        source = LiveSource([one.address], probe_http=True)
        source.start()
        try:
            await until(source, from_node(OBSERVER, HttpConnectionProbed))
            dead = msgspec.structs.replace(two.record(), state=MemberState.DEAD)
            await one.say(MemberChanged(dead, MemberState.ALIVE, "gossip", N1))
            await until(source, from_node(N1, MemberChanged))
            failures[two.address] = REFUSES
            facts = await until(source, from_node(OBSERVER, HttpConnectionProbed))
            assert HttpConnectionProbed(N2, REFUSES) in [fact.payload for fact in facts]
        finally:
            await source.close()


@pytest.mark.parametrize("later", ["", REFUSES])
async def test_a_node_that_is_dead_before_its_first_probe_is_reported_as_hung(
    monkeypatch: pytest.MonkeyPatch, later: str
) -> None:
    failures: dict[Address, str] = {}

    async def probe(_session: object, address: Address, _timeout_s: float) -> RequestFailure | None:
        return CAUSES.get(failures.get(address, ""))

    monkeypatch.setattr(live, "probe_http_api", probe)
    async with windows(N1, N2) as (one, two):
        failures[two.address], two.silent = HANGS, True
        source = LiveSource([one.address], probe_http=True)
        source.start()
        try:
            await until(source, from_node(N1, SnapshotTaken))
            dead = msgspec.structs.replace(two.record(), state=MemberState.DEAD)
            await one.say(MemberChanged(dead, None, "gossip", N1))
            facts = await until(source, from_node(OBSERVER, HttpConnectionProbed))
            assert HttpConnectionProbed(N2, HANGS) in [fact.payload for fact in facts]
            failures[two.address] = later
            await one.say(MemberChanged(two.record(), MemberState.DEAD, "gossip", N1))
            facts = await until(source, from_node(OBSERVER, HttpConnectionProbed))
            assert HttpConnectionProbed(N2, later) in [fact.payload for fact in facts]
        finally:
            await source.close()


def test_loopback_address_of_a_remote_node_is_not_probed() -> None:
    def told(gossip: str, window: str) -> MemberRecord:
        return MemberRecord(N1, 7, 0, MemberState.ALIVE, Address(gossip), Address(window))

    assert live.has_usable_http_address(told("127.0.0.1:1", "127.0.0.1:2"))
    assert live.has_usable_http_address(told("10.0.0.1:1", "10.0.0.1:2"))
    assert not live.has_usable_http_address(told("10.0.0.1:1", "127.0.0.1:2"))
    assert not live.has_usable_http_address(told("10.0.0.1:1", ""))
    assert live.is_port_forwarded("127.0.0.1:9000", "127.0.0.1:7400"), "by ssh -L, say"
    assert not live.is_port_forwarded("n1.example:7400", "10.0.0.1:7400")


async def test_unreachable_address_does_not_raise() -> None:
    async with following(Address("127.0.0.1:1")) as source:
        await soon(lambda: bool(source.connections()[0].refused))
        assert source.drain() == []


async def test_address_observed_by_the_lab_is_followed() -> None:
    async with windows(N1) as (window,), following() as source:
        seen = ProcessObserved(N1, "running", 5, window.address)
        source.learn_address_from(Fact(LAB, 1, 1, 1, 1, seen))
        source.learn_address_from(Fact(LAB, 1, 2, 2, 2, FaultInjected("kill", N2)))
        await until(source, from_node(N1, SnapshotTaken))


async def test_overflow_drops_facts_reports_the_loss_and_resubscribes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(live, "FACTS_MAX", 10)
    async with windows(N1) as (window,), following(window.address) as source:
        await until(source, from_node(N1, SnapshotTaken))
        await window.say(*(StallNoticed(i) for i in range(14)))
        facts = await until(source, from_node(N1, SnapshotTaken))
        assert facts[0].payload == FactsLost(11)


async def test_run_delivers_facts_until_cancelled() -> None:
    taken: asyncio.Queue[Fact] = asyncio.Queue()
    async with windows(N1) as (window,):
        source = LiveSource((window.address,))
        task = asyncio.create_task(source.run(taken.put_nowait))
        async with asyncio.timeout(60):
            fact = await taken.get()
        assert isinstance(fact.payload, SnapshotTaken)
        task.cancel()
        async with asyncio.timeout(60):
            await asyncio.wait([task])


async def test_silent_node_does_not_delay_shutdown() -> None:
    async with windows(N1) as (window,):
        window.silent = True
        source = LiveSource((window.address,))
        source.start()
        await soon(lambda: bool(window.asked))
        async with asyncio.timeout(SILENCE_S / 2):
            await source.close()


async def test_cluster_snapshot_lists_all_nodes_and_unreachable_addresses() -> None:
    async with windows(N1, N2) as (one, two):
        gone = Address("127.0.0.1:1")
        one.known = [(N2, two.address), (N3, gone)]
        poll = await take_cluster_snapshot((one.address,), needs_metrics=False)
        assert set(poll.view.nodes) == {N1, N2, N3}
        assert poll.unreachable == (gone,)
        assert not poll.view.nodes[N3].connected


async def test_cluster_snapshot_can_wait_for_the_first_pulse() -> None:
    async with windows(N1) as (window,):
        read_only = asyncio.create_task(take_cluster_snapshot((window.address,), timeout_s=10))
        await soon(lambda: bool(window.asked))
        await window.say(NodeStarted("demo", 1, 0), PULSE)
        poll = await read_only
        assert poll.view.nodes[N1].view_digest == "v"


async def test_message_for_a_server_that_sends_no_facts() -> None:
    async with windows(N1) as (window,):
        window.junk = b"\xc1 nonsense"
        async with following(window.address) as source:
            await soon(lambda: bool(source.connections()[0].refused))
            assert source.connections()[0].refused.startswith(
                "the response is not a valid fact stream: "
            )
