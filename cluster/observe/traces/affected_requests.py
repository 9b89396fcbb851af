"""Finds the traced requests that a failure affects, which are the best examples to draw."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from cluster.facts.envelope import Fact
from cluster.facts.node import OperationFinished, OperationStarted
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.request_errors import error_class, operation_error


def is_cluster_failure(result: OperationFinished | None) -> bool:
    """Return whether a request failed although it was valid."""
    if result is None:
        return False
    return error_class(operation_error(result.outcome, result.error)) == "failure"


def failed_requests(index: TraceIndex, starts: Sequence[Fact]) -> Iterator[Fact]:
    """Yield the starts of the requests that the cluster failed."""
    for start in starts:
        payloads = (effect.payload for effect in index.effects(start))
        if any(isinstance(p, OperationFinished) and is_cluster_failure(p) for p in payloads):
            yield start


def impaired_requests(
    view: ClusterView, now: int, starts: Sequence[Fact]
) -> tuple[list[Fact], list[Fact]]:
    """Return the writes and the reads with a replica that is faulty, or absent for their node."""
    faulty = {name for name, state in node_states(view, now).items() if not state.healthy}
    faulty.update(fault.subject for fault in view.incident_log.cluster.all_faults)
    writes: list[Fact] = []
    reads: list[Fact] = []
    for start in starts:
        request = start.payload
        if not isinstance(request, OperationStarted):
            continue
        if any(name in faulty or _is_absent_for(view, start.node, name) for name in request.owners):
            (reads if request.kind == "get" else writes).append(start)
    return writes, reads


def _is_absent_for(view: ClusterView, observer: NodeId, member: NodeId) -> bool:
    belief = view.nodes[observer].beliefs.get(member) if observer in view.nodes else None
    return belief is not None and belief.state is not MemberState.ALIVE
