"""The ring: which members own which partition, the same answer on every node without asking.

Q fixed partitions; owners are a pure function of the member set and Q. Every (partition, member)
pair has a score (rendezvous hashing: Thaler and Ravishankar 1998); pairs are taken by falling
score while the partition lacks owners and the member is below its load cap (the cap is the idea
of Mirrokni, Thorup and Zadimoghaddam, "Consistent Hashing with Bounded Loads", 2016). Taking the
best pair first over the whole table, rather than partition by partition, is what keeps both the
load and the movement inside their bounds.

Liveness does not count: a dead member keeps its place (`cluster.membership.membership` says who is on the
ring). `lay_out` has the tables of the architectures with a master; `plan` what joins and drains would
move, before anything moves.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from heapq import merge
from math import ceil
from typing import Literal

from msgspec import Struct

from cluster.config import ArchitectureConfig, RingConfig
from cluster.membership.members import NodeId


@dataclass(frozen=True)
class Ring:
    """An ownership table."""

    members: tuple[NodeId, ...]
    """Sorted."""
    partitions: int
    replicas: int
    digest: str
    """Equal digests mean equal owners."""
    owners: tuple[tuple[NodeId, ...], ...]
    """Per partition, best first."""
    _rankings: dict[int, tuple[NodeId, ...]] = field(
        default_factory=dict[int, tuple[NodeId, ...]], compare=False, repr=False
    )

    def ranking(self, partition: int) -> tuple[NodeId, ...]:
        """Every member: the owners first, then the fallbacks in the order in which they serve.

        Worked out when it is first asked for: with a thousand members most never are.
        """
        ranked = self._rankings.get(partition)
        if ranked is None:
            held = self.owners[partition]
            rest = sorted((-_score(partition, m), m) for m in self.members if m not in held)
            ranked = self._rankings[partition] = (*held, *(m for _, m in rest))
        return ranked

    def load(self) -> dict[NodeId, int]:
        """The number of the partitions*replicas places that each member holds."""
        load = dict.fromkeys(self.members, 0)
        for owners in self.owners:
            for owner in owners:
                load[owner] += 1
        return load


def partition_of(key: bytes, partitions: int) -> int:
    """The partition of a key: the leading bits of its hash, so partitions are ranges of a circle."""
    return key_hash(key) * partitions >> 32


@lru_cache(maxsize=4_096)
def key_hash(key: bytes) -> int:
    """A key's place on the circle, 0 <= hash < 2**32.

    Cached: the same few are asked for most, and hashing them anew was 3 % of a simulated message's instructions.
    """
    return int.from_bytes(hashlib.blake2b(key, digest_size=4).digest(), "big")


def ring_digest(members: tuple[NodeId, ...], partitions: int, replicas: int) -> str:
    """Eight hex digits that name a member set and its table's shape."""
    text = f"{partitions}/{replicas}/" + ",".join(members)
    return hashlib.blake2b(text.encode(), digest_size=4).hexdigest()


def _score(partition: int, member: NodeId) -> int:
    data = partition.to_bytes(4, "big") + member.encode()
    return int.from_bytes(hashlib.blake2b(data, digest_size=8).digest(), "big")


@lru_cache(maxsize=4_096)
def _bids(member: NodeId, partitions: int) -> tuple[tuple[int, int, NodeId], ...]:
    """A member's (negated score, partition, itself), best first: the same in every member set."""
    return tuple(sorted((-_score(p, member), p, member) for p in range(partitions)))


@lru_cache(maxsize=256)
def _build(members: tuple[NodeId, ...], partitions: int, replicas: int, slack: float) -> Ring:
    wanted = min(replicas, len(members))
    cap = ceil(partitions * wanted / max(1, len(members)) * slack)
    load = dict.fromkeys(members, 0)
    owners: list[list[NodeId]] = [[] for _ in range(partitions)]
    missing = partitions * wanted
    # Merged lazily: of a thousand members' bids only the best few hundred are ever looked at.
    for _, partition, member in merge(*(_bids(m, partitions) for m in members)):
        if len(owners[partition]) < wanted and load[member] < cap:
            owners[partition].append(member)
            load[member] += 1
            missing -= 1
            if not missing:
                break
    # With a tight cap the last partitions may find every other member full: least loaded first.
    for partition, held in enumerate(owners):
        while len(held) < wanted:
            free = [m for m in members if m not in held]
            best = min(free, key=lambda m: (load[m], -_score(partition, m), m))
            held.append(best)
            load[best] += 1
    return Ring(
        members=members,
        partitions=partitions,
        replicas=wanted,
        digest=ring_digest(members, partitions, replicas),
        owners=tuple(tuple(held) for held in owners),
    )


def build_ring(members: tuple[NodeId, ...], partitions: int, replicas: int, slack: float) -> Ring:
    """The ring of a member set, cached, so that many simulated nodes compute it once."""
    return _build(tuple(sorted(members)), partitions, replicas, slack)


def lay_out(architecture: ArchitectureConfig, ring: RingConfig, names: tuple[NodeId, ...]) -> Ring:
    """The ownership table of each architecture. Members that hold nothing are not in it.

    `masterless` spreads the partitions over all. `single` gives all to its one master, `primary` to its
    workers by hash modulo their number, `failover` and `majority` everything to everybody.
    """
    ordered = tuple(sorted(names))
    match architecture.kind:
        case "masterless":
            return build_ring(ordered, ring.partitions, ring.replicas, ring.load_slack)
        case "single":
            return _everywhere((fixed_master(architecture),), ring.partitions)
        case "primary":
            master = fixed_master(architecture)
            workers = tuple(name for name in ordered if name != master)
            return by_modulo(workers or (master,), ring.partitions)
        case "failover" | "majority":
            return _everywhere(ordered, ring.partitions)


def fixed_master(architecture: ArchitectureConfig) -> NodeId:
    """The master that `single` and `primary` were founded with."""
    return NodeId(architecture.founders[0])


@lru_cache(maxsize=256)
def by_modulo(workers: tuple[NodeId, ...], partitions: int) -> Ring:
    """One copy each, at the worker that hash modulo number of workers says.

    What everybody writes first, and what moves nearly everything when the number changes.
    """
    owners = tuple((workers[_hash(p) % len(workers)],) for p in range(partitions))
    return Ring(workers, partitions, 1, _digest("modulo", workers, partitions), owners)


@lru_cache(maxsize=256)
def _everywhere(holders: tuple[NodeId, ...], partitions: int) -> Ring:
    digest = _digest("whole", holders, partitions)
    return Ring(holders, partitions, len(holders), digest, (holders,) * partitions)


def _digest(kind: str, members: tuple[NodeId, ...], partitions: int) -> str:
    text = f"{kind}/{partitions}/" + ",".join(members)
    return hashlib.blake2b(text.encode(), digest_size=4).hexdigest()


def _hash(partition: int) -> int:
    data = partition.to_bytes(4, "big")
    return int.from_bytes(hashlib.blake2b(data, digest_size=8).digest(), "big")


PlanErrorCode = Literal["other", "already-member", "not-member", "no-members"]


class PlanError(ValueError):
    """The change makes no sense. Its text says why."""

    def __init__(self, message: str = "", code: PlanErrorCode = "other") -> None:
        super().__init__(message)
        self.code: PlanErrorCode = code


class PartitionMove(Struct, frozen=True):
    """One partition to be filled at a new owner."""

    partition: int
    to: NodeId
    sources: tuple[NodeId, ...]
    """Its owners before: whoever is alive of them can give it."""
    keys: int | None
    """None when nobody said how many there are."""


class NodeShare(Struct, frozen=True):
    """The change for one node."""

    node: NodeId
    before: int
    """Places (partition, replica) it holds."""
    after: int
    gains: int
    gives: int
    keys: int | None
    """It must fetch; from each of N-W+1 sources."""


class RingPlan(Struct, frozen=True):
    joins: tuple[NodeId, ...]
    drains: tuple[NodeId, ...]
    moves: tuple[PartitionMove, ...]
    """By partition."""
    shares: tuple[NodeShare, ...]
    """Of every node before or after, by name."""
    keys: int | None
    balance_before: float
    """The largest load over the mean; 1 is perfect."""
    balance_after: float
    owners_wanted: int
    """N."""
    short_before: int
    """Partitions with fewer owners than N."""
    short_after: int
    digest_after: str


def plan(
    ring: Ring,
    joins: tuple[NodeId, ...],
    drains: tuple[NodeId, ...],
    owners_wanted: int,
    slack: float,
    keys: Mapping[int, int],
) -> RingPlan:
    """The changes when `joins` come and `drains` give up their places, before anything moves.

    Because owners follow from the member set alone, what it says is what the nodes will do. `keys`: how
    many keys each partition has, as far as known. Raises PlanError.
    """
    members = set(ring.members)
    for name in joins:
        if name in members:
            raise PlanError(f"{name} is on the ring already, it cannot join", "already-member")
    for name in drains:
        if name not in members:
            known = " ".join(sorted(members))
            raise PlanError(
                f"{name} is not on the ring, it cannot be drained (there are: {known})",
                "not-member",
            )
    rest = (members | set(joins)) - set(drains)
    if not rest:
        raise PlanError("nobody would be left to hold anything", "no-members")
    after = build_ring(tuple(sorted(rest)), ring.partitions, owners_wanted, slack)
    moves = tuple(
        PartitionMove(partition, to, before, keys.get(partition))
        for partition, before in enumerate(ring.owners)
        for to in after.owners[partition]
        if to not in before
    )
    short_before = ring.partitions if ring.replicas < owners_wanted else 0
    return RingPlan(
        joins=tuple(sorted(joins)),
        drains=tuple(sorted(drains)),
        moves=moves,
        shares=_shares(ring, after, moves),
        keys=_total(moves),
        balance_before=balance(ring),
        balance_after=balance(after),
        owners_wanted=owners_wanted,
        short_before=short_before,
        short_after=ring.partitions if after.replicas < owners_wanted else 0,
        digest_after=after.digest,
    )


def balance(ring: Ring) -> float:
    """The largest load over the mean."""
    load = ring.load()
    return max(load.values()) * len(load) / max(1, sum(load.values()))


def _shares(before: Ring, after: Ring, moves: tuple[PartitionMove, ...]) -> tuple[NodeShare, ...]:
    held, holds = before.load(), after.load()
    shares: list[NodeShare] = []
    for name in sorted({*before.members, *after.members}):
        mine = tuple(move for move in moves if move.to == name)
        was, now = held.get(name, 0), holds.get(name, 0)
        gives = was + len(mine) - now
        shares.append(NodeShare(name, was, now, len(mine), gives, _total(mine)))
    return tuple(shares)


def _total(moves: tuple[PartitionMove, ...]) -> int | None:
    known = [move.keys for move in moves if move.keys is not None]
    return sum(known) if len(known) == len(moves) else None
