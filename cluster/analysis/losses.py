"""Judges the history of a run: lost writes, stale reads, availability, outages, moved keys.

`measure` computes all figures, the same way for every architecture, simulated or real. Whether one order
explains everything that was read is another question: `linearizable`.

**Lost writes and stale reads.** A value that is found *accounts for* a write if it proves that the write was
not lost: it is that write, or one that may have replaced it.

- An acknowledged write or delete is **lost** if nothing that was found in the end accounts for it. One that a
  later acknowledged one certainly replaced is not counted again.
- A read is **stale** if a write or delete was acknowledged before the read began, and nothing that the read
  returned accounts for it.
- A value is **unexplained** if nobody wrote it, or its writes were refused or began later.

So nothing is called lost or stale that some order of the operations could explain. (To count all values that
are missing in the end would call every overwritten one lost.) What may have replaced a
write depends on the cluster:

- *The last write wins.* A write may have replaced another unless it was acknowledged before the other began.
  One whose outcome nobody knows may have replaced anything, but only if its own value is found. A key is
  absent because of a delete, or because nothing was written.
- *Siblings are kept.* A write replaces what its client had read, directly or through what those writes had
  seen, and nothing else. So does a delete. That deleted values come back is not judged here: two tries of
  one write have the same value, and the cluster may rightly keep both. The simulator's invariants can tell
  them apart.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Literal

from msgspec import Struct

from cluster.analysis.history import NEVER, ClientOperation, RunHistory, by_key
from cluster.analysis.masters import dual_master_us, shared_terms
from cluster.config import SECOND
from cluster.membership.members import NodeId


class JudgeConfig(Struct, frozen=True):
    """Limits on the cost of judging a history. Not in `cluster.config`, because no node reads it."""

    bucket_us: int = SECOND
    """Availability is counted in spans of this width. Wider ones hide short outages."""
    buckets_max: int = 3_600
    """Spans kept, about 100 bytes each. Past it the oldest are forgotten, but stay in the totals."""
    states_max: int = 500_000
    """States that the search for one key's order may visit, about 200 bytes and 3 us each; past it
    the verdict is "undecided"."""
    core_tries_max: int = 400
    """Searches spent on finding few operations that show an anomaly."""
    named_max: int = 100
    """Lost writes, stale reads and the like that are listed. All are counted."""


JUDGE: Final = JudgeConfig()


class LostWrite(Struct, frozen=True):
    write: ClientOperation
    found: tuple[str, ...]
    """The values that the key had instead."""


class StaleRead(Struct, frozen=True):
    read: ClientOperation
    missed: ClientOperation
    """The write or delete that it should have shown, or a newer one."""


UnexplainedCode = Literal["", "never-written", "write-rejected", "written-later"]
"""The reason that no write explains a value. It is empty if a write does explain the value."""
_UNEXPLAINED_TEXT: Final[dict[UnexplainedCode, str]] = {
    "never-written": "nobody wrote it",
    "write-rejected": "its write was refused",
    "written-later": "its write began later",
}


class UnexplainedValue(Struct, frozen=True):
    """A value that should not exist."""

    key: str
    value: str
    read: ClientOperation | None
    """None: it was found at the end of the run."""
    why: str
    """The text for `code`."""
    code: UnexplainedCode = ""


class KeyHistory:
    """The operations on one register, and what is wrong with them.

    A *horizon* is everything that some values account for, as a number whose meaning `_LastWriteWins` and
    `_Siblings` define.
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
        self._places: dict[str, list[int]] = {}
        """Of each value, its writes: their places in `writes`."""
        for place, op in enumerate(self.writes):
            if op.kind == "write":
                self._places.setdefault(op.value, []).append(place)
        deletes = [op for op in self.writes if op.kind == "delete" and op.possible]
        self._deletes_at = [op.invoked for op in deletes]
        self._account = _Siblings(self.writes, deletes) if siblings else _LastWriteWins(deletes)

    def lost(self, found: Sequence[str]) -> list[LostWrite]:
        """The lost writes, if `found` are the values in the end."""
        horizon = self._horizon(found, NEVER)
        lost = self._account.lost(self.acknowledged, horizon)
        return [LostWrite(op, tuple(found)) for op in lost]

    def stale(self) -> list[StaleRead]:
        acknowledged = sorted(self.acknowledged, key=lambda op: op.ended)
        found: list[StaleRead] = []
        done = 0
        self._account.begin()
        for read in self.reads:
            while done < len(acknowledged) and acknowledged[done].ended < read.invoked:
                self._account.promised(acknowledged[done])
                done += 1
            missed = self._account.missed(self._horizon(read.told, read.ended))
            if missed is not None:
                found.append(StaleRead(read, missed))
        return found

    def nowhere(self, found: Sequence[str] | None) -> list[UnexplainedValue]:
        """The unexplained values, in reads and in what was `found` in the end."""
        strange = [
            UnexplainedValue(read.key, value, read, _UNEXPLAINED_TEXT[code], code)
            for read in self.reads
            for value in read.told
            if (code := self._strange(value, read.ended))
        ]
        strange += [
            UnexplainedValue(self.key, value, None, _UNEXPLAINED_TEXT[code], code)
            for value in found or ()
            if (code := self._strange(value, NEVER))
        ]
        return strange

    def _strange(self, value: str, seen_by: int) -> UnexplainedCode:
        places = self._places.get(value)
        if places is None:
            return "never-written" if self._complete else ""
        writes = [self.writes[place] for place in places]
        if not any(op.possible for op in writes):
            return "write-rejected"
        if not any(op.possible and op.invoked <= seen_by for op in writes):
            return "written-later"
        return ""

    def _horizon(self, found: Sequence[str], seen_by: int) -> int:
        account = self._account
        deletes = bisect_right(self._deletes_at, seen_by)
        horizon = account.absent(deletes, shown=bool(found))
        for value in found:
            places = self._places.get(value)
            if places is None:
                horizon = account.join(horizon, account.nothing if self._complete else account.all)
                continue
            for place in places:
                horizon = account.join(horizon, account.of(place, self.writes[place]))
        return horizon


class _LastWriteWins:
    """The last write wins. A horizon is the time by which the found values had certainly been written: it
    accounts for every write that began no later."""

    nothing = -1
    all = NEVER

    def __init__(self, deletes: list[ClientOperation]) -> None:
        self._deletes = [-1]
        """Item n: the horizon of the first n deletes."""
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
    """Siblings are kept. A horizon is a set of writes, one bit each in the order in which they began: those that
    were found, and those that they had seen."""

    nothing = 0

    def __init__(self, writes: list[ClientOperation], deletes: list[ClientOperation]) -> None:
        self.all = (1 << len(writes)) - 1
        self._writes = writes
        self._places = {op.number: place for place, op in enumerate(writes)}
        self._closed: list[int] = []
        for op in writes:
            seen = 0
            for number in op.saw:
                place = self._places.get(number)
                if place is not None and place < len(self._closed):
                    seen |= self._closed[place]
            self._closed.append(seen | 1 << len(self._closed))
        self._deletes = [0]
        for op in deletes:
            self._deletes.append(self._deletes[-1] | self._closed[self._places[op.number]])
        self._promised = 0

    def absent(self, deletes: int, *, shown: bool) -> int:  # noqa: ARG002
        return self._deletes[deletes]

    def of(self, place: int, write: ClientOperation) -> int:  # noqa: ARG002
        return self._closed[place]

    def join(self, a: int, b: int) -> int:
        return a | b

    def lost(self, acknowledged: list[ClientOperation], horizon: int) -> list[ClientOperation]:
        replaced = 0
        for op in acknowledged:
            place = self._places[op.number]
            replaced |= self._closed[place] & ~(1 << place)
        gone = ~horizon & ~replaced
        return [
            op for op in acknowledged if op.kind == "write" and gone >> self._places[op.number] & 1
        ]

    def begin(self) -> None:
        self._promised = 0

    def promised(self, write: ClientOperation) -> None:
        if write.kind == "write":
            self._promised |= 1 << self._places[write.number]

    def missed(self, horizon: int) -> ClientOperation | None:
        missing = self._promised & ~horizon
        return self._writes[missing.bit_length() - 1] if missing else None


def counts_missing(operations: Iterable[ClientOperation], total: int) -> int:
    """By how much a counter that shows `total` is below the least that its operations allow."""
    least = 0
    for op in operations:
        if op.kind == "count" and op.possible:
            amount = int(op.value)
            least += amount if op.outcome == "ok" else min(0, amount)
    return max(0, least - total)


class KeyMoves(Struct, frozen=True):
    """The number of copies that had to move when the members changed.

    A copy has moved if it is at a node that did not hold the key before. One that was only dropped has not.
    """

    keys: int = 0
    """Keys known both before and after."""
    places: int = 0
    """Their copies afterwards."""
    keys_moved: int = 0
    """Keys of which at least one copy moved."""
    places_moved: int = 0
    needlessly: int = 0
    """Copies that moved to a node that had been a member before."""

    @property
    def keys_share(self) -> float:
        return self.keys_moved / self.keys if self.keys else 0.0

    @property
    def places_share(self) -> float:
        return self.places_moved / self.places if self.places else 0.0


def count_moves(
    before: Mapping[str, tuple[NodeId, ...]], after: Mapping[str, tuple[NodeId, ...]]
) -> KeyMoves:
    """Compare which nodes hold each key. Keys that are not in both tables are left out."""
    there = {node for owners in before.values() for node in owners}
    keys = places = keys_moved = places_moved = needlessly = 0
    for key, owners in after.items():
        held = before.get(key)
        if held is None:
            continue
        new = [node for node in owners if node not in held]
        keys += 1
        places += len(owners)
        keys_moved += bool(new)
        places_moved += len(new)
        needlessly += sum(node in there for node in new)
    return KeyMoves(keys, places, keys_moved, places_moved, needlessly)


class OutcomeCounts(Struct, frozen=True):
    """The outcomes of the operations that began in one span of time."""

    began: int
    ok: int = 0
    failed: int = 0
    """Certainly not done."""
    maybe: int = 0
    """Nobody knows."""
    late: int = 0
    """Done, but later than a client waits."""

    @property
    def tried(self) -> int:
        return self.ok + self.failed + self.maybe + self.late

    @property
    def share(self) -> float | None:
        """The share that was done; None: nothing was tried."""
        return self.ok / self.tried if self.tried else None


class Outage(Struct, frozen=True):
    """A time in which a client waited and none was served.

    It begins with the first invocation since the last success, or with that success if something was under
    way by then, and ends with the next success.
    """

    began: int
    ended: int

    @property
    def us(self) -> int:
        return self.ended - self.began


_Ending = Literal["ok", "failed", "maybe", "late"]
NO_OUTAGE: Final = Outage(0, 0)


class Availability:
    """Availability and the longest outage, one operation at a time and in bounded memory.

    Screens show it while a cluster runs and `measure` uses it afterwards, so both give the same figures.
    `bucket_us` is the width of a span; `within_us` (0: no limit) is how long an answer may take to count as
    service; at most `buckets_max` spans are kept, the oldest go first.
    """

    def __init__(
        self,
        began: int,
        bucket_us: int = JUDGE.bucket_us,
        within_us: int = 0,
        buckets_max: int = JUDGE.buckets_max,
    ) -> None:
        self._bucket_us = bucket_us
        self._within_us = within_us
        self._buckets: deque[OutcomeCounts] = deque([OutcomeCounts(began)])
        self._buckets_max = buckets_max
        self.total = OutcomeCounts(began)
        self.longest = NO_OUTAGE
        self._served_at = began
        self._waiting_since: int | None = None
        """The earliest invocation of an operation that failed since the last success."""

    def add(self, op: ClientOperation, waiting_since: int | None = None) -> None:
        """Count an operation that has ended; operations come in order of their ends. `waiting_since`: when the
        oldest one began that is still under way."""
        ending = self._ending(op)
        self.total = _counted(self.total, ending)
        index = self._index(op.invoked)
        if index >= 0:
            self._buckets[index] = _counted(self._buckets[index], ending)
        since = op.invoked if self._waiting_since is None else self._waiting_since
        self._waiting_since = min(since, op.invoked)
        if ending == "ok":
            self.longest = _longer(self.longest, self.outage(op.ended, waiting_since))
            self._served_at, self._waiting_since = op.ended, None

    def buckets(self) -> tuple[OutcomeCounts, ...]:
        """The kept spans, oldest first and without gaps."""
        return tuple(self._buckets)

    def outage(self, now: int, waiting_since: int | None = None) -> Outage:
        """The outage under way; 0 us: none. `waiting_since`: as for `add`."""
        since = [at for at in (self._waiting_since, waiting_since) if at is not None]
        return Outage(max(self._served_at, min(since)), now) if since else Outage(now, now)

    def longest_outage(self, now: int, waiting_since: int | None = None) -> Outage:
        """The longest so far, including the one under way."""
        return _longer(self.longest, self.outage(now, waiting_since))

    def _ending(self, op: ClientOperation) -> _Ending:
        if op.outcome == "ok" and 0 < self._within_us < op.ended - op.invoked:
            return "late"
        return op.outcome

    def _index(self, at: int) -> int:
        """The index of the span of a moment, added if needed; -1: it is not kept any more."""
        buckets, width = self._buckets, self._bucket_us
        index = (at - buckets[0].began) // width
        if index >= len(buckets) + self._buckets_max:  # none of the present spans would be kept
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


def _counted(bucket: OutcomeCounts, ending: _Ending) -> OutcomeCounts:
    began, ok, failed, maybe, late = (
        bucket.began,
        bucket.ok,
        bucket.failed,
        bucket.maybe,
        bucket.late,
    )
    match ending:
        case "ok":
            return OutcomeCounts(began, ok + 1, failed, maybe, late)
        case "failed":
            return OutcomeCounts(began, ok, failed + 1, maybe, late)
        case "maybe":
            return OutcomeCounts(began, ok, failed, maybe + 1, late)
        case "late":
            return OutcomeCounts(began, ok, failed, maybe, late + 1)


class Measures(Struct, frozen=True):
    """All figures of one run. Counts are exact; of the examples the first `JudgeConfig.named_max` are listed."""

    began: int
    until: int
    total: OutcomeCounts
    """All operations."""
    buckets: tuple[OutcomeCounts, ...]
    """The same by the time at which they began."""
    longest_outage: Outage = NO_OUTAGE
    acknowledged: int = 0
    """Acknowledged writes and deletes of registers."""
    unread: int = 0
    """Those of them whose key nobody could read in the end. They are not counted as lost."""
    lost_count: int = 0
    lost: tuple[LostWrite, ...] = ()
    reads: int = 0
    """Successful reads of registers."""
    stale_count: int = 0
    stale: tuple[StaleRead, ...] = ()
    nowhere_count: int = 0
    """Unexplained values."""
    nowhere: tuple[UnexplainedValue, ...] = ()
    counts_missing: int = 0
    """By how much all counters together are too low."""
    moved: KeyMoves = KeyMoves()
    dual_master_us: int = 0
    shared_terms: tuple[int, ...] = ()
    """Terms with more than one master: an election must never allow one."""

    @property
    def availability(self) -> float | None:
        """The share of all operations that were done; None: there were none."""
        return self.total.share


def measure(evidence: RunHistory, bucket_us: int = JUDGE.bucket_us, within_us: int = 0) -> Measures:
    """Judge a run. For `bucket_us` and `within_us` see `Availability`."""
    operations = evidence.operations
    began = evidence.began or min((op.invoked for op in operations), default=0)
    last = max((max(op.invoked, op.ended) for op in operations), default=began)
    until = evidence.until or last
    running = Availability(began, bucket_us, within_us)
    waiting = deque(sorted(operations, key=lambda op: (op.invoked, op.number)))
    over: set[int] = set()
    for op in sorted(operations, key=lambda op: (op.ended or NEVER, op.number)):
        over.add(op.number)
        while waiting and waiting[0].number in over:
            waiting.popleft()
        running.add(op, waiting[0].invoked if waiting else None)
    outage = running.longest_outage(max(until, last))
    writes = _writes(evidence)
    return Measures(
        began=began,
        until=until,
        total=running.total,
        buckets=running.buckets(),
        longest_outage=outage,
        acknowledged=writes.acknowledged,
        unread=writes.unread,
        lost_count=len(writes.lost),
        lost=tuple(writes.lost[: JUDGE.named_max]),
        reads=writes.reads,
        stale_count=len(writes.stale),
        stale=tuple(writes.stale[: JUDGE.named_max]),
        nowhere_count=len(writes.nowhere),
        nowhere=tuple(writes.nowhere[: JUDGE.named_max]),
        counts_missing=writes.counts_missing,
        moved=count_moves(evidence.owners_before, evidence.owners_after),
        dual_master_us=dual_master_us(evidence.reigns, until),
        shared_terms=shared_terms(evidence.reigns),
    )


class _Writes(Struct):
    lost: list[LostWrite] = []
    stale: list[StaleRead] = []
    nowhere: list[UnexplainedValue] = []
    acknowledged: int = 0
    unread: int = 0
    reads: int = 0
    counts_missing: int = 0


def _writes(evidence: RunHistory) -> _Writes:
    found = _Writes()
    for key, operations in by_key(evidence.operations).items():
        if any(op.kind not in ("write", "read", "delete") for op in operations):
            if key in evidence.totals:
                found.counts_missing += counts_missing(operations, evidence.totals[key])
            continue
        key_history = KeyHistory(operations, siblings=evidence.siblings, complete=evidence.complete)
        final = evidence.final.get(key)
        found.acknowledged += len(key_history.acknowledged)
        found.reads += len(key_history.reads)
        if final is None:
            found.unread += len(key_history.acknowledged)
        else:
            found.lost += key_history.lost(final)
        found.stale += key_history.stale()
        found.nowhere += key_history.nowhere(final)
    return found
