"""Probes for ports that don't serve the JSON gateway. They send no password or token."""

from __future__ import annotations

import asyncio
import re
import ssl
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from typing import Final

from cluster.client.network.connections import open_streams
from cluster.values.members import Address
from masterless.adapters.etcd.replies import Member, parse_peer_members

PROBE_TIMEOUT_S: Final = 1.0
_HTTP2_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
"""The start of an HTTP/2 connection, followed by an empty SETTINGS frame."""
_SETTINGS_HEADER: Final = b"\4\0\0\0\0\0"
"""The type, flags and stream of the frame with which every HTTP/2 server starts."""
_MEMBERS_REQUEST: Final = b"GET /members HTTP/1.0\r\n\r\n"
_FAILURES: Final = (OSError, EOFError, ValueError, OverflowError, asyncio.LimitOverrunError)


@asynccontextmanager
async def _open_request_stream(
    address: Address, tls: ssl.SSLContext | None, request: bytes
) -> AsyncGenerator[asyncio.StreamReader]:
    host, _, port = address.rpartition(":")
    async with asyncio.timeout(PROBE_TIMEOUT_S):
        reader, writer = await open_streams(host, int(port), tls)
        try:
            writer.write(request)
            yield reader
        finally:
            writer.transport.abort()


async def speaks_http2(address: Address, tls: ssl.SSLContext | None) -> bool:
    """Return whether a port accepts HTTP/2, the transport of gRPC."""
    with suppress(*_FAILURES):
        async with _open_request_stream(address, tls, _HTTP2_PREFACE) as reader:
            return (await reader.readexactly(9)).endswith(_SETTINGS_HEADER)
    return False


async def fetch_cluster_id(peer_address: Address, tls: ssl.SSLContext | None) -> int:
    """Return the cluster ID that a member's peer port reports, or 0 if the ID is not available.

    The peer port responds even before the member has joined a cluster. The client port does not.
    """
    with suppress(*_FAILURES):
        async with _open_request_stream(peer_address, tls, _MEMBERS_REQUEST) as reader:
            return await _read_cluster_id(reader)
    return 0


async def fetch_members(
    peer_address: Address, tls: ssl.SSLContext | None, cluster_id: int
) -> list[Member]:
    """Return the member list from a peer port. The list is empty if it is not available, or if the
    port belongs to another cluster.
    """
    with suppress(*_FAILURES):
        async with _open_request_stream(peer_address, tls, _MEMBERS_REQUEST) as reader:
            if await _read_cluster_id(reader) == cluster_id:
                return parse_peer_members(await reader.readline())
    return []


async def _read_cluster_id(reader: asyncio.StreamReader) -> int:
    head = await reader.readuntil(b"\r\n\r\n")
    match = re.search(rb"(?i)\nX-Etcd-Cluster-Id: *([0-9a-f]{1,16})\r", head)
    return int(match[1], 16) if match else 0
