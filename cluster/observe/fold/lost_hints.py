"""Tracks the nodes whose hints might never arrive, until anti-entropy has repaired those nodes.

Hints are lost if they expire. They also count as lost if their holder is absent or restarts, because
its disk might have been erased. Only the nodes' own comparisons end the doubt, and never the
passing of time. A node reports only its latest comparison with each peer, so the fold remembers the
earlier ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement import partitions_by_node
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.lost_hints import LostHints
from cluster.observe.view.model import NodeView
from cluster.observe.view.rooms import NodeKey
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable, TreeComparison

LostHintsByTarget = dict[NodeKey, LostHints]


def with_loss(losses: LostHintsByTarget, target: NodeId, at: int) -> LostHintsByTarget:
    """Record that a node might never receive some hints from before `at`."""
    if target in losses and losses[target].at >= at:
        return losses
    return {**losses, target: LostHints(at)}


def is_absent(holder: NodeView, nodes: Mapping[NodeId, NodeView], now: int) -> bool:
    """Return whether a node can't be relied on to deliver its hints. Silence alone doesn't count,
    because reports can be late, and a node's history has long gaps.
    """
    if is_live(holder, now):
        return False
    if not holder.connected or holder.process == "gone":
        return True
    ring = most_common_ring(nodes, now)
    return ring is not None and holder.name not in ring.members


def with_absent_holder(losses: LostHintsByTarget, holder: NodeView) -> LostHintsByTarget:
    """Record the loss of the hints that a process had when it last reported."""
    for queue in holder.hints:
        if queue.count:
            losses = with_loss(losses, queue.target, holder.reported_at)
    return losses


def with_comparisons(
    losses: LostHintsByTarget,
    reporter: NodeId,
    comparisons: Iterable[TreeComparison],
    nodes: Mapping[NodeId, NodeView],
    now: int,
) -> LostHintsByTarget:
    """Apply one node's report of its comparisons. A comparison counts for both of its nodes."""
    for comparison in comparisons:
        matched_until = comparison.at - comparison.unverified_us
        for target, peer in (reporter, comparison.peer), (comparison.peer, reporter):
            loss = losses.get(target)
            if loss is None or loss.is_repaired:
                continue
            if comparison.is_in_sync and matched_until > loss.at:
                matched = {*loss.matched_peers, peer}
                is_repaired = _includes_every_peer(matched, target, most_common_ring(nodes, now))
                losses = {**losses, target: LostHints(loss.at, tuple(sorted(matched)), is_repaired)}
    return losses


def _includes_every_peer(names: set[NodeId], target: NodeId, ring: RingTable | None) -> bool:
    """Return whether the target is in the ring, and shares partitions only with these nodes."""
    if ring is None or target not in ring.members:
        return False
    owned = partitions_by_node(ring)
    others = set(ring.members) - names - {target}
    return all(owned[name].isdisjoint(owned[target]) for name in others)
