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
from collections.abc import Iterable, Sequence
from itertools import accumulate
from typing import Final, Literal

from msgspec import Struct

from cluster.analysis.history import NEVER, ClientOperation
from cluster.config import TimeUs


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


_SeenOrSuperseded = int
"""The set of writes that some observed values account for. `KeyHistory` calls it a horizon."""


class KeyHistory:
    """The operations on one register, with checks for lost writes, stale reads and unexplained
    values.

    A *horizon* is the set of writes that some observed values account for. It is encoded as an
    integer whose meaning is defined by `_LwwLossChecker` or `_SiblingLossChecker`.
    """

    def __init__(
        self, operations: Iterable[ClientOperation], *, keeps_siblings: bool, has_all_writes: bool
    ) -> None:
        ordered = sorted(operations, key=lambda op: (op.invoked, op.number))
        self.key = ordered[0].key if ordered else ""
        self.writes = [op for op in ordered if op.is_mutation]
        self.reads = [op for op in ordered if op.kind == "read" and op.outcome == "ok"]
        self.acknowledged = [op for op in self.writes if op.outcome == "ok"]
        self._complete = has_all_writes
        self._indexes: dict[str, list[int]] = {}
        """Indexes in `writes` of the writes of each value."""
        for index, op in enumerate(self.writes):
            if op.kind == "write":
                self._indexes.setdefault(op.value, []).append(index)
        deletes = [op for op in self.writes if op.kind == "delete" and op.may_have_applied]
        self._deletes_at = [op.invoked for op in deletes]
        self._resolution = (
            _SiblingLossChecker(self.writes, deletes)
            if keeps_siblings
            else _LwwLossChecker(deletes)
        )

    def find_lost_writes(self, final_values: Sequence[str]) -> list[LostWrite]:
        """Return the acknowledged writes to this key that were lost. `final_values` contains the key's
        values at the end of the run.
        """
        horizon = self._writes_reflected_in(final_values, NEVER)
        lost = self._resolution.lost_writes(self.acknowledged, horizon)
        return [LostWrite(op, tuple(final_values)) for op in lost]

    def find_stale_reads(self) -> list[StaleRead]:
        acknowledged = sorted(self.acknowledged, key=lambda op: op.ended)
        stale_reads: list[StaleRead] = []
        applied = 0
        self._resolution.reset_acknowledged()
        for read in self.reads:
            while applied < len(acknowledged) and acknowledged[applied].ended < read.invoked:
                self._resolution.record_acknowledged(acknowledged[applied])
                applied += 1
            missed = self._resolution.find_missed_write(
                self._writes_reflected_in(read.read_values, read.ended)
            )
            if missed is not None:
                stale_reads.append(StaleRead(read, missed))
        return stale_reads

    def find_phantom_values(self, final_values: Sequence[str] | None) -> list[UnexplainedValue]:
        """Return the values that no write could have produced. Check the results of all reads and
        the final values in `final_values`.
        """
        unexplained = [
            UnexplainedValue(read.key, value, read, _UNEXPLAINED_TEXT[code], code)
            for read in self.reads
            for value in read.read_values
            if (code := self._phantom_value_reason(value, read.ended))
        ]
        unexplained += [
            UnexplainedValue(self.key, value, None, _UNEXPLAINED_TEXT[code], code)
            for value in final_values or ()
            if (code := self._phantom_value_reason(value, NEVER))
        ]
        return unexplained

    def _phantom_value_reason(self, value: str, read_at: TimeUs) -> UnexplainedCode:
        indexes = self._indexes.get(value)
        if indexes is None:
            return "never-written" if self._complete else ""
        writes = [self.writes[index] for index in indexes]
        if not any(op.may_have_applied for op in writes):
            return "write-rejected"
        if not any(op.may_have_applied and op.invoked <= read_at for op in writes):
            return "written-later"
        return ""

    def _writes_reflected_in(
        self, read_values: Sequence[str], read_at: TimeUs
    ) -> _SeenOrSuperseded:
        resolution = self._resolution
        deletes = bisect_right(self._deletes_at, read_at)
        horizon = resolution.covered_by_deletes(deletes, has_value=bool(read_values))
        for value in read_values:
            indexes = self._indexes.get(value, ())
            if not indexes and not self._complete:
                horizon = resolution.union(horizon, resolution.all)
            for index in indexes:
                horizon = resolution.union(
                    horizon, resolution.covered_by_write(index, self.writes[index])
                )
        return horizon


class _LwwLossChecker:
    """Rules for detecting lost writes and stale reads in a store in which the last write wins.

    Here, a horizon is the time by which the observed values are known to have been written. A write
    that began no later than that time isn't lost, because an observed value may have replaced it.
    """

    nothing = -1
    all = NEVER

    def __init__(self, deletes: list[ClientOperation]) -> None:
        self._deletes = [-1, *accumulate((op.applied_no_later_than for op in deletes), max)]
        """Element n is the horizon of the first n deletes."""
        self._latest: ClientOperation | None = None

    def covered_by_deletes(self, count: int, *, has_value: bool) -> _SeenOrSuperseded:
        return self.nothing if has_value else self._deletes[count]

    def covered_by_write(self, index: int, write: ClientOperation) -> _SeenOrSuperseded:  # noqa: ARG002
        return write.applied_no_later_than

    def union(self, a: _SeenOrSuperseded, b: _SeenOrSuperseded) -> _SeenOrSuperseded:
        return max(a, b)

    def lost_writes(
        self, acknowledged: list[ClientOperation], covered: _SeenOrSuperseded
    ) -> list[ClientOperation]:
        replaced = max((op.invoked for op in acknowledged), default=-1)
        return [op for op in acknowledged if op.invoked > covered and op.ended >= replaced]

    def reset_acknowledged(self) -> None:
        self._latest = None

    def record_acknowledged(self, write: ClientOperation) -> None:
        if self._latest is None or write.invoked > self._latest.invoked:
            self._latest = write

    def find_missed_write(self, covered: _SeenOrSuperseded) -> ClientOperation | None:
        latest = self._latest
        return latest if latest is not None and latest.invoked > covered else None


class _SiblingLossChecker:
    """Rules for detecting lost writes and stale reads in a store that keeps concurrent writes as
    siblings.

    Here, a horizon is a bit mask of writes, in order of start time. The mask contains the observed
    writes and all writes that they replaced.
    """

    def __init__(self, writes: list[ClientOperation], deletes: list[ClientOperation]) -> None:
        self.all = (1 << len(writes)) - 1
        self._writes = writes
        self._indexes = {op.number: index for index, op in enumerate(writes)}
        self._closures: list[int] = []
        for op in writes:
            seen = 0
            for number in op.dependencies:
                index = self._indexes.get(number)
                if index is not None and index < len(self._closures):
                    seen |= self._closures[index]
            self._closures.append(seen | 1 << len(self._closures))
        self._deletes = [0]
        for op in deletes:
            self._deletes.append(self._deletes[-1] | self._closures[self._indexes[op.number]])
        self._promised = 0

    def covered_by_deletes(self, count: int, *, has_value: bool) -> _SeenOrSuperseded:  # noqa: ARG002
        return self._deletes[count]

    def covered_by_write(self, index: int, write: ClientOperation) -> _SeenOrSuperseded:  # noqa: ARG002
        return self._closures[index]

    def union(self, a: _SeenOrSuperseded, b: _SeenOrSuperseded) -> _SeenOrSuperseded:
        return a | b

    def lost_writes(
        self, acknowledged: list[ClientOperation], covered: _SeenOrSuperseded
    ) -> list[ClientOperation]:
        replaced = 0
        for op in acknowledged:
            index = self._indexes[op.number]
            replaced |= self._closures[index] & ~(1 << index)
        unaccounted = ~covered & ~replaced
        return [
            op
            for op in acknowledged
            if op.kind == "write" and unaccounted >> self._indexes[op.number] & 1
        ]

    def reset_acknowledged(self) -> None:
        self._promised = 0

    def record_acknowledged(self, write: ClientOperation) -> None:
        if write.kind == "write":
            self._promised |= 1 << self._indexes[write.number]

    def find_missed_write(self, covered: _SeenOrSuperseded) -> ClientOperation | None:
        missing = self._promised & ~covered
        return self._writes[missing.bit_length() - 1] if missing else None


def count_lost_increments(operations: Iterable[ClientOperation], counter_value: int) -> int:
    """Return how much of a counter's value has been lost. This is the amount by which `counter_value` falls
    short of the lowest value that the operations could have produced.
    """
    minimum = 0
    for op in operations:
        if op.kind == "count" and op.may_have_applied:
            amount = int(op.value)
            minimum += amount if op.outcome == "ok" else min(0, amount)
    return max(0, minimum - counter_value)
