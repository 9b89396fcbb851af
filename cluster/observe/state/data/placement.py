"""The health of each partition, the partitions that a ring change moves, and the nodes that store a key."""

from __future__ import annotations

from binascii import crc_hqx
from collections import Counter
from enum import IntEnum
from fractions import Fraction
from itertools import groupby
from math import ceil, floor
from typing import Final, NamedTuple

from cluster.observe.state.data.coverage import most_common_ring, ring_of_split_side
from cluster.observe.state.holds import held_timers
from cluster.observe.state.nodes.agreement import MemberViews
from cluster.observe.state.system import engine_info, is_inspected, traits_of
from cluster.observe.view.episodes.model import EpisodeId
from cluster.observe.view.model import ClusterView
from cluster.observe.view.ring_shares import percent_of_ring
from cluster.protocol.store.ring import Ring, key_hash, partition_of
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable

MOVE_SHOWN_US: Final = 8_000_000
"""How long the partitions that a join or a removal moves are highlighted."""
HASH_COUNT: Final = 2**32
"""Number of positions that `key_hash` can give a key on the ring."""


class Health(IntEnum):
    FULL = 0
    DEGRADED = 1
    """A replica is missing, but the partition has a quorum or its master."""
    CRITICAL = 2
    """The partition has fewer replicas up than a quorum, or no master."""


class RingHealth(NamedTuple):
    partitions: tuple[Health, ...]
    quorum: int
    """The number of replicas below which a partition without a master is critical."""
    divided: int
    """The number of partitions that have replicas on more than one side of a split, in the ring of
    any side.
    """
    wanted: int
    """The number of replicas that a key should have. It exceeds the ring's own number if the removal
    of failed nodes has left too few members.
    """


def write_and_read_quorums(view: ClusterView) -> tuple[int, int]:
    """Return the write and read quorums (W and R) that the nodes report, or zeros if no node
    reports them.
    """
    reported = ((node.write_quorum, node.read_quorum) for node in view.nodes.values())
    return next((pair for pair in reported if pair[0]), (0, 0))


def owned_partitions(
    view: ClusterView, ring: RingTable, membership: MemberViews
) -> dict[NodeId, frozenset[int]]:
    """Return the partitions that each member of `ring` stores. In a split, each node's partitions
    come from the ring of its own side. Don't modify the result.
    """
    owned = partitions_by_node(ring)
    for side in () if ring.led else membership.group_members:
        own = partitions_by_node(ring_of_split_side(view.nodes, side, view.at) or ring)
        owned = owned | {name: own[name] for name in side if name in own}
    return owned


_OWNED: Final = IdentityCache[dict[NodeId, frozenset[int]]](8)


def partitions_by_node(ring: RingTable) -> dict[NodeId, frozenset[int]]:
    """Return the partitions that each member stores. The result is cached, so don't modify it."""
    return _OWNED.get(ring, None, lambda: _group_partitions_by_owner(ring, None))


def members_without_partitions(ring: RingTable | None) -> list[NodeId]:
    """Return the members of the ring to which it assigns none of its partitions."""
    if ring is None or ring.slots:  # A master without slots has a diagnosis of its own.
        return []
    return [name for name, owned in partitions_by_node(ring).items() if not owned]


def primary_partitions_by_node(ring: RingTable) -> dict[NodeId, frozenset[int]]:
    """Return the partitions of which each member is the first owner. The result is cached, so don't
    modify it.
    """
    return _OWNED.get(ring, 1, lambda: _group_partitions_by_owner(ring, 1))


def slot_share(ring: RingTable, name: NodeId) -> float:
    """Return the fraction of the hash slots whose master is the node, to two decimal places."""
    return percent_of_ring(ring, len(primary_partitions_by_node(ring).get(name, ()))) / 100


def role_according_to_peers(view: ClusterView, name: NodeId, now: int) -> dict[str, str]:
    """Return the role of a node in a cluster with slots as a detail, or {} if it is unknown."""
    ring = most_common_ring(view.nodes, now)
    if ring is None or not ring.slots or not (owned := partitions_by_node(ring).get(name)):
        return {}
    if share := slot_share(ring, name):
        return {"master of": f"{share:.0%} of slots"}
    # The table lists a replaced master like a replica.
    return {"in the shard of": ring.members[ring.owners[min(owned)][0]]}


def _group_partitions_by_owner(
    ring: RingTable, owners_max: int | None
) -> dict[NodeId, frozenset[int]]:
    owned: list[list[int]] = [[] for _ in ring.members]
    for partition, owners in enumerate(ring.owners):
        for owner in owners[:owners_max]:
            owned[owner].append(partition)
    return dict(zip(ring.members, map(frozenset, owned), strict=True))


class RingDiff(NamedTuple):
    """The difference between two rings with different members."""

    joined: tuple[NodeId, ...]
    left: tuple[NodeId, ...]
    partitions: frozenset[int]
    """The partitions that have a new replica."""
    replicas: int
    """Number of replicas that are on a new node."""
    changes: dict[NodeId, int]
    """The change in each member's number of replicas."""
    gained: dict[NodeId, frozenset[int]]
    """The partitions of which each member has become a replica."""
    lost: dict[NodeId, frozenset[int]]
    """The partitions of which each earlier member is no longer a replica."""
    before: RingTable
    after: RingTable


_MOVES: Final = IdentityCache[RingDiff | None](8)


def recent_ring_change(view: ClusterView, ring: RingTable, now: int) -> RingDiff | None:
    """Return how `ring` differs from its predecessor, if the nodes switched to it in the last
    `MOVE_SHOWN_US`. The change that the latest episode caused stays during a hold, and after a
    launched cluster's join or drain until the next fault.
    """
    since = now - MOVE_SHOWN_US
    latest = max(view.episodes.ids, key=lambda each: each.began, default=None)
    if latest is not None and (held_timers(view) or _is_latest_command(view, latest)):
        since = min(since, latest.began)
    return ring_change_since(view, ring, since=since, now=now)


def _is_latest_command(view: ClusterView, episode: EpisodeId) -> bool:
    """Return whether an episode is a join or a drain after which the user has changed nothing."""
    if episode.kind not in ("join", "drain") or is_inspected(view):
        return False
    commands = (mark for mark in view.marks if mark.kind in ("fault", "heal"))
    return all(mark.at <= episode.began or mark.node == episode.subject for mark in commands)


def ring_change_since(view: ClusterView, ring: RingTable, since: int, now: int) -> RingDiff | None:
    """Return how `ring` differs from its predecessor, if the nodes switched to it after `since`.

    A node that has just joined has another predecessor, so the commonest is used.
    Nothing has moved if a restarted or lagging node only adopts the ring that most nodes had.
    """
    users = [n for n in view.nodes.values() if n.ring is not None and n.ring.digest == ring.digest]
    switched = [node for node in users if since < node.ring_changed_at <= now]
    earlier = [node.previous_ring for node in switched if node.previous_ring is not None]
    if len(earlier) <= len(users) - len(switched) or ring.led:
        return None
    votes = Counter(each.digest for each in earlier)
    before = max(earlier, key=lambda each: (votes[each.digest], len(each.members)))
    return ring_difference(before, ring)


def ring_difference(before: RingTable, after: RingTable) -> RingDiff | None:
    """Return how two rings differ, or None if they have the same members."""
    return _MOVES.get_for_all((before, after), None, lambda: _compare_rings(before, after))


def _compare_rings(before: RingTable, after: RingTable) -> RingDiff | None:
    old, new = partitions_by_node(before), partitions_by_node(after)
    if old.keys() == new.keys():
        return None
    gained = [owned.difference(old.get(name, ())) for name, owned in new.items()]
    return RingDiff(
        joined=tuple(name for name in new if name not in old),
        left=tuple(name for name in old if name not in new),
        partitions=frozenset(p for partitions in gained for p in partitions),
        replicas=sum(map(len, gained)),
        changes={name: len(owned) - len(old.get(name, ())) for name, owned in new.items()},
        gained=dict(zip(new, gained, strict=True)),
        lost={name: owned.difference(new.get(name, ())) for name, owned in old.items()},
        before=before,
        after=after,
    )


class MasterRange(NamedTuple):
    """The partitions from `start` up to but excluding `end`, which have the same master or none."""

    start: int
    end: int
    master: NodeId | None


_RANGES: Final = IdentityCache[list[MasterRange]](8)


def master_ranges(ring: RingTable) -> list[MasterRange]:
    """Return the ranges of consecutive partitions that have the same first owner. The result is
    cached, so don't modify it.
    """

    def build_ranges() -> list[MasterRange]:
        ranges: list[MasterRange] = []
        start = 0
        for first, run in groupby(owners[:1] for owners in ring.owners):
            end = start + len(list(run))
            ranges.append(MasterRange(start, end, ring.members[first[0]] if first else None))
            start = end
        return ranges

    return _RANGES.get(ring, None, build_ranges)


def format_slot_range(ring: RingTable, partition: int) -> str:
    """Return the hash slots of a partition, such as "64-127"."""
    size = ring.slots // ring.partitions
    return f"{partition * size}-{partition * size + size - 1}"


def hash_tag(key: str) -> str:
    """Return the part of a key that Redis hashes: the first non-empty `{tag}`, else the whole key."""
    tag, closed, _ = key.partition("{")[2].partition("}")
    return tag if tag and closed else key


class PartitionLocation(NamedTuple):
    """A partition and its replicas, with the key that was looked up, if any."""

    partition: int
    replicas: tuple[NodeId, ...]
    """In order of preference. Where partitions have masters, the master is first."""
    key: str = ""
    hash: int = 0
    slot: int | None = None
    """The key's hash slot, in a cluster that has slots."""


def locate_partition(ring: RingTable, partition: int) -> PartitionLocation:
    return PartitionLocation(
        partition, tuple(ring.members[owner] for owner in ring.owners[partition])
    )


def locate_key(view: ClusterView, ring: RingTable, key: str) -> PartitionLocation | None:
    """Compute where a key is stored. Return None if the system's hash function is unknown."""
    if ring.slots and traits_of(view.nodes).crc16_slots:
        checksum = crc_hqx(hash_tag(key).encode(errors="replace"), 0)
        slot = checksum % ring.slots
        location = locate_partition(ring, slot * ring.partitions // ring.slots)
        return location._replace(key=key, hash=checksum, slot=slot)
    if engine_info(view) is not None and ring.partitions > 1:
        return None
    encoded = key.encode(errors="replace")
    location = locate_partition(ring, partition_of(encoded, ring.partitions))
    return location._replace(key=key, hash=key_hash(encoded))


def hash_position_text(key: str, partitions: int) -> str:
    """Return the position of a key's hash on a ring with this many partitions, such as "44%".

    The figure is always inside the key's partition. It is rounded in the other direction if the
    nearest figure is not, and has decimal places if the partition contains no whole percent.
    """
    encoded = key.encode(errors="replace")
    partition, places = partition_of(encoded, partitions), 0
    while True:
        steps = 100 * 10**places
        position = Fraction(key_hash(encoded) * steps, HASH_COUNT)
        for rounded in (round(position), floor(position), ceil(position)):
            if rounded * partitions // steps == partition:
                return f"{rounded / steps:.{places}%}"
        places += 1


_RINGS: Final = IdentityCache[Ring](4)


def hint_fallback_nodes(ring: RingTable, partition: int) -> tuple[NodeId, ...]:
    """Return the members that don't own a partition, in the order in which they accept its hints."""

    def build_ring() -> Ring:
        owners = tuple(tuple(ring.members[owner] for owner in row) for row in ring.owners)
        return Ring(ring.members, ring.partitions, ring.replicas, ring.digest, owners)

    return _RINGS.get(ring, None, build_ring).preference_list(partition)[
        len(ring.owners[partition]) :
    ]
