"""Tracks the Merkle tree leaves that anti-entropy skips because of a recent write.

Such a leaf usually differs only by a write that is still in flight, but it can hide an older
difference too. A comparison therefore proves agreement only up to the time at which each skipped
leaf last matched. A leaf that is written continuously might never match, so it is eventually
repaired like any other leaf.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct, field

from cluster.config import SECOND, TimeUs

SKIP_US_MAX: Final = 10 * SECOND
"""Longest time for which successive rounds skip a leaf that doesn't match."""

LeafId = tuple[int, int]
"""A partition, and the index of a leaf in its tree."""


class SkippedLeaf(Struct, frozen=True):
    matched_at: TimeUs
    """Time before which both nodes have the same writes in this leaf, or 0 if that is unknown."""
    due_at: TimeUs
    """Time from which no round may skip this leaf."""


class SkippedLeaves(Struct):
    """The leaves that one round with a peer has skipped."""

    others_matched_at: TimeUs = 0
    """Start of the latest round that matched or repaired all other leaves, or 0 if none did."""
    leaves: dict[LeafId, SkippedLeaf] = field(default_factory=dict[LeafId, SkippedLeaf])

    def carry_over(self, leaf: LeafId, now: TimeUs, matched_at: TimeUs) -> SkippedLeaf:
        """Return the state of a leaf that differs in the next round. `matched_at` is the time until
        which the leaf had the peer's hash, or 0 if that is unknown.
        """
        if not matched_at and leaf in self.leaves:
            return self.leaves[leaf]
        return SkippedLeaf(matched_at or self.others_matched_at, now + SKIP_US_MAX)

    def all_matched_at(self) -> TimeUs:
        """Return the time before which both nodes have the same writes in every leaf."""
        return min([self.others_matched_at, *(each.matched_at for each in self.leaves.values())])
