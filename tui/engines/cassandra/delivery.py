"""Finds the nodes that don't receive what their peers send. This module does no I/O.

Gossip has a connection of its own, so a node can be up while the writes to it are stuck. The sender
and the receiver both count their messages. A restart leaves the two totals different for good, so
their growth is compared instead.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.values.evidence import ReplicaCondition
from cluster.values.members import NodeId
from tui.engines.cassandra.replies import NodeReport

PERIOD_US: Final = 2_500_000
"""Minimum length of one comparison."""
LOSSY_PERIODS: Final = 2
"""Number of consecutive periods with missing messages after which the receiver is behind."""
SKEW_US: Final = 500_000
"""Maximum time between the readings of both ends, if they are to prove a loss."""
IN_FLIGHT_MAX: Final = 3
MISSING_SHARE_MAX: Final = 0.3
"""A period is lossy if more than this share of its messages, and `IN_FLIGHT_MAX`, are missing."""


class MessageCounts(NamedTuple):
    """The counters at both ends of a link, each with the time at which it was read."""

    sent: int
    sent_at: TimeUs
    received: int
    received_at: TimeUs

    @property
    def is_simultaneous(self) -> bool:
        return abs(self.sent_at - self.received_at) <= SKEW_US


@dataclass
class LinkDelivery:
    """The state of the receiver of one link."""

    start: MessageCounts
    state: ReplicaCondition = "unknown"
    is_suspect: bool = False
    lossy_periods: int = 0

    def update(self, counts: MessageCounts) -> None:
        start = self.start
        sent, received = counts.sent - start.sent, counts.received - start.received
        is_complete = abs(counts.sent - counts.received) <= IN_FLIGHT_MAX
        elapsed_us = min(counts.sent_at - start.sent_at, counts.received_at - start.received_at)
        if elapsed_us < PERIOD_US and not is_complete:
            return
        is_lossy = sent - received > max(IN_FLIGHT_MAX, MISSING_SHARE_MAX * sent)
        self.start, self.is_suspect = counts, is_lossy and not is_complete
        if not self.is_suspect:
            self.state, self.lossy_periods = "current", 0
        elif start.is_simultaneous and counts.is_simultaneous:
            self.lossy_periods += 1
        if self.lossy_periods >= LOSSY_PERIODS:
            self.state, self.is_suspect = "behind", False


class DeliveryTracker:
    """The links between the nodes that are fully polled, and that consider each other up."""

    def __init__(self) -> None:
        self._links: dict[NodeId, dict[NodeId, LinkDelivery]] = {}
        """The links by receiver, and then by sender."""
        self.is_measuring = False
        """Whether further readings are needed."""

    def update(self, reports: Mapping[NodeId, NodeReport]) -> None:
        previous, self._links, self.is_measuring = self._links, {}, False
        for name, receiver in reports.items():
            for peer in sorted(receiver.received.keys() & reports.keys() - {name}):
                sender = reports[peer]
                row, verdict = sender.outbound.get(name), sender.verdicts.get(name)
                if row is None or verdict is None or not verdict.up:
                    continue
                sent = row.sent_count + row.expired_count
                counts = MessageCounts(sent, sender.at, receiver.received[peer], receiver.at)
                link = previous.get(name, {}).get(peer) or LinkDelivery(counts)
                link.update(counts)
                self._links.setdefault(name, {})[peer] = link
                self.is_measuring |= link.is_suspect or link.state == "unknown"

    def senders(self, receiver: NodeId, state: ReplicaCondition) -> list[NodeId]:
        """Return the peers whose link to `receiver` is in this state."""
        return [peer for peer, link in self._links.get(receiver, {}).items() if link.state == state]
