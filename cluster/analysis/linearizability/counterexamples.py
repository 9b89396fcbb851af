"""Two functions find small counterexamples:

- `find_write_order_cycle` uses *zones* (Gibbons and Korach, "Testing Shared Memories", 1997, section
  4). If a value has exactly one write, that write and its reads are adjacent in every valid order
  and form a *cluster*. One cluster must precede another if any of its operations ended before any
  of the other's began. Two clusters that must each precede the other are a contradiction. Without
  deletes, an order exists if and only if there is no such pair. With deletes, the function can miss
  a contradiction, but never reports a false one.
- `shrink_counterexample` repeatedly removes reads, or writes together with all reads and conditions
  that might have observed them, while the remainder has no valid order. Such a removal can't
  invalidate a valid order, so the remainder proves that the full history has none.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Sequence
from itertools import accumulate

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.history import NEVER, ClientOperation, sort_by_start
from cluster.analysis.linearizability.search import find_linearization, to_register_steps
from cluster.config import TimeUs


class WriteWithReads(Struct, frozen=True):
    """A group of operations that consists of the only write of a value and all reads of that value."""

    operations: tuple[ClientOperation, ...]
    earliest_end: int
    """Earliest end time of the operations, by which the value had been written. It is -1 for the
    initial state.
    """
    latest_start: int
    """Latest start time of the operations. The value hadn't been overwritten by this time."""

    def violating_operations(self, other: WriteWithReads) -> list[ClientOperation]:
        """Return the operations that prove a violation of linearizability. They show that this
        group of operations must come both before and after the group `other`, which is impossible.
        """
        after = [op for op in self.operations if op.invoked > other.earliest_end]
        witnesses = [op for op in self.operations if op.is_mutation]
        if self.earliest_end >= 0:
            witnesses.append(min(self.operations, key=lambda op: op.applied_no_later_than))
        witnesses.append(min(after, key=lambda op: op.ended or NEVER))
        return witnesses


def find_write_order_cycle(operations: Sequence[ClientOperation]) -> tuple[ClientOperation, ...]:
    """Look for two values that must each have been written before the other, which is impossible.
    Return the operations that prove this contradiction.

    Return an empty tuple if there is no such pair of values. If there are several pairs, choose the
    pair that occurred first.
    """
    ranked = sorted(group_reads_by_write(operations), key=lambda cluster: cluster.earliest_end)
    latest: list[tuple[WriteWithReads, ...]] = [()]
    """Element n contains the two clusters with the greatest `latest_start` among the first n clusters.
    """
    for cluster in ranked:
        top = sorted((*latest[-1], cluster), key=lambda c: c.latest_start, reverse=True)
        latest.append(tuple(top[:2]))
    best: tuple[int, WriteWithReads, WriteWithReads] | None = None
    reach = 0
    for cluster_a in sorted(ranked, key=lambda cluster: cluster.latest_start):
        while reach < len(ranked) and ranked[reach].earliest_end < cluster_a.latest_start:
            reach += 1
        for cluster_b in latest[reach]:
            if cluster_b is not cluster_a and cluster_b.latest_start > cluster_a.earliest_end:
                visible_at = max(cluster_a.latest_start, cluster_b.latest_start)
                if best is None or visible_at < best[0]:
                    best = visible_at, cluster_a, cluster_b
    if best is None:
        return ()
    return sort_by_start(
        *best[1].violating_operations(best[2]), *best[2].violating_operations(best[1])
    )


def group_reads_by_write(operations: Sequence[ClientOperation]) -> list[WriteWithReads]:
    """Group each write with the reads of its value, for every value that was written exactly once.

    If the key was never deleted, the reads that found no value also form a group.
    """
    groups: dict[str | None, list[ClientOperation]] = {}
    writes: dict[str | None, int] = {}
    for op in operations:
        value = op.value if op.kind == "write" else next(iter(op.read_values), None)
        groups.setdefault(None if op.kind == "delete" else value, []).append(op)
        if op.is_mutation:
            times = 2 if op.retried or op.kind == "delete" else 1
            writes[value] = writes.get(value, 0) + times
    return [
        WriteWithReads(
            tuple(group),
            -1 if value is None else min(op.applied_no_later_than for op in group),
            max(op.invoked for op in group),
        )
        for value, group in groups.items()
        if writes.get(value, 0) == (0 if value is None else 1)
    ]


def shrink_counterexample(
    operations: Sequence[ClientOperation], states_max: int, tries_max: int
) -> tuple[ClientOperation, ...]:
    """Reduce a non-linearizable history to a small subset that is still not linearizable.

    The reduction stops after `tries_max` searches. Operations are not removed if the search is
    undecided.
    """
    tries = 0

    def is_counterexample(subset: Sequence[ClientOperation]) -> bool:
        nonlocal tries
        tries += 1
        return find_linearization(to_register_steps(subset), states_max).answer == "no"

    kept = _shortest_failing_prefix(
        sorted(operations, key=lambda op: op.ended or NEVER), is_counterexample
    )
    width = max(1, len(kept) // 2)
    while width and tries < tries_max:
        at = 0
        while at < len(kept) and tries < tries_max:
            fewer = _remove_operations(kept, kept[at : at + width])
            if len(fewer) < len(kept) and is_counterexample(fewer):
                kept = fewer
            else:
                at += width
        width //= 2
    return sort_by_start(*kept)


def _shortest_failing_prefix(
    finished_ops: list[ClientOperation],
    is_counterexample: Callable[[Sequence[ClientOperation]], bool],
) -> list[ClientOperation]:
    """Return the shortest prefix of the history that isn't linearizable. The operations are ordered
    by end time.

    Writes that are in progress at the end of the prefix are included with an unknown outcome. This
    ensures that every prefix of a linearizable history is linearizable.
    """
    lengths = range(1, len(finished_ops))
    index = bisect_left(
        lengths, True, key=lambda n: is_counterexample(_history_prefix(finished_ops, n))
    )
    return _history_prefix(finished_ops, index + 1)


def _history_prefix(finished_ops: list[ClientOperation], count: int) -> list[ClientOperation]:
    now = finished_ops[count - 1].ended or NEVER
    in_progress = [op for op in finished_ops[count:] if _is_write(op) and op.invoked <= now]
    return [*finished_ops[:count], *(_as_pending(op) for op in in_progress)]


def _is_write(op: ClientOperation) -> bool:
    """Return whether an operation might have changed the register."""
    return op.is_mutation and op.may_have_applied


def _as_pending(op: ClientOperation) -> ClientOperation:
    if op.outcome != "ok":
        return op
    return replace(op.without_subclass_fields(), ended=0, outcome="maybe", retried=False)


def _remove_operations(
    operations: list[ClientOperation], removed: list[ClientOperation]
) -> list[ClientOperation]:
    """Return the operations without `removed` and without the operations that depend on them.

    Removing a write also removes all reads and other writes of its value. Removing a delete also
    removes the reads of an absent key that the delete might explain. Both also remove the failed
    conditions that they might explain. A write whose condition they might have satisfied becomes
    unconditional, unless it is removed too because its outcome is unknown.
    """
    removed = removed + _uncertain_successors(operations, removed)
    numbers = {op.number for op in removed}
    values = {op.value for op in removed if op.kind == "write" and op.may_have_applied}
    numbers |= {op.number for op in operations if op.kind == "write" and op.value in values}
    remaining = [op for op in operations if op.number not in numbers]
    writes = [op for op in operations if op.number in numbers and _is_write(op)]
    deletes = [op for op in writes if op.kind == "delete"]
    settled_at = _settlement_times(operations)
    certain_writes = sorted(
        (d.ended, d.invoked) for d in remaining if d.is_mutation and d.applied_no_later_than < NEVER
    )
    began = list(accumulate((invoked for _, invoked in certain_writes), max, initial=-1))

    def may_have_observed(op: ClientOperation, candidates: list[ClientOperation]) -> bool:
        """Return whether one of `candidates` could be the last write before `op`.

        That is the case if the candidate began before `op` ended, and no write is known to lie
        between them.
        """
        between = began[bisect_left(certain_writes, (op.invoked, -1))]
        ended = op.applied_no_later_than if _is_write(op) else op.ended
        return any(d.invoked <= ended and settled_at[d.number] >= between for d in candidates)

    def needs_removed_write(op: ClientOperation, observed: tuple[str, ...]) -> bool:
        return observed[0] in values if observed else may_have_observed(op, deletes)

    kept: list[ClientOperation] = []
    for op in remaining:
        if op.kind == "read":
            if not needs_removed_write(op, op.read_values):
                kept.append(op)
        elif op.condition_failed:
            if not may_have_observed(op, writes):
                kept.append(op)
        elif op.expected_values is not None and needs_removed_write(op, op.expected_values):
            kept.append(replace(op.without_subclass_fields(), expected_values=None))
        else:
            kept.append(op)
    return kept


def _uncertain_successors(
    operations: list[ClientOperation], writes: list[ClientOperation]
) -> list[ClientOperation]:
    """Return the operations with an unknown outcome that expect the value of one of `writes`."""
    written = {(op.value,) for op in writes if op.kind == "write" and op.may_have_applied}
    return [op for op in operations if op.outcome == "maybe" and op.expected_values in written]


def _settlement_times(operations: list[ClientOperation]) -> dict[int, TimeUs]:
    """Return, by operation number, a time after which any other write that begins is ordered later.

    A conditional write directly follows a write of the value that it expects, so it has such a time
    even if its outcome is unknown.
    """
    written_by: dict[tuple[str, ...] | None, TimeUs] = {}
    for op in operations:
        if op.kind == "write" and op.may_have_applied:
            value = (op.value,)
            written_by[value] = max(written_by.get(value, 0), op.applied_no_later_than)
    return {
        op.number: min(op.applied_no_later_than, written_by.get(op.expected_values, NEVER))
        for op in operations
    }
