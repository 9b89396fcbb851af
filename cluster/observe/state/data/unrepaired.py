"""Finds the nodes whose replicas may lack writes, although no pending hint shows that.

There are two kinds of evidence: lost hints (`cluster.observe.fold.lost_hints`), and the copies of the followed
key. A copy also lacks a write that is still in flight, so one observation of an older copy is not
enough. The node must have been read again, or another node must have stored a hint for it.

A comparison of Merkle trees that finds a difference is no evidence. The same round repairs that
difference, and a write in flight can cause one.
"""

from __future__ import annotations

from cluster.observe.state.system import has_left
from cluster.observe.view.followed_key import lacks_write
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId


def unrepaired_nodes(view: ClusterView) -> set[NodeId]:
    """Return the nodes that might have missed a write, and that aren't known to have received it."""
    with_lost_hints = {name for name, loss in view.lost_hints.items() if not loss.is_repaired}
    return with_lost_hints | _nodes_with_outdated_copy(view)


def _nodes_with_outdated_copy(view: ClusterView) -> set[NodeId]:
    copies = view.followed.copies
    records = [
        copy.held
        for name, copy in copies.items()
        if copy.held is not None and name in view.nodes and not has_left(view, name)
    ]
    hinted = {name for record in records for name in record.hints_for}
    outdated: set[NodeId] = set()
    for name, copy in copies.items():
        if copy.held is None or not copy.held.owner or not lacks_write(copy.held, records):
            continue
        if copy.stayed_outdated or name in hinted:
            outdated.add(name)
    return outdated
