"""Remembers the nodes that have become replicas without receiving the existing rows.

Cassandra copies no data after `ALTER KEYSPACE`, or to a node that joins as a seed or with
`auto_bootstrap: false`. The new replicas answer reads without the rows until a repair has run. No
table records that, so only a poll before and a poll after it can reveal it. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from cluster.config import SECOND, TimeUs
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.adapters.cassandra.placement import FactorsByDc, compute_ring_layout
from masterless.adapters.cassandra.replies import BOOTSTRAP
from masterless.adapters.cassandra.state import REMINDER_US, ClusterState, KeyspaceGroup


class _Change(NamedTuple):
    original: FactorsByDc
    """The factors with which the existing rows were written."""
    at: TimeUs
    unrepaired: frozenset[NodeId]
    cause: str = "its replication has changed"


class NewReplicaTracker:
    """Follows the new replicas of each keyspace until they are repaired, or the reminder expires."""

    def __init__(self) -> None:
        self._factors: dict[str, FactorsByDc] = {}
        """The replication factors of each keyspace in the previous poll."""
        self._changes: dict[str, _Change] = {}
        self._tokens: set[int] = set()
        """The tokens of all earlier polls. A replacement or a new address takes over such tokens."""
        self._known_nodes: set[NodeId] = set()
        """The nodes that earlier polls saw as owners, or while they were streaming to join."""
        self._first_poll_at = 0

    def update(self, state: ClusterState) -> None:
        """Record the state of one poll."""
        groups = {keyspace: group for group in state.groups for keyspace in group.names}
        for keyspace, group in groups.items():
            original = self._factors.get(keyspace, group.factors)
            if original == group.factors:
                continue
            if keyspace in self._changes:
                original = self._changes[keyspace].original
            nodes = _nodes_with_new_ranges(state, group, original)
            self._changes[keyspace] = _Change(original, state.at, nodes)
        self._track_joins_without_streaming(state, groups)
        self._factors = {keyspace: group.factors for keyspace, group in groups.items()}

        for keyspace, change in list(self._changes.items()):
            unrepaired = (change.unrepaired & state.members) - state.repaired_since(change.at)
            if unrepaired and keyspace in groups and state.at - change.at < REMINDER_US:
                self._changes[keyspace] = change._replace(unrepaired=unrepaired)
            else:
                del self._changes[keyspace]

    def _track_joins_without_streaming(
        self, state: ClusterState, groups: Mapping[str, KeyspaceGroup]
    ) -> None:
        self._first_poll_at = self._first_poll_at or state.at
        self._known_nodes |= state.joining
        for name, peers, row in state.streams():
            if row.operation == BOOTSTRAP:
                self._known_nodes.update((name, *peers))
        new_owners = [state.owners[name] for name in state.owners.keys() - self._known_nodes]
        empty = {
            node.name
            for node in new_owners
            if self._tokens.isdisjoint(node.tokens)
            and _started_at(state, node.name) > self._first_poll_at
        }
        self._known_nodes.update(state.owners)
        self._tokens.update(*(node.tokens for node in state.owners.values()))
        for keyspace in self._factors.keys() & groups.keys() if empty else ():
            layout, factors = groups[keyspace].layout, groups[keyspace].factors
            replicas = {layout.members[index] for owners in layout.owners for index in owners}
            if nodes := sort_nodes(empty & replicas):
                earlier = self._changes.get(keyspace, _Change(factors, state.at, frozenset()))
                cause = f"{joined(nodes)} joined without streaming"
                self._changes[keyspace] = _Change(
                    earlier.original, state.at, earlier.unrepaired.union(nodes), cause
                )

    def check_pending_repairs(self) -> Iterator[CandidateFinding]:
        """Report each keyspace whose new replicas haven't been repaired."""
        for keyspace, change in sorted(self._changes.items()):
            nodes = sort_nodes(change.unrepaired)
            finding = Finding(
                "recovery-progress",
                f"A repair of keyspace {keyspace} is due",
                f"{change.cause}, and the new replicas lack the existing rows",
                nodes,
                since=change.at,
                alarm=False,
                next_step=f"run nodetool repair --full {keyspace} on {joined(nodes)}",
                short_cause="its new replicas lack the existing rows",
                short_step=f"run nodetool repair --full {keyspace}",
                subcode="repair-due",
            )
            yield CandidateFinding(finding)

    def skipped_checks(self) -> Iterator[SkippedCheck]:
        """Yield the keyspaces for which no stop of a node can be called safe."""
        for keyspace in sorted(self._changes):
            yield SkippedCheck(
                f"the new replicas of keyspace {keyspace}", "a repair is due", is_lasting=True
            )


def _started_at(state: ClusterState, name: NodeId) -> TimeUs:
    row = state.gossip.get(name)
    return (row.generation or 0) * SECOND if row else 0


def _nodes_with_new_ranges(
    state: ClusterState, group: KeyspaceGroup, original: FactorsByDc
) -> frozenset[NodeId]:
    """Return the nodes that replicate a range now, but didn't with the `original` factors."""
    before = compute_ring_layout(tuple(state.owners.values()), original)
    indexes: set[int] = set()
    for old, new in zip(before.owners, group.layout.owners, strict=True):
        indexes.update({*new} - {*old})
    return frozenset(group.layout.members[index] for index in indexes)
