"""Finds the absent nodes that an operator must start before giving up any data.

Each node decides which members it awaits (`cluster.protocol.membership.absences`, `cluster.protocol.membership.admission`).
This module combines the reports, and omits the nodes that are seen to be running. A node can't see
whether its peers have finished their transfers, so it also awaits an interrupted drain whose data the
other nodes have. The combined reports can prove that, with the evidence that an exact list of keys needs
(`cluster.client.list_evidence`).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from cluster.observe.state.nodes.service import accepts_requests
from cluster.observe.view.model import NodeView
from cluster.values.members import ALIVE, LEFT, NodeId, natural_sort_key


def absent_keepers(live: Sequence[NodeView]) -> tuple[NodeId, ...]:
    """Return the absent members that might have the only copies of keys."""
    running = {node.name for node in live}
    waiting = (n for n in live if n.awaited_members and not _awaits_only_running_keepers(n, live))
    awaited = {name for node in waiting for name in node.awaited_members} - running
    if not awaited or _have_every_write(live, awaited):
        return ()
    return tuple(sorted(awaited, key=natural_sort_key))


def _awaits_only_running_keepers(node: NodeView, live: Sequence[NodeView]) -> bool:
    """Return whether a node awaits members only because it is cut off from a running one."""
    keepers = node.figures.availability.stopped_keepers if node.figures.availability else ()
    running = {peer.name for peer in live}
    for peer in live:
        if (
            peer.figures.availability is not None and not peer.awaited_members
        ):  # It has heard from them.
            running.update(name for name, each in peer.beliefs.items() if each.state is ALIVE)
    return bool(keepers) and running.issuperset(keepers) and not node.rejoin_wait


def nodes_with_corrupt_records(live: Sequence[NodeView]) -> list[NodeId]:
    """Return the nodes with an unrepaired corrupt record. Any absent member that isn't drained might
    have the only intact copy, as an owner or as a fallback node.
    """
    return sorted((node.name for node in live if node.damaged_partitions), key=natural_sort_key)


def possible_holders(live: Sequence[NodeView]) -> set[NodeId]:
    """Return the members that might have a write that the owners lack, according to any of their
    running peers.
    """
    holders: set[NodeId] = set()
    for node in live:
        for name, belief in node.beliefs.items():
            if belief.state is not LEFT and belief.might_have_unique_writes:
                holders.add(name)
    return holders


def drained_members(live: Sequence[NodeView]) -> set[NodeId]:
    """Return the members that have announced a complete drain. A member of version 0.16 is then still
    one of the `possible_holders`.
    """
    drained: set[NodeId] = set()
    for node in live:
        for name, belief in node.beliefs.items():
            if belief.state is not LEFT and belief.is_drain_complete:
                drained.add(name)
    return drained


def _have_every_write(live: Sequence[NodeView], awaited: Collection[NodeId]) -> bool:
    """Return whether the running nodes provably have every write that reached the default quorum.

    Such a write is on W disks, so fewer than W members may be unread. A forgotten member counts as
    unread, because it might have had the other copy.
    """
    running = {node.name for node in live}
    unread = possible_holders(live).union(awaited)
    for node in live:
        unread.update(node.forgotten_peers)
    unread -= running
    if len(unread) >= min(node.write_quorum for node in live):
        return False
    ring = live[0].ring
    if ring is None or not running.issuperset(ring.members):
        return False
    for node in live:
        if node.ring is None or node.ring.digest != ring.digest:
            return False
        if ring.replicas < node.write_quorum or not _has_complete_replicas(node):
            return False
        if any(_might_lack_writes_of(node, name) for name in awaited):
            return False
    return True


def _has_complete_replicas(node: NodeView) -> bool:
    """Return whether a node is in service, has finished its transfers, and knows of no loss
    and no corrupt record.
    """
    if not accepts_requests(node) or node.filling or node.transfers or node.damaged_partitions:
        return False
    return node.lost_partitions == () and not node.new_disks


def _might_lack_writes_of(node: NodeView, absent: NodeId) -> bool:
    """Return whether a node's finished transfers say nothing about the writes of an absent member.

    A transfer doesn't wait for a member outside the ring. It therefore also finishes if the only other
    copy of a write was on a disk that has been replaced.
    """
    belief = node.beliefs.get(absent)
    if belief is None or belief.state is LEFT or node.returned_empty:
        return True
    # After a restart, a node no longer knows whether its disk has replaced another one.
    return belief.epoch < node.disk < node.epoch


def former_members(live: Sequence[NodeView]) -> tuple[NodeId, ...]:
    """Return the nodes that were last seen to hand over their data and leave."""
    left_in: dict[NodeId, int] = {}
    for node in live:
        for name, belief in node.beliefs.items():
            if belief.state is LEFT and belief.is_draining:
                left_in[name] = max(left_in.get(name, 0), belief.epoch)
    for node in live:
        left_in.pop(node.name, None)
        for name, belief in node.beliefs.items():
            if belief.epoch > left_in.get(name, belief.epoch):
                del left_in[name]
    return tuple(sorted(left_in, key=natural_sort_key))
