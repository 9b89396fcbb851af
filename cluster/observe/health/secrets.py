"""Detects nodes whose shared secret differs from that of the other nodes.

Such nodes are running and reachable, but can't decrypt any packet from their peers. Each node
reports the addresses whose packets it rejected for this reason. A report counts only while the two
nodes are on different sides of a split or one of them hasn't rejoined, because nodes that communicate
again must have the same secret.
"""

from __future__ import annotations

from itertools import chain
from typing import Final

from msgspec.structs import replace

from cluster.observe.health.statements import info_finding, sorted_nodes
from cluster.observe.state.nodes.agreement import MemberViews, NodeGroups
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

LASTS_US: Final = 15_000_000
"""Microseconds after which a rejected packet is ignored. Nodes retry dead peers every few seconds,
so a persistent mismatch is reported again within this time.
"""


def lone_node_secret_mismatch(view: ClusterView, now: int) -> Finding | None:
    """Return a warning if a node seems to be alone because of a wrong cluster secret. This is the
    case if it has no peers and has recently rejected packets that use a different secret.
    """
    if len(view.nodes) != 1:
        return None
    (node,) = view.nodes.values()
    recent = [address for address, last in node.other_secrets.items() if last > now - LASTS_US]
    if not recent:
        return None
    text = f"{node.name} and {recent[-1].rpartition(':')[0]} have different secrets"
    return info_finding("secrets-differ", text, nodes=[node.name])


def find_secret_mismatch(view: ClusterView, membership: MemberViews, now: int) -> Finding | None:
    """Return the alarm about the nodes that are cut off from the cluster because they use a different
    secret, or None if there are no such nodes.

    The largest side has the correct secret. If no side is the largest, the alarm lists all affected
    sides.
    """
    groups = membership.network_groups or _group_by_rejected_secret(view, membership, now)
    refused = _sides_with_rejected_packets(view, groups, now)
    if not refused:
        return None
    largest, second = groups[:2]
    if len(largest) > len(second):
        names = sorted_nodes(chain(*(refused - {largest})))
        impact = f"{with_verb(names, 'has', 'have')} a different secret from the other nodes"
        step = f"give {singular_or_plural(names, 'it', 'them')} {largest[0]}'s secret file"
    else:
        names = sorted_nodes(chain(*refused))
        impact = f"{joined(names)} have different secrets"
        step = "give all of them the same secret file"
    text = f"{impact}: {step}"
    alarm = Finding("split", impact, nodes=names, next_step=step, subcode="secrets-differ")
    return replace(alarm, summary=text, short=text)


def _sides_with_rejected_packets(
    view: ClusterView, groups: NodeGroups, now: int
) -> set[tuple[NodeId, ...]]:
    """Return the sides that have sent a packet with another secret, or have received one."""
    side_by_address: dict[str, tuple[NodeId, ...]] = {}
    for side in groups:
        for name in side:
            side_by_address[view.nodes[name].gossip] = side
    refused: set[tuple[NodeId, ...]] = set()
    for side in groups:
        for name in side:
            for address, rejected_at in view.nodes[name].other_secrets.items():
                sender = side_by_address.get(address, side)
                if sender != side and rejected_at > now - LASTS_US:
                    refused.update((side, sender))
    return refused


def _group_by_rejected_secret(view: ClusterView, membership: MemberViews, now: int) -> NodeGroups:
    """Return the nodes that can't rejoin because their packets are rejected, and the other nodes,
    largest group first. Such a node isn't part of a split until it has suspected its peers.
    """
    rejecting = [
        view.nodes[name] for name in membership.observers if view.nodes[name].other_secrets
    ]
    inside: list[NodeId] = []
    outside: list[NodeId] = []
    for name in membership.observers:
        if any(_keeps_out(peer, view.nodes[name], now) for peer in rejecting):
            outside.append(name)
        else:
            inside.append(name)
    return tuple(sorted((tuple(inside), tuple(outside)), key=len, reverse=True))


def _keeps_out(peer: NodeView, node: NodeView, now: int) -> bool:
    """Return whether `peer` rejects the packets of a newer process that it doesn't know yet."""
    if node.started_at <= peer.started_at:
        return False
    if peer.other_secrets.get(node.gossip, 0) <= max(now - LASTS_US, node.started_at):
        return False
    belief = peer.beliefs.get(node.name)
    return belief is None or belief.epoch < node.epoch
