"""Tests that synchronous and asynchronous subscriptions survive a timeout and a node failure."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from time import monotonic
from typing import Any

import pytest

from cluster.client.results import Message
from cluster.protocol.messages import BroadcastItem
from masterless import AsyncClient, Client, RequestError
from tests.cluster.runtime.http_api.certificates import certificate
from tests.cluster.runtime.http_api.fake_node import N1, FakeNode, window
from tests.support.loopback import TcpServer


@asynccontextmanager
async def subscribe(
    client_class: type, addresses: list[str], tls: Any, **options: Any
) -> AsyncGenerator[Callable[[], Awaitable[Message]]]:
    """Provide a function that returns the next message of the topic "t"."""
    if client_class is AsyncClient:
        async with (
            AsyncClient(addresses, tls=tls, **options) as client,
            client.subscribe("t", timeout=0.05) as messages,
        ):
            yield messages.__anext__
    else:
        with (
            Client(addresses, tls=tls, **options) as client,
            await asyncio.to_thread(client.subscribe, "t", timeout=0.05) as messages,
        ):
            yield lambda: asyncio.to_thread(next, messages)


def publish(node: FakeNode, number: int) -> None:
    node.listeners.deliver(BroadcastItem("t", N1, 1, number, b"%d" % number, 0), 0)


def tls_settings(secure: bool, directory: Path) -> tuple[ssl.SSLContext | None, Any]:
    """Return the server's TLS context and the client's `tls` argument."""
    if not secure:
        return None, False
    chain, key = certificate(directory)
    server_context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    server_context.load_cert_chain(chain, key)
    return server_context, ssl.create_default_context(cafile=chain)


@pytest.mark.parametrize("secure", [False, True])
async def test_close_ends_the_iteration_of_another_thread(secure: bool, tmp_path: Path) -> None:
    server_context, tls = tls_settings(secure, tmp_path)
    async with window(FakeNode(), tls=server_context) as address:
        with Client(address, tls=tls) as client:
            messages = await asyncio.to_thread(client.subscribe, "t", timeout=20)
            reading = asyncio.create_task(asyncio.to_thread(lambda: list(messages)))
            assert not (await asyncio.wait([reading], timeout=0.1))[0]
            messages.close()
            assert await asyncio.wait_for(reading, 10) == []


@pytest.mark.slow
@pytest.mark.parametrize("secure", [False, True])
@pytest.mark.parametrize("client_class", [Client, AsyncClient])
async def test_subscription_continues(client_class: type, secure: bool, tmp_path: Path) -> None:
    server_context, tls = tls_settings(secure, tmp_path)
    first, second = FakeNode(), FakeNode()
    async with AsyncExitStack() as first_server, window(second, tls=server_context) as b:
        a = await first_server.enter_async_context(window(first, tls=server_context))
        async with subscribe(client_class, [a, b], tls) as receive:

            async def receive_eventually() -> tuple[bytes, bool]:
                async with asyncio.timeout(10):
                    while True:
                        try:
                            message = await receive()
                        except TimeoutError:
                            continue
                        return message.payload, message.gap

            for number in (1, 3):
                with pytest.raises(TimeoutError):
                    await receive()
                publish(first, number)
                publish(first, number + 1)
                assert await receive_eventually() == (b"%d" % number, False)
                assert await receive_eventually() == (b"%d" % (number + 1), False)
            await first_server.aclose()
            with pytest.raises(TimeoutError):
                await receive()
            publish(second, 5)
            assert await receive_eventually() == (b"5", True)


@pytest.mark.slow
async def test_subscriptions_do_not_exhaust_the_connections_of_an_async_client() -> None:
    async with window(FakeNode()) as address, AsyncClient(address) as client:
        async with AsyncExitStack() as subscriptions:
            for number in range(101):  # aiohttp allows 100 connections by default.
                await subscriptions.enter_async_context(client.subscribe(f"t{number}"))
            with pytest.raises(RequestError) as raised:
                await client.request("GET", "/no-such-path")
        assert raised.value.status == 404


@asynccontextmanager
async def silent_stream(head: bytes) -> AsyncGenerator[str]:
    """Provide a server that starts a stream, and then sends nothing."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n" + head + b"\r\n")
        await reader.read()

    async with TcpServer(serve) as server:
        yield server.address


@pytest.mark.slow
@pytest.mark.parametrize("client_class", [Client, AsyncClient])
@pytest.mark.parametrize("first", ["hung", "quiet", "earlier release"])
async def test_subscription_leaves_only_a_hung_node(client_class: type, first: str) -> None:
    servers = {
        "hung": silent_stream(b"X-Masterless-Heartbeat: 1\r\n"),
        "quiet": window(FakeNode()),
        "earlier release": silent_stream(b""),
    }
    second, received = FakeNode(), []
    async with (
        servers[first] as a,
        window(second) as b,
        subscribe(client_class, [a, b], False, timeout=2) as receive,
    ):
        deadline = monotonic() + (30 if first == "hung" else 5)
        while not received and monotonic() < deadline:
            publish(second, 1)
            with suppress(TimeoutError):
                received.append((await receive()).gap)
    assert received == ([True] if first == "hung" else [])


@pytest.mark.slow
async def test_heartbeats_neither_extend_the_timeout_nor_reach_other_subscribers() -> None:
    node = FakeNode()
    async with window(node) as address, AsyncClient(address) as client:
        host, _, port = address.partition(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(f"GET /topics/t HTTP/1.0\r\nHost: {address}\r\n\r\n".encode())
        await reader.readuntil(b"\r\n\r\n")
        async with client.subscribe("t", timeout=1.5) as messages:
            with pytest.raises(TimeoutError):
                await anext(messages)
        publish(node, 1)
        assert (await reader.readline()).startswith(b"{")
        writer.close()
