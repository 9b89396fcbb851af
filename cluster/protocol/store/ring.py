"""The ring: the assignment of partitions to members, which every node computes independently.

There are Q fixed partitions, and their owners are a pure function of the member set and Q. Every
(partition, member) pair has a score (rendezvous hashing: Thaler and Ravishankar 1998). Pairs are
accepted in order of decreasing score, as long as the partition needs owners and the member is below
its load cap (Mirrokni, Thorup and Zadimoghaddam, "Consistent Hashing with Bounded Loads", 2016).
The pairs are ordered across the whole table, not partition by partition, which limits both the
imbalance and the amount of data that moves.

The ring ignores liveness, so a dead member keeps its partitions. `cluster.protocol.membership.membership`
decides which members are in the ring. `build_architecture_ring` also builds the tables for the architectures
with a master, and `plan_ring_change` previews the effect of joins and drains.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from heapq import merge
from math import ceil
from typing import Literal

from msgspec import Struct

from cluster.config import ArchitectureConfig, RingConfig
from cluster.values.members import NOBODY, NodeId


@dataclass(frozen=True)
class Ring:
    """A table that assigns owners to each partition."""

    members: tuple[NodeId, ...]
    """Names of the members, sorted."""
    partitions: int
    replicas: int
    digest: str
    """Hash of the ring's inputs. Rings with the same digest have the same owners."""
    owners: tuple[tuple[NodeId, ...], ...]
    """The owners of each partition, in order of preference."""
    _rankings: dict[int, tuple[NodeId, ...]] = field(
        default_factory=dict[int, tuple[NodeId, ...]], compare=False, repr=False
    )

    def preference_list(self, partition: int) -> tuple[NodeId, ...]:
        """Return all members in order of preference for a partition: the owners, and then the
        fallback nodes.

        The ranking is computed on first use, because a large cluster never needs most rankings.
        """
        ranked = self._rankings.get(partition)
        if ranked is None:
            owners = self.owners[partition]
            fallbacks = members_by_score(partition, [m for m in self.members if m not in owners])
            ranked = self._rankings[partition] = (*owners, *fallbacks)
        return ranked

    def replica_counts(self) -> dict[NodeId, int]:
        """Return the number of partition replicas that each member owns."""
        load = dict.fromkeys(self.members, 0)
        for owners in self.owners:
            for owner in owners:
                load[owner] += 1
        return load


def partition_of(key: bytes, partition_count: int) -> int:
    """Return the partition of a key. Each partition is a contiguous range of key hashes."""
    return key_hash(key) * partition_count >> 32


@lru_cache(maxsize=4_096)
def key_hash(key: bytes) -> int:
    """Return a key's position on the ring as a 32-bit unsigned hash.

    The result is cached, because a few keys are used most often. Without the cache, hashing takes
    3% of the instructions for a simulated message.
    """
    return int.from_bytes(hashlib.blake2b(key, digest_size=4).digest(), "big")


def ring_digest(members: tuple[NodeId, ...], partitions: int, replicas: int) -> str:
    """Return eight hexadecimal digits that identify a member set, partition count and replica
    count.
    """
    return _hash_ring_parameters(str(partitions), members, replicas)


def _rendezvous_score(partition: int, member: NodeId) -> int:
    data = partition.to_bytes(4, "big") + member.encode()
    return int.from_bytes(hashlib.blake2b(data, digest_size=8).digest(), "big")


def rendezvous_score_percent(partition: int, member: NodeId) -> int:
    """Return a member's score for a partition, scaled to the range from 0 to 99."""
    return _rendezvous_score(partition, member) * 100 >> 64


def members_by_score(partition: int, members: Iterable[NodeId]) -> list[NodeId]:
    """Return the members in the order of their scores for a partition, highest first."""
    return sorted(members, key=lambda m: (-_rendezvous_score(partition, m), m))


def count_better_partitions(member: NodeId, partition: int, owned: Iterable[int]) -> int:
    """Count the partitions in `owned` for which a member scores higher than for `partition`. The
    ring assigns those first, so they decide whether the member has reached its load limit.
    """
    score = _rendezvous_score(partition, member)
    return sum(_rendezvous_score(other, member) > score for other in owned)


def load_limit(total_replicas: int, member_count: int, max_load_ratio: float) -> int:
    """Return the number of partition replicas at which the ring skips a member."""
    return ceil(total_replicas / max(1, member_count) * max_load_ratio)


@lru_cache(maxsize=4_096)
def _partitions_by_score(member: NodeId, partitions: int) -> tuple[tuple[int, int, NodeId], ...]:
    """Return a member's hash score for every partition, best score first.

    Each entry is a (negated score, partition, member) tuple. The scores don't depend on the other
    members.
    """
    return tuple(sorted((-_rendezvous_score(p, member), p, member) for p in range(partitions)))


@lru_cache(maxsize=256)
def _compute_ring(
    members: tuple[NodeId, ...], partitions: int, replicas: int, max_load_ratio: float
) -> Ring:
    replica_count = min(replicas, len(members))
    cap = load_limit(partitions * replica_count, len(members), max_load_ratio)
    load = dict.fromkeys(members, 0)
    owners: list[list[NodeId]] = [[] for _ in range(partitions)]
    missing = partitions * replica_count
    # The merge is lazy, because only the best few hundred entries are needed even with a thousand
    # members.
    for _, partition, member in merge(*(_partitions_by_score(m, partitions) for m in members)):
        if len(owners[partition]) < replica_count and load[member] < cap:
            owners[partition].append(member)
            load[member] += 1
            missing -= 1
            if not missing:
                break
    # With a tight cap, every eligible member might be full. Assign the remaining replicas to the
    # least loaded members.
    for partition, partition_owners in enumerate(owners):
        while len(partition_owners) < replica_count:
            candidates = [m for m in members if m not in partition_owners]
            best = min(candidates, key=lambda m: (load[m], -_rendezvous_score(partition, m), m))
            partition_owners.append(best)
            load[best] += 1
    return Ring(
        members=members,
        partitions=partitions,
        replicas=replica_count,
        digest=ring_digest(members, partitions, replicas),
        owners=tuple(tuple(partition_owners) for partition_owners in owners),
    )


def build_ring(
    members: tuple[NodeId, ...], partitions: int, replicas: int, max_load_ratio: float
) -> Ring:
    """Return the ring for a member set. The result is cached, so simulated nodes share one
    computation.
    """
    return _compute_ring(tuple(sorted(members)), partitions, replicas, max_load_ratio)


def build_architecture_ring(
    architecture: ArchitectureConfig, ring: RingConfig, members: tuple[NodeId, ...]
) -> Ring:
    """Return the ownership table for an architecture. Members that store no data are omitted.

    `masterless` spreads the partitions over all members. `single` assigns them all to the master.
    `primary` assigns them to the workers by hash modulo the number of workers. `failover` and
    `majority` replicate every partition on every member.
    """
    ordered = tuple(sorted(members))
    match architecture.kind:
        case "masterless":
            return build_ring(ordered, ring.partitions, ring.replicas, ring.load_slack)
        case "single":
            return _fully_replicated_ring((fixed_master(architecture),), ring.partitions)
        case "primary":
            master = fixed_master(architecture)
            workers = tuple(name for name in ordered if name != master)
            return build_modulo_ring(workers or (master,), ring.partitions)
        case "failover" | "majority":
            return _fully_replicated_ring(ordered, ring.partitions)


def fixed_master(architecture: ArchitectureConfig) -> NodeId:
    """Return the master of a `single` or `primary` cluster, which is its first founding member."""
    return NodeId(architecture.founders[0])


@lru_cache(maxsize=256)
def build_modulo_ring(workers: tuple[NodeId, ...], partitions: int) -> Ring:
    """Return a table that assigns each partition to one worker, by hash modulo the number of
    workers.

    This naive scheme moves nearly every partition when the number of workers changes.
    """
    owners = tuple(
        (workers[_rendezvous_score(p, NOBODY) % len(workers)],) for p in range(partitions)
    )
    return Ring(
        workers, partitions, 1, _hash_ring_parameters("modulo", workers, partitions), owners
    )


@lru_cache(maxsize=256)
def _fully_replicated_ring(members: tuple[NodeId, ...], partitions: int) -> Ring:
    digest = _hash_ring_parameters("whole", members, partitions)
    return Ring(members, partitions, len(members), digest, (members,) * partitions)


def _hash_ring_parameters(prefix: str, members: tuple[NodeId, ...], count: int) -> str:
    text = f"{prefix}/{count}/" + ",".join(members)
    return hashlib.blake2b(text.encode(), digest_size=4).hexdigest()


PlanErrorCode = Literal["other", "already-member", "not-member", "no-members"]


class PlanError(ValueError):
    """The requested ring change is invalid. `code` identifies the reason."""

    def __init__(self, message: str = "", code: PlanErrorCode = "other") -> None:
        super().__init__(message)
        self.code: PlanErrorCode = code


class PartitionMove(Struct, frozen=True):
    """The transfer of one partition to a new owner."""

    partition: int
    to: NodeId
    sources: tuple[NodeId, ...]
    """Previous owners of the partition. Any of them that is alive can be the source."""
    keys: int | None
    """Number of keys in the partition, or None if it is unknown."""


class NodeShare(Struct, frozen=True):
    """The effect of a planned ring change on one node."""

    node: NodeId
    before: int
    """Number of partition replicas that the node owns before the change."""
    after: int
    gains: int
    gives: int
    keys: int | None
    """Number of keys that the node must fetch from each of N-W+1 sources, or None if it is unknown.
    """


class RingPlan(Struct, frozen=True):
    """A preview of the partition moves that a set of joins and drains would cause."""

    joins: tuple[NodeId, ...]
    drains: tuple[NodeId, ...]
    moves: tuple[PartitionMove, ...]
    """The planned transfers, sorted by partition."""
    shares: tuple[NodeShare, ...]
    """The effect on each node in the old or the new ring, sorted by name."""
    keys: int | None
    balance_before: float
    """Highest node load divided by the mean load, before the change. A value of 1 is perfectly
    balanced.
    """
    balance_after: float
    owners_wanted: int
    """Configured number of replicas per partition (N)."""
    short_before: int
    """Number of partitions with fewer than N owners before the change."""
    short_after: int
    digest_after: str


def plan_ring_change(
    ring: Ring,
    joins: tuple[NodeId, ...],
    drains: tuple[NodeId, ...],
    replicas: int,
    max_load_ratio: float,
    keys_by_partition: Mapping[int, int],
) -> RingPlan:
    """Compute which partitions would move if `joins` joined the ring and `drains` left it.

    The plan is exact, because ownership depends only on the member set. `keys_by_partition` has the number of
    keys in each partition for which it is known. Raise `PlanError` if the change is invalid.
    """
    members = set(ring.members)
    for name in joins:
        if name in members:
            raise PlanError(
                f"{name} cannot join because it is already in the ring", "already-member"
            )
    for name in drains:
        if name not in members:
            member_names = " ".join(sorted(members))
            raise PlanError(
                f"{name} cannot be drained because it is not in the ring (members: {member_names})",
                "not-member",
            )
    remaining = (members | set(joins)) - set(drains)
    if not remaining:
        raise PlanError("the change would leave no nodes in the ring", "no-members")
    after = build_ring(tuple(sorted(remaining)), ring.partitions, replicas, max_load_ratio)
    moves = tuple(
        PartitionMove(partition, to, before, keys_by_partition.get(partition))
        for partition, before in enumerate(ring.owners)
        for to in after.owners[partition]
        if to not in before
    )
    short_before = ring.partitions if ring.replicas < replicas else 0
    return RingPlan(
        joins=tuple(sorted(joins)),
        drains=tuple(sorted(drains)),
        moves=moves,
        shares=_node_shares(ring, after, moves),
        keys=_total_keys(moves),
        balance_before=max_to_mean_load(ring),
        balance_after=max_to_mean_load(after),
        owners_wanted=replicas,
        short_before=short_before,
        short_after=ring.partitions if after.replicas < replicas else 0,
        digest_after=after.digest,
    )


def max_to_mean_load(ring: Ring) -> float:
    """Return the highest member load divided by the mean load."""
    load = ring.replica_counts()
    return max(load.values()) * len(load) / max(1, sum(load.values()))


def _node_shares(
    before: Ring, after: Ring, moves: tuple[PartitionMove, ...]
) -> tuple[NodeShare, ...]:
    old_load, new_load = before.replica_counts(), after.replica_counts()
    shares: list[NodeShare] = []
    for name in sorted({*before.members, *after.members}):
        incoming = tuple(move for move in moves if move.to == name)
        old_count, new_count = old_load.get(name, 0), new_load.get(name, 0)
        gained, lost = len(incoming), old_count + len(incoming) - new_count
        shares.append(NodeShare(name, old_count, new_count, gained, lost, _total_keys(incoming)))
    return tuple(shares)


def _total_keys(moves: tuple[PartitionMove, ...]) -> int | None:
    key_counts = [move.keys for move in moves if move.keys is not None]
    return sum(key_counts) if len(key_counts) == len(moves) else None
