"""Tracks the nodes that have lost their data directories and can't report that themselves.

A node that restarts with an empty data directory learns from its peers what it has lost. If those
peers are unreachable or empty too, the node believes that the cluster is new. Only an observer that
saw the earlier data then knows that it is missing.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.facts.node import MetricsReported, SnapshotTaken
from cluster.observe.view.model import NodeView
from cluster.values.members import ALIVE, NodeId


def with_reported_disk(
    node: NodeView, snapshot: SnapshotTaken, nodes: Mapping[NodeId, NodeView]
) -> NodeView:
    """Record a node's data directory, and whether it is an empty replacement."""
    disk, directory_epoch = _own_disk(snapshot)
    if disk == node.disk:
        return node
    if disk < node.disk or _started_with_keys(snapshot):
        emptied = False  # The original directory or a backup was restored.
    elif directory_epoch <= node.disk:
        emptied = node.emptied  # The node has handed over its data, and has returned.
    elif node.disk:
        emptied = any(peer.had_keys or peer.keys for peer in nodes.values())
    else:
        # A new member knows no more than the nodes that it joins.
        emptied = directory_epoch == node.epoch and any(peer.emptied for peer in nodes.values())
    return replace(node, disk=disk, emptied=emptied)


def _started_with_keys(snapshot: SnapshotTaken) -> bool:
    """Return whether a process found data. Clients can write new keys before the observer connects."""
    if snapshot.restored_keys is None:
        return any(snapshot.keys_by_partition)
    return snapshot.restored_keys > 0


def _own_disk(snapshot: SnapshotTaken) -> tuple[int, int]:
    """Return the node's `MemberRecord.disk` and `MemberRecord.directory_epoch`."""
    for member in snapshot.members:
        if member.record.name == snapshot.name:
            return member.record.disk, member.record.directory_epoch
    return 0, 0


def is_emptied(node: NodeView, report: MetricsReported, nodes: Mapping[NodeId, NodeView]) -> bool:
    """Return whether a node lacks the earlier data without knowing it, after a periodic report."""
    if node.lost_partitions:
        return False
    master = nodes.get(node.rule.master)
    if node.architecture != "primary" and master is not None and master.rule.leads:
        # A follower replaces its own data when it requests a full copy from the master.
        return master.emptied and (node.emptied or "survey" in report.sent)
    if node.architecture == "failover":
        return node.emptied  # A new master takes no data from its peers.
    return node.emptied and not _reaches_informed_peer(node, nodes)


def _reaches_informed_peer(node: NodeView, nodes: Mapping[NodeId, NodeView]) -> bool:
    for name, belief in node.beliefs.items():
        peer = nodes.get(name)
        if belief.state is not ALIVE or peer is None or peer.emptied:
            continue
        # A peer that has restarted might be empty too, until its first snapshot says otherwise.
        has_current_snapshot = peer.epoch >= belief.epoch and peer.snapshot_at > 0
        if has_current_snapshot or not peer.disk:
            return True
    return False
