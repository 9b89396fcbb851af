"""Builders for short hand-written histories.

An example is `story(write("a", 0, 10), read(20, 30, "a"))`. An operation without an end time has an
unknown outcome. Operation numbers and clients are assigned by position.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.analysis.history import ClientOperation, OperationOutcome
from cluster.values.members import NodeId


def write(
    value: str, invoked: int, ended: int = 0, *, key: str = "k", saw: tuple[int, ...] = ()
) -> ClientOperation:
    return ClientOperation(
        0, 0, "write", key, invoked, ended, outcome(ended), value, dependencies=saw
    )


def delete(
    invoked: int, ended: int = 0, *, key: str = "k", saw: tuple[int, ...] = ()
) -> ClientOperation:
    return ClientOperation(0, 0, "delete", key, invoked, ended, outcome(ended), dependencies=saw)


def read(invoked: int, ended: int, *values: str, key: str = "k") -> ClientOperation:
    return ClientOperation(0, 0, "read", key, invoked, ended, outcome(ended), read_values=values)


def count(amount: int, invoked: int, ended: int = 0, *, key: str = "c") -> ClientOperation:
    return ClientOperation(0, 0, "count", key, invoked, ended, outcome(ended), str(amount))


def refused(op: ClientOperation) -> ClientOperation:
    """Mark an operation as definitely not applied."""
    return replace(op, outcome="failed")


def twice(op: ClientOperation) -> ClientOperation:
    """Mark an operation as retried after an attempt that might still be applied."""
    return replace(op, retried=True)


def expecting(op: ClientOperation, *values: str) -> ClientOperation:
    """Make a write or a delete conditional on the key's value. No value means an absent key."""
    return replace(op, expected_values=values)


def failing(op: ClientOperation, *values: str) -> ClientOperation:
    """Mark an operation as rejected because the key didn't have the expected value."""
    return replace(op, outcome="failed", expected_values=values, condition_failed=True)


def outcome(ended: int) -> OperationOutcome:
    return "ok" if ended else "maybe"


def story(*operations: ClientOperation) -> tuple[ClientOperation, ...]:
    """Number the operations from 1, and assign each to a different client."""
    return tuple(
        replace(op, number=number, client=number, node=NodeId(f"n{number % 5 + 1}"))
        for number, op in enumerate(operations, 1)
    )
