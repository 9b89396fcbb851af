"""Tests of the followed key on real nodes: polling, and the demo's background writes."""

from __future__ import annotations

import asyncio
from base64 import b64encode
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cluster.client.demo_key.writer import CONTENT_TYPE, DemoKeyWriter, WriterOrder
from cluster.facts.envelope import Fact
from cluster.facts.observer import CopyObserved, KeyFollowed
from cluster.lab.demo import Demo
from cluster.lab.options import DemoOptions
from cluster.lab.readiness import has_rejoined
from cluster.observe.details.key_copies import NodeCopy, key_copies
from cluster.observe.fold.fold import fold
from cluster.observe.sources.copy_poller import CopyPoller, _NodeQueries
from cluster.observe.sources.demo import DemoSource
from cluster.observe.sources.live import LiveSource
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.model import ClusterView, NodeView
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import GetRequest, ReadResponse
from cluster.protocol.records.versions import EMPTY
from cluster.runtime import clock
from cluster.runtime.http_api.http_client import HttpApiClient, key_url_path
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.fault_actions import FaultAction
from cluster.values.members import Address, NodeId
from cluster.values.replicas import ReplicaJson, SiblingJson
from tests.cluster.runtime.http_api.fake_node import FakeNode, window
from tui.dashboard.key_tab.key_inspector import could_read_repair

N1, N2 = NodeId("n1"), NodeId("n2")
KEY = "demo/cart"
DEADLINE_S = 60


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(DEADLINE_S):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.02)


async def test_poller_sends_only_local_reads_of_the_followed_key_and_reports_changes() -> None:
    requests: list[Request] = []
    facts: list[KeyFollowed | CopyObserved] = []

    def answer(request: Request) -> Response:
        requests.append(request)
        return ReadResponse(EMPTY, (N1,), 0, hints_for=(N2,))

    node = FakeNode()
    node.answer = answer
    async with window(node) as address:
        poller = CopyPoller(lambda: {N1: address}, facts.append)
        poller.interval_s = 0.01
        poller.follow("a/b 猫")
        await until(lambda: len(requests) > 4)
        await poller.stop()
    assert all(request == GetRequest("a/b 猫".encode(), here=True) for request in requests)
    held = ReplicaJson(N1, False, {}, (), (N2,))
    assert facts == [KeyFollowed("a/b 猫"), CopyObserved("a/b 猫", N1, held)]


def record_of(value: bytes, content_type: str) -> ReplicaJson:
    encoded = b64encode(value).decode()
    sibling = SiblingJson("n1.1.1", 1, N1, 0, "value", content_type, len(value), encoded)
    return ReplicaJson(N1, True, {"n1.1.1": 1}, (sibling,))


@pytest.mark.parametrize(("lagging_polls", "reports"), [(1, 0), (2, 1), (5, 1)])
async def test_poller_repeats_a_copy_once_if_it_stays_outdated(
    lagging_polls: int, reports: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def record(name: NodeId, counter: int) -> ReplicaJson:
        return replace(record_of(b"milk", CONTENT_TYPE), node=name, context={"n1.1.1": counter})

    facts: list[KeyFollowed | CopyObserved] = []
    # A poll that finds a change asks twice.
    counters = [(1, 1), (1, 1), (2, 1), *[(2, 1)] * lagging_polls, (2, 2)]

    async def ask_all(*_arguments: object) -> dict[NodeId, ReplicaJson]:
        first, second = counters.pop(0) if len(counters) > 1 else counters[0]
        return {N1: record(N1, first), N2: record(N2, second)}

    monkeypatch.setattr(_NodeQueries, "ask_all", ask_all)
    poller = CopyPoller(lambda: dict.fromkeys((N1, N2), Address("")), facts.append)
    poller.follow(KEY)
    await until(lambda: CopyObserved(KEY, N2, record(N2, 2)) in facts)
    await poller.stop()
    assert facts.count(CopyObserved(KEY, N2, record(N2, 1))) == 1 + reports


@pytest.mark.parametrize(
    ("value", "content_type"),
    [(b"private", "text/plain"), (b"tea", "text/plain"), (b"private", CONTENT_TYPE)],
)
async def test_value_of_another_client_is_reported_only_after_its_key_is_chosen(
    value: bytes, content_type: str
) -> None:
    facts: list[KeyFollowed | CopyObserved] = []
    own, other = record_of(b"milk", CONTENT_TYPE), record_of(value, content_type)
    poller = CopyPoller(dict, facts.append)
    poller.follow_demo_key(KEY)
    poller.report(KEY, N1, own)
    assert facts[-1] == CopyObserved(KEY, N1, own)
    poller.report(KEY, N1, other)
    assert other.siblings[0].value not in repr(facts)
    poller.follow(KEY)
    await poller.stop()
    assert facts[-1] == CopyObserved(KEY, N1, other)
    assert DemoKeyWriter().next_write(0, {N1: other}, ((N1,),)) is None


def test_every_key_of_the_writer_on_real_nodes_is_visibly_its_own() -> None:
    writer = DemoSource(Demo(DemoOptions(), lambda _fact: None), LiveSource()).writer
    assert all(key.startswith("demo/") for key in (writer.key, *writer.spare_keys))


def test_keys_tab_makes_no_quorum_read_that_could_repair_a_replica() -> None:
    new, old = ({"n1.1.1": counter} for counter in (2, 1))
    first = KeyCopy(N1, 1, ReplicaJson(N1, True, new, ()))
    running, killed = [NodeView(N1), NodeView(N2)], [NodeView(N1), NodeView(N2, process="gone")]
    assert not could_read_repair(running, [first, KeyCopy(N2, 1, ReplicaJson(N2, True, new, ()))])
    assert could_read_repair(running, [first, KeyCopy(N2, 1, ReplicaJson(N2, True, old, ()))])
    assert could_read_repair(running, [first, KeyCopy(N2, 0)])
    assert not could_read_repair(killed, [first, KeyCopy(N2, 0)])


@pytest.mark.slow
@pytest.mark.real
async def test_demo_key_survives_a_kill_and_is_left_alone_once_another_client_writes_it() -> None:
    facts: list[Fact] = []
    view, live = ClusterView(), LiveSource()

    def on_fact(fact: Fact) -> None:
        facts.append(fact)
        live.learn_address_from(fact)

    def copies() -> list[NodeCopy]:
        nonlocal view
        view = fold(view, facts)
        facts.clear()
        return list(key_copies(view, KEY, clock.now()).nodes.values())

    def nodes_in(state: str) -> list[NodeId]:
        return [copy.node for copy in copies() if copy.state == state and copy.is_replica]

    demo = Demo(DemoOptions(nodes=4, rooms=0, answers_per_s=1), on_fact)
    source = DemoSource(demo, live)
    running = asyncio.create_task(source.run(facts.append))
    try:
        await until(lambda: len(nodes_in("current")) == 3)
        victim = nodes_in("current")[0]
        await source.apply_fault(FaultAction("kill", (victim,)))
        await until(lambda: any(c.node == victim and c.state == "outdated" for c in copies()))
        await source.apply_fault(FaultAction("start", (victim,)))
        await until(lambda: victim in nodes_in("current"))

        async with HttpApiClient(demo.http_addresses_by_node()[victim]) as client:
            added = await client.send("POST", "/kv/cart?type=set", body=b'{"add": ["book"]}')
            assert added.status == 201
            await client.send("PUT", key_url_path(KEY), body=b"mine")
        await until(lambda: source.writer.is_stopped)
        await until(lambda: any("4 bytes" in copy.values for copy in copies()))
        source.observe_key(KEY)
        await until(lambda: any("mine" in copy.values for copy in copies()))
    finally:
        await cancel_and_wait(running)
        await source.stop()


@pytest.mark.slow
@pytest.mark.real
async def test_other_clients_pause_on_order_and_avoid_a_node_until_it_has_rejoined(monkeypatch):
    live, may_rejoin = LiveSource(), asyncio.Event()

    async def rejoins_late(address: Address) -> bool:
        return may_rejoin.is_set() and await has_rejoined(address)

    monkeypatch.setattr("cluster.lab.demo.has_rejoined", rejoins_late)
    demo = Demo(DemoOptions(nodes=4, rooms=0, answers_per_s=100), live.learn_address_from)
    source, workload, entered = DemoSource(demo, live), demo.workload, list[NodeId]()
    put = workload._player_connections.put

    async def noting_put(node, *arguments):
        entered.append(node.name)
        return await put(node, *arguments)

    monkeypatch.setattr(workload._player_connections, "put", noting_put)
    running = asyncio.create_task(source.run(lambda _: None))
    try:
        await until(lambda: N2 in entered)
        await source.order_writer(WriterOrder("pause", pauses_clients=True))
        await until(lambda: not workload._tasks)
        entered.clear()
        await source.apply_fault(FaultAction("kill", (N2,)))
        await source.apply_fault(FaultAction("start", (N2,)))
        assert entered == []

        await source.order_writer(WriterOrder("resume"))
        await until(lambda: len(entered) > 30)
        assert N2 not in entered
        may_rejoin.set()
        await until(lambda: N2 in entered)
    finally:
        await cancel_and_wait(running)
        await source.stop()
