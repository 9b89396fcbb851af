"""Computes the replicas of each token range, as Cassandra's replication strategies do.

A range ends at a token. Its replicas are found by walking the ring from that token. SimpleStrategy
takes the first distinct nodes. NetworkTopologyStrategy does so in each data centre, but takes a
second node from a rack only if the data centre has fewer racks than replicas. This module does no I/O.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec import Struct

from cluster.values.members import NodeId
from cluster.values.observed import RingLayout, RingTerms
from tui.engines.checks import quorum_size
from tui.view.murmur3 import HIGHEST_TOKEN, LOWEST_TOKEN
from tui.view.ring_ranges import build_layout, owners_of, range_lengths, ring_size

TERMS: Final = RingTerms("keyspace", "token range", "replica", "partition key", "QUORUM")
ANY_DC: Final = ""
"""The data centre of a replication factor that applies to the whole cluster."""

Factors = tuple[tuple[str, int], ...]
"""The replication factor of a keyspace in each data centre, sorted by name."""


class TokenOwner(Struct, frozen=True, cache_hash=True):
    """A node that owns tokens."""

    name: NodeId
    dc: str
    rack: str
    tokens: tuple[int, ...]


class ReplicaSet(NamedTuple):
    """The nodes that replicate some ranges, and the share of the ring that those ranges cover."""

    nodes: frozenset[NodeId]
    share: float


def parse_replication_factors(replication: Mapping[str, str]) -> Factors | None:
    """Return the replication factors from a keyspace's replication options. Return None if the
    strategy is unknown or a factor isn't an integer.
    """
    options = dict(replication)
    strategy = options.pop("class", "").rpartition(".")[2]
    if strategy == "SimpleStrategy":
        options = {ANY_DC: options.get("replication_factor", "")}
    elif strategy != "NetworkTopologyStrategy":
        return None
    if not all(value.isdecimal() for value in options.values()):
        return None  # Transient replication has factors such as "3/1".
    return tuple(sorted((dc, int(value)) for dc, value in options.items() if int(value)))


@lru_cache(maxsize=64)
def place(owners: tuple[TokenOwner, ...], factors: Factors) -> RingLayout:
    """Compute the ring layout of a keyspace from the token owners and the replication factors."""
    replicas: dict[int, list[NodeId]] = {token: [] for node in owners for token in node.tokens}
    for dc, factor in factors:
        nodes = [node for node in owners if dc in (ANY_DC, node.dc)]
        ring = sorted(((t, node) for node in nodes for t in node.tokens), key=lambda e: e[0])
        tokens, walk = [token for token, _ in ring], [node for _, node in ring]
        repeats = factor if dc == ANY_DC else factor - len({node.rack for node in nodes})
        chosen = [_walk(walk, i, min(factor, len(nodes)), repeats) for i in range(len(walk))]
        for end, names in replicas.items() if chosen else ():
            names += chosen[bisect_left(tokens, end) % len(chosen)]
    total = sum(factor for _, factor in factors)
    # If there are too few nodes, QUORUM still depends on the configured factors.
    placed = max(map(len, replicas.values()), default=0) or total
    template = RingLayout(
        (), (), (), LOWEST_TOKEN, HIGHEST_TOKEN, placed, quorum_size(total), "murmur3", TERMS
    )
    return build_layout(template, replicas, (node.name for node in owners))


def _walk(ring: Sequence[TokenOwner], start: int, replica_count: int, repeats: int) -> list[NodeId]:
    """Walk the ring from index `start`, and choose up to `replica_count` nodes as replicas. At most
    `repeats` of these nodes can be in a rack that already has a replica.
    """
    names: list[NodeId] = []
    racks: set[str] = set()
    for offset in range(len(ring)):
        node = ring[(start + offset) % len(ring)]
        if node.name in names or (node.rack in racks and repeats <= 0):
            continue
        repeats -= node.rack in racks
        racks.add(node.rack)
        names.append(node.name)
        if len(names) == replica_count:
            break
    return names


@lru_cache(maxsize=64)
def replica_sets(layout: RingLayout) -> tuple[ReplicaSet, ...]:
    """Return the distinct sets of replicas of a ring."""
    lengths = Counter[frozenset[NodeId]]()
    for index, length in enumerate(range_lengths(layout)):
        lengths[frozenset(owners_of(layout, index))] += length
    return tuple(ReplicaSet(nodes, length / ring_size(layout)) for nodes, length in lengths.items())


def under_replicated_ranges(
    layout: RingLayout, live: Collection[NodeId], min_replicas: int
) -> ReplicaSet:
    """Find the ranges that have fewer than `min_replicas` replicas in `live`. Return all replicas of
    those ranges, and the share of the ring that the ranges cover.
    """
    affected = [s for s in replica_sets(layout) if len(s.nodes.intersection(live)) < min_replicas]
    nodes = frozenset(name for entry in affected for name in entry.nodes)
    return ReplicaSet(nodes, sum(entry.share for entry in affected))
