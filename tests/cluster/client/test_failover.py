"""Tests that the synchronous and asynchronous clients fail over to another node, and never retry a
non-idempotent request whose outcome is unknown.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import ssl
from pathlib import Path
from typing import Any

import pytest

from cluster.client.failover import Failover
from cluster.client.operations import SEEN_MAX, TopicReader
from cluster.config import SpreadConfig
from cluster.protocol.messages import Refusal, WriteResponse
from cluster.runtime.http_api.access import AccessTokens
from cluster.values.members import NodeId
from masterless import AsyncClient, Client, OutcomeUnknownError, RequestError, Simulation
from tests.cluster.client.support import ThreadedClient, raw_server, refusing_address
from tests.cluster.runtime.http_api.certificates import certificate
from tests.cluster.runtime.http_api.fake_node import FakeNode, window
from tests.support.loopback import TcpServer, never_respond

WRITTEN = WriteResponse("ok", (NodeId("n1"),), 1, {"n1.1.1": 1}, 1)
MAYBE = WriteResponse("maybe written", (), 0, {}, 0, "timeout")
NO_QUORUM = Refusal(503, "no quorum", "")
NON_IDEMPOTENT = {
    "increment": lambda client: client.increment("k"),
    "call": lambda client: client.call_room("r", {}),
    "publish": lambda client: client.publish("t", b"v"),
}


@pytest.fixture(params=[ThreadedClient, AsyncClient])
def connect(request: pytest.FixtureRequest) -> Any:
    return request.param


def node(*responses: Any) -> FakeNode:
    """Return a fake node that sends `responses` in order, and then repeats the last response."""
    fake = FakeNode()
    fake.answer = lambda _: responses[min(len(fake.asked), len(responses)) - 1]
    return fake


async def test_request_that_was_not_applied_goes_to_the_next_node(connect: Any) -> None:
    first, second = node(NO_QUORUM), node(WRITTEN)
    with refusing_address() as down:
        async with window(first) as a, window(second) as b, connect([down, a, b]) as client:
            assert (await client.increment("k")).replicas == ("n1",)
            await client.increment("k")
    assert (len(first.asked), len(second.asked)) == (1, 2)


@pytest.mark.parametrize(
    "response", [MAYBE, Refusal(504, "unknown", ""), Refusal(409, "fenced", "")]
)
async def test_unknown_outcome_is_repeated_only_if_idempotent(connect: Any, response: Any) -> None:
    first, second = node(response), node(WRITTEN)
    async with window(first) as a, window(second) as b:
        async with connect([a, b]) as client:
            with pytest.raises(OutcomeUnknownError):
                await client.increment("k")
        assert (len(first.asked), len(second.asked)) == (1, 0)
        async with connect([a, b]) as client:
            await client.put("k", b"v", context="")
        assert (len(first.asked), len(second.asked)) == (2, 1)


@pytest.mark.parametrize("name", NON_IDEMPOTENT)
async def test_broken_connection_is_an_unknown_outcome(connect: Any, name: str) -> None:
    async with raw_server() as (address, requests), connect([address, address]) as client:
        with pytest.raises(OutcomeUnknownError):
            await NON_IDEMPOTENT[name](client)
    assert len(requests) == 1


@pytest.mark.parametrize("later", [NO_QUORUM, Refusal(409, "does not fit", "")])
async def test_later_rejection_does_not_hide_an_unknown_outcome(connect: Any, later: Any) -> None:
    async with (
        window(node(MAYBE)) as a,
        window(node(later)) as b,
        connect([a, b], retry_for=0) as client,
    ):
        with pytest.raises(OutcomeUnknownError):
            await client.add_to_set("k", "x")


async def test_timeout_is_unknown_for_a_write_but_not_for_a_read(connect: Any) -> None:
    silent = FakeNode()
    silent.silent = True
    async with window(silent) as address, connect(address, timeout=0.2) as client:
        with pytest.raises(OutcomeUnknownError):
            await client.increment("k")
        with pytest.raises(RequestError) as raised:
            await client.get("k")
    assert raised.value.kind == "unreachable"


async def test_invalid_request_is_not_sent_to_another_node(connect: Any) -> None:
    first, second = node(Refusal(409, "does not fit", "")), node(WRITTEN)
    async with window(first) as a, window(second) as b, connect([a, b]) as client:
        with pytest.raises(RequestError) as raised:
            await client.add_to_set("k", "x")
    error = raised.value
    assert (error.kind, error.status, error.code) == ("rejected", 409, "does not fit")
    assert second.asked == []


async def test_unavailable_node_is_retried(connect: Any) -> None:
    recovering = node(NO_QUORUM, WRITTEN)
    async with window(recovering) as address, connect(address) as client:
        await client.increment("k")
    assert len(recovering.asked) == 2


async def test_put_replaces_nothing_if_it_cannot_read_the_key(connect: Any) -> None:
    fake = node(NO_QUORUM, WRITTEN)
    async with window(fake) as address, connect(address) as client:
        await client.put("k", b"v")
    assert getattr(fake.asked[1], "context", None) == {}


async def test_stale_connection_is_not_an_unknown_outcome(connect: Any) -> None:
    second = node(WRITTEN)
    async with window(second) as b:
        async with window(node(WRITTEN)) as a:
            client = connect([a, b])
            await client.increment("k")
        async with client:
            await client.increment("k")
    assert len(second.asked) == 1


async def test_other_web_server_is_not_mistaken_for_an_absent_key(connect: Any) -> None:
    response = b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"
    async with raw_server(response) as (address, _), connect(address) as client:
        with pytest.raises(RequestError) as raised:
            await client.get("k")
    assert raised.value.kind == "protocol"


@pytest.mark.slow
async def test_token_and_tls_are_arguments(connect: Any, tmp_path: Path) -> None:
    chain, key = certificate(tmp_path)
    server_context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    server_context.load_cert_chain(chain, key)
    trusting = ssl.create_default_context(cafile=chain)
    token_file = tmp_path / "tokens"
    token_file.touch(0o600)
    token_file.write_text(f"write {'x' * 20}\n")
    environment = dict(os.environ)
    async with window(node(WRITTEN), AccessTokens(token_file), server_context) as address:
        async with connect(address, token="x" * 20, tls=trusting) as client:
            await client.increment("k")
        for options, kind in (({"tls": trusting}, "auth"), ({}, "tls")):
            async with connect(f"https://{address}", **options) as client:
                with pytest.raises(RequestError) as raised:
                    await client.increment("k")
            assert raised.value.kind == kind
    assert os.environ == environment


@pytest.mark.parametrize(
    "addresses", ["", [], "host", "a:0", "redis://a:1", "http://a:1,https://b:1"]
)
def test_invalid_addresses_are_rejected(addresses: Any) -> None:
    with pytest.raises(ValueError):  # noqa: PT011
        Client(addresses)


def test_both_clients_have_the_same_methods() -> None:
    def parameters(client: type) -> dict[str, object]:
        methods = {name: each for name, each in vars(client).items() if not name.startswith("_")}
        return {name: inspect.signature(each).parameters for name, each in methods.items()}

    assert parameters(Client) == parameters(AsyncClient)


def test_subscription_drops_duplicates_and_reports_gaps() -> None:
    reader = TopicReader(Failover(("a:1",), 0, lambda: 0), "t", with_history=True)
    line = b'{"topic":"t","origin":"n1","epoch":1,"number":%d,"encoding":"base64","payload":"/w=="}'
    assert reader.decode(line % 1) == ("t", b"\xff", "n1", False)
    assert reader.decode(line % 1) is None
    assert reader.decode(b'{"topic":"t","missed":3}') is None
    assert reader.decode(line % 5) == ("t", b"\xff", "n1", True)
    assert reader.decode(line % 6) == ("t", b"\xff", "n1", False)


def test_subscription_remembers_the_histories_of_both_sides_of_a_split() -> None:
    assert 2 * SpreadConfig().kept_max <= SEEN_MAX


def test_subscription_drops_forgotten_messages_and_reports_a_gap(monkeypatch) -> None:
    monkeypatch.setattr("cluster.client.operations.SEEN_MAX", 3)
    reader = TopicReader(Failover(("a:1",), 0, lambda: 0), "t", with_history=True)
    line = b'{"topic":"t","origin":"n1","epoch":1,"number":%d,"encoding":"utf-8","payload":""}'
    numbers = (9, 1, 2, 3, 4, 5)
    assert all(reader.decode(line % number) for number in numbers)
    assert not any(reader.decode(line % number) for number in numbers)
    assert reader.decode(line % 10) == ("t", b"", "n1", True)


def test_unexpected_status_of_a_node_is_not_a_foreign_server() -> None:
    client = Simulation(3).client()
    assert client.request("PUT", "/kv/k", b"a").status == 201
    with pytest.raises(OutcomeUnknownError) as written:
        client.request("PUT", "/kv/other", b"a", accept=(200,))
    client.put("k", b"b", context="")
    with pytest.raises(RequestError) as siblings:
        client.request("GET", "/kv/k")
    errors = (written.value, siblings.value)
    assert [(error.kind, error.status) for error in errors] == [
        ("rejected", 201),
        ("rejected", 300),
    ]


async def test_closing_a_client_during_a_write_reports_an_unknown_outcome(connect: Any) -> None:
    arrived = asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        arrived.set()
        await never_respond(reader, writer)

    async with TcpServer(serve) as server:
        async with connect([server.address] * 2) as client:
            writing = asyncio.ensure_future(client.put("k", b"v", context=""))
            await arrived.wait()
        with pytest.raises(OutcomeUnknownError):
            await writing


@pytest.mark.slow
async def test_cancelled_calls_give_up_their_turn() -> None:
    async with window(node(WRITTEN)) as address, AsyncClient(address, timeout=20) as client:
        calls = [asyncio.ensure_future(client.increment("k")) for _ in range(300)]
        await asyncio.sleep(0)
        for call in calls[:250]:
            call.cancel()
        results = await asyncio.gather(*calls[250:])
    assert [result.replicas for result in results] == [("n1",)] * 50


@pytest.mark.slow
@pytest.mark.long
async def test_time_in_the_queue_is_not_part_of_the_timeout() -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        await asyncio.sleep(0.5)
        writer.write(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")

    async with (
        TcpServer(serve, backlog=256) as server,
        AsyncClient(server.address, timeout=4) as client,
    ):
        replies = await asyncio.gather(*(client.request("GET", "/") for _ in range(1_000)))
    assert {reply.status for reply in replies} == {200}
