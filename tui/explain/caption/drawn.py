"""The operation that is drawn above the caption. It can have another key than the cards."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from cluster.facts.node import HintStored, OperationFinished, OperationStarted
from cluster.observe.traces.causal_trace import CausalTrace, operation_kind, operation_result
from cluster.observe.traces.disk_rows import disk_faults_during
from cluster.observe.traces.interruptions import stopped_coordinators
from cluster.observe.traces.sequence import corrupt_replicas, outdated_replicas
from cluster.observe.view.model import ClusterView
from cluster.values.key_names import KeyName
from cluster.values.members import NodeId
from tui.explain.meaning import Meaning
from tui.explain.write_steps import DiagramRow


class DrawnOperation(NamedTuple):
    key: str
    """The key for display."""
    key_name: KeyName | None
    is_read: bool
    replicas: tuple[NodeId, ...]
    """The key's replicas according to the coordinator. Empty if they weren't traced."""
    quorum: Meaning | None
    """The decision of a successful operation."""
    partition: int
    entry: NodeId
    """The node that the client called."""
    forwarded_to: tuple[NodeId, ...]
    hints: tuple[Meaning, ...]
    unobserved: tuple[NodeId, ...]
    """The receivers whose reports are missing."""
    result: OperationFinished | None
    outdated: tuple[NodeId, ...] = ()
    """The replicas that a read has repaired."""
    corrupt: tuple[NodeId, ...] = ()
    """Those of them that had a corrupt record."""
    slow_disks: tuple[NodeId, ...] = ()
    """The nodes whose commits an injected fault delayed during a write."""
    stopped: tuple[NodeId, ...] = ()
    """The nodes that stopped while they handled the operation."""

    @property
    def is_sloppy(self) -> bool:
        return self.quorum is not None and self.quorum.kind == "sloppy quorum"


def drawn_operation(
    view: ClusterView, trace: CausalTrace, steps: Sequence[DiagramRow]
) -> DrawnOperation | None:
    """Return the operation that the steps of a trace show, or None if they show something else."""
    if trace.subject != "operation":
        return None
    replicas: tuple[NodeId, ...] = ()
    partition = 0
    hints: list[Meaning] = []
    for each in trace.steps:
        payload = each.fact.payload
        if isinstance(payload, OperationStarted):
            replicas, partition = payload.owners, payload.partition
        elif isinstance(payload, HintStored):
            hints.append(Meaning("fallback", (each.fact.node,), about=payload.target))
    quorum: Meaning | None = None
    for step in steps:
        meaning = step.remark.meaning if step.remark is not None else None
        if meaning is not None and meaning.kind in ("quorum", "sloppy quorum"):
            quorum = meaning
    faults = disk_faults_during(trace, view)
    return DrawnOperation(
        key=trace.key,
        key_name=trace.key_name,
        is_read=operation_kind(trace) == "get",
        replicas=replicas,
        quorum=quorum,
        partition=partition,
        entry=trace.about,
        forwarded_to=tuple(arrow.to for arrow in trace.arrows if arrow.kind == "forward"),
        hints=tuple(hints),
        unobserved=tuple(dict.fromkeys(arrow.to for arrow in trace.arrows if arrow.is_unobserved)),
        result=operation_result(trace),
        outdated=outdated_replicas(trace),
        corrupt=corrupt_replicas(trace, view),
        slow_disks=tuple(name for name, fault in faults.items() if fault.commits == "late"),
        stopped=stopped_coordinators(trace, view),
    )
