"""Determines the number of available replicas of each partition."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple

from cluster.observe.state.data.losses import has_restarted_empty, reported_empty
from cluster.observe.state.nodes.agreement import MemberViews, NodeGroups, is_live
from cluster.observe.state.nodes.service import accepts_requests, has_wrong_options
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.memo import IdentityCache
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable

# --- available replicas ---------------------------------------------------------------------------
#
# A replica is unavailable if its process has stopped, if it is still receiving the partition, or if
# most live peers suspect it and there is no evidence that it is running. If partitions have
# masters, a partition is unavailable without its master until a replica is promoted. During a
# split, only the side with the most replicas of a partition counts, and the larger side wins a tie.
# An owner that started the partition empty doesn't count. Hints don't count either,
# because they preserve writes but can't serve a partition.


def most_common_ring(nodes: Mapping[NodeId, NodeView], now: int) -> RingTable | None:
    """Return the hash ring that most live nodes use, apart from those with wrong options.

    If no such node has a ring, all known nodes are counted. In a tie, the ring with more members is
    chosen.
    """
    known = [n.ring for n in nodes.values() if n.ring is not None]
    if not known:
        return None
    live = (
        n.ring
        for n in nodes.values()
        if n.ring is not None and not has_wrong_options(n) and is_live(n, now)
    )
    if len({ring.digest for ring in known}) == 1:
        # This is the usual case, and each frame needs the ring many times.
        return next(live, known[0])
    rings = list(live) or known
    votes = Counter(ring.digest for ring in rings)
    return max(rings, key=lambda ring: (votes[ring.digest], len(ring.members), ring.digest))


def ring_of_split_side(
    nodes: Mapping[NodeId, NodeView], side: Sequence[NodeId], now: int
) -> RingTable | None:
    """Return the hash ring that most nodes on one side of a network split use."""
    return most_common_ring({name: nodes[name] for name in side}, now)


def is_serving(node: NodeView, membership: MemberViews) -> bool:
    """Return whether a node is believed to be serving requests."""
    if node.cannot_respond or node.mute:
        return False
    if node.name in membership.suspicions:
        return True
    subject = membership.subjects.get(node.name)
    if subject is None or subject.majority is None:
        return node.connected
    return 2 * subject.accusers <= subject.observers and subject.majority.state < MemberState.LEFT


def serving_groups(nodes: Mapping[NodeId, NodeView], membership: MemberViews) -> NodeGroups:
    """Return the serving nodes, grouped by their side of a split. No group is empty."""
    if membership.network_groups:
        return membership.group_members
    serving = tuple(name for name, node in nodes.items() if is_serving(node, membership))
    return (serving,) if serving else ()


Holders = tuple[tuple[NodeId, ...], ...]
"""For each partition, the nodes that have its data."""
_HOLDERS: Final = IdentityCache[Holders](64)


def partition_holders(
    nodes: Mapping[NodeId, NodeView],
    ring: RingTable,
    group: tuple[NodeId, ...],
    started_empty: frozenset[int],
) -> Holders:
    """Return the owners in `group` that have each partition's data.

    `started_empty` adds to the partitions that the group itself reports as started empty.

    If all of these owners are still receiving a partition, but have merged a complete replica, the
    first one is its holder. Further ones don't count, because they can't confirm a missing key.
    """
    started_empty |= reported_empty(nodes[name] for name in group if nodes[name].connected)
    group = tuple(name for name in group if not has_restarted_empty(nodes[name], nodes))
    group = tuple(name for name in group if accepts_requests(nodes[name]))
    lacking = tuple(nodes[name].filling_partitions for name in group)
    copied = tuple(_copied_partitions(nodes[name]) - started_empty for name in group)

    def find_holders() -> Holders:
        lacks = dict(zip(group, map(started_empty.union, lacking), strict=True))
        copies = dict(zip(group, copied, strict=True))
        holders: list[tuple[NodeId, ...]] = []
        for partition, owners in enumerate(ring.owners):
            names = [ring.members[owner] for owner in owners]
            if ring.led and names and names[0] not in lacks:
                names = []
            present = [name for name in names if name in lacks]
            complete = [name for name in present if partition not in lacks[name]]
            if not complete and all(partition in copies[name] for name in present):
                complete = present[:1]
            holders.append(tuple(complete))
        return tuple(holders)

    return _HOLDERS.get(ring, (group, lacking, copied, started_empty), find_holders)


def _copied_partitions(node: NodeView) -> frozenset[int]:
    """Return the partitions that a node serves although their transfers wait for absent members."""
    return frozenset(row.partition for row in node.transfers.values() if row.has_full_copy)


def replicas_on_best_side(
    nodes: Mapping[NodeId, NodeView],
    membership: MemberViews,
    now: int,
    started_empty: frozenset[int] = frozenset(),
) -> tuple[int, ...]:
    """Return the number of available replicas of each partition."""
    ring = most_common_ring(nodes, now)
    if ring is None:
        return ()
    if ring.led or not membership.network_groups:
        serving = tuple(name for name, node in nodes.items() if is_serving(node, membership))
        return tuple(map(len, partition_holders(nodes, ring, serving, started_empty)))
    best = [0] * len(ring.owners)
    for group in serving_groups(nodes, membership):
        own_ring = ring_of_split_side(nodes, group, now) or ring
        holders = partition_holders(nodes, own_ring, group, started_empty)
        for partition, names in enumerate(holders[: len(best)]):
            best[partition] = max(best[partition], min(len(names), ring.replicas))
    return tuple(best)


def wanted_replicas(nodes: Mapping[NodeId, NodeView], ring: RingTable | None) -> int:
    """Return the number of replicas that a key should have, or 0 if there is no ring.

    A ring never has more replicas than members, so the removal of a failed node can lower
    `ring.replicas`. That node's replicas are still wanted, unlike those of a node that an operator
    has drained, forgotten or told to leave.
    """
    if ring is None:
        return 0
    if len(ring.members) > ring.replicas:
        return ring.replicas
    members = [nodes[name] for name in ring.members if name in nodes]
    witness = max(members, key=lambda node: node.reported_at, default=None)
    if witness is None or witness.architecture != "masterless":
        return ring.replicas
    expected = set(ring.members)
    for name, belief in witness.beliefs.items():
        if belief.state is MemberState.REMOVED and not belief.is_draining:
            expected.add(name)
    return max(ring.replicas, min(witness.configured_replicas, len(expected)))


def replica_histogram(replicas: tuple[int, ...], wanted: int) -> tuple[int, ...]:
    """Count the partitions for each number of replicas from 0 to `wanted`."""
    if not replicas:
        return ()
    return tuple(map(replicas.count, range(wanted + 1)))


def live_replica_histogram(
    nodes: Mapping[NodeId, NodeView], membership: MemberViews, now: int
) -> tuple[int, ...]:
    """Return `Assessment.replica_counts` for nodes that aren't part of a finished view yet. The result
    is empty if a node's history doesn't say which partitions the node is receiving.
    """
    if any(n.filling and not n.filling_partitions and not n.snapshot_at for n in nodes.values()):
        return ()
    replicas = replicas_on_best_side(nodes, membership, now)
    return replica_histogram(replicas, wanted_replicas(nodes, most_common_ring(nodes, now)))


class ReplicaShortfall(NamedTuple):
    """The worst replica shortage in a cluster: how many partitions are affected, how many replicas
    they have, and how many they should have.
    """

    partitions: int
    have: int
    wanted: int


def masters_without_replica(ring: RingTable) -> list[NodeId]:
    """Return the masters that own a partition with no other replica."""
    if not ring.led:
        return []
    return sorted({ring.members[owners[0]] for owners in ring.owners if len(owners) == 1})


def replica_shortfall(
    ring: RingTable, replicas: tuple[int, ...], wanted: int
) -> ReplicaShortfall | None:
    """Return the worst replica shortage, or None if there is no shortage.

    If partitions have masters, each partition is compared with its own number of owners, because
    masters can have different numbers of replicas.
    """
    wanted_by_have: dict[int, list[int]] = {}
    for have, owners in zip(replicas, ring.owners, strict=True):
        expected = max(1, len(owners)) if ring.led else wanted
        if have < expected:
            wanted_by_have.setdefault(have, []).append(expected)
    if not wanted_by_have:
        return None
    least = min(wanted_by_have)
    return ReplicaShortfall(len(wanted_by_have[least]), least, max(wanted_by_have[least]))


REFUSING_US: Final = 5_000_000
"""Microseconds for which a disk counts as rejecting writes after the node's last report. Current
nodes repeat the report while the cause lasts, but older releases report only individual rejections.
"""
FREEING_US: Final = 500_000
"""Microseconds for which a node can still reject writes after the launcher has announced the repair
of its disk. A disk that keeps rejecting writes is reported again afterwards.
"""


def refuses_writes(node: NodeView, now: int) -> bool:
    """Return whether a live node's disk rejects writes, so that the node can't acknowledge any."""
    if node.disk_freed_at and node.disk_error_at <= node.disk_freed_at + FREEING_US:
        return False
    return node.disk_error_at > 0 and now - node.disk_error_at < REFUSING_US and is_live(node, now)


MIN_SUCCESS_RATE: Final = 0.9
"""Success rate of operations below which a node is reported as failing."""
MIN_FAILED_OPERATIONS: Final = 3
"""Minimum number of failed operations in ten seconds that raises an alarm."""


def nodes_failing_operations(
    nodes: Mapping[NodeId, NodeView], now: int, *, of_rooms: bool = False
) -> list[NodeView]:
    """Return the nodes that persistently fail valid reads and writes, or valid room calls.

    Slow or lossy links can cause such failures even if all nodes consider each other alive. A
    single second without failures does not clear the condition.
    """
    failing_nodes: list[NodeView] = []
    failures = 0
    for node in nodes.values():
        counts = node.recent.room_calls if of_rooms else node.recent.key_requests
        is_frequent = counts.failed > (1 - MIN_SUCCESS_RATE) * counts.tried
        if counts.failed_lately and is_frequent and is_live(node, now):
            failing_nodes.append(node)
            failures += counts.failed
    return failing_nodes if failures >= MIN_FAILED_OPERATIONS else []


_OWNERSHIP_CACHE: Final = IdentityCache[Counter[int]](16)


def replicas_per_member(ring: RingTable) -> dict[NodeId, int]:
    """Return the number of partition replicas that each member of the ring owns."""
    counts = _OWNERSHIP_CACHE.get(ring, None, lambda: Counter(chain.from_iterable(ring.owners)))
    return {name: counts[index] for index, name in enumerate(ring.members)}


def is_rejoining(node: NodeView, membership: MemberViews) -> bool:
    """Return whether a node has restarted while its peers still report the failure of its previous
    process.
    """
    majority = membership.opinions_on_netsplit_side_of(node.name)[node.name].majority
    return (
        node.engine_info is None
        and node.name in membership.observers
        and node.name not in membership.suspicions
        and majority is not None
        and majority.epoch < node.epoch
        and MemberState.SUSPECT <= majority.state <= MemberState.REMOVED
    )


def has_left(node: NodeView, membership: MemberViews) -> bool:
    """Return whether a node has left the cluster gracefully and has not rejoined."""
    if node.departed:
        return True
    subject = membership.subjects.get(node.name)
    majority = subject.majority if subject else None
    return (
        majority is not None and majority.state is MemberState.LEFT and majority.epoch >= node.epoch
    )


def failed_nodes(view: ClusterView, membership: MemberViews) -> tuple[NodeId, ...]:
    """Return the nodes that are marked as dead or removed, or whose process has exited.

    Running nodes and nodes that left gracefully are excluded. The process state of an external node
    is ignored, because it only shows that the node refuses the dashboard's connection.
    """
    is_external = engine_info(view) is not None
    names: list[NodeId] = []
    for name, node in view.nodes.items():
        state = membership.majority_state(name)
        exited = node.has_closed_port and node.epoch and not node.departed and not is_external
        if name in membership.suspicions or is_rejoining(node, membership):
            # The node is running, so its accusers either can't reach it or are out of date.
            continue
        if state in (MemberState.DEAD, MemberState.REMOVED) or (
            exited and state is not MemberState.LEFT
        ):
            names.append(name)
    return tuple(names)
