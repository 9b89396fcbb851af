"""Exact arithmetic on rings whose ranges have unequal lengths.

Shares and availability are computed from the exact ranges. Only `sample_range_indexes` approximates, and
its result is meant for drawing.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from operator import sub
from typing import NamedTuple

from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.observer.observed import RingLayout


def build_layout(
    template: RingLayout,
    owners_by_range_end: Mapping[int, Sequence[NodeId]],
    members: Iterable[NodeId] = (),
) -> RingLayout:
    """Return a copy of `template` with the given ranges, in a canonical form so that layouts can be
    compared.

    `owners_by_range_end` maps the last position of each range to its owners. `members` can list
    additional nodes that own no ranges. The order of each range's owners is preserved, so the
    caller should sort the owners if their order has no meaning.
    """
    names = sorted(
        {*members, *(name for owners in owners_by_range_end.values() for name in owners)}
    )
    index = {name: i for i, name in enumerate(names)}
    ends = tuple(sorted(owners_by_range_end))
    owners = tuple(tuple(index[name] for name in owners_by_range_end[end]) for end in ends)
    return replace(template, members=tuple(names), ends=ends, owners=owners)


def ring_size(layout: RingLayout) -> int:
    """Return the number of positions on the ring."""
    return layout.highest - layout.lowest + 1


def range_lengths(layout: RingLayout) -> list[int]:
    """Return the number of positions in each range."""
    ends = layout.ends
    if not ends:
        return []
    previous = (ends[-1] - ring_size(layout), *ends)
    return list(map(sub, ends, previous))


def range_index_at(layout: RingLayout, position: int) -> int:
    """Return the index of the range that contains a position. The layout must have a range."""
    return bisect_left(layout.ends, position) % len(layout.ends)


def owners_of(layout: RingLayout, range_index: int) -> tuple[NodeId, ...]:
    """Return the owners of the range with the given index."""
    return tuple(layout.members[owner] for owner in layout.owners[range_index])


@lru_cache(maxsize=64)
def _owned_length_per_member(layout: RingLayout) -> list[int]:
    positions = [0] * len(layout.members)
    for owners, length in zip(layout.owners, range_lengths(layout), strict=True):
        for owner in set(owners):
            positions[owner] += length
    return positions


def ownership_fractions(layout: RingLayout) -> dict[NodeId, float]:
    """Return the fraction of the ring that each member owns.

    The fractions add up to the number of replicas.
    """
    positions = zip(layout.members, _owned_length_per_member(layout), strict=True)
    return {name: length / ring_size(layout) for name, length in positions}


def range_counts_by_node(layout: RingLayout) -> dict[NodeId, int]:
    """Return the number of ranges that each member owns."""
    counts = Counter(owner for owners in layout.owners for owner in set(owners))
    return {name: counts[index] for index, name in enumerate(layout.members)}


class DegradedRanges(NamedTuple):
    """The ranges of a ring that have too few live owners."""

    total: int
    """Number of ranges."""
    share: float
    failed_owners: frozenset[frozenset[NodeId]]
    """The owners of each range that are down."""


@lru_cache(maxsize=256)
def degraded_ranges(
    layout: RingLayout, down: frozenset[NodeId], min_live_owners: int
) -> DegradedRanges:
    """Summarize the ranges that have fewer than `min_live_owners` owners outside `down`."""
    live = {index for index, name in enumerate(layout.members) if name not in down}
    counts = map(len, map(live.intersection, layout.owners))
    affected = [index for index, count in enumerate(counts) if count < min_live_owners]
    lengths = range_lengths(layout) if affected else []
    failed = frozenset(down.intersection(owners_of(layout, index)) for index in affected)
    fraction = sum(lengths[index] for index in affected) / ring_size(layout)
    return DegradedRanges(len(affected), fraction, failed)


def fraction_with_different_owners(first: RingLayout, second: RingLayout) -> float:
    """Return the fraction of the ring for which two layouts name different owners."""
    if not first.ends or not second.ends:
        return float(first.ends != second.ends)
    merged = replace(first, ends=tuple(sorted({*first.ends, *second.ends})))
    differing = sum(
        length
        for end, length in zip(merged.ends, range_lengths(merged), strict=True)
        if set(owners_of(first, range_index_at(first, end)))
        != set(owners_of(second, range_index_at(second, end)))
    )
    return differing / ring_size(first)


@lru_cache(maxsize=64)
def sample_range_indexes(layout: RingLayout, sample_count: int) -> tuple[int, ...]:
    """Divide the ring into `sample_count` equal parts, and return the index of the range at each part's
    midpoint.
    """
    size = ring_size(layout)
    middles = (
        layout.lowest + size * (2 * part + 1) // (2 * sample_count) for part in range(sample_count)
    )
    return tuple(range_index_at(layout, middle) for middle in middles) if layout.ends else ()
