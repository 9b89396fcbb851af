"""Tests that the HTTP server raises no unhandled exception, no matter when a client's connection
breaks.
"""

from __future__ import annotations

import asyncio
import ssl
from base64 import b64encode
from contextlib import closing, suppress
from itertools import product
from pathlib import Path

import pytest

from cluster.runtime.http_api.certificate import Certificate
from cluster.runtime.network.addresses import parse_address
from cluster.values.members import Address
from tests.cluster.runtime.broken_connections import (
    BREAKS,
    LOOPS,
    Break,
    Relay,
    break_connection,
    escaped_exceptions,
    turns,
)
from tests.cluster.runtime.http_api.certificates import certificate
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window

HEALTH = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"
WEBSOCKET = {
    "Upgrade": "websocket",
    "Sec_WebSocket_Version": "13",
    "Sec_WebSocket_Key": b64encode(bytes(16)).decode(),
}
REQUESTS = (
    HEALTH * 3,
    http("GET", "/facts", **WEBSOCKET),
    http("GET", "/topics/news"),
    b"PUT /kv/a HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n",
)


async def first_line(address: Address, request: bytes, tls: ssl.SSLContext | None) -> bytes:
    """Send a request, and return the first line of the response, or nothing if the connection breaks."""
    host, port = parse_address(address) or ("", 0)
    with suppress(OSError):
        reader, writer = await asyncio.open_connection(host, port, ssl=tls)
        try:
            if not writer.is_closing():
                writer.write(request)
            return await reader.readline()
        finally:
            writer.transport.abort()
    return b""


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("loop", LOOPS)
def test_server_survives_a_break_at_every_step_of_a_request(
    loop: str, scheme: str, tmp_path: Path
) -> None:
    server_tls = client_tls = None
    if scheme == "https":
        chain, key = certificate(tmp_path)
        server_tls = Certificate(chain, key).context
        client_tls = ssl.create_default_context(cafile=chain)

    async def attempt(address: Address, request: bytes, steps: int, how: Break) -> bool:
        assert steps < 1_000
        with closing(Relay(address)) as relay:
            client = asyncio.create_task(first_line(relay.address, request, client_tls))
            for _ in range(steps):
                await turns(1)
                relay.step(65_536)
            complete = client.done()
            for end in relay.ends:
                break_connection(end, how)
            await turns(8)
        response = await client
        assert not complete or response.startswith(b"HTTP/1.1 ")
        return complete

    async def scenario() -> None:
        async with window(FakeNode(), tls=server_tls) as address:
            for request, how in product(REQUESTS, BREAKS):
                steps = 0
                while not await attempt(address, request, steps, how):
                    steps += 1
            assert b" 200 " in await first_line(address, HEALTH, client_tls)

    assert escaped_exceptions(loop, scenario) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "target", ["http://[", "http://a:b/", "http://a:99999/", "//[/", "http://xn--a/"]
)
@pytest.mark.parametrize("loop", LOOPS)
def test_server_survives_an_invalid_url(loop: str, target: str) -> None:
    async def scenario() -> None:
        async with window(FakeNode()) as address:
            await exchange(address, http("GET", target))
            assert parse(await exchange(address, http("GET", "/healthz")))[0] == 200

    assert escaped_exceptions(loop, scenario) == []
