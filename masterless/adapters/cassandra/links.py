"""Finds the peers to which a node can't send messages. This module does no I/O.

Gossip goes around a broken link, so both of its ends still consider each other up. The sender gives
up its connection after `internode_tcp_user_timeout`. From then on, its messages wait and expire, and
it tries to connect about every 3 seconds. The counters are cumulative, so it takes two readings.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from cluster.config import TimeUs
from cluster.values.members import NodeId
from masterless.adapters.cassandra.replies import InternodeOutboundRow

BROKEN_US: Final = 2_500_000
"""Microseconds for which messages must wait before a link counts as broken."""
RETRY_US: Final = 5_000_000
"""Microseconds within which a node repeats a failed connection attempt."""
IsBrokenByPeer = dict[NodeId, bool]


class BrokenLinkTracker:
    """The send queues of one node."""

    def __init__(self) -> None:
        self._waiting: dict[NodeId, tuple[InternodeOutboundRow, int]] = {}
        """The reading and the time at which each queue was first seen with messages."""
        self._previous: Mapping[NodeId, InternodeOutboundRow] = {}

    def update(
        self, outbound: Mapping[NodeId, InternodeOutboundRow], now: TimeUs
    ) -> IsBrokenByPeer:
        """Record one reading, and return the value of `NodeReport.links`."""
        waiting, links = {}, {}
        for name, row in outbound.items():
            connects = row.successful_connection_attempts
            if not row.pending_bytes or row.active_connections > 2:
                continue
            first, since = self._waiting.get(name, (row, now))
            if first.successful_connection_attempts != connects:
                first, since = row, now
            waiting[name] = first, since
            retries = row.connection_attempts > first.connection_attempts
            # A busy node always has some messages in its queues, but it also sends them.
            is_stalled = row.sent_count == self._previous.get(name, row).sent_count
            expires = is_stalled and row.expired_count > first.expired_count
            if (retries or expires) and now - since >= BROKEN_US:
                links[name] = True
            elif row.connection_attempts > connects and now - since < RETRY_US:
                links |= {name: False} if is_stalled or row.active_connections < 2 else {}
        self._waiting, self._previous = waiting, outbound
        return links
