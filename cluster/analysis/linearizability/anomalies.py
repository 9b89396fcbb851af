"""Name and describe a violation of linearizability, such as a stale read or a lost write."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

from msgspec import Struct

from cluster.analysis.history import NEVER, ClientOperation, sort_by_start
from cluster.analysis.losses import KeyHistory
from cluster.config import TimeUs

AnomalyName = Literal[
    "two values at once",  # One read returned several values.
    # A read returned a value that was never written, rejected or written later.
    "value from nowhere",
    # An acknowledged write was never read, and the last read returned an older value.
    "lost write",
    "deleted value came back",  # A read returned a value that an acknowledged delete had removed.
    "stale read",  # A read missed a write that was acknowledged before the read began.
    "condition failed without a write",  # No write explains the failure of a condition.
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
    def ended_at(self) -> TimeUs:
        """Time at which the last of the anomaly's operations ended, in microseconds."""
        return max(op.ended for op in self.operations)


def find_impossible_read(key_history: KeyHistory) -> Anomaly | None:
    """Look for a read whose result is impossible for a register, and return the first such read as
    an anomaly. A result is impossible if it has several values, or a value that no write could have
    produced. Return None if there is no such read.
    """
    anomalies: list[Anomaly] = []
    if multi_reads := [read for read in key_history.reads if len(read.read_values) > 1]:
        multi_read = min(multi_reads, key=lambda read: read.ended)
        values = " and ".join(_format_value(value) for value in multi_read.read_values)
        message = f"a read of {_format_value(multi_read.key)} returned multiple values: {values}"
        anomalies.append(Anomaly("two values at once", message, (multi_read,)))
    unexplained = key_history.find_phantom_values(None)
    if unexplained:
        first = min(unexplained, key=lambda n: n.read.ended if n.read is not None else NEVER)
        assert first.read is not None, (
            "no final values were passed, so every unexplained value comes from a read"
        )
        writes = [w for w in key_history.writes if w.kind == "write" and w.value == first.value]
        message = f"a read of {_format_value(first.key)} returned {_format_value(first.value)}, but {first.why}"
        anomalies.append(Anomaly("value from nowhere", message, sort_by_start(first.read, *writes)))
    return min(anomalies, key=lambda anomaly: anomaly.ended_at) if anomalies else None


def classify_anomaly(
    counterexample: Sequence[ClientOperation], history: Sequence[ClientOperation]
) -> Anomaly:
    """Classify and describe a violation of linearizability, such as a stale read. `counterexample` contains
    the operations that prove the violation, and `history` contains all operations on the same key.
    """
    key_history = KeyHistory(counterexample, keeps_siblings=False, has_all_writes=True)
    stale = key_history.find_stale_reads()
    if stale:
        worst = min(stale, key=lambda s: s.read.ended)
        return _classify_missed_write(worst.read, worst.missed, counterexample, history)
    if rejected := [op for op in counterexample if op.condition_failed]:
        last = max(rejected, key=lambda op: op.ended)
        expected = _format_value(last.expected_values[0]) if last.expected_values else "nothing"
        message = (
            f"a conditional {last.kind} of {_format_value(last.key)} that expected {expected} was "
            "rejected, but no order of the writes gives the key another value at that time"
        )
        return Anomaly("condition failed without a write", message, sort_by_start(*counterexample))
    reads = sorted(key_history.reads, key=lambda read: read.ended)
    for earlier in reads:
        for later in reads:
            if earlier.ended < later.invoked and earlier.read_values != later.read_values:
                message = (
                    f"a read of {_format_value(later.key)} returned {_format_read(later)} after an "
                    f"earlier read returned {_format_read(earlier)}, which contradicts the order "
                    "of the writes"
                )
                return Anomaly("read went back in time", message, sort_by_start(*counterexample))
    if len({read.read_values for read in reads}) > 1:
        values = " and ".join(sorted({_format_read(read) for read in reads}))
        message = (
            f"reads of {_format_value(counterexample[0].key)} returned {values}, which is inconsistent with "
            "every order of the writes"
        )
        return Anomaly("readers disagree", message, sort_by_start(*counterexample))
    message = f"these {len(counterexample)} operations on {_format_value(counterexample[0].key)} have no valid order"
    return Anomaly("no order", message, sort_by_start(*counterexample))


def _classify_missed_write(
    read: ClientOperation,
    missed_write: ClientOperation,
    counterexample: Sequence[ClientOperation],
    history: Sequence[ClientOperation],
) -> Anomaly:
    observed_writes = [
        op
        for op in counterexample
        if op.kind == "write" and op.may_have_applied and op.value in read.read_values[:1]
    ]
    operations = sort_by_start(read, missed_write, *observed_writes)
    key, result = _format_value(read.key), _format_read(read)
    if missed_write.kind == "delete":
        message = f"a read of {key} returned {result} after a delete of the key was acknowledged"
        return Anomaly("deleted value came back", message, operations)
    value = _format_value(missed_write.value)
    if _was_lost(missed_write, history):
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
    if any(write.value in read.read_values for read in reads):
        return False
    last = max(reads, key=lambda read: (read.invoked, read.number))
    others = (d for d in history if d.is_mutation and d is not write and _might_have_read(last, d))
    key_history = KeyHistory([write, last, *others], keeps_siblings=False, has_all_writes=True)
    return bool(key_history.find_stale_reads())


def _might_have_read(read: ClientOperation, write: ClientOperation) -> bool:
    """Return whether `read` might have returned the result of this write or delete."""
    return write.value in read.read_values if write.kind == "write" else not read.read_values


def _format_read(read: ClientOperation) -> str:
    return _format_value(read.read_values[0]) if read.read_values else "nothing"


def _format_value(text: str) -> str:
    return repr(text if len(text) <= _VALUE_MAX else text[: _VALUE_MAX - 1] + "…")
