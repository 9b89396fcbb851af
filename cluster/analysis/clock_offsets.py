"""Decides which clocks are wrong, from requests whose responses have a timestamp.

A node stamps its response after the request was sent and before the response arrives. Its offset
therefore lies in a range that is as wide as the round trip. A late message widens that range but
never moves the true offset out of it, so a clock is wrong only if the whole range says so.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from cluster.analysis.node_clocks import clock_skew_or_zero_us
from cluster.config import TimeUs
from cluster.values.members import NodeId


class OffsetRange(NamedTuple):
    """The microseconds by which a node's clock can be ahead of the local clock."""

    lowest_us: int
    highest_us: int

    @classmethod
    def of_response(
        cls, *, requested_at: TimeUs, stamped_at: TimeUs, received_at: TimeUs
    ) -> OffsetRange:
        return cls(stamped_at - received_at, stamped_at - requested_at)

    def nearest_to(self, offset_us: int) -> int:
        return min(max(offset_us, self.lowest_us), self.highest_us)

    @property
    def proven_us(self) -> int:
        """The offset that no delay explains, or 0 if it is negligible."""
        return clock_skew_or_zero_us(self.nearest_to(0), 0)

    @property
    def is_conclusive(self) -> bool:
        """Whether the round trip was too short to hide an offset that isn't negligible."""
        could_be_wrong = any(clock_skew_or_zero_us(bound, 0) for bound in self)
        return bool(self.proven_us) or not could_be_wrong


def proven_offsets(ranges: Mapping[NodeId, OffsetRange]) -> dict[NodeId, int]:
    """Return how far each node's clock is ahead of the local clock, or 0 if that is negligible.

    If the local clock is wrong, all nodes have an offset. Each node then gets the value in its range
    that is nearest to the common offset, so that a slow node doesn't seem to differ from its peers.
    """
    common_us = _common_offset_us(ranges.values())
    return {
        node: clock_skew_or_zero_us(each.nearest_to(common_us), 0) for node, each in ranges.items()
    }


def _common_offset_us(ranges: Collection[OffsetRange]) -> int:
    """Return the offset that fits the ranges best, or 0 unless most of them prove an offset."""
    wrong = [each for each in ranges if each.proven_us]
    if 2 * len(wrong) <= len(ranges):
        return 0

    def misfit(offset_us: int) -> tuple[int, int]:
        distance_us = sum(abs(each.nearest_to(offset_us) - offset_us) for each in ranges)
        return distance_us, abs(offset_us)

    return min((bound for each in ranges for bound in each), key=misfit)
