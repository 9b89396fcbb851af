"""Compute the metrics of a run in the same way for every architecture, whether simulated or real.
Linearizability is checked separately, in `linearizability`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from msgspec import Struct

from cluster.analysis.availability import NO_OUTAGE, AvailabilityTracker, Outage, OutcomeCounts
from cluster.analysis.history import HISTORY_CHECK, NEVER, RunHistory, group_by_key
from cluster.analysis.losses import (
    KeyHistory,
    LostWrite,
    StaleRead,
    UnexplainedValue,
    count_lost_increments,
)
from cluster.analysis.masters import split_brain_duration_us, terms_with_several_masters
from cluster.values.members import NodeId


class KeyMoves(Struct, frozen=True):
    """Statistics on the replicas that moved during a membership change.

    A replica has moved if it is on a node that didn't store the key before. A replica that was only
    dropped doesn't count.
    """

    keys: int = 0
    """Number of keys that existed both before and after the change."""
    replicas: int = 0
    """Number of replicas of those keys after the change."""
    keys_moved: int = 0
    """Number of keys of which at least one replica moved."""
    replicas_moved: int = 0
    avoidable_moves: int = 0
    """Number of replicas that moved to a node that was already a member."""

    @property
    def moved_replicas_fraction(self) -> float:
        return self.replicas_moved / self.replicas if self.replicas else 0.0


def count_replica_moves(
    before: Mapping[str, tuple[NodeId, ...]], after: Mapping[str, tuple[NodeId, ...]]
) -> KeyMoves:
    """Count the replicas that moved between two maps from keys to owners. Keys that aren't in both
    maps are ignored.
    """
    previous_members = {node for owners in before.values() for node in owners}
    kept = {key: owners for key, owners in after.items() if key in before}
    gained = [[node for node in owners if node not in before[key]] for key, owners in kept.items()]
    return KeyMoves(
        keys=len(kept),
        replicas=sum(map(len, kept.values())),
        keys_moved=sum(map(bool, gained)),
        replicas_moved=sum(map(len, gained)),
        avoidable_moves=sum(node in previous_members for nodes in gained for node in nodes),
    )


class RunMetrics(Struct, frozen=True):
    """The metrics of one run. Counts are exact, but each list of examples is limited to
    `HistoryCheckConfig.examples_max` entries.
    """

    began: int
    until: int
    total: OutcomeCounts
    """Outcome counts of all operations."""
    buckets: tuple[OutcomeCounts, ...]
    """Outcome counts per time bucket, by the start time of the operations."""
    longest_outage: Outage = NO_OUTAGE
    acknowledged: int = 0
    """Number of acknowledged writes and deletes of registers."""
    unread: int = 0
    """Number of acknowledged writes whose key couldn't be read at the end of the run. They don't
    count as lost.
    """
    lost_count: int = 0
    lost: tuple[LostWrite, ...] = ()
    reads: int = 0
    """Number of successful reads of registers."""
    stale_count: int = 0
    stale: tuple[StaleRead, ...] = ()
    unexplained_count: int = 0
    """Number of observed values that no write explains."""
    unexplained: tuple[UnexplainedValue, ...] = ()
    counts_missing: int = 0
    """Total amount by which the final counter values are too low."""
    moved: KeyMoves = KeyMoves()
    dual_master_us: int = 0
    shared_terms: tuple[int, ...] = ()
    """Terms that had more than one master. A correct election never produces such a term."""
    lost_buckets: tuple[int, ...] = ()
    """The start of each time bucket in which a lost write began."""

    @property
    def availability(self) -> float | None:
        """Fraction of all operations that succeeded, or None if there were no operations."""
        return self.total.success_rate


def compute_run_metrics(
    history: RunHistory, bucket_us: int = HISTORY_CHECK.bucket_us, latency_max_us: int = 0
) -> RunMetrics:
    """Compute the metrics of a run from its history. `Availability` describes `bucket_us` and
    `latency_max_us`.
    """
    operations = history.operations
    began = history.began or min((op.invoked for op in operations), default=0)
    last = max((max(op.invoked, op.ended) for op in operations), default=began)
    until = history.until or last
    availability = AvailabilityTracker(began, bucket_us, latency_max_us)
    measured = [op for op in operations if op.invoked >= began]
    waiting = deque(sorted(measured, key=lambda op: (op.invoked, op.number)))
    completed: set[int] = set()
    for op in sorted(measured, key=lambda op: (op.ended or NEVER, op.number)):
        completed.add(op.number)
        while waiting and waiting[0].number in completed:
            waiting.popleft()
        availability.record_operation(op, waiting[0].invoked if waiting else None)
    outage = availability.longest_outage(max(until, last))
    writes = _find_write_anomalies(history)
    lost_indexes = {max(0, each.write.invoked - began) // bucket_us for each in writes.lost}
    return RunMetrics(
        began=began,
        until=until,
        total=availability.total,
        buckets=availability.counts_per_time_bucket(),
        longest_outage=outage,
        acknowledged=writes.acknowledged,
        unread=writes.unread,
        lost_count=len(writes.lost),
        lost=tuple(writes.lost[: HISTORY_CHECK.examples_max]),
        reads=writes.reads,
        stale_count=len(writes.stale),
        stale=tuple(writes.stale[: HISTORY_CHECK.examples_max]),
        unexplained_count=len(writes.unexplained),
        unexplained=tuple(writes.unexplained[: HISTORY_CHECK.examples_max]),
        counts_missing=writes.counts_missing,
        moved=count_replica_moves(history.owners_before, history.owners_after),
        dual_master_us=split_brain_duration_us(history.master_spans, until),
        shared_terms=terms_with_several_masters(history.master_spans),
        lost_buckets=tuple(began + index * bucket_us for index in sorted(lost_indexes)),
    )


class _WriteCheckResults(Struct):
    lost: list[LostWrite] = []
    stale: list[StaleRead] = []
    unexplained: list[UnexplainedValue] = []
    acknowledged: int = 0
    unread: int = 0
    reads: int = 0
    counts_missing: int = 0


def _find_write_anomalies(history: RunHistory) -> _WriteCheckResults:
    checks = _WriteCheckResults()
    for key, operations in group_by_key(history.operations).items():
        if any(op.kind not in ("write", "read", "delete") for op in operations):
            if key in history.totals:
                checks.counts_missing += count_lost_increments(operations, history.totals[key])
            continue
        key_history = KeyHistory(
            operations, keeps_siblings=history.siblings, has_all_writes=history.complete
        )
        final = history.final.get(key)
        checks.acknowledged += len(key_history.acknowledged)
        checks.reads += len(key_history.reads)
        if final is None:
            checks.unread += len(key_history.acknowledged)
        else:
            checks.lost += key_history.find_lost_writes(final)
        checks.stale += key_history.find_stale_reads()
        checks.unexplained += key_history.find_phantom_values(final)
    return checks
