"""Finds the outages that lasted until an absent node was brought back. It does no I/O.

Such an outage ends with its fault, so it fails no check. It still shows a single point of failure.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Final

from msgspec import Struct

from cluster.config import SECOND, TimeUs
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.writes import NodeWrites

OUTAGE_MIN_US: Final = SECOND
"""The shortest outage that is reported. A shorter one can be the latency of a single write."""


class OutageUntilReturn(Struct, frozen=True):
    """A period in which the other nodes acknowledged no write. It lasted until `step`."""

    nodes: tuple[NodeId, ...]
    """The nodes that `step` brought back."""
    step: str
    seconds: float


def present_nodes(
    running: Collection[NodeId], is_link_up: Callable[[NodeId, NodeId], bool]
) -> set[NodeId]:
    """Return the running nodes, except those on the smaller side of a split."""
    reach = {
        node: sum(is_link_up(node, peer) and is_link_up(peer, node) for peer in running)
        for node in running
    }
    return {node for node in running if reach[node] == max(reach.values())}


class ReturnLog:
    """The outages of one fault that lasted until a return."""

    def __init__(self) -> None:
        self._outages: list[OutageUntilReturn] = []
        self._last_return_at = 0

    def record_step(
        self,
        step: str,
        at: TimeUs,
        *,
        returned: Collection[NodeId],
        others: Iterable[NodeWrites],
    ) -> None:
        """Record a step that began `at`. `others` has the writes through the present nodes then."""
        outage_us = min((each.current_outage_us for each in others), default=0)
        if not returned or outage_us < OUTAGE_MIN_US:
            return
        if self._outages and at - outage_us < self._last_return_at:
            self._outages.pop()  # The previous return didn't end this outage.
        nodes = tuple(sorted(returned, key=natural_sort_key))
        self._outages.append(OutageUntilReturn(nodes, step, round(outage_us / SECOND, 1)))
        self._last_return_at = at

    def take(self, *, has_recovered: bool) -> list[OutageUntilReturn]:
        """Return and forget the outages. Without a recovery, the last return didn't end its outage."""
        outages, self._outages = self._outages, []
        return outages if has_recovered else outages[:-1]
