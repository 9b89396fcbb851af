"""Follows the masters: the elected master of a cluster, and the masters of partitions."""

from __future__ import annotations

from collections import Counter
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.node import with_progress_step
from cluster.config import ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.node import MasterChosen, TermBegan, TermEnded
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable

ELECTING: Final[tuple[ArchitectureName, ...]] = ("failover", "majority")
ElectionPayload = MasterChosen | TermBegan | TermEnded


def apply_election_fact(
    cluster: ObservedCluster, fact: Fact, payload: ElectionPayload
) -> ObservedCluster:
    """Record which master a node follows, or that it has begun or ceased to be the master."""
    node = cluster.node(fact.node)
    if node.elected is None or fact.epoch != node.epoch:
        return cluster
    if isinstance(payload, MasterChosen):
        elected = replace(node.elected, master=payload.master)
    else:
        elected = replace(node.elected, leads=isinstance(payload, TermBegan))
    node = replace(node, at=max(node.at, fact.at), elected=elected)
    return cluster.with_node(fact.node, with_progress_step(node))


def count_partitions_per_master(table: RingTable) -> Counter[NodeId]:
    """Count the partitions that each master leads. Members that lead no partition are omitted."""
    return Counter(table.members[owners[0]] for owners in table.owners if owners)


def find_replacement_masters(before: RingTable | None, after: RingTable) -> dict[NodeId, NodeId]:
    """Return a mapping from each former master to the member that replaced it.

    A former master leads partitions in the table `before`, but not in `after`. Its replacement is
    the member that took over most of those partitions.
    """
    if before is None:
        return {}
    leaders = count_partitions_per_master(after)
    successor_counts: dict[NodeId, Counter[NodeId]] = {}
    for old, new in zip(before.owners, after.owners, strict=False):
        name = before.members[old[0]] if old else None
        if name is not None and new and name not in leaders:
            successor_counts.setdefault(name, Counter())[after.members[new[0]]] += 1
    return {name: counts.most_common(1)[0][0] for name, counts in successor_counts.items()}
