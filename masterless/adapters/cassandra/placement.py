"""Computes the replicas of each token range, as Cassandra's replication strategies do.

A range ends at a token. Its replicas are found by walking the ring from that token. SimpleStrategy
takes the first distinct nodes. NetworkTopologyStrategy does so in each data centre, but takes a
second node from a rack only if the data centre has fewer racks than replicas. This module does no I/O.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from operator import add
from typing import Final

from msgspec import Struct

from cluster.observe.polling.checks import quorum_size
from cluster.observe.rings.murmur3 import HIGHEST_TOKEN, LOWEST_TOKEN
from cluster.values.members import NodeId
from cluster.values.observer.observed import RingLayout, RingTerms

TERMS: Final = RingTerms("keyspace", "token range", "replica", "partition key", "QUORUM")
ANY_DC: Final = ""
"""The data centre of a replication factor that applies to the whole cluster."""

FactorsByDc = tuple[tuple[str, int], ...]
"""The replication factor of a keyspace in each data centre, sorted by name."""


class TokenOwner(Struct, frozen=True, cache_hash=True):
    """A node that owns tokens."""

    name: NodeId
    dc: str
    rack: str
    tokens: tuple[int, ...]


def parse_replication_factors(replication: Mapping[str, str]) -> FactorsByDc | None:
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
def compute_ring_layout(owners: tuple[TokenOwner, ...], factors: FactorsByDc) -> RingLayout:
    """Compute the ring layout of a keyspace from the token owners and the replication factors."""
    nodes = sorted(owners, key=lambda node: node.name)
    owner_of = {token: index for index, node in enumerate(nodes) for token in node.tokens}
    ends = sorted(owner_of)
    replicas: list[tuple[int, ...]] = [()] * len(ends)
    for dc, factor in factors:
        racks = {
            i: node.rack if dc else "" for i, node in enumerate(nodes) if dc in (ANY_DC, node.dc)
        }
        tokens = ends if len(racks) == len(nodes) else [t for t in ends if owner_of[t] in racks]
        chosen = _replica_indexes_per_token([owner_of[token] for token in tokens], racks, factor)
        if chosen and tokens is not ends:
            chosen = [chosen[bisect_left(tokens, end) % len(chosen)] for end in ends]
        replicas = [*map(add, replicas, chosen)] or replicas
    total = sum(factor for _, factor in factors)
    # If there are too few nodes, QUORUM still depends on the configured factors.
    placed = max(map(len, replicas), default=0) or total
    return RingLayout(
        tuple(node.name for node in nodes), tuple(ends), tuple(replicas), LOWEST_TOKEN, HIGHEST_TOKEN,
        placed, quorum_size(total), "murmur3", TERMS,
    )  # fmt: skip


def _replica_indexes_per_token(
    token_owners: Sequence[int], rack_by_node: Mapping[int, str], replication_factor: int
) -> list[tuple[int, ...]]:
    """Return the replicas of the range that ends at each token. `token_owners` has the tokens' owners.

    The replicas of a range are among its token's owner and the next range's replicas, so only the
    first range needs a walk around the ring.
    """
    count, repeats = (
        min(replication_factor, len(rack_by_node)),
        replication_factor - len({*rack_by_node.values()}),
    )
    replicas: tuple[int, ...] = _pick_rack_aware_replicas(
        token_owners, rack_by_node, count, repeats
    )
    chosen: list[tuple[int, ...]] = []
    for node in reversed(token_owners):
        replicas = _pick_rack_aware_replicas((node, *replicas), rack_by_node, count, repeats)
        chosen.append(replicas)
    return chosen[::-1]


def _pick_rack_aware_replicas(
    candidates: Iterable[int],
    rack_by_node: Mapping[int, str],
    replica_count: int,
    max_rack_repeats: int,
) -> tuple[int, ...]:
    """Choose the first `replica_count` nodes as replicas. At most `max_rack_repeats` of these nodes can be in a rack
    that already has a replica.
    """
    nodes: list[int] = []
    used: tuple[str, ...] = ()
    for node in candidates:
        if rack_by_node[node] not in used:
            used += (rack_by_node[node],)
        elif max_rack_repeats > 0 and node not in nodes:
            max_rack_repeats -= 1
        else:
            continue
        nodes.append(node)
        if len(nodes) == replica_count:
            break
    return tuple(nodes)
