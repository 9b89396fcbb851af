"""Counts the outcomes of the writes through one node, and measures its outages."""

from __future__ import annotations

from collections import Counter
from statistics import fmean

from msgspec import Struct

from cluster.analysis.availability import NO_OUTAGE, AvailabilityTracker
from cluster.analysis.history import ClientOperation, OperationOutcome
from cluster.config import TimeUs
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.writes import NodeAudit, NodeWrites


class WriteTally(Struct, frozen=True):
    """A number of writes, and how many of them weren't acknowledged."""

    sent: int = 0
    failed: int = 0

    def __add__(self, other: WriteTally) -> WriteTally:
        return WriteTally(self.sent + other.sent, self.failed + other.failed)

    @property
    def failed_share(self) -> float:
        return self.failed / self.sent if self.sent else 0.0

    @property
    def has_only_failures(self) -> bool:
        return self.failed == self.sent


class WriteSample:
    """Counts writes by the time at which they were due, so a write that hangs counts as failed."""

    def __init__(self) -> None:
        self.due: Counter[NodeId] = Counter()
        self.acknowledged: Counter[NodeId] = Counter()
        self.delays_s: list[float] = []
        """The time by which masterless was late for each round of writes."""

    @property
    def mean_delay_s(self) -> float:
        return fmean(self.delays_s) if self.delays_s else 0.0

    def tallies(self) -> dict[NodeId, WriteTally]:
        return {
            node: WriteTally(self.due[node], failed=self.due[node] - self.acknowledged[node])
            for node in sorted(self.due, key=natural_sort_key)
        }


class NodeOutcomes:
    """The writes through one node. The time in which it gets no writes isn't an outage."""

    def __init__(self, node: NodeId) -> None:
        self.node = node
        self.last_error = ""
        self.last_timeout = ""
        """The latest error of a write that timed out."""
        self.served_at = 0
        """The time at which the latest acknowledged write was sent."""
        self._counts: Counter[OperationOutcome] = Counter()
        self._reported_counts: Counter[OperationOutcome] = Counter()
        self._tracker: AvailabilityTracker | None = None
        self._pending: dict[int, TimeUs] = {}
        """The start of each write that `_tracker` is waiting for, oldest first."""
        self._longest_us = 0
        self._longest_unreported_us = 0

    def begin_write(self, write_id: int, now: TimeUs) -> None:
        if self._tracker is None:
            self._tracker = AvailabilityTracker(now, buckets_max=1)
        self._pending[write_id] = now

    def end_write(self, write_id: int, outcome: OperationOutcome, now: TimeUs) -> None:
        self._counts[outcome] += 1
        began = self._pending.pop(write_id, None)
        if began is None or self._tracker is None:
            return
        operation = ClientOperation(
            write_id, client=0, kind="write", key="", invoked=began, ended=now, outcome=outcome
        )
        self._tracker.record_operation(operation, self._oldest_pending())
        if outcome == "ok":
            self.served_at = max(self.served_at, began)

    def stop_measuring(self, now: TimeUs) -> None:
        """End the current outage, because the node gets no more writes."""
        self._collect_longest_outage(now)
        self._tracker = None
        self._pending.clear()

    def totals(self, now: TimeUs) -> NodeWrites:
        self._collect_longest_outage(now)
        current = NO_OUTAGE
        if self._tracker is not None:
            current = self._tracker.current_outage(now, self._oldest_pending())
        return NodeWrites(
            self.node,
            acknowledged=self._counts["ok"],
            refused=self._counts["failed"],
            unknown=self._counts["maybe"],
            longest_outage_us=self._longest_us,
            current_outage_us=current.duration_us,
        )

    def take_report(self, now: TimeUs) -> NodeAudit:
        """Return the outcomes since the previous report."""
        self._collect_longest_outage(now)
        counts = self._counts - self._reported_counts
        report = NodeAudit(
            self.node,
            acknowledged=counts["ok"],
            refused=counts["failed"],
            unknown=counts["maybe"],
            longest_outage_s=round(self._longest_unreported_us / 1e6, 2),
            write_error=self.last_error,
        )
        self._reported_counts = self._counts.copy()
        self._longest_unreported_us = 0
        self.last_error = ""
        return report

    def _oldest_pending(self) -> TimeUs | None:
        return next(iter(self._pending.values()), None)

    def _collect_longest_outage(self, now: TimeUs) -> None:
        if self._tracker is None:
            return
        longest_us = self._tracker.longest_outage(now, self._oldest_pending()).duration_us
        self._tracker.longest = NO_OUTAGE
        self._longest_us = max(self._longest_us, longest_us)
        self._longest_unreported_us = max(self._longest_unreported_us, longest_us)
