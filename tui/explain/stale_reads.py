"""Recognizes reads that missed a write which this dashboard saw acknowledged, and explains them.

Operations overlap in step mode and in links, so a write counts only if it ended before the read began. A
value that the dashboard has never written or read can come from a later write of another client, so
a read that returns such a value is never called stale. Neither is a read of a write that no disk has.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.observe.details.key_copies import key_copies
from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.state.masters import architecture_of
from cluster.observe.view.key_operation import KeyOperation, MissedWrite, StaleCause
from cluster.observe.view.model import ClusterView
from cluster.observe.view.own_writes import WriteFate
from cluster.observe.wording.quorums import quorum_rule
from cluster.util.printable import format_stored_value
from cluster.values.key_requests import Quorums
from cluster.values.members import NodeId
from cluster.values.replicas import TOMBSTONE


def annotate_stale_read(
    operation: KeyOperation, earlier: Sequence[KeyOperation], view: ClusterView
) -> KeyOperation:
    """Return a finished operation with its fallback nodes and, for a stale read, the write that it
    missed. `earlier` has the dashboard's previous operations, oldest first.
    """
    operation = replace(operation, fallbacks=_find_fallback_nodes(operation, view))
    history = {i: other for i, other in enumerate(earlier) if other.key == operation.key}
    puts = {i: other for i, other in history.items() if other.verb in ("put", "delete")}
    read_began = len(earlier) - operation.overlapped
    writes = [i for i, put in puts.items() if put.outcome == "ok" and i < read_began]
    if operation.is_write or operation.outcome not in ("ok", "absent") or not writes:
        return operation
    write_began, index = max((i - puts[i].overlapped, i) for i in writes)
    write = puts[index]
    if write.verb == "delete":
        return _annotate_missed_delete(operation, write, view)
    if any(i >= write_began and _may_remove_value(other) for i, other in history.items()):
        return operation
    older = {
        v for i, other in history.items() if i < write_began for v in _values_read_or_written(other)
    }
    newer = {v for i, put in puts.items() if i >= write_began for v in _values_read_or_written(put)}
    fate = _fate_of(write, view)
    if fate in ("missing", "lost") and newer.isdisjoint(operation.values):
        return replace(operation, missed=MissedWrite(write.value, write.replicas, "lost", fate))
    if not {*operation.values} <= older - newer - {*operation.open_writes}:
        return operation
    cause = _find_stale_cause(operation, write, view)
    if cause == "lost" and not operation.values and architecture_of(view) != "failover":
        return operation  # Another client may have deleted the key.
    return replace(operation, missed=MissedWrite(write.value, write.replicas, cause))


def _annotate_missed_delete(
    read: KeyOperation, delete: KeyOperation, view: ClusterView
) -> KeyOperation:
    """Mark a read that returned a value which the delete had removed. A value that the delete never
    saw, or that was written later, is rightly returned.
    """
    deletes = [each for each in view.clients.own_writes if each.key == read.key and each.is_delete]
    if not read.values or not deletes or deletes[-1].began < delete.at:
        return read
    audited = deletes[-1]
    if audited.fate in ("missing", "lost"):
        return replace(read, missed=MissedWrite(TOMBSTONE, delete.replicas, "lost", audited.fate))
    copies = key_copies(view, read.key, view.at).nodes.values()
    removed = {value for copy in copies if not copy.is_newest for value in copy.values}
    removed -= {value for copy in copies if copy.is_newest for value in copy.values}
    cause = _find_stale_cause(read, delete, view)
    if cause == "lost" or not removed.issuperset(read.values):
        return read
    return replace(read, missed=MissedWrite(TOMBSTONE, delete.replicas, cause))


def _may_remove_value(operation: KeyOperation) -> bool:
    return operation.verb == "delete" and operation.outcome != "failed"


def _fate_of(write: KeyOperation, view: ClusterView) -> WriteFate | None:
    """Return what has become of the user's latest write of a key, or None if it isn't audited."""
    for audited in reversed(view.clients.own_writes):
        if audited.key == write.key:
            is_same = audited.began >= write.at and audited.version.size == len(
                write.value.encode()
            )
            return audited.fate if is_same else None
    return None


def _values_read_or_written(operation: KeyOperation) -> tuple[str, ...]:
    """Return the values that an operation read or might have written, as a read displays them."""
    if operation.verb != "put" or operation.outcome == "failed":
        return operation.values
    return (format_stored_value(operation.value.encode()),)


def _find_fallback_nodes(operation: KeyOperation, view: ClusterView) -> tuple[NodeId, ...]:
    """Return the nodes in an operation's quorum that don't own the key on its entry point's ring."""
    node = view.nodes.get(operation.node)
    _, _, owners = key_hash_partition_and_owners(operation.key, node.ring if node else None)
    return tuple(name for name in operation.replicas if owners and name not in owners)


def _find_stale_cause(read: KeyOperation, write: KeyOperation, view: ClusterView) -> StaleCause:
    if not {*read.replicas}.isdisjoint(write.replicas):
        return "lost"
    if architecture_of(view) == "failover":
        return "other-master"
    if architecture_of(view) in ("single", "majority"):
        return "lost"
    ring = node.ring if (node := view.nodes.get(read.node)) else None
    if ring and not write.fallbacks and {*ring.members}.isdisjoint(write.replicas):
        return "left-ring"
    rule = quorum_rule(view, Quorums(read.r, write.w))
    # A read that finds no value also asks fallback nodes that its quorum doesn't need.
    owners_suffice = rule and len(read.replicas) - len(read.fallbacks) >= rule.r
    if write.fallbacks or (read.fallbacks and not owners_suffice):
        return "sloppy-quorum"
    return "small-quorums" if rule and not rule.quorums_overlap else "rings-differ"
