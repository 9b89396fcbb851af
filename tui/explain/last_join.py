"""What the latest join has moved, and what modulo placement would have moved instead."""

from __future__ import annotations

from itertools import product
from math import gcd, lcm
from typing import Final, NamedTuple

from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.data.placement import RingDiff, ring_change_since
from cluster.observe.state.data.placement_rule import (
    observed_load_limit,
    partition_ranking,
    uses_rendezvous_hashing,
)
from cluster.observe.traces.last_failure import last_failure_time
from cluster.observe.view.model import ClusterView
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable


class ShedReplica(NamedTuple):
    """A replica that an old node gave to another old node, in order to stay within the load limit."""

    giver: NodeId
    taker: NodeId


class JoinResult(NamedTuple):
    move: RingDiff
    to_new_nodes: int
    """Number of replicas that the new nodes took over."""
    between_old_nodes: int
    """Number of other moves. A join changes no score, so only the load limit can cause them."""
    shed: ShedReplica | None
    """The move between old nodes, if there is exactly one and its giver is at the load limit."""
    load_limit: int | None
    """The result of `observed_load_limit`."""
    moved_share: float
    """The fraction of all replicas that moved."""
    modulo_share: float

    @property
    def was_fully_replicated(self) -> bool:
        """Whether each old node had every key, so that no rule could move a replica to an old node."""
        return len(self.move.before.members) == self.move.before.replicas


_RESULTS: Final = IdentityCache[JoinResult | None](2)


def last_join_result(view: ClusterView, now: int) -> JoinResult | None:
    """Return the result of the latest join, from the end of its transfers until the next fault or
    change of the ring.
    """
    return _RESULTS.get(view, now, lambda: _find_result(view, now))


def is_latest_change_a_join(view: ClusterView, now: int) -> bool:
    """Return whether a node has joined, and no fault or drain has followed."""
    latest = next((each for each in view.episodes.ids if each.kind in ("join", "drain")), None)
    if latest is None or latest.kind != "join":
        return False
    return not _has_fault_since(view, now, latest.began)


def modulo_moved_share(nodes_before: int, nodes_after: int, replicas: int) -> float:
    """Return the fraction of the replicas that a join moves under modulo placement, over all hashes.

    That rule stores a key on node number `hash % nodes` and the nodes that follow it. The new nodes
    get the highest numbers.
    """
    # The placements repeat after `period` hashes. An old node is replica `i` before and replica `j`
    # after the join for one of these hashes if `step` divides `i - j`, and otherwise for none.
    period, step = lcm(nodes_before, nodes_after), gcd(nodes_before, nodes_after)
    kept_per_node = sum((i - j) % step == 0 for i, j in product(range(replicas), repeat=2))
    return 1 - nodes_before * kept_per_node / (period * replicas)


def _find_result(view: ClusterView, now: int) -> JoinResult | None:
    join = next((each for each in view.episodes.ids if each.kind == "join"), None)
    if join is None or not uses_rendezvous_hashing(view) or _has_fault_since(view, now, join.began):
        return None
    assessment = assess(view, now)
    ring = assessment.ring
    if ring is None or not _has_settled_on(assessment, ring):
        return None
    move = ring_change_since(view, ring, since=0, now=now)
    if move is None or move.left or join.subject not in move.joined:
        return None
    nodes_before = len(ring.members) - len(move.joined)
    if nodes_before < ring.replicas:
        return None  # The join has added replicas that were missing.
    to_new_nodes = sum(len(move.gained[name]) for name in move.joined)
    return JoinResult(
        move=move,
        to_new_nodes=to_new_nodes,
        between_old_nodes=move.replicas - to_new_nodes,
        shed=_only_shed_replica(view, ring, move),
        load_limit=observed_load_limit(ring),
        moved_share=move.replicas / (ring.partitions * ring.replicas),
        modulo_share=modulo_moved_share(nodes_before, len(ring.members), ring.replicas),
    )


def _has_fault_since(view: ClusterView, now: int, since: int) -> bool:
    if (last_failure_time(view, now) or 0) > since:
        return True
    # A fault that has ended without an incident leaves only its mark.
    return any(mark.kind == "fault" and mark.at > since for mark in view.marks)


def _has_settled_on(assessment: Assessment, ring: RingTable) -> bool:
    """Return whether all members are up, use this ring, and have received their partitions."""
    if assessment.is_split or assessment.doubted:
        return False
    if any(name in ring.members for name in assessment.down):
        return False
    return all(
        node.ring is not None and node.ring.digest == ring.digest and not node.filling
        for node in assessment.live_nodes
    )


def _only_shed_replica(view: ClusterView, ring: RingTable, move: RingDiff) -> ShedReplica | None:
    old_nodes = (name for name in ring.members if name not in move.joined)
    gains = [(name, partition) for name in old_nodes for partition in move.gained[name]]
    if len(gains) != 1:
        return None
    taker, partition = gains[0]
    givers = [name for name, lost in move.lost.items() if partition in lost]
    ranking = partition_ranking(view, ring, partition)
    if ranking is None or len(givers) != 1 or givers[0] not in ranking.nodes_with("skipped"):
        return None
    return ShedReplica(givers[0], taker)
