"""Detect lost writes, stale reads and unexplained values in the history of a run.

An observed value *accounts for* a write if it proves that the write wasn't lost. That is the case if
it is the value of that write, or of a write that might have replaced it.

- An acknowledged write or delete is **lost** if no final value accounts for it. A write isn't
  counted if a later acknowledged write is known to have replaced it.
- A read is **stale** if a write or delete was acknowledged before the read began, and no value that
  the read returned accounts for it.
- A value is **unexplained** if no client wrote it, or if all of its writes were rejected or began
  later.

Nothing is therefore reported as lost or stale if some order of the operations explains it. In
particular, an overwritten value isn't lost. The cluster's conflict resolution determines which
writes can replace others:

- *Last write wins.* A write might have replaced another unless it was acknowledged before the other
  began. A write with an unknown outcome might have replaced any write, but only if its own value
  was observed. A key is absent either because it was deleted or because it was never written.
- *Siblings.* A write or a delete replaces exactly the versions that its client had read, and
  transitively the versions that those replaced. Deleted values that reappear aren't detected here,
  because two attempts of one write have the same value and the cluster can correctly keep both. The
  simulator's invariants can distinguish the attempts.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.history import NEVER, ClientOperation, RunHistory, by_key
from cluster.analysis.masters import dual_master_us, shared_terms
from cluster.config import SECOND
from cluster.membership.members import NodeId


class HistoryCheckConfig(Struct, frozen=True):
    """Limits on the cost of checking a history. They aren't in `cluster.config` because nodes don't
    use them.
    """

    bucket_us: int = SECOND
    """Width of the time buckets in which availability is measured, in microseconds. Wider buckets
    hide short outages.
    """
    buckets_max: int = 3_600
    """Maximum number of time buckets, each of about 100 bytes. Older buckets are discarded, but
    still count in the totals.
    """
    states_max: int = 500_000
    """Maximum number of states that the linearizability search visits for one key before it reports
    "undecided". Each state costs about 200 bytes and 3 microseconds.
    """
    core_tries_max: int = 400
    """Maximum number of searches that are used to shrink a counterexample."""
    named_max: int = 100
    """Maximum number of examples to list of each anomaly, such as lost writes. The counts aren't
    limited.
    """


HISTORY_CHECK: Final = HistoryCheckConfig()


class LostWrite(Struct, frozen=True):
    write: ClientOperation
    found: tuple[str, ...]
    """The final values of the key."""


class StaleRead(Struct, frozen=True):
    read: ClientOperation
    missed: ClientOperation
    """The write or delete that the read should have reflected."""


UnexplainedCode = Literal["", "never-written", "write-rejected", "written-later"]
"""The reason that no write explains a value. It is empty if a write does explain the value."""
_UNEXPLAINED_TEXT: Final[dict[UnexplainedCode, str]] = {
    "never-written": "no client wrote it",
    "write-rejected": "its write was rejected",
    "written-later": "its write began later",
}


class UnexplainedValue(Struct, frozen=True):
    """A value that was read although no write could have produced it."""

    key: str
    value: str
    read: ClientOperation | None
    """The read that returned the value, or None if it is a final value of the run."""
    why: str
    """The text for `code`."""
    code: UnexplainedCode = ""


class KeyHistory:
    """The operations on one register, with checks for lost writes, stale reads and unexplained
    values.

    A *horizon* is the set of writes that some observed values account for. It is encoded as an
    integer whose meaning is defined by `_LastWriteWins` or `_Siblings`.
    """

    def __init__(
        self, operations: Iterable[ClientOperation], *, siblings: bool, complete: bool
    ) -> None:
        ordered = sorted(operations, key=lambda op: (op.invoked, op.number))
        self.key = ordered[0].key if ordered else ""
        self.writes = [op for op in ordered if op.changes]
        self.reads = [op for op in ordered if op.kind == "read" and op.outcome == "ok"]
        self.acknowledged = [op for op in self.writes if op.outcome == "ok"]
        self._complete = complete
        self._indexes: dict[str, list[int]] = {}
        """Indexes in `writes` of the writes of each value."""
        for index, op in enumerate(self.writes):
            if op.kind == "write":
                self._indexes.setdefault(op.value, []).append(index)
        deletes = [op for op in self.writes if op.kind == "delete" and op.possible]
        self._deletes_at = [op.invoked for op in deletes]
        self._resolution = _Siblings(self.writes, deletes) if siblings else _LastWriteWins(deletes)

    def lost(self, found: Sequence[str]) -> list[LostWrite]:
        """Return the acknowledged writes to this key that were lost. `found` contains the key's
        values at the end of the run.
        """
        horizon = self._horizon(found, NEVER)
        lost = self._resolution.lost(self.acknowledged, horizon)
        return [LostWrite(op, tuple(found)) for op in lost]

    def stale(self) -> list[StaleRead]:
        acknowledged = sorted(self.acknowledged, key=lambda op: op.ended)
        stale_reads: list[StaleRead] = []
        applied = 0
        self._resolution.begin()
        for read in self.reads:
            while applied < len(acknowledged) and acknowledged[applied].ended < read.invoked:
                self._resolution.promised(acknowledged[applied])
                applied += 1
            missed = self._resolution.missed(self._horizon(read.told, read.ended))
            if missed is not None:
                stale_reads.append(StaleRead(read, missed))
        return stale_reads

    def unexplained_values(self, found: Sequence[str] | None) -> list[UnexplainedValue]:
        """Return the values that no write could have produced. Check the results of all reads and
        the final values in `found`.
        """
        unexplained = [
            UnexplainedValue(read.key, value, read, _UNEXPLAINED_TEXT[code], code)
            for read in self.reads
            for value in read.told
            if (code := self._classify_value(value, read.ended))
        ]
        unexplained += [
            UnexplainedValue(self.key, value, None, _UNEXPLAINED_TEXT[code], code)
            for value in found or ()
            if (code := self._classify_value(value, NEVER))
        ]
        return unexplained

    def _classify_value(self, value: str, seen_by: int) -> UnexplainedCode:
        indexes = self._indexes.get(value)
        if indexes is None:
            return "never-written" if self._complete else ""
        writes = [self.writes[index] for index in indexes]
        if not any(op.possible for op in writes):
            return "write-rejected"
        if not any(op.possible and op.invoked <= seen_by for op in writes):
            return "written-later"
        return ""

    def _horizon(self, values: Sequence[str], seen_by: int) -> int:
        resolution = self._resolution
        deletes = bisect_right(self._deletes_at, seen_by)
        horizon = resolution.absent(deletes, shown=bool(values))
        for value in values:
            indexes = self._indexes.get(value)
            if indexes is None:
                horizon = resolution.join(
                    horizon, resolution.nothing if self._complete else resolution.all
                )
                continue
            for index in indexes:
                horizon = resolution.join(horizon, resolution.of(index, self.writes[index]))
        return horizon


class _LastWriteWins:
    """Rules for detecting lost writes and stale reads in a store in which the last write wins.

    Here, a horizon is the time by which the observed values are known to have been written. A write
    that began no later than that time isn't lost, because an observed value may have replaced it.
    """

    nothing = -1
    all = NEVER

    def __init__(self, deletes: list[ClientOperation]) -> None:
        self._deletes = [-1]
        """Element n is the horizon of the first n deletes."""
        for op in deletes:
            self._deletes.append(max(self._deletes[-1], op.surely_over))
        self._latest: ClientOperation | None = None

    def absent(self, deletes: int, *, shown: bool) -> int:
        return self.nothing if shown else self._deletes[deletes]

    def of(self, place: int, write: ClientOperation) -> int:  # noqa: ARG002
        return write.surely_over

    def join(self, a: int, b: int) -> int:
        return max(a, b)

    def lost(self, acknowledged: list[ClientOperation], horizon: int) -> list[ClientOperation]:
        replaced = max((op.invoked for op in acknowledged), default=-1)
        return [op for op in acknowledged if op.invoked > horizon and op.ended >= replaced]

    def begin(self) -> None:
        self._latest = None

    def promised(self, write: ClientOperation) -> None:
        if self._latest is None or write.invoked > self._latest.invoked:
            self._latest = write

    def missed(self, horizon: int) -> ClientOperation | None:
        latest = self._latest
        return latest if latest is not None and latest.invoked > horizon else None


class _Siblings:
    """Rules for detecting lost writes and stale reads in a store that keeps concurrent writes as
    siblings.

    Here, a horizon is a bit mask of writes, in order of start time. The mask contains the observed
    writes and all writes that they replaced.
    """

    nothing = 0

    def __init__(self, writes: list[ClientOperation], deletes: list[ClientOperation]) -> None:
        self.all = (1 << len(writes)) - 1
        self._writes = writes
        self._indexes = {op.number: index for index, op in enumerate(writes)}
        self._closures: list[int] = []
        for op in writes:
            seen = 0
            for number in op.saw:
                index = self._indexes.get(number)
                if index is not None and index < len(self._closures):
                    seen |= self._closures[index]
            self._closures.append(seen | 1 << len(self._closures))
        self._deletes = [0]
        for op in deletes:
            self._deletes.append(self._deletes[-1] | self._closures[self._indexes[op.number]])
        self._promised = 0

    def absent(self, deletes: int, *, shown: bool) -> int:  # noqa: ARG002
        return self._deletes[deletes]

    def of(self, place: int, write: ClientOperation) -> int:  # noqa: ARG002
        return self._closures[place]

    def join(self, a: int, b: int) -> int:
        return a | b

    def lost(self, acknowledged: list[ClientOperation], horizon: int) -> list[ClientOperation]:
        replaced = 0
        for op in acknowledged:
            index = self._indexes[op.number]
            replaced |= self._closures[index] & ~(1 << index)
        unaccounted = ~horizon & ~replaced
        return [
            op
            for op in acknowledged
            if op.kind == "write" and unaccounted >> self._indexes[op.number] & 1
        ]

    def begin(self) -> None:
        self._promised = 0

    def promised(self, write: ClientOperation) -> None:
        if write.kind == "write":
            self._promised |= 1 << self._indexes[write.number]

    def missed(self, horizon: int) -> ClientOperation | None:
        missing = self._promised & ~horizon
        return self._writes[missing.bit_length() - 1] if missing else None


def counts_missing(operations: Iterable[ClientOperation], total: int) -> int:
    """Return how much of a counter's value has been lost. This is the amount by which `total` falls
    short of the lowest value that the operations could have produced.
    """
    minimum = 0
    for op in operations:
        if op.kind == "count" and op.possible:
            amount = int(op.value)
            minimum += amount if op.outcome == "ok" else min(0, amount)
    return max(0, minimum - total)


class KeyMoves(Struct, frozen=True):
    """Statistics on the replicas that moved during a membership change.

    A replica has moved if it is on a node that didn't store the key before. A replica that was only
    dropped doesn't count.
    """

    keys: int = 0
    """Number of keys that existed both before and after the change."""
    places: int = 0
    """Number of replicas of those keys after the change."""
    keys_moved: int = 0
    """Number of keys of which at least one replica moved."""
    places_moved: int = 0
    needlessly: int = 0
    """Number of replicas that moved to a node that was already a member."""

    @property
    def keys_share(self) -> float:
        return self.keys_moved / self.keys if self.keys else 0.0

    @property
    def places_share(self) -> float:
        return self.places_moved / self.places if self.places else 0.0


def count_moves(
    before: Mapping[str, tuple[NodeId, ...]], after: Mapping[str, tuple[NodeId, ...]]
) -> KeyMoves:
    """Count the replicas that moved between two maps from keys to owners. Keys that aren't in both
    maps are ignored.
    """
    previous_members = {node for owners in before.values() for node in owners}
    keys = replicas = keys_moved = replicas_moved = avoidable_moves = 0
    for key, owners in after.items():
        old_owners = before.get(key)
        if old_owners is None:
            continue
        new = [node for node in owners if node not in old_owners]
        keys += 1
        replicas += len(owners)
        keys_moved += bool(new)
        replicas_moved += len(new)
        avoidable_moves += sum(node in previous_members for node in new)
    return KeyMoves(keys, replicas, keys_moved, replicas_moved, avoidable_moves)


class OutcomeCounts(Struct, frozen=True):
    """The number of operations that succeeded, failed or had another outcome in one time interval.
    An operation belongs to the interval in which it began.
    """

    began: int
    ok: int = 0
    failed: int = 0
    """Number of operations that are known not to have taken effect."""
    maybe: int = 0
    """Number of operations whose outcome is unknown."""
    late: int = 0
    """Number of operations that succeeded, but exceeded the latency limit."""

    @property
    def tried(self) -> int:
        return self.ok + self.failed + self.maybe + self.late

    @property
    def share(self) -> float | None:
        """Fraction of the operations that succeeded in time, or None if there were no operations."""
        return self.ok / self.tried if self.tried else None


class Outage(Struct, frozen=True):
    """An interval in which at least one client was waiting and no operation succeeded.

    The interval begins with the first invocation after the last success, or with that success if
    another operation was in progress. It ends with the next success.
    """

    began: int
    ended: int

    @property
    def us(self) -> int:
        return self.ended - self.began


_Outcome = Literal["ok", "failed", "maybe", "late"]
NO_OUTAGE: Final = Outage(0, 0)


class Availability:
    """Computes availability and the longest outage incrementally, in bounded memory.

    The screens use this class while a cluster runs and `measure` uses it afterwards, so both report
    the same values. `bucket_us` is the width of a time bucket, and only the latest `buckets_max`
    buckets are retained. A response that takes longer than `within_us` counts as late, unless
    `within_us` is 0.
    """

    def __init__(
        self,
        began: int,
        bucket_us: int = HISTORY_CHECK.bucket_us,
        within_us: int = 0,
        buckets_max: int = HISTORY_CHECK.buckets_max,
    ) -> None:
        self._bucket_us = bucket_us
        self._within_us = within_us
        self._buckets: deque[OutcomeCounts] = deque([OutcomeCounts(began)])
        self._buckets_max = buckets_max
        self.total = OutcomeCounts(began)
        self.longest = NO_OUTAGE
        self._served_at = began
        self._waiting_since: int | None = None
        """Earliest start time of an operation that has failed since the last success."""

    def add(self, op: ClientOperation, waiting_since: int | None = None) -> None:
        """Record a completed operation. Operations must be added in order of end time.
        `waiting_since` is the start time of the oldest operation that is still in progress.
        """
        outcome = self._classify_outcome(op)
        self.total = _increment(self.total, outcome)
        index = self._bucket_index(op.invoked)
        if index >= 0:
            self._buckets[index] = _increment(self._buckets[index], outcome)
        since = op.invoked if self._waiting_since is None else self._waiting_since
        self._waiting_since = min(since, op.invoked)
        if outcome == "ok":
            self.longest = _longer(self.longest, self.outage(op.ended, waiting_since))
            self._served_at, self._waiting_since = op.ended, None

    def buckets(self) -> tuple[OutcomeCounts, ...]:
        """Return the retained time buckets, oldest first and without gaps."""
        return tuple(self._buckets)

    def outage(self, now: int, waiting_since: int | None = None) -> Outage:
        """Return the current outage, which has zero length if there is none. `waiting_since` is the
        start time of the oldest operation that is still in progress.
        """
        since = [at for at in (self._waiting_since, waiting_since) if at is not None]
        return Outage(max(self._served_at, min(since)), now) if since else Outage(now, now)

    def longest_outage(self, now: int, waiting_since: int | None = None) -> Outage:
        """Return the longest outage so far, including the current one."""
        return _longer(self.longest, self.outage(now, waiting_since))

    def _classify_outcome(self, op: ClientOperation) -> _Outcome:
        if op.outcome == "ok" and 0 < self._within_us < op.ended - op.invoked:
            return "late"
        return op.outcome

    def _bucket_index(self, at: int) -> int:
        """Return the index of the bucket for the time `at`, adding buckets as needed. Return -1 if
        that bucket has been discarded.
        """
        buckets, width = self._buckets, self._bucket_us
        index = (at - buckets[0].began) // width
        if index >= len(buckets) + self._buckets_max:  # Every existing bucket would be discarded.
            first = buckets[0].began + (index - self._buckets_max + 1) * width
            buckets.clear()
            buckets.append(OutcomeCounts(first))
            index = self._buckets_max - 1
        while index >= len(buckets):
            buckets.append(OutcomeCounts(buckets[-1].began + width))
            if len(buckets) > self._buckets_max:
                buckets.popleft()
                index -= 1
        return max(index, -1)


def _longer(a: Outage, b: Outage) -> Outage:
    return b if b.us > a.us else a


def _increment(bucket: OutcomeCounts, outcome: _Outcome) -> OutcomeCounts:
    return replace(bucket, **{outcome: getattr(bucket, outcome) + 1})


class Measures(Struct, frozen=True):
    """The metrics of one run. Counts are exact, but each list of examples is limited to
    `HistoryCheckConfig.named_max` entries.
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
    nowhere_count: int = 0
    """Number of observed values that no write explains."""
    nowhere: tuple[UnexplainedValue, ...] = ()
    counts_missing: int = 0
    """Total amount by which the final counter values are too low."""
    moved: KeyMoves = KeyMoves()
    dual_master_us: int = 0
    shared_terms: tuple[int, ...] = ()
    """Terms that had more than one master. A correct election never produces such a term."""

    @property
    def availability(self) -> float | None:
        """Fraction of all operations that succeeded, or None if there were no operations."""
        return self.total.share


def measure(
    evidence: RunHistory, bucket_us: int = HISTORY_CHECK.bucket_us, within_us: int = 0
) -> Measures:
    """Compute the metrics of a run from its history. `Availability` describes `bucket_us` and
    `within_us`.
    """
    operations = evidence.operations
    began = evidence.began or min((op.invoked for op in operations), default=0)
    last = max((max(op.invoked, op.ended) for op in operations), default=began)
    until = evidence.until or last
    availability = Availability(began, bucket_us, within_us)
    waiting = deque(sorted(operations, key=lambda op: (op.invoked, op.number)))
    completed: set[int] = set()
    for op in sorted(operations, key=lambda op: (op.ended or NEVER, op.number)):
        completed.add(op.number)
        while waiting and waiting[0].number in completed:
            waiting.popleft()
        availability.add(op, waiting[0].invoked if waiting else None)
    outage = availability.longest_outage(max(until, last))
    writes = _check_writes(evidence)
    return Measures(
        began=began,
        until=until,
        total=availability.total,
        buckets=availability.buckets(),
        longest_outage=outage,
        acknowledged=writes.acknowledged,
        unread=writes.unread,
        lost_count=len(writes.lost),
        lost=tuple(writes.lost[: HISTORY_CHECK.named_max]),
        reads=writes.reads,
        stale_count=len(writes.stale),
        stale=tuple(writes.stale[: HISTORY_CHECK.named_max]),
        nowhere_count=len(writes.nowhere),
        nowhere=tuple(writes.nowhere[: HISTORY_CHECK.named_max]),
        counts_missing=writes.counts_missing,
        moved=count_moves(evidence.owners_before, evidence.owners_after),
        dual_master_us=dual_master_us(evidence.reigns, until),
        shared_terms=shared_terms(evidence.reigns),
    )


class _WriteChecks(Struct):
    lost: list[LostWrite] = []
    stale: list[StaleRead] = []
    nowhere: list[UnexplainedValue] = []
    acknowledged: int = 0
    unread: int = 0
    reads: int = 0
    counts_missing: int = 0


def _check_writes(evidence: RunHistory) -> _WriteChecks:
    checks = _WriteChecks()
    for key, operations in by_key(evidence.operations).items():
        if any(op.kind not in ("write", "read", "delete") for op in operations):
            if key in evidence.totals:
                checks.counts_missing += counts_missing(operations, evidence.totals[key])
            continue
        key_history = KeyHistory(operations, siblings=evidence.siblings, complete=evidence.complete)
        final = evidence.final.get(key)
        checks.acknowledged += len(key_history.acknowledged)
        checks.reads += len(key_history.reads)
        if final is None:
            checks.unread += len(key_history.acknowledged)
        else:
            checks.lost += key_history.lost(final)
        checks.stale += key_history.stale()
        checks.nowhere += key_history.unexplained_values(final)
    return checks
