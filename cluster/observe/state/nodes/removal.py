"""Decides whether a timer will remove an absent member. Only then can a screen announce a removal."""

from __future__ import annotations

from cluster.config import NEVER_US, PROFILES
from cluster.observe.state.nodes.liveness import announced_stops
from cluster.observe.view.model import ClusterView, NodeView
from cluster.values.members import NodeId

_REMOVING_PROFILES = frozenset(
    name for name, config in PROFILES.items() if config.membership.evict_after_us != NEVER_US
)


def removes_dead_members(node: NodeView) -> bool:
    """Return whether a node's timer removes crashed members. An unknown profile promises nothing."""
    return node.architecture == "primary" or node.profile in _REMOVING_PROFILES


def will_be_removed(view: ClusterView, name: NodeId) -> bool:
    """Return whether an absent member will leave the ring without an operator's command."""
    if name in announced_stops(view):
        return False
    return any(map(removes_dead_members, view.nodes.values()))
