"""Collects the nodes' reports about a step's read or write, so that the step keeps its picture."""

from __future__ import annotations

from cluster.facts.node import OperationStarted
from cluster.observe.traces.causal_trace import CausalTrace, build_trace, operation_result
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.key_operation import KeyOperation
from cluster.values.key_names import is_about_key
from tui.dashboard.demo.situation import Situation
from tui.guided import ShownRead


def shown_read(read: KeyOperation, before: Situation, after: Situation) -> ShownRead:
    """Return a finished read. `before` is the moment at which it was sent."""
    stored = {name: copy.values for name, copy in before.copies.items() if copy.state != "unknown"}
    lacks_newest = set(before.newest_values).isdisjoint(read.values)
    is_stale = bool(read.values) and before.is_saved() and lacks_newest
    return ShownRead(read, complete_trace(read, after), stored, is_stale)


def complete_trace(read: KeyOperation, at: Situation) -> CausalTrace | None:
    """Return the trace of a read, or None until its result and all its messages have been reported."""
    trace = _trace_of(read, at)
    if trace is None or operation_result(trace) is None:
        return None
    return trace if all(each.received or each.lost for each in trace.arrows) else None


def latest_write(at: Situation) -> CausalTrace | None:
    """Return the trace of the followed key's latest write."""
    followed = at.view.followed
    for write in followed.writes[-1:]:
        return _trace_of(KeyOperation("put", followed.key, node=write.node, at=write.began), at)
    return None


def _trace_of(request: KeyOperation, at: Situation) -> CausalTrace | None:
    index = TraceIndex(at.view.trace)
    for fact in index.facts_between(request.at, at.now):
        started = fact.payload
        if not isinstance(started, OperationStarted) or fact.node != request.node:
            continue
        if started.kind == request.verb and is_about_key(started, request.key):
            return build_trace(index, fact, at.now)
    return None
