"""A bounded queue of the bytes that the proxies forward between BEAM nodes.

A proxy only appends to the queue, and never calls or waits for its reader. A reader that fails or
falls behind therefore can't change the traffic.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Final

from msgspec import Struct

from cluster.runtime import clock
from cluster.values.members import NodeId

BACKLOG_BYTES_MAX: Final = 32 * 1_048_576
"""Size of the queue above which the busy streams are no longer captured."""
BUSY_BYTES: Final = 524_288
CHUNK_OVERHEAD_BYTES: Final = 160
"""The memory that a queued chunk needs in addition to its data."""


class Stream(Struct, eq=False):
    """One direction of one connection. Each time is 0 until its event has happened."""

    sender: NodeId
    receiver: NodeId
    sent_bytes: int = 0
    delivered_bytes: int = 0
    queued_bytes: int = 0
    last_sent_at: int = 0
    released_at: int = 0
    """The latest time at which the data that a cut had held was due at the receiver."""
    ended_at: int = 0
    """Time at which the sender closed the connection."""
    undeliverable_at: int = 0
    """Time at which the receiver or the proxy closed the connection."""
    is_overloaded: bool = False
    """Whether a chunk didn't fit into the queue. The rest of the stream is then only counted."""
    is_full: bool = False
    """Whether the latest cut held so much data that the proxy stopped reading."""
    opposite: Stream | None = None

    def record_delivery(self, size: int) -> None:
        if not self.undeliverable_at:
            self.delivered_bytes += size

    def record_end(self) -> None:
        self.ended_at = self.ended_at or clock.now()
        if self.opposite is not None and not self.opposite.undeliverable_at:
            self.opposite.undeliverable_at = self.ended_at


def open_stream_pair(first: NodeId, second: NodeId) -> tuple[Stream, Stream]:
    """Return both directions of a new connection."""
    outward = Stream(first, second)
    outward.opposite = Stream(second, first, opposite=outward)
    return outward, outward.opposite


class Chunk(Struct, frozen=True, gc=False):
    stream: Stream
    data: bytes
    at: int
    is_held: bool
    delay_ms: float


class Capture:
    """The chunks of all streams, in the order in which the proxies read them."""

    def __init__(self) -> None:
        self.chunks: deque[Chunk] = deque()
        self.is_busy = asyncio.Event()
        """Set when so much data is queued that the reader should not wait for more."""
        self._queued_bytes = 0

    def append(self, stream: Stream, data: bytes, *, is_held: bool, delay_ms: float = 0) -> None:
        stream.sent_bytes += len(data)
        stream.last_sent_at = clock.now()
        if self._queued_bytes > BUSY_BYTES:
            self.is_busy.set()
            if self._queued_bytes > BACKLOG_BYTES_MAX and stream.queued_bytes > BUSY_BYTES:
                stream.is_overloaded = True
        if not stream.is_overloaded:
            size = len(data) + CHUNK_OVERHEAD_BYTES
            stream.queued_bytes += size
            self._queued_bytes += size
            self.chunks.append(Chunk(stream, data, stream.last_sent_at, is_held, delay_ms))

    def take(self) -> Chunk:
        chunk = self.chunks.popleft()
        size = len(chunk.data) + CHUNK_OVERHEAD_BYTES
        chunk.stream.queued_bytes -= size
        self._queued_bytes -= size
        return chunk
