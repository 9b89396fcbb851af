"""Tests that both transports report the true cause of a failure."""

from __future__ import annotations

import asyncio
import errno
import socket
import ssl
from typing import Any

import pytest

from cluster.client.network.async_transport import AsyncTransport
from cluster.client.network.routing import most_informative_error
from cluster.client.network.transport import Transport
from cluster.client.protocol import Request, TransportError
from tests.support.loopback import TcpServer, free_port, never_respond

REQUEST = Request("GET", "/snapshot")
TIMEOUT_S = 0.2


async def causes(address: str, tls: ssl.SSLContext | bool = False) -> list[str]:
    """Return the cause for a synchronous request, an asynchronous request and a stream."""
    transport = AsyncTransport(TIMEOUT_S, tls=tls)
    errors = await asyncio.gather(
        asyncio.to_thread(Transport(TIMEOUT_S, tls=tls).send, address, REQUEST),
        transport.send(address, REQUEST),
        transport.open_stream(address, REQUEST),
        return_exceptions=True,
    )
    await transport.close()
    return [error.failure.kind for error in errors if isinstance(error, TransportError)]


@pytest.mark.slow
@pytest.mark.parametrize(("uses_tls", "expected"), [(True, "unfinished"), (False, "timeout")])
async def test_silent_port_is_not_called_unreachable(uses_tls: bool, expected: str) -> None:
    tls = uses_tls and ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    async with TcpServer(never_respond) as server:
        assert await causes(server.address, tls) == [expected] * 3


async def test_refusal_outweighs_the_error_of_another_address(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    closed = (socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", free_port()))
    unsupported = (socket.AF_UNSPEC, *closed[1:])

    def resolve(*_arguments: object, **_options: object) -> list[Any]:
        return [closed, unsupported]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    assert await causes(f"dual:{closed[4][1]}") == ["refused"] * 3


def test_lack_of_ipv6_hides_no_other_error() -> None:
    no_ipv6 = OSError(errno.EADDRNOTAVAIL, "")
    for error in (TimeoutError(), OSError(errno.EHOSTUNREACH, "")):
        assert most_informative_error([error, no_ipv6]) is error
        assert most_informative_error([no_ipv6, error]) is error
