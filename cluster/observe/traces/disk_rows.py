"""Labels what an injected fault of a disk does to the rows of a write.

A trace says that a replica responded, but not whether its disk accepted the write. A fault that was
active before the write began decides that.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.facts.node import CopyStored, HintStored, MessageReceived, MessageSent
from cluster.observe.traces.causal_trace import CausalTrace, operation_kind
from cluster.observe.traces.quorum_count import REPLICA_RESPONSES
from cluster.observe.traces.sequence_row import SequenceRow, annotation_row
from cluster.observe.view.model import ClusterView
from cluster.values.faults import FAULTS, Fault
from cluster.values.members import NodeId

REPLICATION: Final = ("replicawrite", "accept")
"""The kinds of message that ask another node to store a write."""


def disk_faults_during(trace: CausalTrace, view: ClusterView) -> dict[NodeId, Fault]:
    """Return the fault that decides each node's commits of a write. A rejection beats a delay."""
    if trace.subject != "operation" or operation_kind(trace) == "get":
        return {}
    rows: dict[NodeId, Fault] = {}
    for fault in view.incident_log.cluster.host_faults:
        row = FAULTS[fault.kind]
        is_decisive = row.commits == "rejected" or fault.subject not in rows
        if row.commits and is_decisive and fault.at < trace.began:
            rows[fault.subject] = row
    return rows


def rejecting_nodes(faults: Mapping[NodeId, Fault]) -> set[NodeId]:
    return {name for name, fault in faults.items() if fault.commits == "rejected"}


def with_disk_faults(
    rows: Sequence[SequenceRow], faults: Mapping[NodeId, Fault]
) -> Iterator[SequenceRow]:
    """Yield the rows of a write, with the commits that a disk has rejected or delayed."""
    rejecting, announced = rejecting_nodes(faults), set[NodeId]()
    for row in rows:
        fault, payload = faults.get(row.source), row.fact.payload
        if fault is None:
            yield row
        elif (
            isinstance(payload, MessageSent | MessageReceived) and payload.kind in REPLICA_RESPONSES
        ):
            yield _response(row, fault)
        elif isinstance(payload, CopyStored) and row.kind == "uncounted reply":
            yield _late_commit(row, fault, f"own ack is late: {fault.noun}", "own ack is late")
        elif row.source not in rejecting:
            yield row
        elif isinstance(payload, MessageSent) and payload.kind in REPLICATION:
            if row.source not in announced:
                announced.add(row.source)
                yield _own_rejection(row, fault)
            yield row
        elif not isinstance(payload, HintStored):  # A node reports a hint before the commit.
            yield row


def _response(row: SequenceRow, fault: Fault) -> SequenceRow:
    if row.copy_number or (fault.commits == "late" and row.kind != "uncounted reply"):
        return row
    if fault.commits == "late":
        return _late_commit(row, fault, f"late ack: {fault.noun}", "late ack")
    text = f"{row.source} {fault.done}, so it rejects the write.", f"{row.target} doesn't count it."
    labels = f"rejected: {fault.noun}", "rejected"
    return replace(row, labels=labels, role="bad", explanation=text, kind="rejected commit")


def _late_commit(row: SequenceRow, fault: Fault, *labels: str) -> SequenceRow:
    text = f"{row.source} {fault.done}, so its commit ends late.", *row.explanation[1:]
    return replace(row, labels=(*labels, "late"), role="warn", explanation=text, kind="late commit")


def _own_rejection(request: SequenceRow, fault: Fault) -> SequenceRow:
    """Return a note for the coordinator's own copy, whose commit has no fact in the trace."""
    labels = f"own copy rejected: {fault.noun}", "own copy rejected", "rejected"
    text = f"{request.source} {fault.done}, so it can't store the write itself."
    row = annotation_row(request.fact, "note", labels, "bad", "Disk write", text)
    return replace(row, is_timed=False, kind="rejected commit")
