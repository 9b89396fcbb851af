"""Decides which clocks are wrong, from requests whose responses have a timestamp.

A node stamps its response after the request was sent and before the response arrives. Its offset
therefore lies in a range that is as wide as the round trip. A late message widens that range but
never moves the true offset out of it, so a clock is wrong only if the whole range says so.

A process keeps the time with which it started, even if its system clock is set later. The offset of
a node's timestamps can therefore outlast its cause, and only the system clocks show a wrong clock.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from cluster.analysis.node_clocks import clock_skew_or_zero_us
from cluster.config import TimeUs
from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.facts.observer import ClockCompared
from cluster.values.members import NodeId


class OffsetRange(NamedTuple):
    """The microseconds by which a node's clock can be ahead of the local clock."""

    lowest_us: int
    highest_us: int
    step_us: int = 0
    """Microseconds by which the node's system time has been set forward since the node started."""

    @classmethod
    def of_response(cls, fact: Fact, *, requested_at: TimeUs, received_at: TimeUs) -> OffsetRange:
        step_us = fact.payload.clock_step_us if isinstance(fact.payload, SnapshotTaken) else 0
        return cls(fact.at - received_at, fact.at - requested_at, clock_skew_or_zero_us(step_us, 0))

    @property
    def bounds(self) -> tuple[int, int]:
        return self.lowest_us, self.highest_us

    def between_system_clocks(self, local_step_us: int) -> OffsetRange:
        """Return the range that the same request would give after a restart of both processes."""
        shift_us = self.step_us - clock_skew_or_zero_us(local_step_us, 0)
        return OffsetRange(self.lowest_us + shift_us, self.highest_us + shift_us)

    def nearest_to(self, offset_us: int) -> int:
        return min(max(offset_us, self.lowest_us), self.highest_us)

    @property
    def proven_us(self) -> int:
        """The offset that no delay explains, or 0 if it is negligible."""
        return clock_skew_or_zero_us(self.nearest_to(0), 0)

    @property
    def is_conclusive(self) -> bool:
        """Whether the round trip was too short to hide an offset that isn't negligible."""
        could_be_wrong = any(clock_skew_or_zero_us(bound, 0) for bound in self.bounds)
        return bool(self.proven_us) or not could_be_wrong


def compare_clocks(ranges: Mapping[NodeId, OffsetRange], local_step_us: int) -> list[ClockCompared]:
    """Return the result for each node. `local_step_us` is the observer's `system_step_us`.

    A system clock that was set wrongly doesn't affect a running node, and isn't reported.
    """
    system_offsets = _proven_offsets(
        {node: each.between_system_clocks(local_step_us) for node, each in ranges.items()}
    )
    results: list[ClockCompared] = []
    for node, ahead_us in _proven_offsets(ranges).items():
        if ahead_us:
            correction_us = system_offsets[node] - ahead_us
            results.append(ClockCompared(node, ahead_us, correction_us, ranges[node].step_us))
        else:
            results.append(ClockCompared(node, 0))
    return results


def _proven_offsets(ranges: Mapping[NodeId, OffsetRange]) -> dict[NodeId, int]:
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

    return min((bound for each in ranges for bound in each.bounds), key=misfit)
