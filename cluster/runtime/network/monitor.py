"""Detection of connections that have failed silently.

Packet loss doesn't close a connection. TCP retransmits with a backoff of up to two minutes, which
would keep a cluster split for that long after the network heals. A node therefore responds to
incoming traffic within `KEEPALIVE_INTERVAL_S`, with a `Hello` if it has nothing else to send. A
connection that gets no response for `RESPONSE_TIMEOUT_US` is closed and redialled. TCP keepalive
does the same for an idle connection.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from cluster.config import SECOND
from cluster.runtime import clock
from cluster.runtime.network.faults import TransportFaults
from cluster.runtime.network.peer_link import PeerLink
from cluster.runtime.network.reachability import ReachabilityDetector
from cluster.runtime.network.stream import FramedStream

KEEPALIVE_INTERVAL_S: Final = 0.5
"""Seconds within which a node acknowledges incoming traffic, with a `Hello` if necessary."""
RESPONSE_TIMEOUT_US: Final = 3 * SECOND
"""Time without a response after which a connection is closed and redialled. A lower value would
disconnect slow peers, and a higher value would delay recovery from a network partition.
"""
STALL_US: Final = SECOND
"""Lateness of the periodic check which indicates that this process was paused. Responses from peers
may then still be unread.
"""
LARGE_BYTES: Final = 536
"""Segment size in bytes that every IPv4 path carries (RFC 9293, 3.7.1)."""
STALLED_RETRANSMISSIONS: Final = 2
"""Consecutive retransmissions after which a segment counts as stalled."""


class LinkMonitor:
    """Periodically checks the connections in `peer_by_stream` that belong to a peer."""

    def __init__(
        self,
        peer_by_stream: dict[FramedStream, PeerLink | None],
        encode_hello: Callable[[], bytes],
        faults: TransportFaults,
        reachability: ReachabilityDetector,
    ) -> None:
        self._peer_by_stream = peer_by_stream
        self._greeting = encode_hello
        self._faults = faults
        self._reachability = reachability
        self._stopped = False
        self._check_due = 0
        self._check_timer: asyncio.TimerHandle | None = None

    def watch_connection(self, stream: FramedStream, peer: PeerLink) -> None:
        """Assign a connection to a peer, and start the periodic check if it is not running yet."""
        self._peer_by_stream[stream] = peer
        stream.enable_tcp_keepalive()
        if self._check_timer is None:
            self._check_due = clock.now()
            self._check_connections()

    def stop(self) -> None:
        self._stopped = True
        if self._check_timer is not None:
            self._check_timer.cancel()

    def _check_connections(self) -> None:
        """Send pending acknowledgements, and close the connections whose peers stopped responding."""
        if self._stopped:
            return
        now = clock.now()
        was_paused = now - self._check_due > STALL_US
        for stream, peer in list(self._peer_by_stream.items()):
            if peer is None:
                continue
            self._record_traffic(stream, peer, now)
            cut = self._faults.is_cut(peer.name, peer.address, "out")
            if stream.owes_answer and not cut:
                stream.write_expecting_no_reply(self._greeting())
            if was_paused and stream.unanswered:
                stream.unanswered = now  # The response may still be in the socket buffer.
            else:
                stream.abort_if_unanswered(RESPONSE_TIMEOUT_US)
        self._check_due = now + int(KEEPALIVE_INTERVAL_S * SECOND)
        self._check_timer = asyncio.get_running_loop().call_later(
            KEEPALIVE_INTERVAL_S, self._check_connections
        )

    def _record_traffic(self, stream: FramedStream, peer: PeerLink, now: int) -> None:
        """Report a connection's traffic since the last check to the `ReachabilityDetector`."""
        if peer.heard:
            peer.heard = False
            self._reachability.record_tcp_received(peer.name, now)
        if stream.largest_write <= LARGE_BYTES or (queue := stream.send_queue_state()) is None:
            return
        segment_bytes = min(stream.largest_write, queue.segment_bytes_max)
        stream.stalled = (
            queue.retransmissions >= STALLED_RETRANSMISSIONS
            and queue.unacknowledged_bytes > LARGE_BYTES
        )
        if stream.stalled:
            self._reachability.record_stalled_write(peer.name, segment_bytes, stream.opened, now)
        elif not queue.unacknowledged_bytes:
            stream.largest_write = 0
            self._reachability.record_delivered_write(peer.name, segment_bytes)
