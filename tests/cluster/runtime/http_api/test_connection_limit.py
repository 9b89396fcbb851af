"""Tests of a node that has more HTTP connections than its limit."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import aiohttp
import pytest

from cluster.observe.sources.http_probe import probe_http_api
from cluster.runtime.http_api import server
from cluster.runtime.http_api.access import AccessTokens
from cluster.values.observer.request_failures import RequestFailure
from masterless.cli.errors import CommandError
from masterless.cli.http_requests import send_request
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window
from tests.support.world import World

pytestmark = pytest.mark.slow

TOKEN = "reads-and-no-more"


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> FakeNode:
    """An otherwise healthy node, for which one connection is too many."""
    monkeypatch.setattr(server, "CONNECTIONS_MAX", 0)
    world, node = World(3), FakeNode()
    world.until(world.agreed, 10, "a ring")
    node.answer = lambda request: world.call("n1", request)
    return node


async def test_overloaded_node_is_alive_but_not_ready(node: FakeNode) -> None:
    async with window(node) as address:
        status, _, body = parse(await exchange(address, http("GET", "/healthz")))
        assert (status, json.loads(body)["ready"]) == (200, False)
        for path in ("/healthz?ready=1", "/kv/cart", "/snapshot"):
            status, _, body = parse(await exchange(address, http("GET", path)))
            assert (status, json.loads(body)["error"]) == (503, "overload")
        assert b"\nmasterless_ready 0.0" in await exchange(address, http("GET", "/metrics"))


async def test_reserve_checks_the_token_and_the_host(node: FakeNode, tmp_path: Path) -> None:
    (tmp_path / "tokens").write_text(f"read {TOKEN}")
    expected = {
        http("GET", "/metrics"): 401,
        http("GET", "/metrics", Authorization=f"Bearer {TOKEN}"): 200,
        http("GET", "/healthz", host="other.invalid"): 403,
    }
    async with window(node, AccessTokens(tmp_path / "tokens")) as address:
        for request, status in expected.items():
            assert parse(await exchange(address, request))[0] == status


async def test_each_route_has_its_own_bounded_reserve(node: FakeNode) -> None:
    scrape, count = http("GET", "/metrics"), server.RESERVED_REQUESTS_MAX
    async with window(node) as address, asyncio.timeout(30):
        node.silent = True
        host, _, port = address.rpartition(":")
        writers = [(await asyncio.open_connection(host, int(port)))[1] for _ in range(count)]
        for writer in writers:
            writer.write(scrape)
        while len(node.asked) < count:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        node.silent = False
        assert parse(await exchange(address, scrape))[0] == 503
        assert parse(await exchange(address, http("GET", "/healthz")))[0] == 200
        for writer in writers:
            writer.close()
        while node.cancelled < count:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        assert parse(await exchange(address, scrape))[0] == 200


@pytest.mark.parametrize("reserve", [0, 1], ids=["earlier-release", "this-release"])
async def test_status_and_the_dashboard_recognize_the_overload(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, reserve: int
) -> None:
    monkeypatch.setattr(server, "RESERVED_REQUESTS_MAX", reserve)
    async with window(node) as address, aiohttp.ClientSession() as session:
        with pytest.raises(CommandError) as raised:
            await asyncio.to_thread(send_request, address, "GET", "/healthz?ready=1")
        assert raised.value.failure == RequestFailure("overloaded", address)
        assert await probe_http_api(session, address, 30) == raised.value.failure
        monkeypatch.setattr(server, "CONNECTIONS_MAX", 512)
        node.answer = lambda _: None  # The node isn't ready for another reason.
        assert await probe_http_api(session, address, 30) is None


async def test_poll_of_a_replica_is_not_a_failed_request(node: FakeNode) -> None:
    async with window(node) as address:
        for path in ("/kv/polled?here=1", "/kv/read"):
            assert parse(await exchange(address, http("GET", path)))[0] == 503
    assert [refusal.key for refusal in node.refused] == [b"read"]
