"""Reconstructs how a coordinator counted the copies of one operation.

A coordinator counts its own copy when its disk write finishes, and another node's copy when that
node's response arrives. Its result lists the copies that it counted, in that order. A counted copy
has no fact in the trace if its response wasn't traced, if it is the coordinator's own read, or if
the coordinator runs a release before 0.5.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final, NamedTuple

from msgspec import Struct

from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import (
    CopyStored,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
)
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.values.members import NodeId

FORWARDS: Final = ("forward", "relay")
"""The kinds of message that pass an operation to its coordinator."""
RESULTS: Final = ("forwarded", "relayed")
"""The kinds of message that return the result of such an operation."""
REPLICA_RESPONSES: Final = ("replicawritten", "accepted", "replicavalue")
"""The kinds of message that a coordinator counts."""


class UnreportedCopy(NamedTuple):
    """A counted copy that has no fact in the trace."""

    node: NodeId
    number: int


class QuorumCount(Struct):
    """The counted copies of an operation. Each coordinator numbers its copies from 1."""

    numbers: dict[FactId, int] = {}
    """The number of each copy, by the arrival or the disk write that confirmed it."""
    ignored: set[FactId] = set()
    """The responses that arrived before the result, but that the coordinator didn't count."""
    late: set[FactId] = set()
    """The arrivals and disk writes that followed the result."""
    unreported: dict[FactId, list[UnreportedCopy]] = {}
    """The copies that have no fact, by the coordinator's next confirmation or result."""
    results: set[FactId] = set()
    """The results whose copies are numbered."""


def count_copies(trace: CausalTrace) -> QuorumCount:
    """Number the copies that each coordinator in a trace counted."""
    count = QuorumCount()
    confirmations: dict[NodeId, dict[NodeId, Fact]] = defaultdict(dict)
    finished: set[NodeId] = set()
    counting: set[NodeId] = set()
    for step in trace.steps:
        fact, node = step.fact, step.fact.node
        if (confirmer := _confirming_node(fact)) is not None:
            if node in finished:
                count.late.add(fact.id)
            else:
                confirmations[node].setdefault(confirmer, fact)
            continue
        match fact.payload:
            case OperationStarted():
                counting.add(node)
                finished.discard(node)
                confirmations[node].clear()
            case MessageSent(kind=kind) if kind in FORWARDS:
                counting.discard(node)
            case OperationFinished() as result if node in counting:
                counting.remove(node)
                finished.add(node)
                if confirmations[node] or node in result.replicas:
                    _number_copies(count, fact, result, confirmations[node])
            case _:
                pass
    return count


def _confirming_node(fact: Fact) -> NodeId | None:
    match fact.payload:
        case CopyStored():
            return fact.node
        case MessageReceived(kind=kind, sender=sender) if kind in REPLICA_RESPONSES:
            return sender
        case _:
            return None


def _number_copies(
    count: QuorumCount, end: Fact, result: OperationFinished, confirmations: dict[NodeId, Fact]
) -> None:
    counted = result.replicas
    count.results.add(end.id)
    count.ignored.update(fact.id for name, fact in confirmations.items() if name not in counted)
    order = [name for name in confirmations if name in counted]
    for position, name in enumerate(_counting_order(end, result, confirmations)):
        if name not in confirmations:
            order.insert(position, name)
    unreported: list[UnreportedCopy] = []
    for number, name in enumerate(order, 1):
        if name in confirmations:
            count.numbers[confirmations[name].id] = number
            count.unreported[confirmations[name].id], unreported = unreported, []
        else:
            unreported.append(UnreportedCopy(name, number))
    count.unreported[end.id] = unreported


def _counting_order(
    end: Fact, result: OperationFinished, confirmations: dict[NodeId, Fact]
) -> list[NodeId]:
    """Return the counted nodes in order. A master before release 0.5 lists them by name, but the
    cause of a successful write shows which copy was the last.
    """
    if result.kind == "get" or result.outcome != "ok":
        return list(result.replicas)
    last = {name for name, fact in confirmations.items() if fact.id in end.causes}
    if not last and set(result.replicas) - {end.node} <= confirmations.keys():
        last = {end.node}
    return sorted(result.replicas, key=lambda name: name in last)
