"""A linearizability checker that reports each anomaly with a small counterexample.

A history is linearizable if the history of each key is (Herlihy and Wing, "Linearizability", 1990),
so each key is checked as a separate register. The checker looks for a total order of the operations
that is consistent with the values that clients read and with real time. It answers "yes" only if it
finds an order, and "no" only with a counterexample that a person can verify. Counters and sets are
skipped and counted.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.history import NEVER, ClientOperation, by_key
from cluster.analysis.losses import HISTORY_CHECK, KeyHistory

OrderAnswer = Literal["yes", "no", "undecided"]
ABSENT: Final = ""
"""The value of a register that was never written or was deleted. It can't equal a real value,
because `steps_of` prefixes real values with "=".
"""
_UNNEEDED: Final = "?"
"""Placeholder for any value that no remaining read needs, so that equivalent search states compare
equal.
"""


class OrderedStep(Struct, frozen=True):
    """One read or write of a register, in the form that the linearizability check uses."""

    value: str
    """The value that was written or read."""
    reads: bool
    invoked: int
    ended: int
    """End time in microseconds. `NEVER` means that the step can take effect at any later time, or
    not at all.
    """


class SearchResult(Struct, frozen=True):
    answer: OrderAnswer
    states: int
    """Number of search states that were visited."""


def steps_of(operations: Sequence[ClientOperation]) -> list[OrderedStep]:
    """Convert the operations on one register to the input of the linearizability check.

    Failed writes and reads that have no result are omitted. Each read must have returned at most
    one value.
    """
    steps: list[OrderedStep] = []
    for op in operations:
        if op.kind == "read":
            if op.outcome == "ok":
                value = _prefix_value(op.told[0]) if op.told else ABSENT
                steps.append(OrderedStep(value, True, op.invoked, op.ended))
        elif op.possible:
            value = _prefix_value(op.value) if op.kind == "write" else ABSENT
            ended = op.ended if op.outcome == "ok" else NEVER
            steps.append(OrderedStep(value, False, op.invoked, ended))
            if op.again:
                steps.append(OrderedStep(value, False, op.invoked, NEVER))
    return steps


def _prefix_value(value: str) -> str:
    return "=" + value


def find_order(steps: Sequence[OrderedStep], states_max: int) -> SearchResult:
    """Search for a linearization of the steps. The result is "undecided" if the search would visit
    more than `states_max` states.
    """
    search = _Search(_simplify_steps(steps))
    visited: set[_State] = set()
    stack: list[Iterator[_State]] = [iter([search.forced(0, ABSENT)])]
    while stack:
        state = next(stack[-1], None)
        if state is None:
            stack.pop()
        elif search.complete(state):
            return SearchResult("yes", len(visited) + 1)
        elif state not in visited:
            if len(visited) >= states_max:
                return SearchResult("undecided", len(visited))
            visited.add(state)
            stack.append(search.next(state))
    return SearchResult("no", len(visited))


_State = tuple[int, str]
"""A search state: a bit mask of the placed steps, and the register's value after those steps."""


class _Search:
    """A search for a valid sequential order of the operations on one register. The operations are
    sorted by start time, and a set of operations is stored as a bit mask.
    """

    def __init__(self, steps: Sequence[OrderedStep]) -> None:
        self._steps = sorted(steps, key=lambda step: step.invoked)
        self._all = (1 << len(steps)) - 1
        self._required = 0
        """Bit mask of the steps that are known to have taken effect."""
        self._reads: dict[str, int] = {}
        self._writes: dict[str, int] = {}
        for index, step in enumerate(self._steps):
            bit = 1 << index
            if step.ended != NEVER:
                self._required |= bit
            kind = self._reads if step.reads else self._writes
            kind[step.value] = kind.get(step.value, 0) | bit

    def complete(self, state: _State) -> bool:
        return not self._required & ~state[0]

    def forced(self, placed: int, value: str) -> _State:
        """Extend a partial ordering with the operations that can safely come next, such as reads of
        the current value. These operations need no backtracking. Return the new search state.
        """
        while True:
            candidates = self._candidates(placed)
            matching_reads = [
                p for p in candidates if self._steps[p].reads and self._steps[p].value == value
            ]
            for index in matching_reads:
                placed |= 1 << index
            if matching_reads:
                continue
            if self._pending_reads(value, placed):
                return placed, value
            unread_write = next((p for p in candidates if self._is_unread_write(p, placed)), None)
            if unread_write is None:
                return placed, _UNNEEDED
            placed |= 1 << unread_write
            value = self._steps[unread_write].value

    def next(self, state: _State) -> Iterator[_State]:
        """Yield each search state that results from appending one more write to the order. Writes
        that ended earlier are tried first.
        """
        placed, value = state
        if self._pending_reads(value, placed) and not self._writes.get(value, 0) & ~placed:
            return
        candidates = [p for p in self._candidates(placed) if not self._steps[p].reads]
        tried: set[str] = set()
        for index in sorted(candidates, key=lambda p: self._steps[p].ended):
            step = self._steps[index]
            if step.ended == NEVER:
                if step.value in tried or not self._pending_reads(step.value, placed):
                    continue
                tried.add(step.value)
            yield self.forced(placed | 1 << index, step.value)

    def _candidates(self, placed: int) -> list[int]:
        """Return the indexes of the operations that can come next in the order, sorted by start
        time.
        """
        remaining = self._all & ~placed
        limit = NEVER
        indexes: list[int] = []
        while remaining:
            bit = remaining & -remaining
            index = bit.bit_length() - 1
            step = self._steps[index]
            if step.invoked > limit:
                break
            indexes.append(index)
            limit = min(limit, step.ended)
            remaining ^= bit
        return [index for index in indexes if self._steps[index].invoked <= limit]

    def _pending_reads(self, value: str, placed: int) -> int:
        """Return the reads of `value` that the search hasn't placed in its ordering yet, as a bit
        mask.
        """
        return self._reads.get(value, 0) & ~placed

    def _is_unread_write(self, index: int, placed: int) -> bool:
        step = self._steps[index]
        return not (step.reads or step.ended == NEVER or self._pending_reads(step.value, placed))


def _simplify_steps(steps: Sequence[OrderedStep]) -> list[OrderedStep]:
    """Simplify the input of the search by removing writes that have an unknown outcome and were
    never read.

    If a value has exactly one write, also narrow the time intervals of that write and its reads.
    """
    read_by: dict[str, int] = {}
    written: dict[str, list[OrderedStep]] = {}
    for step in steps:
        if step.reads:
            read_by[step.value] = min(read_by.get(step.value, NEVER), step.ended)
        else:
            written.setdefault(step.value, []).append(step)
    simplified: list[OrderedStep] = []
    for step in steps:
        has_one_write = step.value != ABSENT and len(written.get(step.value, ())) == 1
        if step.reads:
            write_start = written[step.value][0].invoked if has_one_write else step.invoked
            simplified.append(
                OrderedStep(step.value, True, max(step.invoked, write_start), step.ended)
            )
        elif step.value in read_by:
            first_read_end = read_by[step.value] if has_one_write else NEVER
            simplified.append(
                OrderedStep(step.value, False, step.invoked, min(step.ended, first_read_end))
            )
        elif step.ended != NEVER:
            simplified.append(step)
    return simplified


class ValueCluster(Struct, frozen=True):
    """A group of operations that consists of the only write of a value and all reads of that value."""

    operations: tuple[ClientOperation, ...]
    settled: int
    """Earliest end time of the operations, by which the value had been written. It is -1 for the
    initial state.
    """
    needed: int
    """Latest start time of the operations. The value hadn't been overwritten by this time."""

    def witnesses(self, other: ValueCluster) -> list[ClientOperation]:
        """Return the operations that prove a violation of linearizability. They show that this
        group of operations must come both before and after the group `other`, which is impossible.
        """
        after = [op for op in self.operations if op.invoked > other.settled]
        witnesses = [op for op in self.operations if op.changes]
        if self.settled >= 0:
            witnesses.append(min(self.operations, key=lambda op: op.surely_over))
        witnesses.append(min(after, key=lambda op: op.ended or NEVER))
        return witnesses


def find_contradiction(operations: Sequence[ClientOperation]) -> tuple[ClientOperation, ...]:
    """Look for two values that must each have been written before the other, which is impossible.
    Return the operations that prove this contradiction.

    Return an empty tuple if there is no such pair of values. If there are several pairs, choose the
    pair that occurred first.
    """
    ranked = sorted(find_value_clusters(operations), key=lambda cluster: cluster.settled)
    latest: list[tuple[ValueCluster, ...]] = [()]
    """Element n contains the two clusters with the latest `needed` time among the first n clusters.
    """
    for cluster in ranked:
        top = sorted((*latest[-1], cluster), key=lambda c: c.needed, reverse=True)
        latest.append(tuple(top[:2]))
    best: tuple[int, ValueCluster, ValueCluster] | None = None
    reach = 0
    for cluster_a in sorted(ranked, key=lambda cluster: cluster.needed):
        while reach < len(ranked) and ranked[reach].settled < cluster_a.needed:
            reach += 1
        for cluster_b in latest[reach]:
            if cluster_b is not cluster_a and cluster_b.needed > cluster_a.settled:
                visible_at = max(cluster_a.needed, cluster_b.needed)
                if best is None or visible_at < best[0]:
                    best = visible_at, cluster_a, cluster_b
    if best is None:
        return ()
    return sort_by_start(*best[1].witnesses(best[2]), *best[2].witnesses(best[1]))


def find_value_clusters(operations: Sequence[ClientOperation]) -> list[ValueCluster]:
    """Group each write with the reads of its value, for every value that was written exactly once.

    If the key was never deleted, the reads that found no value also form a group.
    """
    groups: dict[str | None, list[ClientOperation]] = {}
    writes: dict[str | None, int] = {}
    for op in operations:
        value = op.value if op.kind == "write" else next(iter(op.told), None)
        groups.setdefault(None if op.kind == "delete" else value, []).append(op)
        if op.changes:
            times = 2 if op.again or op.kind == "delete" else 1
            writes[value] = writes.get(value, 0) + times
    return [
        ValueCluster(
            tuple(group),
            -1 if value is None else min(op.surely_over for op in group),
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
        return find_order(steps_of(subset), states_max).answer == "no"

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
    ended: list[ClientOperation], is_counterexample: Callable[[Sequence[ClientOperation]], bool]
) -> list[ClientOperation]:
    """Return the shortest prefix of the history that isn't linearizable. The operations are ordered
    by end time.

    Writes that are in progress at the end of the prefix are included with an unknown outcome. This
    ensures that every prefix of a linearizable history is linearizable.
    """
    low, high = 1, len(ended)
    while low < high:
        middle = (low + high) // 2
        if is_counterexample(_take_prefix(ended, middle)):
            high = middle
        else:
            low = middle + 1
    return _take_prefix(ended, high)


def _take_prefix(ended: list[ClientOperation], count: int) -> list[ClientOperation]:
    now = ended[count - 1].ended or NEVER
    in_progress = [op for op in ended[count:] if op.changes and op.invoked <= now]
    return [*ended[:count], *(_as_pending(op) for op in in_progress)]


def _as_pending(op: ClientOperation) -> ClientOperation:
    return replace(op.plain(), ended=0, outcome="maybe", again=False) if op.outcome == "ok" else op


def _remove_operations(
    operations: list[ClientOperation], removed: list[ClientOperation]
) -> list[ClientOperation]:
    """Return the operations without `removed` and without the operations that depend on them.

    Removing a write also removes all reads and other writes of its value. Removing a delete also
    removes the reads of an absent key that the delete might explain.
    """
    numbers = {op.number for op in removed}
    values = {op.value for op in removed if op.kind == "write"}
    remaining = [
        op
        for op in operations
        if op.number not in numbers
        and not (op.kind == "write" and op.value in values)
        and not (op.kind == "read" and op.told and op.told[0] in values)
    ]
    deletes = [op for op in removed if op.kind == "delete"]
    if not deletes:
        return remaining
    certain_writes = sorted(
        (d.ended, d.invoked) for d in remaining if d.changes and d.surely_over < NEVER
    )
    began = list(accumulate((invoked for _, invoked in certain_writes), max, initial=-1))

    def may_explain(read: ClientOperation) -> bool:
        """Return whether one of the deletes could be the reason that the read found no value.

        That is the case if the delete began before the read ended, and no write is known to lie
        between them.
        """
        between = began[bisect_left(certain_writes, (read.invoked, -1))]
        return any(d.invoked <= read.ended and d.surely_over >= between for d in deletes)

    return [d for d in remaining if d.kind != "read" or d.told or not may_explain(d)]


AnomalyName = Literal[
    "two values at once",  # One read returned several values.
    # A read returned a value that was never written, rejected or written later.
    "value from nowhere",
    # An acknowledged write was never read, and the last read returned an older value.
    "lost write",
    "deleted value came back",  # A read returned a value that an acknowledged delete had removed.
    "stale read",  # A read missed a write that was acknowledged before the read began.
    "read went back in time",  # The later of two reads returned the older value.
    "readers disagree",  # Concurrent reads returned inconsistent values.
    "no order",  # The operations have no valid order for any other reason.
]
"""Name of an anomaly. The names are listed from the simplest to the most subtle, and the first that
applies is used.
"""
_VALUE_MAX: Final = 24
"""Maximum number of characters of a key or a value to include in a message."""


class Anomaly(Struct, frozen=True):
    """A violation of the semantics of a single register."""

    name: AnomalyName
    sentence: str
    operations: tuple[ClientOperation, ...]
    """The operations that demonstrate the anomaly, in order of start time. They are a
    counterexample regardless of the rest of the history.
    """

    @property
    def shown_at(self) -> int:
        """Time at which the last of the anomaly's operations ended, in microseconds."""
        return max(op.ended for op in self.operations)


def impossible_read(key_history: KeyHistory) -> Anomaly | None:
    """Look for a read whose result is impossible for a register, and return the first such read as
    an anomaly. A result is impossible if it has several values, or a value that no write could have
    produced. Return None if there is no such read.
    """
    anomalies: list[Anomaly] = []
    multi_read = min(
        (read for read in key_history.reads if len(read.told) > 1),
        key=lambda r: r.ended,
        default=None,
    )
    if multi_read is not None:
        values = " and ".join(_format_value(value) for value in multi_read.told)
        message = f"a read of {_format_value(multi_read.key)} returned multiple values: {values}"
        anomalies.append(Anomaly("two values at once", message, (multi_read,)))
    unexplained = key_history.unexplained_values(None)
    if unexplained:
        first = min(unexplained, key=lambda n: n.read.ended if n.read is not None else NEVER)
        assert first.read is not None, (
            "no final values were passed, so every unexplained value comes from a read"
        )
        writes = [w for w in key_history.writes if w.kind == "write" and w.value == first.value]
        message = f"a read of {_format_value(first.key)} returned {_format_value(first.value)}, but {first.why}"
        anomalies.append(Anomaly("value from nowhere", message, sort_by_start(first.read, *writes)))
    return min(anomalies, key=lambda anomaly: anomaly.shown_at) if anomalies else None


def name_anomaly(core: Sequence[ClientOperation], history: Sequence[ClientOperation]) -> Anomaly:
    """Classify and describe a violation of linearizability, such as a stale read. `core` contains
    the operations that prove the violation, and `history` contains all operations on the same key.
    """
    key_history = KeyHistory(core, siblings=False, complete=True)
    stale = key_history.stale()
    if stale:
        worst = min(stale, key=lambda s: s.read.ended)
        return _describe_missed_write(worst.read, worst.missed, core, history)
    reads = sorted(key_history.reads, key=lambda read: read.ended)
    for earlier in reads:
        for later in reads:
            if earlier.ended < later.invoked and earlier.told != later.told:
                message = (
                    f"a read of {_format_value(later.key)} returned {_format_read(later)} after an "
                    f"earlier read returned {_format_read(earlier)}, which contradicts the order "
                    "of the writes"
                )
                return Anomaly("read went back in time", message, sort_by_start(*core))
    if len({read.told for read in reads}) > 1:
        values = " and ".join(sorted({_format_read(read) for read in reads}))
        message = (
            f"reads of {_format_value(core[0].key)} returned {values}, which is inconsistent with "
            "every order of the writes"
        )
        return Anomaly("readers disagree", message, sort_by_start(*core))
    message = f"these {len(core)} operations on {_format_value(core[0].key)} have no valid order"
    return Anomaly("no order", message, sort_by_start(*core))


def _describe_missed_write(
    read: ClientOperation,
    missed: ClientOperation,
    core: Sequence[ClientOperation],
    history: Sequence[ClientOperation],
) -> Anomaly:
    observed_writes = [
        op for op in core if op.kind == "write" and op.possible and op.value in read.told[:1]
    ]
    operations = sort_by_start(read, missed, *observed_writes)
    key, result = _format_value(read.key), _format_read(read)
    if missed.kind == "delete":
        message = f"a read of {key} returned {result} after a delete of the key was acknowledged"
        return Anomaly("deleted value came back", message, operations)
    value = _format_value(missed.value)
    if _was_lost(missed, history):
        message = (
            f"the write of {value} to {key} was acknowledged but never read; later reads "
            f"returned {result}"
        )
        return Anomaly("lost write", message, operations)
    message = f"a read of {key} returned {result} after the write of {value} was acknowledged"
    return Anomaly("stale read", message, operations)


def _was_lost(write: ClientOperation, history: Sequence[ClientOperation]) -> bool:
    """Return whether a write was lost. A write is lost if no read ever returned its value, and the
    last read after the write returned an older value.
    """
    reads = [op for op in history if op.kind == "read" and op.outcome == "ok"]
    if any(write.value in read.told for read in reads):
        return False
    last = max(reads, key=lambda read: (read.invoked, read.number))
    key_history = KeyHistory(
        [
            write,
            last,
            *(d for d in history if d.changes and d is not write and _might_have_read(last, d)),
        ],
        siblings=False,
        complete=True,
    )
    return bool(key_history.stale())


def _might_have_read(read: ClientOperation, write: ClientOperation) -> bool:
    """Return whether `read` might have returned the result of this write or delete."""
    return write.value in read.told if write.kind == "write" else not read.told


def sort_by_start(*operations: ClientOperation) -> tuple[ClientOperation, ...]:
    unique = {op.number: op for op in operations}
    return tuple(sorted(unique.values(), key=lambda op: (op.invoked, op.number)))


def _format_read(read: ClientOperation) -> str:
    return _format_value(read.told[0]) if read.told else "nothing"


def _format_value(text: str) -> str:
    return repr(text if len(text) <= _VALUE_MAX else text[: _VALUE_MAX - 1] + "…")


class KeyVerdict(Struct, frozen=True):
    key: str
    linearizable: OrderAnswer
    operations: int
    """Number of operations that were checked, which excludes rejected writes and reads without a
    result.
    """
    states: int = 0
    """Number of states that the search visited."""
    anomaly: Anomaly | None = None
    """The anomaly that was found. It is set if and only if `linearizable` is "no"."""


class HistoryVerdict(Struct, frozen=True):
    verdicts: tuple[KeyVerdict, ...]
    left_out: int
    """Number of keys that were skipped because they are counters or sets."""

    @property
    def result(self) -> OrderAnswer:
        """The overall result: "no" if any key isn't linearizable, otherwise "undecided" if any key
        is undecided, otherwise "yes".
        """
        answers: set[OrderAnswer] = {verdict.linearizable for verdict in self.verdicts}
        return "no" if "no" in answers else "undecided" if "undecided" in answers else "yes"

    @property
    def anomalies(self) -> tuple[Anomaly, ...]:
        """One anomaly for each key that isn't linearizable, in order of occurrence."""
        anomalies = [v.anomaly for v in self.verdicts if v.anomaly is not None]
        return tuple(sorted(anomalies, key=lambda anomaly: anomaly.shown_at))


def check_linearizable(
    operations: Iterable[ClientOperation],
    *,
    complete: bool = True,
    states_max: int = HISTORY_CHECK.states_max,
) -> HistoryVerdict:
    """Check whether the history of each register is linearizable.

    Set `complete` to false if the history might be missing some writes. A key is then reported as
    undecided if it has a value that no known write produced.
    """
    keys = by_key(operations)
    registers = {
        key: key_operations
        for key, key_operations in keys.items()
        if all(op.kind in ("write", "read", "delete") for op in key_operations)
    }
    verdicts = tuple(
        check_key(key, key_operations, complete=complete, states_max=states_max)
        for key, key_operations in registers.items()
    )
    return HistoryVerdict(verdicts, len(keys) - len(registers))


def check_key(
    key: str,
    operations: list[ClientOperation],
    *,
    complete: bool = True,
    states_max: int = HISTORY_CHECK.states_max,
) -> KeyVerdict:
    relevant = [d for d in operations if (d.possible if d.changes else d.outcome == "ok")]
    anomaly = impossible_read(KeyHistory(operations, siblings=False, complete=complete))
    if anomaly is not None:
        return KeyVerdict(key, "no", len(relevant), 0, anomaly)
    written = {op.value for op in relevant if op.kind == "write"}
    if any(value not in written for op in relevant for value in op.told):
        return KeyVerdict(key, "undecided", len(relevant))
    core = find_contradiction(relevant)
    if core:
        return KeyVerdict(key, "no", len(relevant), 0, name_anomaly(core, relevant))
    result = find_order(steps_of(relevant), states_max)
    if result.answer == "no":
        core = shrink_counterexample(relevant, states_max, HISTORY_CHECK.core_tries_max)
        return KeyVerdict(key, "no", len(relevant), result.states, name_anomaly(core, relevant))
    return KeyVerdict(key, result.answer, len(relevant), result.states)


def with_final_reads(
    operations: Iterable[ClientOperation], final: dict[str, tuple[str, ...]], at: int
) -> list[ClientOperation]:
    """Return the history with one extra read per key, which returns the key's final value. These
    reads let the checker detect lost writes.

    `at` must be later than all operations. The added reads use the client numbers -1, -2 and so on.
    """
    history = list(operations)
    number = max((op.number for op in history), default=0)
    history += [
        ClientOperation(number + index, -index, "read", key, at, at + 1, "ok", told=values)
        for index, (key, values) in enumerate(final.items(), 1)
    ]
    return history
