"""The totals of a quiz workload, which real and simulated clients keep in the same way.

- A write is *acknowledged*, *failed* (it was certainly not applied) or *maybe* (its outcome is
  unknown). It counts once, after all retries.
- An acknowledged write is *lost* if an audit's read succeeds without it. If the read fails, the
  write is *unanswered*, and might still exist.
- An *outage* is a period in which requests were waiting and none was served. An audit's reads don't
  count as requests.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.analysis.availability import OUTAGE_BOUND_US, AvailabilityTracker, Outage
from cluster.analysis.history import ClientOperation
from cluster.analysis.write_attempts import WriteAttempts
from cluster.config import DurationUs, TimeUs
from cluster.facts.observer import WorkloadCounted, WritesAudited
from cluster.values.hot_key import ORDINARY_EVERY, READS_PER_TURN


class WorkloadLedger:
    """Counts the operations and the audits of a workload, and reports them as facts."""

    def __init__(self, began: TimeUs) -> None:
        self.acknowledged = 0
        self.maybe = 0
        self.failed = 0
        self.running = AvailabilityTracker(began)
        """Availability of all operations."""
        self.writing = AvailabilityTracker(began)
        """Availability of writes alone, because reads can succeed while writes fail."""
        self.write_attempts = WriteAttempts()
        self.audit: WritesAudited | None = None
        """The result of the latest audit."""
        self.audits = 0
        """Number of completed audits."""
        self.lost_key = ""
        """A lost key that every later sample must include, so that none overlooks a known loss."""
        self.hot_key = ""
        """The key that most requests read, or an empty string."""
        self._hot_turn = 0
        self._pending: dict[int, ClientOperation] = {}
        self._attempts = 0
        """Number of operations that have finished since the last report."""
        self._successes = 0
        self._write_outages: list[Outage] = []
        """The outages for the next report."""

    def take_hot_reads(self) -> int:
        """Return the number of reads of `hot_key` that replace the next request, or 0."""
        if not self.hot_key:
            return 0
        self._hot_turn += 1
        return READS_PER_TURN if self._hot_turn % ORDINARY_EVERY else 0

    def begin(self, operation: ClientOperation) -> None:
        """Note that an operation is waiting for its outcome. It must have its number already."""
        self._pending[operation.number] = operation

    def end(self, operation: ClientOperation) -> None:
        """Count an operation that has its outcome."""
        if operation.is_mutation and operation.outcome == "ok":
            self._note_write_outage(operation.ended)
        self._pending.pop(operation.number, None)
        self._attempts += 1
        if operation.outcome == "ok":
            self._successes += 1
        self.running.record_operation(operation, self._waiting_since())
        if not operation.is_mutation:
            return
        self.writing.record_operation(operation, self._waiting_since(writes_only=True))
        if operation.outcome == "ok":
            self.acknowledged += 1
        elif operation.outcome == "failed":
            self.failed += 1
        else:
            self.maybe += 1

    def _note_write_outage(self, now: TimeUs) -> None:
        outage = self.writing.current_outage(now, self._waiting_since(writes_only=True))
        if outage.duration_us > OUTAGE_BOUND_US:
            self._write_outages.append(outage)

    def _waiting_since(self, *, writes_only: bool = False) -> TimeUs | None:
        for operation in self._pending.values():
            if operation.is_mutation or not writes_only:
                return operation.invoked
        return None

    def record_audit(
        self, checked: int, *, lost: Sequence[str], unanswered: Sequence[str]
    ) -> WritesAudited:
        """Record the keys that an audit found lost or couldn't read, and return its fact."""
        self.audit = self.write_attempts.audit_report(checked, lost=lost, unreadable=unanswered)
        self.audits += 1
        self.lost_key = min(lost, default=self.lost_key)
        return self.audit

    def take_totals(self, now: TimeUs, interval_us: DurationUs) -> WorkloadCounted:
        """Return the totals, and start a new interval for the rates."""
        attempts, self._attempts = self._attempts, 0
        successes, self._successes = self._successes, 0
        share = self.running.total.success_rate
        outage = self.running.longest_outage(now, self._waiting_since())
        write_outage = self.writing.longest_outage(now, self._waiting_since(writes_only=True))
        self._note_write_outage(now)
        recent, self._write_outages = self._write_outages, []
        audit = self.audit or WritesAudited(0)
        return WorkloadCounted(
            acknowledged=self.acknowledged,
            maybe=self.maybe,
            failed=self.failed,
            unreadable=audit.lost + audit.unreadable if self.audits else -1,
            audited=audit.checked,
            interval_us=interval_us,
            attempts=attempts,
            successes=successes,
            answered=-1.0 if share is None else share,
            outage_us=outage.duration_us,
            audits=self.audits,
            unwritten_us=write_outage.duration_us,
            unanswered=audit.unreadable,
            current_outage_us=self.running.current_outage(now, self._waiting_since()).duration_us,
            write_outages=tuple((now - each.began, now - each.ended) for each in recent),
            hot_key=self.hot_key,
        )
