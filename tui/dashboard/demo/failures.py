"""Counts the requests that fail during an experiment."""

from __future__ import annotations

from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId


class FailureCount:
    """A running total, because a user can wait for longer than the view keeps its samples."""

    def __init__(self) -> None:
        self.latest_at = 0
        """The time of the latest sample that has a failure."""
        self._at_nodes = 0
        self._at_clients = 0
        self._has_failed_write = False
        self._without_quorum = 0
        self._counted_until: dict[NodeId, int] = {}
        self._clients_counted_until = 0

    @property
    def count(self) -> int:
        """Number of failed requests. A node and a client usually report the same failure, but only
        the client sees a request that reached no node.
        """
        return max(self._at_nodes, self._at_clients)

    @property
    def has_only_reads(self) -> bool:
        """Whether no node and no client has reported a failed write."""
        return not (self._has_failed_write or self._at_clients)

    @property
    def lacks_only_quorums(self) -> bool:
        """Whether every failure is an operation that didn't reach its quorum."""
        return self._without_quorum == self.count

    def update(self, view: ClusterView, since: int) -> None:
        """Add the samples that are newer than `since`, and that haven't been counted."""
        for name, node in view.nodes.items():
            if failed_at := node.recent.write_failed_at:
                self._has_failed_write |= failed_at - node.clock_ahead_us > since
            counted_until = self._counted_until.get(name, since)
            for sample in reversed(node.samples):
                if sample.at <= counted_until:
                    break
                self._at_nodes += sample.rates.key_requests.failed
                self._without_quorum += sample.rates.failed
                if sample.rates.key_requests.failed:
                    self.latest_at = max(self.latest_at, sample.at)
            if node.samples:
                self._counted_until[name] = max(counted_until, node.samples[-1].at)
        counted_until = max(since, self._clients_counted_until)
        for writes in reversed(view.clients.samples):
            if writes.at <= counted_until:
                break
            self._at_clients += writes.failed
            if writes.failed:
                self.latest_at = max(self.latest_at, writes.at)
            self._clients_counted_until = max(self._clients_counted_until, writes.at)
