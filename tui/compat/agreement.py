"""The old functions that found the sides of a split. `cluster.analysis.incidents.sides` replaces them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from cluster.analysis.incidents.member_views import ActiveFault
from cluster.analysis.incidents.sides import find_split
from cluster.values.members import NodeId
from tui.fold.opinion_counts import MemberStateCounts
from tui.status.state.agreement import (
    DEAD,
    REMOVED,
    NodeGroups,
    OpinionsAboutNode,
    cluster_of_member_lists,
    sees_state_or_worse,
)
from tui.view.model import NodeView


def divided(
    nodes: Mapping[NodeId, NodeView],
    observers: tuple[NodeId, ...],
    opinions: Mapping[NodeId, OpinionsAboutNode],  # noqa: ARG001
) -> NodeGroups:
    """Return the groups of observers that consider each other dead."""
    split = find_split(cluster_of_member_lists({n: nodes[n] for n in observers}, observers))
    return split.sides if split.declared_at else ()


def cut_apart(
    nodes: Mapping[NodeId, NodeView], observers: tuple[NodeId, ...], faults: Sequence[ActiveFault]
) -> NodeGroups:
    """Return the groups into which injected faults divide the observers of a masterless cluster."""
    if any(nodes[name].engine_info is not None for name in observers):
        return ()
    uninformed = {name: replace(nodes[name], beliefs={}) for name in observers}
    return find_split(
        cluster_of_member_lists(uninformed, observers).with_faults(tuple(faults))
    ).sides


def considered_dead_by(
    nodes: Mapping[NodeId, NodeView], observer: NodeId, candidates: Iterable[NodeId]
) -> set[NodeId]:
    """Return the nodes in `candidates` that the named node considers dead or removed.

    If a peer has restarted since it was marked as dead, it is included only if it also considers
    the named node dead.
    """
    beliefs = nodes[observer].beliefs
    return {
        other for other in candidates
        if (belief := beliefs.get(other)) is not None and DEAD <= belief.state <= REMOVED
        and (belief.epoch >= nodes[other].epoch or sees_state_or_worse(nodes[other], nodes[observer], DEAD))
    }  # fmt: skip


def _is_split(counts: MemberStateCounts) -> bool:
    return bool(divided(counts._rows, tuple(counts._live), {}))


is_split = property(_is_split)
