"""Simulated clients that read and write keys, and the export of their history."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any, Final, Protocol

from msgspec import field

from cluster.analysis.exports import JepsenEnd, JepsenOp, OpInterval, build_jepsen_history
from cluster.analysis.history import OperationKind, OperationLog, decode_value
from cluster.config import SECOND, TimeUs
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd, SetAdd, SetRemove
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import EMPTY, Versions
from cluster.protocol.store.conditions import CHANGED
from cluster.protocol.store.reads import NOT_KNOWN
from cluster.sim.clients.base import Clients, Nodes, RetryableOperation, SeededNodes
from cluster.sim.options import SimOptions
from cluster.values.members import NodeId
from cluster.values.replicas import Context

UPDATES: Final[frozenset[OperationKind]] = frozenset({"count", "add", "remove"})
"""Operations on counters and sets, which are not idempotent."""
CLIENT_TIMEOUT_US: Final = 3 * SECOND
"""Client timeout for one attempt. It is longer than the node's own request deadline."""
BLIND_WRITE_FRACTION: Final = 0.12
"""Fraction of plain-key operations that write without reading first."""
DELETES: Final = 0.12
READS: Final = 0.35
CHANGES: Final = 0.25
"""Fraction of all operations that use counters and sets."""
REMOVALS: Final = 0.25
"""Fraction of the operations on a shrinkable set that remove an element."""
AMOUNT_MAX: Final = 9


class KeyOperation(RetryableOperation):
    """A client's read, write or update of one key. If the key contains a set, `value` is the
    element to remove, or the first of the elements to add.
    """

    amount: int = 0
    """The increment of a counter, or the number of elements to add to a set."""
    context: Context = field(default_factory=dict[str, int])
    read: Versions | None = None
    """The versions that a read returned."""
    acked_context: Context | None = None
    """The record's causal context after the write, as reported by the acknowledgement."""
    acked_by: tuple[NodeId, ...] = ()
    """The replicas that had persisted the write when it was acknowledged."""
    timeout_us: int | None = None
    """The timeout of each attempt, if it differs from that of the other operations."""
    found_no_evidence: bool = False
    """Whether a node found no record of the key, but couldn't confirm that the key doesn't exist."""

    @property
    def versions_to_replace(self) -> Versions | None:
        """The versions that a write after this read replaces, or None if the client must not write."""
        if self.read is None and self.found_no_evidence:
            return EMPTY
        return self.read

    @property
    def set_elements(self) -> tuple[str, ...]:
        """The set elements that this operation adds or removes. No two additions use the same
        element.
        """
        return (self.value, *(f"{self.value}.{more}" for more in range(1, self.amount)))


class KeyOperationLog(OperationLog[KeyOperation]):
    """The history of key operations in one simulation."""

    def begin_operation(
        self,
        client_id: int,
        kind: OperationKind,
        key: str,
        at: TimeUs,
        *,
        read: Versions = EMPTY,
        amount: int = 0,
        value: str = "",
    ) -> KeyOperation:
        """Record the start of an operation. `read` contains the versions that the client has seen."""
        values = _sibling_values(read)
        deleted = len(values) < len(read.siblings)
        return self.begin(
            KeyOperation(
                number=0,
                client=client_id,
                kind=kind,
                key=key,
                invoked=at,
                value=str(amount) if kind == "count" else value,
                dependencies=self.find_write_ids(key, values, saw_tombstone=deleted),
                repeatable=kind not in UPDATES,
                amount=amount,
                context=read.context,
            )
        )

    def crdt_updates(self, key: str) -> list[KeyOperation]:
        """Return the operations that changed a key that contains a counter or a set. For any other
        key, return an empty list.
        """
        changes = self.changes.get(key, [])
        return changes if changes and changes[0].kind in UPDATES else []


class AnswerListener(Protocol):
    """A listener for successful read and write responses."""

    def wrote(self, op: KeyOperation, response: WriteResponse) -> None: ...

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None: ...


class KeyClients(Clients[KeyOperation]):
    """Base class for clients that operate on keys."""

    counts_late_acks = True
    """Whether an acknowledgement counts if it arrives after the client has given up."""

    def __init__(
        self, nodes: Nodes, names: list[str], timeout_us: int, kept_max: int | None = None
    ) -> None:
        self.history = KeyOperationLog(kept_max)
        super().__init__(nodes, names, self.history)
        self._timeout_us = timeout_us
        self.listeners: list[AnswerListener] = []

    def timeout_us(self, operation: KeyOperation) -> int:
        return operation.timeout_us or self._timeout_us

    def on_response(
        self,
        operation: KeyOperation,
        response: Response | None,
        attempt_state: object,  # noqa: ARG002
    ) -> None:
        op = operation
        if op.ended and not self.counts_late_acks:
            return
        match response:
            case WriteResponse(outcome="ok"):
                self._record_success(op, ())
                op.acked_by, op.acked_context = response.replicas, response.context
                for listener in self.listeners:
                    listener.wrote(op, response)
            case ReadResponse(versions=versions):
                if op.outcome != "ok":
                    op.read = versions
                    self._record_success(op, live_values(versions))
                for listener in self.listeners:
                    listener.was_told(op, response)
            case Refusal():
                op.unrejected_tries -= 1
                op.found_no_evidence |= response.error == NOT_KNOWN
                if response.error == CHANGED.error and not op.unrejected_tries:
                    op.condition_failed = True
                    self.log.end(op, "failed", self.now)
            case _:
                pass  # The outcome is unknown.
        op.refused = isinstance(response, Refusal)
        if op.ended and op.outcome == "maybe" and not op.unrejected_tries:
            op.outcome = "failed"
        if self.public_client is None:  # The public client's attempts are all the same write.
            op.retried = op.is_mutation and op.outcome == "ok" and op.unrejected_tries > 1

    def _record_success(self, op: KeyOperation, values: tuple[str, ...]) -> None:
        if op.outcome != "ok":
            op.gave_up_at = op.ended
            self.log.end(op, "ok", self.now, values)


class MixedWorkloadClients(KeyClients):
    """Clients that each run a random sequence of reads, writes, deletes, and counter and set
    updates.

    Written values and set elements are unique. Most writes use the context of a preceding read, and
    some are blind writes, which create siblings. A removal has no context, so it removes what its
    coordinator has seen. Half of the counters and sets only grow, for checkers that support nothing
    else.
    """

    def __init__(self, nodes: SeededNodes, options: SimOptions, names: list[str]) -> None:
        super().__init__(nodes, names, CLIENT_TIMEOUT_US)
        self._random = nodes.random
        self._options = options

    def start(self) -> None:
        for number in range(1, self._options.clients + 1):
            rng = self._random.stream(f"client/{number}")
            self.nodes.after(rng.randrange(SECOND), partial(self._start_operation, number, rng))

    def _schedule_next(self, client_id: int, rng: Random) -> None:
        think = int(rng.expovariate(1) * self._options.think_us)
        self.nodes.after(think, lambda: self._start_operation(client_id, rng))

    def _start_operation(self, client_id: int, rng: Random) -> None:
        if self.stopped:
            return
        if rng.random() < CHANGES:
            self._start_crdt_operation(client_id, rng)
            return
        key = f"r{rng.randrange(self._options.keys)}"
        roll = rng.random()
        if roll < READS:
            self._read(client_id, key, rng, lambda _op: self._schedule_next(client_id, rng))
        elif roll < READS + BLIND_WRITE_FRACTION:
            self._write(client_id, key, rng, None)
        else:
            self._read(client_id, key, rng, lambda op: self._write(client_id, key, rng, op))

    def _read(
        self, client_id: int, key: str, rng: Random, on_done: Callable[[KeyOperation], None]
    ) -> None:
        op = self.history.begin_operation(client_id, "read", key, self.now)
        self.send_with_retries(op, GetRequest(key.encode()), rng, on_done)

    def _write(
        self, client_id: int, key: str, rng: Random, prior_read: KeyOperation | None
    ) -> None:
        """Write a key using the causal context from `prior_read`, or without a context if `prior_read` is None.
        Skip the write if the read had no quorum.
        """
        versions = EMPTY if prior_read is None else prior_read.versions_to_replace
        if self.stopped or versions is None:
            self._schedule_next(client_id, rng)
            return
        context = versions.context
        deletes = bool(context) and rng.random() < DELETES
        op = self.history.begin_operation(
            client_id, "delete" if deletes else "write", key, self.now, read=versions
        )
        request: Request = PutRequest(key.encode(), op.value.encode(), "text/plain", context)
        if deletes:
            request = DeleteRequest(key.encode(), context)
        self.send_with_retries(op, request, rng, lambda _op: self._schedule_next(client_id, rng))

    # --- counters and sets -----------------------------------------------------------------------

    def _start_crdt_operation(self, client_id: int, rng: Random) -> None:
        counters, sets = self._options.counters, self._options.sets
        number = rng.randrange(counters + sets)
        counter = number < counters
        index = number if counter else number - counters
        grows = index % 2 == 0
        key = f"{'c' if counter else 's'}{index}"
        roll = rng.random()
        if roll < READS:
            self._read(client_id, key, rng, lambda _op: self._schedule_next(client_id, rng))
        elif counter:
            amount = rng.randint(1, AMOUNT_MAX)
            if not grows and rng.random() < 1 / 3:
                amount = -amount
            self._send_crdt_update(
                self.history.begin_operation(client_id, "count", key, self.now, amount=amount), rng
            )
        elif not grows and roll > 1 - REMOVALS:
            self._read(client_id, key, rng, lambda op: self._remove_set_element(client_id, rng, op))
        else:
            amount = 1 if grows else rng.randint(1, 2)
            self._send_crdt_update(
                self.history.begin_operation(client_id, "add", key, self.now, amount=amount), rng
            )

    def _remove_set_element(self, client_id: int, rng: Random, prior_read: KeyOperation) -> None:
        """Send a request that removes a random element from a set. The element is chosen from the
        result of the earlier `prior_read`. If the set was empty, no request is sent.
        """
        typed_value = type_and_value(prior_read.read) if prior_read.read is not None else None
        elements = typed_value[1] if typed_value is not None else None
        if self.stopped or not isinstance(elements, list) or not elements:
            self._schedule_next(client_id, rng)
            return
        value = str(rng.choice(elements))
        self._send_crdt_update(
            self.history.begin_operation(
                client_id, "remove", prior_read.key, self.now, value=value
            ),
            rng,
        )

    def _send_crdt_update(self, op: KeyOperation, rng: Random) -> None:
        update = SetRemove(op.set_elements) if op.kind == "remove" else SetAdd(op.set_elements)
        request = UpdateRequest(
            op.key.encode(), CounterAdd(op.amount) if op.kind == "count" else update
        )
        self.send_with_retries(op, request, rng, lambda done: self._schedule_next(done.client, rng))


def live_values(versions: Versions) -> tuple[str, ...]:
    """Return a key's values as text, excluding tombstones. A typed value, such as a counter,
    produces a single string.
    """
    typed_value = type_and_value(versions)
    if typed_value is not None:
        return (str(typed_value[1]),)
    return tuple(_sibling_values(versions))


def _sibling_values(versions: Versions) -> list[str]:
    return [decode_value(s.value) for s in versions.siblings if s.value is not None]


# --- histories for external checkers -----------------------------------------------------------------

_JEPSEN_ENDS: Final[dict[str, JepsenEnd]] = {"ok": "ok", "failed": "fail", "maybe": "info"}


def jepsen_history(log: KeyOperationLog) -> list[JepsenOp]:
    """Convert the log to a Jepsen history for `cluster.analysis.exports`.

    Typed values are decoded. A read of a key with siblings returns a list of all its values.
    """
    return build_jepsen_history(
        OpInterval(
            op.kind,
            op.key,
            None if op.kind in ("read", "delete") else _jepsen_argument(op),
            _jepsen_read_value(op.read) if op.read is not None else None,
            op.invoked,
            op.gave_up_at or op.ended or None,
            _JEPSEN_ENDS[op.outcome],
        )
        for op in log.operations.values()
    )


def _jepsen_argument(op: KeyOperation) -> object:
    return op.amount if op.kind == "count" else op.value


def _jepsen_read_value(versions: Versions) -> object:
    typed_value = type_and_value(versions)
    if typed_value is not None:
        return typed_value[1]
    values = _sibling_values(versions)
    return values if len(values) > 1 else next(iter(values), None)


def jepsen_rows(log: KeyOperationLog) -> list[dict[str, Any]]:
    """Return invocations and completions in time order, as rows in Jepsen's format.

    An operation with an unknown outcome completes with the type "info".
    """
    rows: list[tuple[int, int, dict[str, Any]]] = []
    for op in log.operations.values():
        argument, result = _jepsen_argument(op), _jepsen_argument(op)
        if op.kind == "read":
            argument, result = None, sorted(_sibling_values(op.read or EMPTY))
        function = {"read": "get", "write": "put"}.get(op.kind, op.kind)
        base = {"f": function, "process": op.client, "key": op.key}
        invocation = {"type": "invoke", **base, "value": argument, "time": op.invoked}
        rows.append((op.invoked, op.number, invocation))
        if ended := op.gave_up_at or op.ended:
            end = {"type": _JEPSEN_ENDS[op.outcome], **base, "value": result, "time": ended}
            rows.append((ended, op.number, end))
    rows.sort(key=lambda row: row[:2])
    return [{"index": index, **row} for index, (_, _, row) in enumerate(rows)]
