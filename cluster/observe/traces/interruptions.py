"""Finds the nodes that stopped while they handled a request, and adds their rows to its diagram.

A stopped node reports nothing, so its trace only lacks a result. The view has the evidence of the stop.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from cluster.facts.node import OperationFinished, OperationStarted
from cluster.observe.state.nodes.liveness import has_exited_since
from cluster.observe.traces.causal_trace import CausalTrace, operation_kind, operation_result
from cluster.observe.traces.sequence_row import CLIENT, SequenceRow, annotation_row
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId


def stopped_coordinators(trace: CausalTrace, view: ClusterView) -> tuple[NodeId, ...]:
    """Return the nodes that began a traced request, and stopped without reporting its result."""
    if trace.subject != "operation" or trace.more:
        return ()
    unfinished: dict[NodeId, int] = {}
    for step in trace.steps:
        if isinstance(step.fact.payload, OperationStarted):
            unfinished[step.fact.node] = step.fact.at
        elif isinstance(step.fact.payload, OperationFinished):
            unfinished.pop(step.fact.node, None)
    for write in view.followed.writes:  # A saved trace can lack a result that came much later.
        if (write.node, write.began) == (trace.about, trace.began) and write.result is not None:
            unfinished.pop(write.node, None)
    return tuple(name for name, at in unfinished.items() if has_exited_since(view, name, at))


def with_stops(
    rows: Sequence[SequenceRow], trace: CausalTrace, stopped: Sequence[NodeId]
) -> Iterator[SequenceRow]:
    """Yield the rows of a request, with each stop after the last row that its node reported."""
    last_rows = {row.fact.node: row for row in rows}
    for row in rows:
        yield _without_blame(row) if row.lost and row.source in stopped else row
        if row.fact.node in stopped and row is last_rows[row.fact.node]:
            yield _stop_row(row)
    has_client = any(row.source == CLIENT for row in rows)
    if has_client and trace.about in stopped and operation_result(trace) is None:
        yield _missing_response(last_rows[trace.about], is_read=operation_kind(trace) == "get")


def _without_blame(row: SequenceRow) -> SequenceRow:
    text = f"{row.source} stopped, and this message never reached {row.target}."
    return replace(row, explanation=(text,))


def _stop_row(last: SequenceRow) -> SequenceRow:
    name = last.fact.node
    text = f"{name} stopped before it reported a result."
    row = annotation_row(
        last.fact, "decision", (f"✕ {name} stopped", "✕ stopped"), "bad", "Stop", text
    )
    return replace(row, is_timed=False, kind="stop")


def _missing_response(last: SequenceRow, *, is_read: bool) -> SequenceRow:
    name = last.fact.node
    label, role, effect = "unknown", "warn", "The write might still take effect."
    if is_read:
        label, role, effect = "failed", "bad", "The client can repeat the read on another node."
    text = f"The client gets no response from {name}.", effect
    row = SequenceRow(last.fact, "reply", name, CLIENT, (label,), role, "Response", text)
    return replace(row, lost=True, is_timed=False, kind="no response")
