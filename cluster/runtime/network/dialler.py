"""Outgoing connections, up to the end of the handshake."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from cluster.facts.node import DropReason
from cluster.protocol.wire import MalformedMessageError, decode
from cluster.runtime import clock
from cluster.runtime.network.addresses import parse_address
from cluster.runtime.network.faults import TransportFaults
from cluster.runtime.network.peer_link import PeerLink
from cluster.runtime.network.stream import FramedStream, FrameReader
from cluster.values.members import Address, NodeId

DIAL_TIMEOUT_S: Final = 1.0
HANDSHAKE_TIMEOUT_S: Final = 3.0
"""Timeout for the encryption handshake, in seconds. It allows for a heavily loaded peer."""
DIAL_LOST_US: Final = 200_000
"""Duration after which a connection attempt has probably lost its SYN packet."""


class _PeerNameReader:
    """The `FrameReader` of a dialled, encrypted connection until the peer has sent its name."""

    def __init__(self, next_reader: FrameReader) -> None:
        self.next_reader = next_reader
        self.received: list[memoryview] = []
        self.finished = asyncio.Event()

    def frames(self, stream: FramedStream, frames: list[memoryview]) -> None:
        if not self.received:
            with suppress(MalformedMessageError):
                stream.peer_name = decode(frames[0]).sender
            if not stream.peer_name:
                stream.reject("unknown", "did not identify itself as a node")
        self.received += frames
        self.finished.set()

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str) -> None:
        self.next_reader.nonsense(stream, reason, detail)

    def ended(self, _stream: FramedStream) -> None:
        self.finished.set()


async def _await_handshake(stream: FramedStream, step: Awaitable[object]) -> None:
    try:
        async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
            await step
    except BaseException:
        stream.abort()
        raise


class Dialler:
    """Opens a node's outgoing connections. `encode_hello` returns the node's encoded `Hello`."""

    def __init__(
        self,
        new_stream: Callable[[], FramedStream],
        encode_hello: Callable[[], bytes],
        faults: TransportFaults,
    ) -> None:
        self._new_stream = new_stream
        self._greeting = encode_hello
        self._faults = faults
        self._attempts: dict[PeerLink, tuple[int, asyncio.Task[FramedStream]]] = {}
        """The start time and task of each connection attempt in progress."""

    async def connect_and_read_first_frames(
        self, peer: PeerLink
    ) -> tuple[FramedStream, list[memoryview]]:
        """Connect to a peer, and return the connection and the frames that have already arrived."""
        stream = await self._attempt_connection(peer)
        stream.write(self._greeting())
        if stream.closed or not stream.encrypted:
            return stream, []
        introduction = stream.reader = _PeerNameReader(stream.reader)
        await _await_handshake(stream, introduction.finished.wait())
        stream.reader = introduction.next_reader
        return stream, introduction.received

    def restart_stalled_connect(self, name: NodeId, address: Address) -> None:
        """Restart a connection attempt that seems to have lost its SYN packet. TCP would retransmit
        that packet only after one second, when the attempt times out.
        """
        for peer, (started_at, attempt) in self._attempts.items():
            if peer.name == name or peer.address == address:
                if clock.now() - started_at > DIAL_LOST_US:
                    attempt.cancel()
                return

    async def is_port_open(self, peer: PeerLink) -> bool:
        """Return whether a peer accepts a connection, which is closed without sending anything."""
        host, port = parse_address(peer.address) or ("", 0)
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                transport, _ = await loop.create_connection(asyncio.Protocol, host, port)
        except OSError:
            return False
        transport.close()
        return True

    async def _attempt_connection(self, peer: PeerLink) -> FramedStream:
        """Connect to a peer. Retry once if `restart_stalled_connect` cancels the first attempt."""
        first = asyncio.get_running_loop().create_task(self._connect(peer))
        self._attempts[peer] = clock.now(), first
        try:
            await asyncio.wait((first,))
        except asyncio.CancelledError:
            first.cancel()
            await asyncio.wait((first,))
            if not first.cancelled() and first.exception() is None:
                first.result().abort()  # The connection was just established and has no owner.
            raise
        finally:
            del self._attempts[peer]
        return await self._connect(peer) if first.cancelled() else first.result()

    async def _connect(self, peer: PeerLink) -> FramedStream:
        host, port = parse_address(peer.address) or ("", 0)
        if self._faults.is_cut_either_way(peer.name, peer.address):
            await asyncio.sleep(DIAL_TIMEOUT_S)
            raise TimeoutError
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(DIAL_TIMEOUT_S):
            _, stream = await loop.create_connection(self._new_stream, host, port)
        await _await_handshake(stream, stream.greeted)
        if stream.is_self_connection:
            stream.abort()
            raise ConnectionRefusedError
        return stream
