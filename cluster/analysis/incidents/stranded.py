"""Finds stranded partitions, which got new owners while all their replicas were down.

The new owners have no source to copy from, so they start empty and report a complete partition. The
earlier writes are unreadable until one of the former owners returns.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable


def partition_owners(ring: RingTable | None, partition: int) -> set[NodeId]:
    if ring is None or partition >= len(ring.owners):
        return set()
    return {ring.members[owner] for owner in ring.owners[partition]}


def with_unavailable_partitions(
    incidents: tuple[Incident, ...], before: ObservedCluster, reporter: NodeId, new_ring: RingTable
) -> tuple[Incident, ...]:
    """Record the partitions that a node's new ring strands, in the incidents of their former owners."""
    node, live = before.node(reporter), before.live_nodes
    old = node.assignment
    down = {i.subject for i in incidents if not i.ended and not i.sides} - live
    if (
        old is None
        or len(down) < old.replicas
        or node.external
        or node.architecture not in ("masterless", "primary")
    ):
        return incidents
    found: dict[NodeId, set[int]] = {}
    for partition in range(len(old.owners)):
        owners = partition_owners(old, partition)
        if not owners <= down or partition_owners(new_ring, partition) <= down:
            continue
        # The reporter's old ring can be out of date, for example after a split.
        if not any(
            name in partition_owners(before.node(name).assignment, partition) for name in live
        ):
            for name in owners:
                found.setdefault(name, set()).add(partition)
    return tuple(
        replace(i, stranded=tuple(sorted(found[i.subject].union(i.stranded))))
        if i.subject in found and not i.ended and not i.sides
        else i
        for i in incidents
    )


def unavailable_partitions(incident: Incident, incidents: Sequence[Incident]) -> frozenset[int]:
    """Return the incident's stranded partitions of which no former owner has returned."""
    back = (i for i in incidents if i.stranded and i.stage("back").began >= incident.began)
    return frozenset(incident.stranded).difference(*(i.stranded for i in back))
