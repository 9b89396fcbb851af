"""Finds the nodes that don't process what their peers send. This module does no I/O.

Gossip has a connection of its own, so a node can be up while the writes to it are stuck. Both ends of
a link count its bytes. A restart leaves the two totals different, so their growth is compared.

The two ends are never read at the same instant. The receiver's period therefore starts before the
sender's period, and ends a replication window after it. If the receiver has still processed less
than the sender submitted, some messages are late or lost, at any rate of writes.

Gossip uses the same counters, so it hides a stall while clients write less than gossip sends. Only
the hints show such a stall.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.values.members import NodeId
from cluster.values.observer.evidence import ReplicaCondition
from masterless.adapters.cassandra.replies import NodeReport
from masterless.adapters.replication import REPLICATION_WINDOW_US

HISTORY_US: Final = 3 * REPLICATION_WINDOW_US
"""Microseconds for which a reading is kept. Hints report older losses."""
SAMPLE_US: Final = 1_000_000
"""Minimum length of a period whose messages prove that a link works."""


class ByteCount(NamedTuple):
    """A cumulative counter, which was read at some time between a request and its response."""

    total: int
    requested_at: TimeUs
    responded_at: TimeUs


class LinkTracker:
    """The state of the receiver of one link."""

    def __init__(self) -> None:
        self.state: ReplicaCondition = "unknown"
        self._submitted: deque[ByteCount] = deque()
        self._processed: deque[ByteCount] = deque()

    def update(self, submitted: ByteCount, processed: ByteCount) -> ReplicaCondition:
        """Record the counters of both ends. The state stays the same unless they prove another one."""
        _append_reading(self._submitted, submitted)
        _append_reading(self._processed, processed)
        if submitted.total == processed.total:
            self.state = "current"
            return self.state
        baseline = self._processed[0]
        period = [each for each in self._submitted if each.requested_at >= baseline.responded_at]
        if not period:
            return self.state
        reached_total = period[0].total + processed.total - baseline.total
        reached = [each for each in period if each.total <= reached_total]
        unreached = period[len(reached) :]
        sample_us = reached[-1].requested_at - period[0].responded_at
        if (
            unreached
            and processed.requested_at - unreached[0].responded_at >= REPLICATION_WINDOW_US
        ):
            self.state = "behind"
        elif len(unreached) <= 1 and sample_us >= SAMPLE_US:
            self.state = "current"
        return self.state


def _append_reading(readings: deque[ByteCount], reading: ByteCount) -> None:
    if readings and reading.total < readings[-1].total:
        readings.clear()  # The node has restarted, or has reset its counter.
    if not readings or readings[-1] != reading:
        readings.append(reading)
    while reading.responded_at - readings[0].responded_at > HISTORY_US:
        readings.popleft()


class DeliveryTracker:
    """The links between the nodes that are fully polled, and that consider each other up."""

    def __init__(self) -> None:
        self._links: dict[NodeId, dict[NodeId, LinkTracker]] = {}
        """The links by receiver, and then by sender."""

    @property
    def is_measuring(self) -> bool:
        """Whether the first comparison of some link needs further readings."""
        return any(self.senders(receiver, "unknown") for receiver in self._links)

    def update(self, reports: Mapping[NodeId, NodeReport]) -> None:
        previous, self._links = self._links, {}
        for name, receiver in reports.items():
            for peer in sorted(receiver.processed_bytes.keys() & reports.keys() - {name}):
                sender = reports[peer]
                row, verdict = sender.outbound.get(name), sender.verdicts.get(name)
                if row is None or verdict is None or not verdict.up:
                    continue
                link = previous.get(name, {}).get(peer) or LinkTracker()
                link.update(
                    ByteCount(row.submitted_bytes, sender.requested_at, sender.at),
                    ByteCount(receiver.processed_bytes[peer], receiver.requested_at, receiver.at),
                )
                self._links.setdefault(name, {})[peer] = link

    def senders(self, receiver: NodeId, state: ReplicaCondition) -> list[NodeId]:
        """Return the peers whose link to `receiver` is in this state."""
        return [peer for peer, link in self._links.get(receiver, {}).items() if link.state == state]
