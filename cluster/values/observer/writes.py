"""The outcomes of clients' writes, by the node through which they were sent."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.values.members import NodeId

WriteState = Literal["lost", "missing", "unreadable"]
"""What an audit found: no node has the write, only some nodes have it, or reading it failed."""


class NodeWrites(Struct, frozen=True, array_like=True, gc=False):
    """The totals of the writes through one node, since the workload started."""

    node: NodeId
    acknowledged: int = 0
    refused: int = 0
    unknown: int = 0
    """Number of writes that might have been applied, such as those that timed out."""
    longest_outage_us: int = 0
    current_outage_us: int = 0
    """Time for which writes have been failing or waiting without any acknowledgement."""


class WriteSpan(Struct, frozen=True, array_like=True, gc=False):
    """Writes that one node acknowledged between two times, and that failed an audit."""

    node: NodeId
    first_at: int
    last_at: int
    count: int
    state: WriteState = "lost"


class NodeAudit(Struct, frozen=True, gc=False):
    """The writes through one node between two audits, and the node's part in the second audit."""

    node: NodeId
    acknowledged: int = 0
    refused: int = 0
    unknown: int = 0
    longest_outage_s: float = 0.0
    missing: int = 0
    """Number of writes that this node didn't find, not counting those that are lost everywhere."""
    unreadable: int = 0
    write_error: str = ""
    read_error: str = ""


class FaultAudit(Struct, frozen=True):
    """What one audit found, without the failures that an earlier audit has reported."""

    fault: str
    """The faults since the previous audit, or an empty string if there were none."""
    checked: int = 0
    unchecked: int = 0
    """Number of writes that the audit didn't reach in time, or that are too old to be kept."""
    lost: int = 0
    missing: int = 0
    unreadable: int = 0
    nodes: tuple[NodeAudit, ...] = ()
    spans: tuple[WriteSpan, ...] = ()
    example_ids: tuple[int, ...] = ()
    not_serving: tuple[NodeId, ...] = ()
    """The nodes whose outage hadn't ended when the audit began."""
