"""Old interfaces for recording client operations and the terms of masters."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from cluster.analysis.history import ClientOperation, OperationKind, OperationOutcome, decode_value
from cluster.analysis.masters import (
    DiscardedWrites,
    MasterHistory,
    MasterSpan,
    clip_spans_to_interval,
    split_brain_duration_us,
)
from cluster.config import ArchitectureConfig
from cluster.facts import Fact
from cluster.lab.quiz_load import WorkloadHistory
from cluster.sim.clients.keys import live_values
from cluster.store.ring import fixed_master
from cluster.values.members import NOBODY, NodeId
from cluster.values.typed_records import type_and_value
from cluster.values.versions import Versions


def began(
    self: WorkloadHistory,
    kind: OperationKind,
    key: str,
    at: int,
    value: bytes = b"",
    read: tuple[bytes, ...] = (),
) -> int:
    return self.begin_operation(kind, key, at, value, read).number


def asks(self: WorkloadHistory, number: int, node: NodeId) -> None:
    self.operations[number].node = node


def ended(
    self: WorkloadHistory,
    number: int,
    outcome: OperationOutcome,
    at: int,
    told: tuple[bytes, ...] = (),
    *,
    again: bool = False,
) -> None:
    operation = self.operations[number]
    operation.retried = again
    self.end(operation, outcome, at, tuple(map(decode_value, told)))


def waiting_to_write(self: WorkloadHistory) -> int | None:
    return self.oldest_pending_start(writes_only=True)


def operations(self: WorkloadHistory) -> tuple[ClientOperation, ...]:
    return tuple(operation.without_subclass_fields() for operation in self.operations.values())


def operations_of(history: Any, *, typed_too: bool = True) -> tuple[ClientOperation, ...]:
    for op in history.operations.values():  # A program that edits an `Op` doesn't set this field.
        op.retried = op.is_mutation and op.outcome == "ok" and op.unrejected_tries > 1
    return tuple(op for op in operations(history) if typed_too or not history.updates(op.key))


def final_of(read: Iterable[tuple[bytes, Versions]]) -> dict[str, tuple[str, ...]]:
    return {decode_value(key): live_values(versions) for key, versions in read}


def totals_of(read: Iterable[tuple[bytes, Versions]]) -> dict[str, int]:
    values = {decode_value(key): type_and_value(versions) for key, versions in read}
    return {key: found[1] for key, found in values.items() if found and isinstance(found[1], int)}


class Thrones:
    """A record of when each node acted as master. A paused master still counts as master."""

    def __init__(self, reigns_max: int = 10_000) -> None:
        self._reigns_max = reigns_max
        self._terms: dict[NodeId, int] = {}
        self._since: dict[NodeId, int] = {}
        self._finished: list[MasterSpan] = []

    def began(self, node: NodeId, term: int, at: int) -> None:
        self.stopped(node, at)
        self._terms[node], self._since[node] = term, at

    def ended(self, node: NodeId, at: int) -> None:
        self.stopped(node, at)
        self._terms.pop(node, None)

    def stopped(self, node: NodeId, at: int) -> None:
        since = self._since.pop(node, at)
        if at > since:
            self._finished.append(MasterSpan(node, self._terms[node], since, at))

    def resumed(self, node: NodeId, at: int) -> None:
        if node in self._terms:
            self._since.setdefault(node, at)

    def masters(self) -> tuple[NodeId, ...]:
        return tuple(sorted(self._since))

    def dual_us(self, now: int) -> int:
        return split_brain_duration_us([*self._finished, *self._open()], now)

    def reigns(self) -> tuple[MasterSpan, ...]:
        return (*self._finished[: self._reigns_max], *self._open())

    def _open(self) -> list[MasterSpan]:
        return [MasterSpan(node, self._terms[node], self._since[node]) for node in self.masters()]


class Crowns:
    """A collector of the master terms and discarded writes that nodes report. Times are relative to
    the start of the run.
    """

    def __init__(self, architecture: ArchitectureConfig) -> None:
        fixed = architecture.kind in ("single", "primary")
        self._history = MasterHistory(fixed_master(architecture) if fixed else NOBODY)

    def hear(self, fact: Fact) -> None:
        self._history.apply_fact(fact)

    def discards(self, since: int) -> tuple[DiscardedWrites, ...]:
        return tuple(replace(each, at=each.at - since + 1) for each in self._history.discards)

    def reigns(self, since: int, until: int) -> tuple[MasterSpan, ...]:
        return clip_spans_to_interval(self._history.spans, since, until)
