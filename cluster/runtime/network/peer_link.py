"""The connections to one peer.

If both peers dial at once, both prefer the connection from the lower address, which preserves the
message order. The other connection is closed once it is idle.
"""

from __future__ import annotations

import asyncio
from typing import Final

from cluster.runtime.network.stream import FramedStream
from cluster.values.members import NOBODY, Address, NodeId

QUEUE_BYTES_MAX: Final = 24 * 1_048_576
"""Maximum bytes queued for a peer while connecting. Further frames are dropped."""


class PeerLink:
    """The connection state for one peer. It holds up to two TCP connections, one in each direction.
    It also queues frames until a connection is established.
    """

    __slots__ = (
        "_dials_first",
        "_queued_bytes",
        "accepted",
        "address",
        "answers",
        "dialled",
        "dialling",
        "heard",
        "name",
        "not_before",
        "port_check_at",
        "queue",
        "redials_left",
        "stream",
    )

    def __init__(self, address: Address, own_address: Address) -> None:
        self.address = address
        self.name = NodeId("")
        """The peer's node name, or "" until it is known."""
        self.dialled: FramedStream | None = None
        self.accepted: FramedStream | None = None
        self.stream: FramedStream | None = None
        """The preferred connection for sending."""
        self.dialling = False
        self.heard = False
        """Whether a frame has arrived since the last periodic check."""
        self.not_before = 0
        """Earliest time for the next connection attempt after a failure."""
        self.port_check_at = 0
        """Earliest time for the next test of the peer's port, while only the peer has connected."""
        self.redials_left = 0
        """Number of connection attempts that may still follow the loss of a working connection."""
        self.queue: list[tuple[bytes, NodeId]] = []
        """Frames that wait for a connection, each with the only node that may receive it."""
        self._queued_bytes = 0
        self._dials_first = own_address < address

    def replace_stream(self, stream: FramedStream, *, outgoing: bool) -> FramedStream | None:
        """Add a connection, and return the previous connection in the same direction, if any."""
        if outgoing:
            old, self.dialled = self.dialled, stream
        else:
            old, self.accepted = self.accepted, stream
        self._choose_active_stream()
        return old

    def remove_and_check_if_last(self, stream: FramedStream) -> bool:
        """Remove a connection, and return whether it was the last connection to this peer."""
        if self.dialled is stream:
            self.dialled = None
        elif self.accepted is stream:
            self.accepted = None
        else:
            return False
        self._choose_active_stream()
        return self.stream is None

    def redundant_stream(self) -> FramedStream | None:
        """Return the outgoing connection to this peer if it is no longer needed, or None otherwise.
        It isn't needed if there is also an incoming connection, and both nodes prefer that one.
        """
        return self.dialled if self.accepted is not None and not self._dials_first else None

    def close_redundant_when_idle(self) -> None:
        if (spare := self.redundant_stream()) is not None:
            asyncio.get_running_loop().call_later(IDLE_S, self._close_redundant, spare)

    def _close_redundant(self, stream: FramedStream) -> None:
        if stream.closed or self.redundant_stream() is not stream:
            return
        if stream.used:
            stream.used = False
            self.close_redundant_when_idle()
        else:
            stream.close()

    def try_enqueue(self, frame: bytes, recipient: NodeId = NOBODY) -> bool:
        """Queue a frame until a connection is established. Return False if the queue is full."""
        if self._queued_bytes + len(frame) > QUEUE_BYTES_MAX:
            return False
        self.queue.append((frame, recipient))
        self._queued_bytes += len(frame)
        return True

    def take_queued_frames(self, recipient: NodeId = NOBODY) -> list[bytes]:
        """Empty the queue, and return its frames. If `recipient` is given, omit the frames that are
        meant for another node.
        """
        queue, self.queue = self.queue, []
        self._queued_bytes = 0
        return [framed for framed, to in queue if not recipient or to in (recipient, NOBODY)]

    def _choose_active_stream(self) -> None:
        first, second = self.dialled, self.accepted
        if not self._dials_first:
            first, second = second, first
        self.stream = first or second


IDLE_S: Final = 5.0
