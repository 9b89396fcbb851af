"""Counts that summarize the rows and columns of the membership matrix."""

from __future__ import annotations

from collections import Counter
from typing import Final

from cluster.observe.state.nodes.agreement import MemberOpinion, MemberViews
from cluster.observe.view.model import ClusterView
from cluster.util.memo import IdentityCache
from cluster.values.members import MemberState, NodeId

_MATCHING: Final = IdentityCache[dict[NodeId, int]](8)


def agreeing_peer_counts(view: ClusterView, membership: MemberViews) -> dict[NodeId, int]:
    """Return, for each reporting node, how many other reporting nodes have the same view.

    A node counts as alive in its own view. In a split, only nodes on the same side can match.
    """

    def count_per_node() -> dict[NodeId, int]:
        disputed = [s.name for s in membership.subjects.values() if s.late or s.accusers]
        rows = {
            observer: tuple(
                _member_state_seen_by(view, membership, observer, name) for name in disputed
            )
            for observer in membership.observers
        }
        sizes = Counter(rows.values())
        return {observer: sizes[row] - 1 for observer, row in rows.items()}

    return _MATCHING.get(membership, None, count_per_node)


def _member_state_seen_by(
    view: ClusterView, membership: MemberViews, observer: NodeId, member: NodeId
) -> MemberOpinion | None:
    """Return the epoch and the state of member `member` according to the node `observer`. Return None
    if the member is unknown or no longer belongs to the cluster.
    """
    if observer == member:
        newest = membership.subjects[member].newest
        return MemberOpinion(newest.epoch if newest else 0, MemberState.ALIVE)
    belief = view.nodes[observer].beliefs.get(member)
    if belief is None or belief.state >= MemberState.REMOVED:
        return None
    return MemberOpinion(belief.epoch, belief.state)


def alive_votes_and_peer_count(
    view: ClusterView, membership: MemberViews, name: NodeId
) -> tuple[int, int]:
    """Return how many peers consider a node alive, as (count, total). Only peers that report to the
    dashboard are counted.
    """
    beliefs = [
        view.nodes[other].beliefs.get(name) for other in membership.observers if other != name
    ]
    return sum(b is not None and b.state is MemberState.ALIVE for b in beliefs), len(beliefs)
