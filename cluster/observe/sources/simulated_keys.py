"""Converts a simulation's responses about keys to the values that the dashboard shows."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.key_operation import (
    TYPED_VALUE_DETAIL,
    KeyOperation,
    KeyOutcome,
    pending_operation,
)
from cluster.protocol.messages import ReadResponse, Refusal, WriteResponse
from cluster.protocol.records.merged_values import readable_values
from cluster.protocol.records.versions import Versions
from cluster.runtime.http_api.routes_kv import replica_to_json
from cluster.sim.interactive.manual_requests import RequestResult
from cluster.util.printable import format_stored_value
from cluster.values.members import NodeId


def operation_from_result(result: RequestResult) -> KeyOperation:
    """Return the key operation that a result ends, whether the user or a link started it."""
    assert result.request is not None
    return with_result(pending_operation(result.request, result.sent_at), result)


def with_result(operation: KeyOperation, result: RequestResult | None) -> KeyOperation:
    """Return a copy of a key operation with its outcome filled in. `result` is None if the user
    rewound the simulation during the request.
    """
    outcome: KeyOutcome
    if result is None:
        outcome = "unknown" if operation.is_write else "failed"
        return replace(operation, outcome=outcome, detail="the simulation was rewound")
    writes = tuple(map(format_stored_value, result.open_writes))
    operation = replace(
        operation,
        ended_at=result.ended_at,
        overlapped=result.overlapped,
        open_writes=writes,
        step=result.step,
    )
    match result.response:
        case None:
            outcome = "unknown" if result.write_sent else "failed"
            return replace(operation, outcome=outcome, detail=f"{operation.node} did not respond")
        case Refusal(error="does not fit") if operation.verb == "put":
            return replace(operation, outcome="failed", detail=TYPED_VALUE_DETAIL)
        case Refusal(detail=detail):
            return replace(operation, outcome="failed", detail=detail)
        case ReadResponse(versions, replicas):
            values = tuple(map(format_stored_value, readable_values(versions)))
            outcome = "ok" if values else "absent"
            return replace(operation, outcome=outcome, values=values, replicas=replicas)
        case WriteResponse() as write if write.outcome == "ok":
            return replace(
                operation,
                outcome="ok",
                replicas=write.replicas,
                siblings=write.siblings,
                missed_read_quorum=result.missed_read_quorum,
            )
        case WriteResponse() as write:
            outcome = "unknown" if write.outcome == "maybe written" else "failed"
            return replace(operation, outcome=outcome, detail=write.detail or "no quorum")


def build_key_replicas(
    nodes: tuple[NodeId, ...], stored: dict[NodeId, Versions], now: int
) -> tuple[KeyCopy, ...]:
    """Build the rows of the Keys tab, which show the versions of a key that each simulated node
    stores.

    The rows don't say which nodes own the key, because the tab reads that from the hash ring.
    """
    return tuple(
        KeyCopy(name, now, replica_to_json(name, False, stored[name]))
        if name in stored
        else KeyCopy(name, 0, error="not running")
        for name in nodes
    )
