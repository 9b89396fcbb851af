"""A linearizability checker that reports each anomaly with a small counterexample.

A history is linearizable if the history of each key is (Herlihy and Wing, "Linearizability", 1990),
so each key is checked as a separate register. The checker looks for a total order of the operations
that is consistent with the values that clients read and with real time. It answers "yes" only if it
finds an order, and "no" only with a counterexample that a person can verify. Counters and sets are
skipped and counted.

A failed condition is an observation, like a read. The order must contain a write that explains it.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from cluster.analysis.history import HISTORY_CHECK, ClientOperation, group_by_key
from cluster.analysis.linearizability.anomalies import (
    Anomaly,
    classify_anomaly,
    find_impossible_read,
)
from cluster.analysis.linearizability.counterexamples import (
    find_write_order_cycle,
    shrink_counterexample,
)
from cluster.analysis.linearizability.search import (
    YesNoUndecided,
    find_linearization,
    to_register_steps,
)
from cluster.analysis.losses import KeyHistory
from cluster.config import TimeUs


class KeyVerdict(Struct, frozen=True):
    key: str
    linearizable: YesNoUndecided
    operations: int
    """Number of operations that were checked, which excludes reads without a result, and writes
    that were rejected for another reason than their condition.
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
    def result(self) -> YesNoUndecided:
        """The overall result: "no" if any key isn't linearizable, otherwise "undecided" if any key
        is undecided, otherwise "yes".
        """
        answers: set[YesNoUndecided] = {verdict.linearizable for verdict in self.verdicts}
        return "no" if "no" in answers else "undecided" if "undecided" in answers else "yes"

    @property
    def anomalies(self) -> tuple[Anomaly, ...]:
        """One anomaly for each key that isn't linearizable, in order of occurrence."""
        anomalies = [v.anomaly for v in self.verdicts if v.anomaly is not None]
        return tuple(sorted(anomalies, key=lambda anomaly: anomaly.ended_at))


def check_linearizable(
    operations: Iterable[ClientOperation],
    *,
    has_all_writes: bool = True,
    states_max: int = HISTORY_CHECK.states_max,
) -> HistoryVerdict:
    """Check whether the history of each register is linearizable.

    Set `has_all_writes` to false if the history might be missing some writes. A key is then reported as
    undecided if it has a value that no known write produced, or a condition that a missing write
    might explain.
    """
    keys = group_by_key(operations)
    registers = {
        key: key_operations
        for key, key_operations in keys.items()
        if all(op.kind in ("write", "read", "delete") for op in key_operations)
    }
    verdicts = tuple(
        check_key_linearizable(
            key, key_operations, has_all_writes=has_all_writes, states_max=states_max
        )
        for key, key_operations in registers.items()
    )
    return HistoryVerdict(verdicts, len(keys) - len(registers))


def check_key_linearizable(
    key: str,
    operations: list[ClientOperation],
    *,
    has_all_writes: bool = True,
    states_max: int = HISTORY_CHECK.states_max,
) -> KeyVerdict:
    reads_and_writes = [
        d for d in operations if (d.may_have_applied if d.is_mutation else d.outcome == "ok")
    ]
    relevant = reads_and_writes + [op for op in operations if op.condition_failed]
    anomaly = find_impossible_read(
        KeyHistory(operations, keeps_siblings=False, has_all_writes=has_all_writes)
    )
    if anomaly is not None:
        return KeyVerdict(key, "no", len(relevant), 0, anomaly)
    written = {op.value for op in reads_and_writes if op.kind == "write"}
    if any(value not in written for op in relevant for value in op.read_values):
        return KeyVerdict(key, "undecided", len(relevant))
    core = find_write_order_cycle(reads_and_writes)
    if core:
        return KeyVerdict(key, "no", len(relevant), 0, classify_anomaly(core, relevant))
    result = find_linearization(to_register_steps(relevant), states_max)
    if result.answer == "no":
        if not has_all_writes and any(op.expected_values is not None for op in relevant):
            return KeyVerdict(key, "undecided", len(relevant), result.states)
        core = shrink_counterexample(relevant, states_max, HISTORY_CHECK.shrink_searches_max)
        return KeyVerdict(key, "no", len(relevant), result.states, classify_anomaly(core, relevant))
    return KeyVerdict(key, result.answer, len(relevant), result.states)


def with_final_reads(
    operations: Iterable[ClientOperation], final_values: dict[str, tuple[str, ...]], at: TimeUs
) -> list[ClientOperation]:
    """Return the history with one extra read per key, which returns the key's final value. These
    reads let the checker detect lost writes.

    `at` must be later than all operations. The added reads use the client numbers -1, -2 and so on.
    """
    history = list(operations)
    number = max((op.number for op in history), default=0)
    history += [
        ClientOperation(number + index, -index, "read", key, at, at + 1, "ok", read_values=values)
        for index, (key, values) in enumerate(final_values.items(), 1)
    ]
    return history
