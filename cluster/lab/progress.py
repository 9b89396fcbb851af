"""Detects whether partition transfers and hinted handoff are advancing."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.facts.node import SnapshotTaken
from cluster.values.members import NodeId


class TransferProgress:
    """Compares each node's snapshot with its previous one. Client requests alone are never progress,
    so a workload doesn't prolong the wait for a node that is down.
    """

    def __init__(self) -> None:
        self._previous: dict[NodeId, SnapshotTaken] = {}

    def has_advanced_since_last_call(self, snapshots: Iterable[SnapshotTaken]) -> bool:
        """Store the snapshots, and return whether any node has moved data since its previous one."""
        advanced = False
        for now in snapshots:
            before = self._previous.get(now.name, now)
            self._previous[now.name] = now
            advanced |= _has_fetched_records(before, now) or _has_delivered_hints(before, now)
        return advanced


def _has_fetched_records(before: SnapshotTaken, after: SnapshotTaken) -> bool:
    keys = {row.partition: row.keys for row in before.transfers}
    return len(after.receiving) < len(before.receiving) or any(
        row.keys > keys.get(row.partition, 0) for row in after.transfers
    )


def _has_delivered_hints(before: SnapshotTaken, after: SnapshotTaken) -> bool:
    remaining = {hints.target: hints.count for hints in after.hints}
    return any(remaining.get(hints.target, 0) < hints.count for hints in before.hints)
