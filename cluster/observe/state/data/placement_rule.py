"""Why a partition has its replicas: the members' rendezvous scores, and the load limit.

The nodes report only the owners. The scores are computed here, and are returned only if they lead to
exactly those owners. The check covers one partition, because a whole large ring would delay a frame.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from cluster.config import RingConfig
from cluster.observe.state.data.placement import locate_partition, partitions_by_node
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.protocol.store.ring import (
    count_better_partitions,
    load_limit,
    members_by_score,
    rendezvous_score_percent,
)
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable

Outcome = Literal["replica", "skipped", "fallback"]
"""A "skipped" node outscores a replica, but has reached the load limit with other partitions."""


class NodeScore(NamedTuple):
    node: NodeId
    score: int
    """The score, scaled to the range from 0 to 99."""
    outcome: Outcome


class Ranking(NamedTuple):
    partition: int
    scores: tuple[NodeScore, ...]
    """The score of every member, highest first."""
    load_limit: int | None
    """The result of `observed_load_limit`."""

    def nodes_with(self, outcome: Outcome) -> tuple[NodeId, ...]:
        return tuple(each.node for each in self.scores if each.outcome == outcome)


_RANKINGS: Final = IdentityCache[Ranking | None](8)


def uses_rendezvous_hashing(view: ClusterView) -> bool:
    return engine_info(view) is None and architecture_of(view) == "masterless"


def _load_limit_of(ring: RingTable) -> int:
    return load_limit(ring.partitions * ring.replicas, len(ring.members), RingConfig().load_slack)


def observed_load_limit(ring: RingTable) -> int | None:
    """Return the load limit, or None if a node exceeds it. A node does so if a partition still lacks
    a replica, and every node that could store it is full.
    """
    limit = _load_limit_of(ring)
    if any(len(owned) > limit for owned in partitions_by_node(ring).values()):
        return None
    return limit


def partition_ranking(view: ClusterView, ring: RingTable, partition: int) -> Ranking | None:
    """Return the scores that chose a partition's replicas. Return None if another rule chose the
    replicas, or if every member is a replica.
    """
    if not uses_rendezvous_hashing(view) or len(ring.members) <= ring.replicas:
        return None
    return _RANKINGS.get(ring, partition, lambda: _rank_members(ring, partition))


def _rank_members(ring: RingTable, partition: int) -> Ranking | None:
    owned, limit = partitions_by_node(ring), _load_limit_of(ring)
    scores: list[NodeScore] = []
    missing = ring.replicas
    for name in members_by_score(partition, ring.members):
        outcome: Outcome
        if not missing:
            outcome = "fallback"
        elif count_better_partitions(name, partition, owned[name]) >= limit:
            outcome = "skipped"
        else:
            outcome = "replica"
            missing -= 1
        scores.append(NodeScore(name, rendezvous_score_percent(partition, name), outcome))
    ranking = Ranking(partition, tuple(scores), observed_load_limit(ring))
    if ranking.nodes_with("replica") != locate_partition(ring, partition).replicas:
        return None
    return ranking
