"""Tests of the reads and writes that a dashboard user sends to a node's HTTP API or to a running
simulation.
"""

from __future__ import annotations

import asyncio
from functools import partial
from unittest.mock import ANY

import pytest
from msgspec.structs import replace

from cluster.config import DataConfig
from cluster.facts.envelope import Fact
from cluster.facts.node import OperationStarted
from cluster.facts.observer import WatchSampled
from cluster.observe.fold.fold import fold
from cluster.observe.sources.http_keys import HttpKeyStore
from cluster.observe.sources.simulated_keys import with_result
from cluster.observe.view.key_operation import TYPED_VALUE_DETAIL, KeyOperation, pending_operation
from cluster.observe.view.model import ClusterView, NodeView
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.records.typed_records import apply_crdt_update
from cluster.protocol.records.versions import EMPTY, Sibling, Versions
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.manual_requests import ManualRequest, RequestResult
from cluster.sim.interactive.session import WORKLOAD_START_US, InteractiveSim
from cluster.values.key_requests import parse_request
from cluster.values.members import NodeId
from tests.cluster.runtime.http_api.fake_node import FakeNode, window
from tui.dashboard.simulated_source import SimSource

N1, N2 = NodeId("n1"), NodeId("n2")
PUT = KeyOperation("put", "a/b 猫", "meow", N1)
CONTEXT = {"n1.1f.1": 1}
OUTCOMES = [("ok", "ok"), ("not written", "failed"), ("maybe written", "unknown")]


@pytest.mark.parametrize(("reported", "outcome"), OUTCOMES)
async def test_http_put_replaces_what_it_read_and_only_the_write_is_traced(
    reported: str, outcome: str
) -> None:
    requests: list[Request] = []

    def answer(request: Request) -> Response:
        requests.append(request)
        if isinstance(request, GetRequest):
            old = Sibling("n1.1f.1", 1, b"old", "text/plain", 1)
            return ReadResponse(Versions(CONTEXT, (old,)), (N1, N2), 2)
        return WriteResponse(reported, (N1, N2), 2, CONTEXT, 1)

    node = FakeNode()
    node.answer = answer
    async with window(node) as address:
        view = ClusterView(nodes={N1: NodeView(N1, window=address)})
        result = await HttpKeyStore().perform(PUT, view)
    assert result.outcome == outcome
    key = PUT.key.encode()
    assert requests == [
        GetRequest(key, trace=False),
        PutRequest(key, b"meow", "text/plain", CONTEXT, trace=True, write_id=ANY, keeps_typed=True),
    ]


@pytest.mark.parametrize(("reported", "outcome"), OUTCOMES)
def test_simulated_write_reports_its_outcome(reported: str, outcome: str) -> None:
    response = WriteResponse(reported, (N1,), 1, CONTEXT, 1)
    assert with_result(PUT, RequestResult(1, response, True)).outcome == outcome


def test_simulated_write_without_a_response_is_unknown_only_if_it_was_sent() -> None:
    outcomes = [with_result(PUT, RequestResult(1, None, sent)).outcome for sent in (True, False)]
    assert outcomes == ["unknown", "failed"]


@pytest.mark.parametrize(
    "text",
    [
        "delete cat via n1 r=1 w=3",
        "increment likes -5 via n1 w=1",
        "insert box tea via n1",
        "remove box tea via n1",
        "lww cat A via n1",
    ],
)
async def test_real_and_simulated_clients_send_the_same_requests(text: str) -> None:
    request, real, simulated = parse_request(text), [], []
    stored = ReadResponse(Versions(CONTEXT, (Sibling("n1.1f.1", 1, b"old", "", 1),)), (N1,), 1)

    def answer(sent: Request, log: list[Request]) -> Response:
        is_read = isinstance(sent, GetRequest)
        log.append(sent if is_read else replace(sent, write_id=None))
        return stored if is_read else WriteResponse("ok", (N1,), 1, CONTEXT, 1)

    node = FakeNode()
    node.answer = partial(answer, log=real)
    async with window(node) as address:
        view = ClusterView(nodes={N1: NodeView(N1, window=address)})
        assert (await HttpKeyStore().perform(pending_operation(request, 0), view)).outcome == "ok"
    simulation = InteractiveSim(Setup(1, 3, rooms=0, answers_per_s=0))
    simulation.world.ask = lambda _node, sent, then: then(answer(sent, simulated))
    simulation.requests.send(ManualRequest(1, request))
    assert real == simulated
    assert real[-1].trace


@pytest.mark.slow
@pytest.mark.real
async def test_simulation_returns_the_second_value_and_shows_its_replicas() -> None:
    source, view = SimSource(Setup(1, 3, rooms=0, answers_per_s=0), speed=100), ClusterView()
    running = asyncio.create_task(source.run(lambda _fact: None))
    try:
        while source.now - source.began < WORKLOAD_START_US:  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        for value in ("one", "two"):
            assert (await source.perform(replace(PUT, value=value), view)).outcome == "ok"
        read = await source.perform(KeyOperation("get", PUT.key, node=N2), view)
        assert read.values == ("two",)
        copies = await source.read_replicas(PUT.key, read.replicas)
        assert [len(copy.held.siblings) for copy in copies if copy.held] == [1, 1]
    finally:
        running.cancel()
        await asyncio.wait([running])


def test_operation_on_an_unwatched_node_is_traced_without_making_it_a_reporter() -> None:
    started = Fact(N2, 1, 1, 2, 2, OperationStarted(1, "put", "cat", 0, (N2,)), ())
    view = fold(ClusterView(sample=WatchSampled(1_000, (N1,), 1, 1_000)), [started])
    assert list(view.trace.tail) == [started]
    assert N2 not in view.nodes


async def test_http_put_keeps_a_typed_value_unless_it_may_replace_it() -> None:
    counter = apply_crdt_update(EMPTY, "n1.1f.1", CounterAdd(5), 1, DataConfig())
    writes: list[Request] = []

    def answer(request: Request) -> Response:
        if isinstance(request, GetRequest):
            return ReadResponse(counter, (N1, N2), 2)
        writes.append(request)
        return WriteResponse("ok", (N1, N2), 2, CONTEXT, 1)

    node = FakeNode()
    node.answer = answer
    async with window(node) as address:
        view = ClusterView(nodes={N1: NodeView(N1, window=address)})
        refused = await HttpKeyStore().perform(PUT, view)
        assert (refused.outcome, refused.detail, writes) == ("failed", TYPED_VALUE_DETAIL, [])
        replaced = await HttpKeyStore().perform(replace(PUT, replaces_typed=True), view)
    assert replaced.outcome == "ok"
