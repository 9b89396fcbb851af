"""The history of one run: client operations, leadership periods and final values.

Both simulated clients (`cluster.sim.clients`) and real clients (`cluster.lab.quiz_load`) record a
history, and `cluster.analysis.measures` checks it. Times are in microseconds on the clients' clock.
One operation precedes another only if it ended before the other began (Herlihy and Wing,
"Linearizability", 1990).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final, Generic, Literal, TypeVar

from msgspec import Struct

from cluster.analysis.masters import MasterSpan
from cluster.config import SECOND, TimeUs
from cluster.values.members import NOBODY, NodeId

OperationKind = Literal["write", "read", "delete", "count", "add", "remove", "call"]
"""Type of a client operation. `write`, `read` and `delete` apply to registers. `count` increments a
counter, and `add` and `remove` modify a set. These three are checked only for availability and, for
counters, for lost increments. `call` sends a message to the room that the key names.
"""
OperationOutcome = Literal["ok", "failed", "maybe"]
"""Outcome of an operation: `ok` if it took effect, `failed` if it didn't, and `maybe` if unknown.
"""
NEVER: Final = 2**62
"""Sentinel end time for an operation that might still take effect. It is later than any real time.
"""


class _Condition(Struct, kw_only=True):
    """The condition of an operation. The fields are keyword-only, so that they don't move the
    positional fields of subclasses.
    """

    expected_values: tuple[str, ...] | None = None
    """The condition of a write or a delete, as the `read_values` that the key must have. It is None
    if the operation is unconditional.
    """
    condition_failed: bool = False
    """Whether the operation was rejected because of its condition. The client has then observed
    that the key didn't have `expected_values`.
    """


class ClientOperation(_Condition):
    """One client operation, including all of its retries."""

    number: int
    """Identifier of the operation, unique within the history."""
    client: int
    """Identifier of the client. Each client runs one operation at a time."""
    kind: OperationKind
    key: str
    invoked: int
    ended: int = 0
    """Time at which the client learned the outcome or gave up, or 0 if the operation is pending."""
    outcome: OperationOutcome = "maybe"
    value: str = ""
    """The value of a write, or the increment of a `count` as a decimal integer. The values that are
    written to one key must be unique, or some anomalies can't be detected.
    """
    read_values: tuple[str, ...] = ()
    """Values of all siblings that a successful read returned. Empty if the key didn't exist."""
    node: NodeId = NOBODY
    """Node that received the last attempt."""
    dependencies: tuple[int, ...] = ()
    """Numbers of the writes and deletes that the client had read before this write, if the cluster
    keeps siblings. The dependencies of those operations don't need to be repeated.
    """

    retried: bool = False
    """Whether the operation was retried, so that an earlier attempt might take effect after the
    acknowledgement.
    """

    @property
    def is_mutation(self) -> bool:
        return self.kind != "read"

    @property
    def may_have_applied(self) -> bool:
        """Whether the operation might have taken effect."""
        return self.outcome != "failed"

    def without_subclass_fields(self) -> ClientOperation:
        """Return a copy of the operation as a plain `ClientOperation`, for storage or transmission.
        Any fields that a subclass added are omitted.
        """
        fields = {name: getattr(self, name) for name in ClientOperation.__struct_fields__}
        return ClientOperation(**fields)

    @property
    def applied_no_later_than(self) -> TimeUs:
        """Time after which the operation can no longer take effect, or `NEVER` if there is no such
        time.
        """
        return self.ended if self.outcome == "ok" and not self.retried else NEVER


OperationT = TypeVar("OperationT", bound=ClientOperation)


class OperationLog(Generic[OperationT]):
    """A log of all client operations of one run and their results.

    Clients call `begin` and `end` as the operations happen. Checkers read the same operation
    objects, either during the run or afterwards.
    """

    def __init__(self, kept_max: int | None = None) -> None:
        """Create an empty log. `kept_max` is the number of completed operations to retain. If it is
        None, the log retains all operations.
        """
        self.operations: dict[int, OperationT] = {}
        """Operations by number, in order of invocation."""
        self.changes: dict[str, list[OperationT]] = {}
        """Operations other than reads, by key and in order of invocation."""
        self.complete = True
        """Whether the log still contains every operation."""
        self._kept_max = kept_max
        self._last_number = 0
        self._pending: dict[int, OperationT] = {}
        self._ended: deque[OperationT] = deque()
        self._writers: dict[tuple[str, str], OperationT] = {}

    def begin(self, operation: OperationT) -> OperationT:
        """Record the start of an operation and assign its number. A write or an add that has no
        value is given a unique one.
        """
        self._last_number += 1
        operation.number = self._last_number
        if not operation.value and operation.kind in ("write", "add"):
            operation.value = f"w{operation.number}"
        self.operations[operation.number] = self._pending[operation.number] = operation
        if operation.is_mutation:
            self.changes.setdefault(operation.key, []).append(operation)
        if operation.kind == "write":
            self._writers[operation.key, operation.value] = operation
        return operation

    def end(
        self,
        operation: OperationT,
        outcome: OperationOutcome,
        at: TimeUs,
        read_values: tuple[str, ...] = (),
    ) -> None:
        """Record the outcome of an operation. If the client gave up and the acknowledgement arrives
        later, this method can be called a second time.
        """
        operation.outcome, operation.ended, operation.read_values = outcome, at, read_values
        if self._pending.pop(operation.number, None) is not None and self._kept_max is not None:
            self._ended.append(operation)
            while len(self._ended) > self._kept_max:
                self._forget(self._ended.popleft())

    def _forget(self, operation: OperationT) -> None:
        self.complete = False
        del self.operations[operation.number]
        self._writers.pop((operation.key, operation.value), None)
        if operation.is_mutation:
            key_changes = self.changes[operation.key]
            key_changes.remove(operation)
            if not key_changes:
                del self.changes[operation.key]

    def find_write(self, key: str, value: str) -> OperationT | None:
        """Return the operation that wrote `value` to `key`, or None if there is none."""
        return self._writers.get((key, value))

    def find_write_ids(
        self, key: str, values: Iterable[str], *, saw_tombstone: bool = False
    ) -> tuple[int, ...]:
        """Return the operation numbers of the writes that produced `values`, which a client has
        read from `key`.

        Set `saw_tombstone` if the read returned a tombstone. A tombstone doesn't identify the delete that
        created it, so every delete of the key so far is included.
        """
        writers = (self.find_write(key, value) for value in values)
        numbers = [write.number for write in writers if write is not None]
        if saw_tombstone:
            numbers += [op.number for op in self.changes.get(key, ()) if op.kind == "delete"]
        return tuple(numbers)

    def counts_by_outcome(self) -> dict[str, int]:
        """Return the number of operations with each outcome, and the number that are pending."""
        counts = {"ok": 0, "maybe": 0, "failed": 0, "pending": 0}
        for operation in self.operations.values():
            counts[operation.outcome if operation.ended else "pending"] += 1
        return counts


def decode_value(blob: bytes) -> str:
    """Decode a key or a value for use in a history. Bytes that aren't valid UTF-8 are escaped."""
    return blob.decode("utf-8", "backslashreplace")


class RunHistory(Struct, frozen=True):
    operations: tuple[ClientOperation, ...]
    master_spans: tuple[MasterSpan, ...] = ()
    final: dict[str, tuple[str, ...]] = {}
    """Values of each key after all faults were healed. An empty tuple means that the key didn't
    exist. Keys that couldn't be read are omitted.
    """
    totals: dict[str, int] = {}
    """Value of each counter after all faults were healed."""
    owners_before: dict[str, tuple[NodeId, ...]] = {}
    """Nodes that stored each key before the membership change."""
    owners_after: dict[str, tuple[NodeId, ...]] = {}
    siblings: bool = False
    """Whether the cluster keeps siblings, so that a write replaces only the versions that its
    client has read. Otherwise, the last write wins.
    """
    complete: bool = True
    """Whether the history contains every operation. If it doesn't, a value of unknown origin isn't
    an anomaly.
    """
    began: int = 0
    """Start time of the run in microseconds, or 0 to use the time of the first operation. Earlier
    operations prepare the run, and don't count towards its availability.
    """
    until: int = 0
    """End time of the run in microseconds, or 0 to use the time of the last operation."""


def group_by_key(operations: Iterable[ClientOperation]) -> dict[str, list[ClientOperation]]:
    """Group operations by key, with the keys in order of first use."""
    keys: dict[str, list[ClientOperation]] = {}
    for op in operations:
        keys.setdefault(op.key, []).append(op)
    return keys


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
    shrink_searches_max: int = 400
    """Maximum number of searches that are used to shrink a counterexample."""
    examples_max: int = 100
    """Maximum number of examples to list of each anomaly, such as lost writes. The counts aren't
    limited.
    """


HISTORY_CHECK: Final = HistoryCheckConfig()


def sort_by_start(*operations: ClientOperation) -> tuple[ClientOperation, ...]:
    unique = {op.number: op for op in operations}
    return tuple(sorted(unique.values(), key=lambda op: (op.invoked, op.number)))
