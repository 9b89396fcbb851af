"""Finds the running nodes whose data directories a peer rejects, because an operator forgot them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from cluster.observe.state.nodes.agreement import is_in_live_majority, member_agreement
from cluster.observe.view.model import ClusterView, NodeView
from cluster.values.members import NodeId, natural_sort_key


class ForgetConflict(NamedTuple):
    """A division of the running nodes that no repair of the network ends."""

    forgetters: tuple[NodeId, ...]
    rejected: tuple[NodeId, ...]
    """The nodes that still use a data directory that one of the `forgetters` rejects."""
    overruling: tuple[NodeId, ...]
    """The other nodes, if they outnumber the `forgetters` and show that the `forget` was a mistake."""


def _rejects(node: NodeView, peer: NodeView) -> bool:
    epoch = node.forgotten_peers.get(peer.name)
    return epoch is not None and peer.name not in node.beliefs and peer.disk <= epoch


def is_rejected_link(view: ClusterView, ends: Sequence[NodeId]) -> bool:
    """Return whether one of these nodes drops the packets of another, because it has forgotten it."""
    nodes = [view.nodes[name] for name in ends if name in view.nodes]
    return any(_rejects(node, peer) for node in nodes for peer in nodes)


def find_forget_conflict(view: ClusterView, now: int) -> ForgetConflict | None:
    """Return the conflict between the running nodes, or None if none of them rejects another."""
    live = [view.nodes[name] for name in member_agreement(view, now).observers]
    candidates = [node for node in live if node.forgotten_peers]
    forgetters = [node for node in candidates if any(_rejects(node, peer) for peer in live)]
    if not forgetters:
        return None
    rejected = [peer for peer in live if any(_rejects(node, peer) for node in forgetters)]
    # A node that joined after the `forget` has accepted it too, even if that node can't be read.
    joined = {name for node in forgetters for name in node.beliefs}
    joined.difference_update((node.name for node in live), *(peer.beliefs for peer in rejected))
    names = (*(node.name for node in forgetters), *sorted(joined, key=natural_sort_key))
    others = [node for node in live if node.name not in names]
    is_overruled = (
        len(others) > len(names)
        and all(is_in_live_majority(node, now) for node in rejected)
        and any(_was_never_lost(node, forgetters[0]) for node in others)
    )
    overruling = tuple(node.name for node in others) if is_overruled else ()
    return ForgetConflict(names, tuple(node.name for node in rejected), overruling)


def _was_never_lost(node: NodeView, forgetter: NodeView) -> bool:
    """Return whether a node is of a kind that can vouch (`cluster.protocol.membership.vouchers`)."""
    if node.name in forgetter.forgotten_peers:
        return forgetter.forgotten_peers[node.name] == node.epoch
    return node.name in forgetter.beliefs
